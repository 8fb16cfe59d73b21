/** Fills a broker's tables through its protocol until it rejects more, and verifies them later. */
import assert from 'node:assert/strict'
import type { Test } from 'tap'
import {
  encodeBatch,
  encodeProperties,
  LockBatchRequestBody,
  LockBatchResponseBody,
  lightQueueOf,
  MessageSysFlag,
  parseOffsetMessageId,
  type RemotingCommand,
  RequestCode,
  SubscriptionGroupConfig
} from '../../../src/protocol/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { LiteClient } from '../../broker/liteClient.ts'
import { PopClient, type PopDelivery } from '../../broker/popClient.ts'

/** Rejects unless an acknowledged item exists. */
type Check = () => Promise<unknown>
/** Adds item `n`. Resolves to null if it was rejected. */
type Add = (clients: Tables, n: number) => Promise<Check | null>

const CONCURRENT = 32
/** Number of a table's items that are verified, besides the last ones. */
const SAMPLES = 64
const HOUR_MS = 3_600_000
const POPS_PER_BATCH = 16
const WIDE_QUEUES = 64
/** Keeps the half messages open. */
export const TABLE_SETTINGS = { transactionTimeOut: String(HOUR_MS) }

const range = (length: number): number[] => [...Array(length).keys()]
const nameOf = (prefix: string, n: number): string => `${prefix}${n}-`.padEnd(60, 'x')

function ifAccepted({ code, remark }: RemotingCommand, check: Check): Check | null {
  if (code === 0) return check
  assert.match(remark ?? '', /memory for tables is full|maxRepeatingJobs|broker busy/)
  return null
}

async function sendBatch(
  { client }: Tables,
  topic: string,
  count: number,
  keyOf?: (i: number) => string
): Promise<void> {
  const messages = range(count).map(i => ({
    flag: 0,
    body: Buffer.from('x'),
    properties: encodeProperties(Object.entries<string>(keyOf ? { __SHARDINGKEY: keyOf(i) } : {}))
  }))
  const fields = client.sendFields(topic, { batch: true })
  await client.must(RequestCode.SEND_BATCH_MESSAGE, fields, encodeBatch(messages))
}

/** A pop at the limit finds nothing, although messages wait. */
async function lease({ pops }: Tables, topic: string, how: PopDelivery): Promise<Check | null> {
  const [popped] = await pops.popped(topic, { ...how, group: topic, invisibleMs: HOUR_MS })
  return popped === undefined ? null : () => pops.change(popped, HOUR_MS, topic, true)
}

const TABLES = {
  async topics(tables, n) {
    const topic = nameOf('T', n)
    return ifAccepted(await tables.createTopic(topic, 16), async () =>
      assert.equal((await tables.client.must(RequestCode.GET_TOPIC_CONFIG, { topic })).code, 0)
    )
  },
  async groups(tables, n) {
    const group = nameOf('G', n)
    return ifAccepted(await tables.createGroup(group), async () => {
      const { body } = await tables.client.must(RequestCode.GET_SUBSCRIPTIONGROUP_CONFIG, { group })
      assert.equal(SubscriptionGroupConfig.decode(body!).retryMaxTimes, 3)
    })
  },
  async offsets({ client }, n) {
    const queue = { consumerGroup: nameOf('O', n), topic: 'Wide', queueId: 0 }
    const response = await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
      ...queue,
      commitOffset: 0
    })
    return ifAccepted(response, async () => {
      const { extFields } = await client.must(RequestCode.QUERY_CONSUMER_OFFSET, queue)
      assert.equal(extFields?.['offset'], '0')
    })
  },
  async locks({ client }, n) {
    const mqSet = range(WIDE_QUEUES).map(queueId => ({ topic: 'Wide', brokerName: 'b', queueId }))
    const body = LockBatchRequestBody.of({
      consumerGroup: nameOf('L', n),
      clientId: nameOf('C', n),
      mqSet
    })
    const lock = async (): Promise<boolean> => {
      const response = await client.invoke(
        RequestCode.LOCK_BATCH_MQ,
        {},
        LockBatchRequestBody.encode(body)
      )
      return (
        response.code === 0 &&
        LockBatchResponseBody.decode(response.body!).lockOKMQSet.length === WIDE_QUEUES
      )
    }
    const expiryMs = performance.now() + 60_000
    if (!(await lock())) return null
    return async () => assert.ok((await lock()) || performance.now() > expiryMs)
  },
  async transactions({ client }, n) {
    const response = await client.send('Half', `${n}`, {
      props: { TRAN_MSG: 'true', PGROUP: 'PG' }
    })
    const { msgId = '', queueOffset = '' } = response.extFields ?? {}
    return ifAccepted(response, () =>
      client.must(RequestCode.END_TRANSACTION, {
        ...{
          producerGroup: 'PG',
          tranStateTableOffset: queueOffset,
          msgId,
          fromTransactionCheck: false
        },
        commitLogOffset: parseOffsetMessageId(msgId)!.physicalOffset,
        commitOrRollback: MessageSysFlag.transactionCommit
      })
    )
  },
  async 'light queues'({ client, scale }, n) {
    const names = range(8 * scale).map(i => `%LMQ%${nameOf(`Q${i}-`, n)}`)
    const response = await client.send('Wide', `${n}`, {
      props: { INNER_MULTI_DISPATCH: names.join() }
    })
    return ifAccepted(response, async () =>
      assert.equal(String((await client.read(names[7]!, 0))[0]?.body), `${n}`)
    )
  },
  async 'lite subscriptions'({ client }, n) {
    const liteTopicSet = range(16).map(i => nameOf('S', 16 * n + i))
    const response = await client.change({ action: 'PARTIAL_ADD', clientId: `c${n}`, liteTopicSet })
    // Those of a silent client expire.
    const expiryMs = performance.now() + 60_000
    return ifAccepted(response, async () => {
      const fields = { parentTopic: 'P', group: 'G', clientId: `c${n}` }
      const { body } = await client.invoke(RequestCode.GET_LITE_CLIENT_INFO, fields)
      assert.ok(
        body?.includes(lightQueueOf('P', nameOf('S', 16 * n))) || performance.now() > expiryMs
      )
    })
  },
  async 'recurring jobs'({ client, scale }, n) {
    const job = {
      topic: 'Wide',
      key: nameOf('J', n),
      cron: `@every ${10 ** 12}ms`,
      timeZone: 'UTC'
    }
    const put = () => client.invoke(RequestCode.PUT_REPEATING_JOB, job, Buffer.alloc(3_000 * scale))
    return ifAccepted(await put(), async () => assert.equal((await put()).code, 0))
  },
  async pops(tables, n) {
    if (n % POPS_PER_BATCH === 0) tables.popsSent = sendBatch(tables, 'Popped', POPS_PER_BATCH)
    await tables.popsSent
    return await lease(tables, 'Popped', { max: 1 })
  },
  async keys(tables, n) {
    const max = 4 * tables.scale
    await sendBatch(tables, 'Keyed', max, i => nameOf('K', max * n + i).repeat(2))
    return await lease(tables, 'Keyed', { max, order: true, clientId: nameOf('W', 0) })
  }
} satisfies Record<string, Add>

