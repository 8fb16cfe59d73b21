// tier: thorough (a long series of cases)
import { once } from 'node:events'
import { connect } from 'node:net'
import t, { type Test } from 'tap'
import type { Broker } from '../../../../../src/broker/index.ts'
import { newGroup } from '../../../../../src/broker/metadata/groups/index.ts'
import { newTopic } from '../../../../../src/broker/metadata/topics/index.ts'
import {
  LanguageCode,
  ON_BEHALF_OF,
  type QuotaLimits,
  type RemotingCommand,
  RequestCode,
  ResponseCode
} from '../../../../../src/protocol/index.ts'
import { FeatureLevel } from '../../../../../src/store/featureLevel.ts'
import { thorough } from '../../../../helpers/needs.ts'
import {
  halt,
  leaderOf,
  memberSettings,
  movedPlatform,
  platform,
  type Settings,
  serving,
  startBroker,
  until
} from '../../../helpers.ts'
import { PopClient } from '../../../popClient.ts'
import { grant, makeTeams, UserClient, withUsers } from '../accounts/teams.ts'

const { FLOW_CONTROL, SUCCESS } = ResponseCode
const KB = 1_024
const codeOf = async (response: Promise<RemotingCommand>): Promise<number> => (await response).code

async function teams(t: Test, settings: Settings = {}, machine = movedPlatform()) {
  const broker = await startBroker(t, { ...withUsers, ...settings }, { platform: machine })
  await serving(broker)
  await makeTeams(broker)
  const as = (user: string) => new UserClient(t, broker.address, user)
  const limit = (account: string, limits: QuotaLimits) =>
    broker.quotas.change(account, () => limits)
  return { broker, machine, as, limit, shop: as('shop'), bank: as('bank') }
}

const storedBy = (broker: Broker, account: string): number =>
  broker.quotas.storage!.ledger.of(account)

function popper(t: Test, user: UserClient): PopClient {
  const client = new PopClient(t, user.address)
  client.command = (...given) => user.command(...given)
  return client
}

/** Sends until a quota rejects it. Resolves to the number of messages that were stored. */
async function fill(client: UserClient, topic: string, bytes: number, props = {}): Promise<number> {
  for (let stored = 0; stored < 500; stored++) {
    const { code, remark } = await client.send(topic, Buffer.alloc(bytes), { props })
    if (code === FLOW_CONTROL) return stored
    if (code !== SUCCESS) throw new Error(`${code} ${remark}`)
  }
  throw new Error('no send was rejected')
}

