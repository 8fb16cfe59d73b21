import { Admin, ClientError, Producer, type ReceivedMessage } from '../../../src/client/index.ts'
import { QueueReader } from '../../helpers/readers.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { SimGroup } from './group.ts'
import type { SimProcess } from './machine.ts'
import { pause, withRetries } from './retry.ts'

export const TIMED_TOPIC = 'SimTimed'
const RETRY_MS = 50
const DELAY_MS = [10, 8_000] as const
const PROMISED_MS = 8_000

interface Timed {
  /** The send was acknowledged. */
  acknowledged: boolean
  recall: 'none' | 'tried' | 'done'
}

/** A message where it waited for its time. */
export interface DelayedMessage {
  readonly body: string
  readonly dueMs: number
}

/**
 * A client that sends timer messages and recalls some of them. Each is delivered once, not early,
 * and never if its recall was acknowledged.
 */
export class TimedClient {
  readonly group: SimGroup
  readonly #random: SeededRandom
  readonly #process: SimProcess
  readonly #messages = new Map<string, Timed>()
  readonly #closers: { close(): Promise<void> }[] = []
  readonly #senders: Promise<void>[] = []
  #reader: QueueReader | null = null
  #producer: Producer | null = null
  /** Their due times, by correct clocks. */
  readonly #promises = new Map<string, number>()
  #working = true
  recalled = 0

  constructor(group: SimGroup, random: SeededRandom, process: SimProcess) {
    this.group = group
    this.#random = random
    this.#process = process
  }

  get hasMessages(): boolean {
    return this.#messages.size > 0
  }

  async start(): Promise<void> {
    const { platform } = this.#process
    const options = { nameServers: this.group.nameServerAddresses, platform }
    const admin = new Admin(options)
    await this.#withRetries(() => this.group.createTopic(admin, TIMED_TOPIC, { queues: 1 }))
    await admin.close()
    // No name is sent twice, so pending and delivered messages can be distinguished.
    const producer = new Producer({
      ...options,
      producerGroup: 'sim_timed_producer',
      sendRetries: 0,
      retryWithinMs: 1
    })
    const reader = new QueueReader({ ...options, group: 'sim_timed_reader' })
    for (const client of [producer, reader]) {
      await this.#withRetries(() => client.start())
      this.#closers.push(client)
    }
    this.#reader = reader
    this.#producer = producer
    const sender = this.#sender(producer)
    this.#senders.push(sender)
    sender.catch((error: unknown) =>
      this.group.violation(`a client of timed messages failed: ${String(error)}`)
    )
  }

  async finish(): Promise<void> {
    this.#working = false
    await Promise.all(this.#senders)
  }

  async close(): Promise<void> {
    await Promise.all(this.#closers.map(closer => closer.close()))
  }

  /**
   * Sends a message that is due in eight seconds. Returns how many ms late it was delivered, or
   * infinity if it was rejected or never delivered.
   */
  async lateness(): Promise<number> {
    const { scheduler } = this.group
    const reader = this.#reader!
    const [queue] = await this.#withRetries(() => reader.queues(TIMED_TOPIC))
    let offset = await this.#withRetries(() => reader.maxOffset(queue!))
    const text = `promise ${this.#promises.size + 1}`
    const dueMs = scheduler.nowMs + PROMISED_MS
    const deliverAtMs = this.#process.platform.clock.wallMs() + PROMISED_MS
    this.#promises.set(text, deliverAtMs)
    try {
      await this.#producer!.send({ topic: TIMED_TOPIC, body: text, deliverAtMs })
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      return Number.POSITIVE_INFINITY
    }
    while (scheduler.nowMs < dueMs + PROMISED_MS) {
      const page = await this.#withRetries(() => reader.fetch(queue!, offset))
      if (page.messages.some(({ body }) => body.toString() === text)) return scheduler.nowMs - dueMs
      offset = page.nextOffset
      await this.#pause(RETRY_MS)
    }
    return Number.POSITIVE_INFINITY
  }

  async read(): Promise<ReceivedMessage[]> {
    const reader = this.#reader!
    const all: ReceivedMessage[] = []
    for (const queue of await this.#withRetries(() => reader.queues(TIMED_TOPIC))) {
      const end = await this.#withRetries(() => reader.maxOffset(queue))
      let offset = await this.#withRetries(() => reader.minOffset(queue))
      while (offset < end) {
        const page = await this.#withRetries(() => reader.fetch(queue, offset))
        all.push(...page.messages)
        if (page.nextOffset <= offset) await this.#pause(RETRY_MS)
        offset = page.nextOffset
      }
    }
    return all
  }

  /** Returns the waiting messages that are still to be delivered. */
  missing(waited: readonly DelayedMessage[], delivered: ReadonlySet<string>): string[] {
    return waited
      .map(({ body }) => body)
      .filter(body => this.#messages.get(body)?.recall === 'none' && !delivered.has(body))
  }

  /** Sentences; `delivered` by body: the times of the log at which copies were stored. */
  check(
    waited: readonly DelayedMessage[],
    delivered: ReadonlyMap<string, readonly number[]>,
    lossless: boolean
  ): string[] {
    const found: string[] = []
    const due = new Map(waited.map(({ body, dueMs }) => [body, dueMs]))
    for (const [body, times] of delivered) {
      // A promise need not wait if it is over already for brokers that do not know yet that the clocks were put right.
      const dueMs = due.get(body) ?? this.#promises.get(body)
      if (dueMs === undefined) found.push(`${body} is delivered and never waited`)
      else if (times[0]! < dueMs) found.push(`${body} is delivered ${dueMs - times[0]!} ms early`)
      if (times.length > 1) found.push(`${body} is delivered ${times.length} times`)
      if (lossless && this.#messages.get(body)?.recall === 'done') {
        found.push(`${body} was taken back and is delivered`)
      }
    }
    if (!lossless) return found
    for (const [body, { acknowledged }] of this.#messages) {
      if (acknowledged && !due.has(body)) found.push(`${body} is lost`)
    }
    return found
  }

  #pause(ms: number): Promise<void> {
    return pause(this.#process, ms)
  }

  #withRetries<T>(run: () => Promise<T>): Promise<T> {
    return withRetries(this.#process, RETRY_MS, run)
  }

  async #sender(producer: Producer): Promise<void> {
    const random = this.#random
    for (let sequence = 0; this.#working; sequence += 1) {
      const body = String(sequence)
      const message: Timed = { acknowledged: false, recall: 'none' }
      this.#messages.set(body, message)
      const delayMs = Math.ceil(random.skewed(...DELAY_MS))
      const handle = await this.#send(producer, body, delayMs)
      message.acknowledged = handle !== null
      if (handle !== null && random.chance(0.2)) {
        await this.#pause(random.between(0, delayMs))
        await this.#recall(producer, message, handle)
      }
      await this.#pause(random.between(0, 8 * this.group.plan.pauseMs))
    }
  }

  async #send(producer: Producer, body: string, delayMs: number): Promise<string | null> {
    try {
      const { recallHandle } = await producer.send({ topic: TIMED_TOPIC, body, delayMs })
      return recallHandle ?? ''
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      await this.#pause(RETRY_MS)
      return null
    }
  }

  async #recall(producer: Producer, message: Timed, handle: string): Promise<void> {
    if (handle === '') return
    message.recall = 'tried'
    try {
      await producer.recall(TIMED_TOPIC, handle)
      message.recall = 'done'
      this.recalled += 1
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
    }
  }
}
