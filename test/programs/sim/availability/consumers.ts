/** Consumers of every kind, which report their progress to the checker. */
import {
  ClientError,
  type ClientOptions,
  connect,
  type MessageQueue,
  PushConsumer,
  queueKey,
  type ReceivedMessage
} from '../../../../src/client/index.ts'
import { GATEWAY_GROUP } from '../../../../src/protocol/index.ts'
import { QueueReader } from '../../../helpers/readers.ts'
import { pause } from '../retry.ts'
import { Progress } from './checker.ts'
import { type Host, NEW_TERM_MS } from './host.ts'

export const KINDS = [
  'clustering',
  'orderly',
  'pop',
  'broadcasting',
  'assigning',
  'gateway'
] as const
export type Kind = (typeof KINDS)[number]
/** The brokers keep the offsets of these kinds, and know their backlogs. */
const COMMITTING: readonly Kind[] = ['clustering', 'orderly', 'pop']

/** Shorter than the clients' defaults, so that a run has several recoveries, ms. */
const ROUTE_POLL_MS = 5_000
/** The default would be a tenth of the time in which a disk wraps, ms. */
const COMMIT_MS = 2_000
const LONG_POLL_MS = 15_000
const RETRY_MS = 1_000

export interface Subscription {
  readonly topics: readonly string[]
  /** `*` selects all. */
  readonly tag: string
}

interface Closable {
  close(): Promise<void>
}

/** A consumer group with at most one member, on a machine of its own. */
export class Consumer {
  readonly kind: Kind
  readonly group: string
  readonly #host: Host
  #running: { readonly client: Closable; readonly progress: Progress } | null = null
  /** By topic, the function that ends the group's backlog there. */
  readonly #backlogs = new Map<string, () => void>()
  /** The same for its debts, which an operator can also end. */
  readonly #debts = new Map<string, () => void>()
  /** The offsets that a pulling consumer keeps by itself, by queue. */
  readonly #offsets = new Map<string, number>()
  #topics: readonly string[] = []

  constructor(host: Host, kind: Kind, name: string) {
    this.#host = host
    this.kind = kind
    this.group = kind === 'gateway' ? GATEWAY_GROUP : name
  }

  get isRunning(): boolean {
    return this.#running !== null
  }

  /** `isBehind`: whether the topics have messages already. */
  async start({ topics, tag }: Subscription, isBehind = true): Promise<void> {
    const host = this.#host
    const { kind, group } = this
    host.log.add('STEP', group, 'starts', { topics, tag })
    host.availability.count(`${kind} consumer starts`)
    const progress = new Progress(
      group,
      message => topics.includes(message.topic) && [message.tag, '*'].includes(tag)
    )
    this.#topics = topics
    if (isBehind) this.#fallBehind()
    const options = {
      nameServers: host.nameServers,
      platform: host.spawn(group),
      logger: host.log.of(group, () => false),
      routePollIntervalMs: ROUTE_POLL_MS
    }
    const received = ({ body }: ReceivedMessage): void =>
      void progress.received.add(Number.parseInt(body.toString('latin1', 0, 16), 10))
    const client =
      kind === 'assigning' || kind === 'gateway'
        ? await startPulling({ ...options, group }, topics, this.#offsets, received)
        : await startClient(kind, group, options, { topics, tag }, received)
    this.#running = { client, progress }
    host.availability.expect(progress)
    for (const topic of topics) {
      this.#backlogs.get(topic)?.()
      this.#backlogs.delete(topic)
      this.endDebt(topic)
      // A broadcaster is owed messages only while it is connected.
      if (kind === 'broadcasting') {
        host.availability.happened('backlog', group)
        host.availability.happened('debt', `${topic} ${group}`)
      }
    }
  }

  /** Returns whether it is running, and subscribes to a topic. */
  reads(topic: string): boolean {
    return this.isRunning && this.#topics.includes(topic)
  }

  /** Declares that the group no longer justifies the rejection of a topic's sends. */
  endDebt(topic: string): void {
    this.#debts.get(topic)?.()
    this.#debts.delete(topic)
  }

  async stop(how: 'close' | 'kill'): Promise<void> {
    if (this.#running === null) return
    const { availability, log } = this.#host
    const { client, progress } = this.#running
    log.add('STEP', this.group, how)
    this.#running = null
    availability.release(progress)
    this.#fallBehind()
    const stoppedMs = this.#host.scheduler.nowMs
    if (how === 'close') await client.close()
    const keepsLocks =
      how === 'kill'
        ? this.kind === 'orderly' || this.kind === 'pop'
        : this.kind === 'orderly' && availability.hadOutage(stoppedMs)
    if (keepsLocks) availability.happened('consumerKilled', this.group)
    this.#host.spawn(this.group)
    if (this.kind === 'broadcasting') void this.#awaitedByNewLeader(this.#topics)
  }

  /** Declares the debts of a broadcaster that has gone, until no new leader may wait for it. */
  async #awaitedByNewLeader(topics: readonly string[]): Promise<void> {
    const host = this.#host
    const { scheduler, availability } = host
    const stoppedMs = scheduler.nowMs
    const ends = topics.map(topic => availability.begin('debt', `${topic} ${this.group}`))
    ends.push(availability.begin('backlog', this.group))
    const lastMs = (): number =>
      Math.max(stoppedMs, ...host.brokerNames().map(name => availability.recoveredMs(name)))
    while (scheduler.nowMs < lastMs() + NEW_TERM_MS) await scheduler.delay(RETRY_MS)
    for (const end of ends) end()
  }

  #fallBehind(): void {
    if (!COMMITTING.includes(this.kind)) return
    const { availability } = this.#host
    for (const topic of this.#topics.filter(each => !this.#backlogs.has(each))) {
      this.#backlogs.set(topic, availability.begin('backlog', this.group))
      this.#debts.set(topic, availability.begin('debt', `${topic} ${this.group}`))
    }
  }
}

