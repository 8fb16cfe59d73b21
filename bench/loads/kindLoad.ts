/** The whole life of messages of one kind through the Node.js client: sent, delivered, handled, done. */
import process from 'node:process'
import type * as Client from '../../src/client/index.ts'
import { createRealPlatform, type Platform } from '../../src/platform/index.ts'
import { retryTopic } from '../../src/protocol/index.ts'
import { cpuSeconds } from '../harness/processes.ts'
import type { Addresses, Target } from '../harness/system.ts'

const OPEN_SENDS = 128
const HANDLERS = 100
const QUEUES = 4
const KEYS = 1_000
const DELAY_MS = 200
/** Makes a body of 256 B. */
const PADDING = 'x'.repeat(230)
/** Time in which the last message must be handled after the last send. */
const HANDLED_WITHIN_MS = 60_000

export interface Kind {
  readonly name: string
  /** Whether this client can use it with RocketMQ's brokers. */
  readonly isInRocketMq?: true
  readonly topic?: Record<string, string>
  readonly group?: (topic: string) => Record<string, string>
  readonly send?: (i: number, topic: string) => Client.JobOptions
  readonly consume?: Omit<Client.ConsumeOptions, 'group'>
  readonly failsOnce?: true
  readonly isTransaction?: true
}

/** The first one is the base of all ratios. */
export const KINDS: readonly Kind[] = [
  { name: 'plain', isInRocketMq: true },
  {
    name: 'ordered by queue',
    isInRocketMq: true,
    send: i => ({ shardingKey: `k${i % KEYS}` }),
    consume: { orderly: true }
  },
  {
    name: 'ordered by key',
    topic: { '+order.by': 'KEY' },
    send: i => ({ shardingKey: `k${i % KEYS}` }),
    consume: { orderly: true }
  },
  {
    name: 'lite topics',
    topic: { '+message.type': 'LITE' },
    group: topic => ({ '+lite.bind.topic': topic, '+lite.sub.wildcard': 'true' }),
    send: i => ({ liteTopic: `k${i % KEYS}` }),
    consume: { liteTopics: [] }
  },
  {
    name: 'priorities',
    topic: { '+message.type': 'PRIORITY' },
    send: i => ({ priority: i % QUEUES })
  },
  { name: 'transactions', isInRocketMq: true, isTransaction: true },
  { name: 'delayed', isInRocketMq: true, send: () => ({ delayMs: DELAY_MS }) },
  { name: 'retried once', isInRocketMq: true, failsOnce: true },
  { name: 'deduplicated', send: (i, topic) => ({ deduplicationKey: `${topic}-${i}` }) },
  {
    name: 'compacted',
    topic: { '+cleanup.policy': 'COMPACTION' },
    send: (i, topic) => ({ keys: `${topic}-${i}` })
  }
]

/** One measurement. CPU times are for one message, in µs. */
export interface KindReport {
  readonly messagesPerSecond: number
  readonly leaderUs: number
  readonly followerUs: number
  readonly clientUs: number
}

/** The client of this build or of another one. */
export type ClientModule = Pick<typeof Client, 'Admin' | 'connect' | 'RetryLater'>

/** Names topics, together with the process id, because a cluster may outlive the process. */
let topics = 0

/** Measures a new topic. Rejects if a send fails or a message is not handled. */
export async function measureKind(
  client: ClientModule,
  target: Target,
  kind: Kind,
  messages: number
): Promise<KindReport> {
  const topic = `BenchKind${process.pid}x${++topics}`
  const plan = { kind, topic, messages, consume: { concurrency: HANDLERS } }
  return runKind(client, target, plan, async sendAndHandle => {
    const pids = [target.leaderPid, target.followerPids[0], process.pid].map(String)
    const before = pids.map(cpuSeconds)
    const startMs = performance.now()
    await sendAndHandle()
    const messagesPerSecond = Math.round((messages * 1_000) / (performance.now() - startMs))
    const [leaderUs = 0, followerUs = 0, clientUs = 0] = pids.map(
      (pid, i) => Math.round(((cpuSeconds(pid) - before[i]!) * 1e7) / messages) / 10
    )
    return { messagesPerSecond, leaderUs, followerUs, clientUs }
  })
}

export interface KindPlan {
  readonly kind: Kind
  readonly topic: string
  readonly messages: number
  /** Options of the consumer, besides those of the kind. */
  readonly consume?: Kind['consume']
  /** Default: the client's own. */
  readonly platform?: Platform
}

/** Creates the topic and its consumer, and resolves to what `measure` finds about the messages' life. */
export async function runKind<Figures>(
  client: ClientModule,
  target: Addresses,
  plan: KindPlan,
  measure: (sendAndHandle: () => Promise<void>) => Promise<Figures>
): Promise<Figures> {
  const { kind, topic, messages, platform } = plan
  const { clock } = platform ?? createRealPlatform()
  await createTopic(client, target, plan)
  const mq = await client.connect(target.nameServer, {
    onError: () => {},
    ...(platform && { platform })
  })
  try {
    const handled = new Set<number>()
    let end = (): void => {}
    const ended = new Promise<void>(resolve => {
      end = resolve
    })
    const options = { group: topic, ...plan.consume, ...kind.consume }
    await mq.consume(topic, options, (value, { attempt }) => {
      if (kind.failsOnce && attempt === 1) throw new client.RetryLater({ afterMs: DELAY_MS })
      if (handled.add((value as { i: number }).i).size === messages) end()
    })
    const send = senderOf(mq, kind, topic)
    let next = 0
    const sendAll = async (): Promise<void> => {
      while (next < messages) await send(next++)
    }
    return await measure(async () => {
      await Promise.all(Array.from({ length: OPEN_SENDS }, sendAll))
      const timer = clock.after(HANDLED_WITHIN_MS, end)
      await ended
      timer.cancel()
      if (handled.size < messages)
        throw new Error(`${kind.name}: only ${handled.size} of ${messages} messages were handled`)
    })
  } finally {
    await mq.close()
  }
}

function senderOf(mq: Client.Client, kind: Kind, topic: string): (i: number) => Promise<unknown> {
  if (!kind.isTransaction) return i => mq.send(topic, { i, pad: PADDING }, kind.send?.(i, topic))
  const send = mq.transactional(topic, () => true, { producerGroup: `${topic}Producers` })
  return i => send({ i, pad: PADDING }, () => {})
}

async function createTopic(
  client: ClientModule,
  { nameServer, address }: Addresses,
  { kind, topic, platform }: KindPlan
): Promise<void> {
  const admin = new client.Admin({ nameServers: nameServer, ...(platform && { platform }) })
  try {
    const [cluster = ''] = (await admin.nameServers.clusters()).clusters.keys()
    await admin.createTopic(cluster, topic, { queues: QUEUES, attributes: kind.topic ?? {} })
    // RocketMQ would create it later, and the consumer would find it with its next route update.
    if (kind.failsOnce) await admin.createTopic(cluster, retryTopic(topic), { queues: 1 })
    const attributes = new Map(Object.entries(kind.group?.(topic) ?? {}))
    await admin.topics.putGroup(address, { groupName: topic, attributes })
  } finally {
    await admin.close()
  }
}