t.test('quotas of one broker', async t => {
  const { broker, machine, as, limit, shop, bank } = await teams(t, {
    autoCreateTopicEnable: 'true'
  })
  let teamCount = 0
  /** Returns a new user that may use all topics and groups whose names begin with its own. */
  const team = async (limits: QuotaLimits): Promise<[UserClient, string]> => {
    const name = `team${++teamCount}`
    await grant(broker, name, [`Topic:${name}*`, `Group:${name}*`], ['Pub', 'Sub', 'Create', 'Get'])
    await broker.topics.ensure(newTopic(name, 1))
    await limit(name, limits)
    return [as(name), name]
  }

  await t.test('a sender over its rate is slowed, then rejected; others are not', async t => {
    const [client, name] = await team({ sendMessagesPerSecond: 2 })
    const sends = Array.from({ length: 30 }, () => codeOf(client.send(name, 'm')))
    const usage = broker.quotas.of(name)!
    await until(
      () => usage.sentMessages.total + (usage.rejections.get('sendMessagesPerSecond') ?? 0) === 30
    )
    await bank.put('Payments', 'm')
    await until(() => broker.store.queues.maxOffset(name, 0) === usage.sentMessages.total)
    machine.advance(1_000)
    const codes = await Promise.all(sends)
    t.same([...new Set(codes)], [SUCCESS, FLOW_CONTROL])
    t.equal(codes.filter(code => code === SUCCESS).length, broker.store.queues.maxOffset(name, 0))
    t.ok(usage.delays > 0)
    await limit(name, {})
    t.equal(await codeOf(client.send(name, 'm')), SUCCESS, 'a change applies at once')
  })

  await t.test(
    'a flood of rejected sends is handled in batches, and gets all responses',
    async t => {
      const [client, name] = await team({ storedBytes: 0 })
      await client.send(name, 'm')
      const connection = [...broker.server.connections].find(({ account }) => account === name)!
      const mutes = t.capture(connection, 'mute', connection.mute)
      const codes = await Promise.all(
        Array.from({ length: 300 }, () => codeOf(client.send(name, 'm')))
      )
      t.same([...new Set(codes)], [FLOW_CONTROL])
      t.ok(mutes.calls.length >= 3)
    }
  )

  await t.test('a reader over its rate is rejected, however it reads', async t => {
    const [client, name] = await team({ readBytesPerSecond: 100 })
    const { offset } = await client.put(name, Buffer.alloc(50 * KB))
    t.equal(await codeOf(client.pull(name, 0, 0, { group: name })), SUCCESS)
    const reads = [
      client.pull(name, 0, 0, { group: name }),
      popper(t, client).pop(name, { group: name }),
      client.invoke(RequestCode.VIEW_MESSAGE_BY_ID, { topic: name, offset }),
      client.invoke(RequestCode.TRACK_MESSAGE, { topic: name, offset }),
      client.invoke(RequestCode.GET_REPORTS, { topic: name, messageId: 'm' })
    ]
    t.same(
      await Promise.all(reads.map(codeOf)),
      reads.map(() => FLOW_CONTROL)
    )
    client.language = LanguageCode.JAVA
    t.match(
      await client.pull(name, 0, 0, { group: name }),
      { code: ResponseCode.PULL_RETRY_IMMEDIATELY, extFields: { nextBeginOffset: '0' } },
      'a Java client keeps its seek'
    )
    const back = { offset, group: name, delayLevel: 0 }
    t.equal(await codeOf(client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, back)), SUCCESS)
  })

  await t.test('no kind of send gets around the storage quota', async t => {
    const [client, name] = await team({ storedBytes: 100 * KB })
    await broker.topics.ensureRetry(name, 1, false)
    t.equal(await fill(client, name, 10 * KB), 9)
    const body = Buffer.alloc(10 * KB)
    const job = { topic: name, key: 'k', cron: '* * * * *', timeZone: 'UTC' }
    const responses = await Promise.all([
      client.send(name, body, { props: { DELAY: '1' } }),
      client.send(name, body, { props: { TIMER_DELAY_SEC: '60' } }),
      client.send(name, body, { props: { TRAN_MSG: 'true', PGROUP: 'PG', UNIQ_KEY: 'A' } }),
      client.send(`%RETRY%${name}`, body),
      client.invoke(RequestCode.SEND_JOB, client.sendFields(name), body),
      client.invoke(RequestCode.PUT_REPEATING_JOB, job, body),
      client.invoke(
        RequestCode.SEND_MESSAGE_V2,
        { ...client.sendFields(name), [ON_BEHALF_OF]: 'bank' },
        body
      ),
      as('operator').invoke(
        RequestCode.SEND_MESSAGE_V2,
        { ...client.sendFields(name), [ON_BEHALF_OF]: name },
        body
      )
    ])
    t.same(
      responses.map(({ code }) => code),
      responses.map(() => FLOW_CONTROL)
    )
    t.match(responses[0]!.remark, `the account ${name} has reached its quota storedBytes=102400`)
    await shop.put('Orders', body)
  })

  await t.test('a delayed message counts twice, before and after its delivery', async t => {
    const [client, name] = await team({ storedBytes: 100 * KB })
    t.equal(await fill(client, name, 10 * KB, { DELAY: '1' }), 4)
    const before = storedBy(broker, name)
    machine.advance(1_000)
    await until(() => broker.store.queues.maxOffset(name, 0) === 4)
    t.ok(Math.abs(storedBy(broker, name) - before) < KB)
  })

  await t.test(
    'retries and dead letters count for the consumer, and wait at its quota',
    async t => {
      const [client, name] = await team({ storedBytes: 25 * KB })
      await grant(broker, name, ['Topic:Payments'], ['Sub'])
      const { offset } = await bank.put('Payments', Buffer.alloc(10 * KB))
      const ofBank = storedBy(broker, 'bank')
      const deadLetter = () =>
        codeOf(
          client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, { offset, group: name, delayLevel: -1 })
        )
      t.same(
        [await deadLetter(), await deadLetter(), await deadLetter()],
        [SUCCESS, SUCCESS, FLOW_CONTROL]
      )
      t.equal(storedBy(broker, 'bank'), ofBank)
      await limit(name, { storedBytes: KB })
      const popped = await popper(t, client).popped('Payments', { group: name, invisibleMs: 1_000 })
      const rejections = () => broker.quotas.of(name)!.rejections.get('storedBytes')!
      const before = { rejections: rejections(), bytes: storedBy(broker, name) }
      machine.advance(1_000)
      await until(() => rejections() > before.rejections)
      t.ok(storedBy(broker, name) < before.bytes + KB, 'no message is copied')
      await limit(name, {})
      machine.advance(1_000)
      await until(
        () => broker.store.queues.maxOffset(`%RETRY%${name}_Payments`, 0) === popped.length
      )
      t.ok(
        storedBy(broker, name) > before.bytes + 10 * KB,
        'they are redelivered when there is space'
      )
    }
  )

  await t.test('work is preserved beyond the storage quota, and reads wait for it', async t => {
    const [client, name] = await team({})
    const { offset } = await client.put(name, Buffer.alloc(2_000 * KB))
    const [popped] = await popper(t, client).popped(name, { group: name })
    await limit(name, { storedBytes: KB })
    broker.quotas.of(name)!.writesFreely = () => false
    await popper(t, client).change(popped!, 600_000, name)
    const queue = { consumerGroup: name, topic: name, queueId: 0 }
    const retry = (bytes: number) =>
      codeOf(client.send(`%RETRY%${name}`, Buffer.alloc(bytes), { props: { RETRY_TOPIC: name } }))
    t.same([await retry(2 * KB), await retry(1_000 * KB)], [SUCCESS, FLOW_CONTROL])
    const locks = { consumerGroup: name, clientId: 'c', mqSet: [{ ...queue, brokerName: 'b' }] }
    for (const request of [
      client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, { ...queue, commitOffset: 1 }),
      client.invoke(RequestCode.LOCK_BATCH_MQ, null, Buffer.from(JSON.stringify(locks))),
      client.send(`%RETRY%${name}`, 'dead', { reconsumeTimes: 2, maxReconsumeTimes: 1 }),
      client.invoke(RequestCode.CONSUMER_SEND_MSG_BACK, { offset, group: name, delayLevel: -1 })
    ])
      t.equal(await codeOf(request), SUCCESS)
    t.equal(broker.store.queues.maxOffset(`%DLQ%${name}`, 0), 2)
    const pull = () => client.pull(name, 0, 0, { group: name })
    t.match(await pull(), { code: FLOW_CONTROL, remark: /storedBytes/ })
    await limit(name, {})
    t.equal(await codeOf(pull()), SUCCESS)
  })

  await t.test('commands cannot fill the log instead of messages', async t => {
    const [client, name] = await team({ storedBytes: 10 * KB })
    const { brokerName } = broker.config.settings
    const lock = (queues: number) => {
      const mqSet = Array.from({ length: queues }, (_, queueId) => ({
        topic: name,
        brokerName,
        queueId
      }))
      const body = Buffer.from(JSON.stringify({ consumerGroup: name, clientId: 'c', mqSet }))
      return codeOf(client.invoke(RequestCode.LOCK_BATCH_MQ, null, body))
    }
    t.equal(await lock(1), SUCCESS)
    t.same([await lock(30_000), await lock(1)], [FLOW_CONTROL, SUCCESS])
  })

  await t.test('nor can resent messages or concurrency slots', async t => {
    const [client, name] = await team({ storedBytes: 20 * KB })
    await client.put(name, 'first')
    await popper(t, client).popped(name, { group: name, order: true })
    const resend = {
      topic: name,
      group: name,
      properties: 'KEYS\u0001k\u0002',
      flag: 0,
      sysFlag: 0,
      bornTimestamp: 0
    }
    const resent = await client.invoke(RequestCode.RESEND_MESSAGE, resend, Buffer.alloc(100 * KB))
    t.equal(resent.code, FLOW_CONTROL)
    const slots = {
      consumerGroup: name,
      clientId: 'c'.repeat(100),
      limit: 1,
      held: 0,
      count: 0,
      sequence: 1
    }
    const joinAndLeave = async (_: unknown, number: number): Promise<number> => {
      const fields = { ...slots, clientId: String(number).padEnd(100, 'c') }
      const code = await codeOf(client.invoke(RequestCode.TAKE_SLOTS, fields))
      await client.invoke(RequestCode.TAKE_SLOTS, { ...fields, leaves: 'true' })
      return code
    }
    // The allowance refills with time, which one client after another may not outrun.
    const codes = new Set<number>()
    for (let round = 0; round < 50 && !codes.has(FLOW_CONTROL); round++)
      for (const code of await Promise.all(Array.from({ length: 100 }, joinAndLeave)))
        codes.add(code)
    t.strictSame([...codes], [SUCCESS, FLOW_CONTROL])
  })

  await t.test('an account creates no more topics and groups than its quotas allow', async t => {
    const [client, name] = await team({ topics: 1, groups: 1 })
    const create = (topic: string) =>
      client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
        topic,
        defaultTopic: 'TBW102',
        readQueueNums: 1,
        writeQueueNums: 1,
        perm: 6,
        topicFilterType: 'SINGLE_TAG'
      })
    await client.put(`${name}-a`, 'm')
    t.equal(await codeOf(client.pull(`${name}-a`, 0, 0, { group: `${name}-a` })), SUCCESS)
    const responses = await Promise.all([
      client.send(`${name}-b`, 'm'),
      create(`${name}-b`),
      client.pull(`${name}-a`, 0, 0, { group: `${name}-b` }),
      popper(t, client).pop(`${name}-a`, { group: `${name}-b` })
    ])
    t.same(
      responses.map(({ code }) => code),
      responses.map(() => FLOW_CONTROL)
    )
    t.match((await client.heartbeat(`${name}-b`, {})).remark, 'quota groups=1')
    t.notOk(broker.topics.find(`${name}-b`) ?? broker.groups.find(`${name}-b`))
    await as('operator').invoke(RequestCode.DELETE_TOPIC_IN_BROKER, { topic: `${name}-a` })
    t.equal(await codeOf(create(`${name}-b`)), SUCCESS, 'a deleted topic frees the quota')
  })

  await t.test('a connection beyond the quota is rejected and closed', async t => {
    const [client, name] = await team({ connections: 1 })
    await client.put(name, 'm')
    t.equal(await codeOf(as(name).send(name, 'm')), FLOW_CONTROL)
    await client.remoting.close()
    await until(() => broker.quotas.connections.of(name) === 0)
    await as(name).put(name, 'm')
  })

  await t.test('default quotas apply to all but super users and those with their own', async t => {
    const [client, name] = await team({ storedBytes: -1 })
    await limit('', { storedBytes: 0 })
    const codes = [shop.send('Orders', 'm'), client.send(name, 'm'), as('operator').send(name, 'm')]
    t.same(await Promise.all(codes.map(codeOf)), [FLOW_CONTROL, SUCCESS, SUCCESS])
    await limit('', {})
  })

  await t.test('stored bytes stop counting when they expire', async t => {
    const [client, name] = await team({ storedBytes: 30 * KB })
    await fill(client, name, 10 * KB)
    machine.advance(73 * 3_600_000)
    await until(() => storedBy(broker, name) === 0)
    t.equal(await codeOf(as(name).send(name, Buffer.alloc(10 * KB))), SUCCESS)
  })
})