type Options = ClientOptions & Required<Pick<ClientOptions, 'platform'>>

async function startClient(
  kind: Kind,
  group: string,
  options: Options,
  { topics, tag }: Subscription,
  received: (message: ReceivedMessage) => void
): Promise<Closable> {
  const intervals = { rebalanceIntervalMs: ROUTE_POLL_MS, persistIntervalMs: COMMIT_MS }
  const tuning = { group, consumeFrom: 'first', ...intervals } as const
  if (kind === 'pop') {
    const mq = await connect(options.nameServers, options)
    const filtered = { ...tuning, ...(tag === '*' ? {} : { tags: tag }) }
    for (const topic of topics)
      await mq.consume(topic, filtered, (_, { message }) => received(message))
    return mq
  }
  const consumer = new PushConsumer({
    ...options,
    ...tuning,
    orderly: kind === 'orderly',
    ...(kind === 'broadcasting' ? { messageModel: kind, offsetDirectory: '/offsets' } : {}),
    listener(messages) {
      messages.forEach(received)
      return 'done'
    }
  })
  for (const topic of topics) consumer.subscribe(topic, tag)
  await consumer.start()
  return consumer
}

/** Pulls all queues from its own `offsets`, and commits nothing. */
async function startPulling(
  options: Options & { readonly group: string },
  topics: readonly string[],
  offsets: Map<string, number>,
  received: (message: ReceivedMessage) => void
): Promise<Closable> {
  const reader = new QueueReader(options)
  await reader.start()
  let isOpen = true
  const failed = async (error: unknown): Promise<null> => {
    if (!(error instanceof ClientError)) throw error
    await pause(options, RETRY_MS)
    return null
  }
  const pull = async (queue: MessageQueue): Promise<void> => {
    while (isOpen) {
      const offset = offsets.get(queueKey(queue)) ?? 0
      const result = await reader.fetch(queue, offset, { waitMs: LONG_POLL_MS }).catch(failed)
      result?.messages.forEach(received)
      offsets.set(queueKey(queue), result?.nextOffset ?? offset)
    }
  }
  const assigned = new Set<string>()
  const assign = async (topic: string): Promise<void> => {
    while (isOpen) {
      for (const queue of (await reader.queues(topic).catch(failed)) ?? []) {
        if (!assigned.has(queueKey(queue))) void pull(queue)
        assigned.add(queueKey(queue))
      }
      await pause(options, ROUTE_POLL_MS)
    }
  }
  for (const topic of topics) void assign(topic)
  return {
    close() {
      isOpen = false
      return reader.close()
    }
  }
}
