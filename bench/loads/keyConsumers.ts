/** Consumers of `keys.ts` that ask a gRPC proxy, ours or RocketMQ's, with the same calls. */
import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { Admin, Producer } from '../../src/client/index.ts'
import { jumpHash } from '../../src/client/send/queueOfGroup.ts'
import { javaHash, RequestCode } from '../../src/protocol/index.ts'
import * as wire from '../../src/proxy/wire/index.ts'
import { type Cluster, startProxy } from '../clusters/proxied.ts'
import { Children } from '../harness/system.ts'
import { GrpcClient } from './grpcClient.ts'
import type { Backlog, KeyLoad, KeySide, OrderCheck } from './keyLoad.ts'

/** Longer than a run: a stuck message is held to the end. */
const INVISIBLE_S = 300
const POLL_S = 5
const EVERYTHING = { type: wire.FilterType.TAG, expression: '*' }

interface Received {
  readonly key: number
  readonly number: number
  readonly entry: { readonly messageId: string; readonly receiptHandle: string }
}

/** A client with a connection of its own. It asks for the next message while it works on one. */
class Worker {
  isLeaving = false
  readonly client: GrpcClient
  readonly #topic: { name: string }
  readonly #group: { name: string }

  constructor(port: number, topic: string) {
    this.client = new GrpcClient(port, `worker@${randomUUID()}`)
    this.#topic = { name: topic }
    this.#group = { name: `${topic}Workers` }
  }

  async run({ stuckKeys }: Backlog, workMs: number, check: OrderCheck): Promise<void> {
    const subscriptions = [{ topic: this.#topic, expression: EVERYTHING }]
    const settings = {
      clientType: wire.ClientType.SIMPLE_CONSUMER,
      requestTimeout: { seconds: 3 },
      subscription: { group: this.#group, subscriptions }
    }
    await this.client.open('Telemetry', wire.TelemetryCommand.encode({ settings }))
    let acknowledged: Promise<void> | null = null
    let next: Promise<Received | null> | null = this.#receive()
    while (next !== null) {
      const message: Received | null = await next
      next = this.isLeaving ? null : this.#receive()
      // A closed connection is reported when the loop gets there.
      next?.catch(() => {})
      if (message === null || message.key < stuckKeys) continue
      check.begin(message.key, message.number)
      await pause(workMs)
      check.end(message.key, message.number)
      await acknowledged
      acknowledged = this.#acknowledge(message)
      acknowledged.catch(() => {})
    }
    await acknowledged
    this.client.close()
  }

  async #receive(): Promise<Received | null> {
    const request = wire.ReceiveMessageRequest.encode({
      group: this.#group,
      messageQueue: { topic: this.#topic, id: -1 },
      filterExpression: EVERYTHING,
      batchSize: 1,
      invisibleDuration: { seconds: INVISIBLE_S },
      longPollingTimeout: { seconds: POLL_S },
      attemptId: randomUUID()
    })
    const parts = await this.client.call('ReceiveMessage', request)
    if (parts.length === 0) throw new Error('the proxy ended a call without an answer')
    for (const part of parts) {
      const { message, status } = wire.ReceiveMessageResponse.decode(part)
      if (status !== undefined && status.code !== wire.Code.MESSAGE_NOT_FOUND) check(status)
      if (message === undefined) continue
      const [key = 0, number = 0] = Buffer.from(message.body).toString().split(' ').map(Number)
      const { messageId, receiptHandle = '' } = message.systemProperties!
      return { key, number, entry: { messageId, receiptHandle } }
    }
    return null
  }

  async #acknowledge({ entry }: Received): Promise<void> {
    const request = { group: this.#group, topic: this.#topic, entries: [entry] }
    const [response] = await this.client.call('AckMessage', wire.AckMessageRequest.encode(request))
    check(wire.AckMessageResponse.decode(response!).status)
  }
}

function check(status: wire.Read<typeof wire.Status> | undefined): void {
  if (status?.code !== wire.Code.OK) throw new Error(status?.message ?? 'the answer has no status')
}

/** Takes a running cluster over. `byKey`: whether its topics can order by key. */
export async function grpcSide(
  cluster: Cluster,
  byKey: boolean,
  load: KeyLoad,
  directory: string
): Promise<KeySide> {
  const children = new Children()
  const { port } = await startProxy(cluster, children, directory)
  const workers: Worker[] = []
  const all: Worker[] = []
  let run: { backlog: Backlog; check: OrderCheck }
  let isStopped = false
  return {
    name: cluster.name,
    parallelMax: byKey ? Number.POSITIVE_INFINITY : load.queues,
    async fill(backlog, check) {
      await fill(cluster, byKey, load, backlog)
      run = { backlog, check }
    },
    async resize(consumers) {
      for (const worker of workers.splice(consumers)) worker.isLeaving = true
      while (workers.length < consumers) {
        const worker = new Worker(port, run.backlog.topic)
        workers.push(worker)
        all.push(worker)
        worker.run(run.backlog, load.workMs, run.check).catch((error: Error) => {
          if (!isStopped) console.error(`  a consumer failed: ${error.message}`)
        })
      }
    },
    async stop() {
      isStopped = true
      for (const { client } of all) client.close()
      await children.stop()
      await cluster.stop()
    }
  }
}

async function fill(
  { nameServer, cluster, address }: Cluster,
  byKey: boolean,
  { queues, keys }: KeyLoad,
  { topic, rounds }: Backlog
): Promise<void> {
  await using admin = new Admin({ nameServers: nameServer })
  const attributes = { 'message.type': 'FIFO', ...(byKey ? { 'order.by': 'KEY' } : {}) }
  await admin.createTopic(cluster, topic, { queues, attributes })
  await admin.topics.putGroup(address, {
    groupName: `${topic}Workers`,
    consumeMessageOrderly: true
  })
  // RocketMQ may let a new group begin at the end.
  for (let queueId = 0; queueId < queues; queueId++) {
    const fields = { consumerGroup: `${topic}Workers`, topic, queueId, commitOffset: 0 }
    await admin.invoke(address, RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }
  await using producer = new Producer({ nameServers: nameServer, group: 'KeySenders' })
  await producer.start()
  for (let round = 0; round < rounds; round++)
    await Promise.all(
      Array.from({ length: keys }, (_, key) =>
        producer.send(
          { topic, body: `${key} ${round}`, shardingKey: `key-${key}` },
          { selectQueue: all => all[queueOf(key, all.length)]!, retryWithinMs: 60_000 }
        )
      )
    )
}

/** Hashes as a proxy does for a message group. */
function queueOf(key: number, queues: number): number {
  return jumpHash(javaHash(`key-${key}`), queues)
}