export type TableName = keyof typeof TABLES
export const TABLE_NAMES = Object.keys(TABLES) as TableName[]

export class Tables {
  readonly client: LiteClient
  readonly pops: PopClient
  /** Multiplies what a request adds, from 1 to 8, so that a large table needs fewer. */
  readonly scale: number
  /** The last send of messages to pop. */
  popsSent: Promise<void> | undefined
  readonly #checks = new Map<TableName, Check[]>()

  constructor(t: Test, address: string, scale = 1) {
    this.scale = scale
    this.client = new LiteClient(t, address)
    this.pops = new PopClient(t, address)
  }

  createTopic(topic: string, queues: number, attributes = ''): Promise<RemotingCommand> {
    const fields = { topic, readQueueNums: queues, writeQueueNums: queues, perm: 6, attributes }
    return this.client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, fields)
  }

  /** Creates a group that is never evicted. */
  createGroup(groupName: string): Promise<RemotingCommand> {
    const body = SubscriptionGroupConfig.encode(
      SubscriptionGroupConfig.of({ groupName, retryMaxTimes: 3 })
    )
    return this.client.invoke(RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP, {}, body)
  }

  /** Fills the tables side by side. Resolves to the number of requests that each accepted. */
  async fill(
    names: readonly TableName[],
    concurrent = CONCURRENT
  ): Promise<Record<string, number>> {
    await this.client.parent()
    await this.client.liteGroup('G')
    await this.createTopic('Wide', WIDE_QUEUES)
    await this.client.send('Wide', 'x')
    for (const name of ['Half', 'Popped', 'Keyed', 'Calm']) {
      await this.createTopic(name, 1, name === 'Keyed' ? '+order.by=KEY' : '')
      await this.createGroup(name)
    }
    await this.consume(this.client.address)
    for (const name of names) this.#checks.set(name, [])
    const open = new Set(names)
    // Rounds grow slowly: a full one would block a leader whose code is not compiled yet.
    for (
      let first = 0, size = 4;
      open.size > 0;
      first += size, size = Math.min(concurrent, size + 4)
    )
      await Promise.all(
        [...open].map(async name => {
          const added = await Promise.all(range(size).map(i => TABLES[name](this, first + i)))
          const checks = added.filter(check => check !== null)
          this.#checks.get(name)!.push(...checks)
          if (checks.length === 0) open.delete(name)
        })
      )
    return Object.fromEntries([...this.#checks].map(([name, { length }]) => [name, length]))
  }

  /** Rejects unless a group that has added nothing can still consume at this leader. */
  async consume(address: string): Promise<void> {
    this.client.address = address
    this.pops.address = address
    await eventually(async () => (await this.client.send('Calm', 'x')).code === 0)
    assert.ok((await this.pops.drain('Calm', { group: 'Calm' })).length > 0)
  }

  /** Rejects unless the leader of `consume` has the acknowledged items. Call it once. */
  async verify(): Promise<void> {
    for (const checks of this.#checks.values()) {
      assert.ok(checks.length > 0)
      const step = Math.ceil(checks.length / SAMPLES)
      const samples = checks.filter((_, i) => i % step === 0 || i >= checks.length - CONCURRENT)
      await Promise.all(samples.map(check => check()))
    }
  }
}
