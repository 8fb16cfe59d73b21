/**
 * Debounced sends that nobody awaits. For each key, the value of the last call runs last: through
 * retries, backlogs, added queues and restarts.
 */
import { type Client, type PushConsumer, RetryLater } from '../../../src/client/index.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'

/** The attribute of each topic, whose name is also its group. */
export const DRAFT_TOPICS = {
  'drafts-ordinary': '+message.type=NORMAL',
  'drafts-orderly': '+message.type=FIFO',
  'drafts-byKey': '+order.by=KEY'
} as const
export type DraftTopic = keyof typeof DRAFT_TOPICS
const DEBOUNCE_MS = 100
/** Long enough for a newer value to run first, ms. */
const RETRY_AFTER_MS = 500

interface Key {
  /** The numbers of the last call, of the last one that succeeded, and of the last run. */
  called: number
  sent: number
  ran: number
}

export class Drafts {
  readonly #environment: Environment
  readonly #fail: (error: unknown) => void
  readonly #queues = new Map<DraftTopic, number>()
  readonly #consumers = new Map<DraftTopic, PushConsumer>()
  readonly #keys = new Map<string, Key>()
  #workers: Client | null = null
  #openCalls = 0
  /** Whether a crash may make a consumer repeat older values before the last one. */
  #mayRepeat: boolean = false

  constructor(environment: Environment, fail: (error: unknown) => void) {
    this.#environment = environment
    this.#fail = fail
  }

  /** Returns what has yet to happen, or null. */
  get busy(): string | null {
    if (this.#openCalls > 0) return 'a debounced send does not end'
    if (this.#workers === null) return null
    for (const [name, { sent, ran }] of this.#keys)
      if (ran < sent) return `${name} ran ${ran} last, instead of ${sent}`
    return null
  }

  /** Follows the consumers' process; null while it is dead. */
  async runOn(workers: Client | null): Promise<void> {
    this.#workers = workers
    this.#consumers.clear()
    if (workers !== null) for (const topic of this.#queues.keys()) await this.resume(topic)
    else if (this.#queues.size > 0) this.#mayRepeat = true
  }

  /** Creates a topic and starts its consumer, at first use. */
  async prepare(topic: DraftTopic): Promise<void> {
    if (this.#queues.has(topic)) return
    await this.addQueue(topic)
    await this.resume(topic)
  }

  async addQueue(topic: DraftTopic): Promise<void> {
    const queues = (this.#queues.get(topic) ?? 1) + 1
    const attribute = this.#queues.has(topic) ? [] : ['-a', DRAFT_TOPICS[topic]]
    this.#queues.set(topic, queues)
    await this.#environment.updateTopic(topic, queues, ...attribute)
    // It refreshes the producer's route.
    await this.#environment.mq.cancel(topic, { key: 'none' })
  }

  async suspend(topic: DraftTopic): Promise<void> {
    await this.#consumers.get(topic)?.close()
    this.#consumers.delete(topic)
  }

  async resume(topic: DraftTopic): Promise<void> {
    if (this.#consumers.has(topic)) return
    const orderly = topic !== 'drafts-ordinary'
    const options = { group: topic, consumeFrom: 'first' as const, orderly }
    const consumer = await this.#workers!.consume(topic, options, (value, { attempt }) => {
      const [name, number, fails] = value as [string, number, boolean]
      this.#run(name, number)
      if (fails && attempt === 1) throw new RetryLater({ afterMs: RETRY_AFTER_MS })
    })
    this.#consumers.set(topic, consumer)
  }

  /** Sends the next value of a key, without waiting for the result. */
  call(
    topic: DraftTopic,
    deduplicationKey: string,
    fails: boolean,
    debounceMs = DEBOUNCE_MS
  ): void {
    const environment = this.#environment
    const name = `${deduplicationKey} of ${topic}`
    const key = this.#keys.get(name) ?? { called: 0, sent: 0, ran: 0 }
    const number = ++this.#keys.set(name, key).get(name)!.called
    const sharding = topic === 'drafts-ordinary' ? {} : { shardingKey: deduplicationKey }
    environment.count('debounced calls')
    environment.count('deduplication keys')
    this.#openCalls += 1
    void environment.mq
      .send(topic, [name, number, fails], {
        deduplicationKey,
        debounceMs,
        ...sharding
      })
      .then(() => (key.sent = Math.max(key.sent, number)))
      .catch(error => environment.isUnrouted(error) || this.#fail(error))
      .then(() => (this.#openCalls -= 1))
  }

  #run(name: string, number: number): void {
    const environment = this.#environment
    const key = this.#keys.get(name)!
    environment.cluster.log.add('RECEIVED', name, String(number))
    environment.count('debounced runs')
    try {
      const mayRepeat = this.#mayRepeat || environment.hasRestarted
      check(number >= key.ran || mayRepeat, `${name} ran ${number} after ${key.ran}`)
    } catch (error) {
      this.#fail(error)
    }
    key.ran = number
  }
}