t.test("all groups of an account share its part of a limit, and leave the others'", async t => {
  const { broker, shop, bank } = await teams(t, { popCkMaxBufferSize: '1000' })
  await grant(broker, 'shop', ['Group:shop*'])
  const limit = broker.limits.all.find(({ name }) => name === 'popCkMaxBufferSize')!
  await shop.put('Orders', 'm')
  await bank.put('Payments', 'm')
  for (const group of ['shop-a', 'shop-b', 'shop-c'])
    await popper(t, shop).popped('Orders', { group })
  await popper(t, bank).popped('Payments', { group: 'bank' })
  t.same([limit.shareOf('shop-a'), limit.shareOf('bank')], [3, 1])
  t.same([limit.admits('shop-a', 995), limit.admits('bank', 995)], [false, true])
})

t.test('connections without an account make way for those with one, and do not last', async t => {
  const { broker, as } = await teams(t)
  const port = Number(broker.address.split(':')[1])
  broker.server.limits.connectionsMax = 8
  const outsiders = Array.from({ length: 8 }, () => connect(port, '127.0.0.1').resume())
  for (const socket of outsiders) socket.on('error', () => {})
  await Promise.all(outsiders.map(socket => once(socket, 'connect')))
  await until(() => broker.server.connections.size === 8)
  await as('bank').put('Payments', 'm')
  broker.server.limits.anonymousMs = 1
  await until(() => outsiders.every(socket => socket.closed))
  t.same(
    Array.from(broker.server.connections, ({ account }) => account),
    ['bank']
  )
})

t.test('quotas, usage and owners survive a failover', thorough(), async t => {
  const all = await memberSettings(3, withUsers)
  const brokers = await Promise.all(all.map(settings => startBroker(t, settings)))
  const first = await leaderOf(brokers)
  await makeTeams(first)
  await first.quotas.change('shop', () => ({ storedBytes: 100 * KB }))
  const others = brokers.filter(broker => broker !== first)
  await until(() =>
    others.every(({ quotas }) => quotas.of('shop')?.limits.storedBytes === 100 * KB)
  )
  const shop = new UserClient(t, others[0]!.address, 'shop')
  t.equal(await fill(shop, 'Orders', 10 * KB), 9, 'a follower forwards the account')
  await halt(first)
  const second = await leaderOf(others)
  t.equal(await fill(shop, 'Orders', 10 * KB), 0)
  t.equal(second.quotas.storage!.topics.of('Orders'), 'shop')
})

/** Like `teams`, on a disk that holds only the log. The bank has not consumed its message. */
async function teamsOnDisk(t: Test, totalBytes: number, more: Settings) {
  let broker: Broker | undefined
  const space = async () => {
    const { startPosition = 0, committedPosition = 0 } = broker?.store.raft.log ?? {}
    return { totalBytes, freeBytes: totalBytes - (committedPosition - startPosition) }
  }
  const disk = new Proxy(platform.disk, {
    get: (real, name) => (name === 'space' ? space : Reflect.get(real, name).bind(real))
  })
  const settings = {
    mappedFileSizeCommitLog: '1048576',
    maxMessageSize: '524288',
    ...more
  }
  const made = await teams(t, settings, { ...movedPlatform(), disk })
  broker = made.broker
  await made.bank.put('Payments', 'unread')
  const offset = { consumerGroup: 'bank', topic: 'Payments', queueId: 0, commitOffset: 0 }
  await made.bank.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, offset)
  await until(() => made.broker.store.diskUsage.logCapacityBytes < totalBytes)
  return made
}

/** Lets the test's broker start at feature level 4, where a backlog keeps the log after it. */
function asUpgraded(t: Test): void {
  const { initialize } = FeatureLevel.prototype
  t.capture(FeatureLevel.prototype, 'initialize', function (this: FeatureLevel) {
    return initialize.call(this, false)
  })
}

t.test("a backlog that can be moved does not stop another account's sends", thorough(), async t => {
  const totalBytes = 24 * KB * KB
  const { broker } = await teamsOnDisk(t, totalBytes, {})
  t.equal(broker.quotas.storage!.rejection(broker.quotas.of('shop')!, 9 * totalBytes, false), null)
})

t.test("an account's own protected backlog does not stop the others", thorough(), async t => {
  asUpgraded(t)
  const { broker, shop, bank } = await teamsOnDisk(t, 24 * KB * KB, {})
  await shop.put('Orders', 'unread')
  const consumed = { consumerGroup: 'bank', topic: 'Payments', queueId: 0, commitOffset: 1 }
  await bank.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, consumed)
  const group = { ...newGroup('shop'), attributes: { 'backlog.protected': 'true' } }
  const offsets = [{ group: 'shop', topic: 'Orders', queueId: 0, offset: 0 }]
  await broker.store.execute({ type: 'putGroup', group })
  await broker.store.execute({ type: 'setOffsets', offsets })
  const usage = broker.quotas.of('shop')!
  const rejection = (bytes: number) => broker.quotas.storage!.rejection(usage, bytes, false)
  await until(() => rejection(KB ** 3) !== null)
  await fill(shop, 'Orders', 200 * KB)
  await until(() => /releaseBacklog -g shop -t Orders/.test(rejection(200 * KB)?.remark ?? ''))
  await t.resolves(bank.put('Payments', 'another'))
})

t.test('a flood is rejected before a protected backlog stops all sends', thorough(), async t => {
  asUpgraded(t)
  const totalBytes = 24 * KB * KB
  const settings = { protectUnconsumedMessages: 'true' }
  const { broker, shop, bank } = await teamsOnDisk(t, totalBytes, settings)
  const { store } = broker
  const stored = await fill(shop, 'Orders', 200 * KB)
  t.ok(stored > 50, 'it gets most of the disk')
  t.match((await shop.send('Orders', Buffer.alloc(200 * KB))).remark, 'its share of the disk')
  await bank.put('Payments', 'another')
  t.ok(store.raft.log.committedPosition < 0.85 * totalBytes)
  t.equal(store.queues.minOffset('Payments', 0), 0)
  const offset = { consumerGroup: 'bank', topic: 'Payments', queueId: 0, commitOffset: 2 }
  await bank.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, offset)
  const usage = broker.quotas.of('shop')!
  await until(() => broker.quotas.storage!.rejection(usage, 200 * KB, false) === null)
  t.pass('it may continue when they are consumed')
})
