import {
  type MessageQueue,
  type ReceivedMessage,
  type SendResult,
  TransactionProducer,
  type TransactionVerdict
} from '../../../src/client/index.ts'
import type { ClientOptions } from '../../../src/client/options.ts'
import type { Platform } from '../../../src/platform/index.ts'
import { QueueReader } from '../../helpers/readers.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { type Call, type Copy, copyOf, lostTransactions } from './calls.ts'
import { pause, withRetries } from './retry.ts'
import { type MessageObject, UnmarkedProducer } from './unmarkedProducer.ts'

/** Runs from this seed on have `Resends`, so that all earlier seeds keep their meaning. */
export const RESEND_SEEDS_FROM = 1_500_000_000
export const RESEND_TOPIC = 'Resends'
export const RESEND_GROUP = 'resends'
/** Prefix of the tags that our own client sends. */
export const OWN = 'own'

const BODY = 'order'
const RETRY_MS = 50
/** Long enough for a check to roll back the half message of the failed call, ms. */
const TRANSACTION_RETRY_MS_MAX = 8_000
/** A transaction whose commit was lost is checked and committed within this time, ms. */
const COMMIT_MS_MAX = 90_000
const COMMIT_POLL_MS = 2_000
/** Share of sends that repeat the previous one in every byte. */
const UNCHANGED_SHARE = 0.3

export interface ResendOptions {
  readonly client: ClientOptions & { readonly platform: Platform }
  readonly topic: string
  readonly random: SeededRandom
  /** Mean pause between two sends of the fastest loop, ms. */
  readonly pauseMs: number
  readonly nowMs: () => number
}

/**
 * Applications whose sends look like retries, and are none. They reuse message objects, pass
 * received messages on, and repeat failed calls, all with the same body. Each does so through our
 * client and as RocketMQ's Java client would. The model and the chaos test run them too.
 */
export class Resends {
  readonly calls: Call[] = []
  readonly #options: ResendOptions
  readonly #own: TransactionProducer
  readonly #unmarked: UnmarkedProducer[] = []
  readonly #reader: QueueReader
  /** Responses to checks, by content. */
  readonly #verdicts = new Map<string, TransactionVerdict>()
  #queue!: MessageQueue
  #loops: Promise<void>[] = []
  #working = true

  constructor(options: ResendOptions) {
    this.#options = options
    this.#reader = new QueueReader({ ...options.client, group: RESEND_GROUP })
    this.#own = new TransactionProducer({
      ...options.client,
      producerGroup: RESEND_GROUP,
      listener: {
        executeLocal: () => 'commit',
        checkLocal: message => this.#verdicts.get(receivedCopy(message).content) ?? 'unknown'
      }
    })
  }

  /** Starts the loops, which send to the first queue of the topic. The topic must exist. */
  async start(): Promise<void> {
    const { topic, random } = this.#options
    await this.#withRetries(() => this.#own.start())
    await this.#withRetries(() => this.#reader.start())
    this.#queue = (await this.#withRetries(() => this.#reader.queues(topic)))[0]!
    this.#loops = [
      this.#reuseUnmarked(random.fork('reuse')),
      this.#reuseOwn(random.fork('reuse own')),
      this.#passOn(random.fork('pass on')),
      this.#transactUnmarked(random.fork('transact')),
      this.#transactOwn(random.fork('transact own'))
    ]
  }

  /** Stops the loops; resolves when the last call of each is acknowledged. */
  async finish(): Promise<void> {
    this.#working = false
    await Promise.all(this.#loops)
  }

  /**
   * Resolves to the stored messages, once the transactions among `owed` have arrived or are overdue.
   * `trimmed` returns those that retention has removed.
   */
  async copies(
    owed: readonly Call[] = this.calls,
    trimmed: (readable: readonly ReceivedMessage[]) => Copy[] = () => []
  ): Promise<Copy[]> {
    const { nowMs } = this.#options
    const deadlineMs = nowMs() + COMMIT_MS_MAX
    for (;;) {
      const readable = await this.#read()
      const copies = [...trimmed(readable), ...readable.map(receivedCopy)]
      if (lostTransactions(owed, copies).length === 0 || nowMs() > deadlineMs) return copies
      await this.#pause(COMMIT_POLL_MS)
    }
  }

  async #read(): Promise<ReceivedMessage[]> {
    const [reader, queue] = [this.#reader, this.#queue]
    const messages: ReceivedMessage[] = []
    const end = await this.#withRetries(() => reader.maxOffset(queue))
    for (let offset = await this.#withRetries(() => reader.minOffset(queue)); offset < end; ) {
      const page = await this.#withRetries(() => reader.fetch(queue, offset))
      messages.push(...page.messages)
      if (page.nextOffset <= offset) await this.#pause(RETRY_MS)
      offset = page.nextOffset
    }
    return messages
  }

  async close(): Promise<void> {
    await Promise.all([this.#own, this.#reader, ...this.#unmarked].map(each => each.close()))
  }

  #reuseUnmarked(random: SeededRandom): Promise<void> {
    const producer = this.#newUnmarked()
    const message = messageObject('reused', '')
    return this.#loop(random, 1, async key => {
      message.properties.set('KEYS', key)
      await this.#send('reused', key, () => producer.send(message, this.#queue))
    })
  }

  #reuseOwn(random: SeededRandom): Promise<void> {
    const queue = this.#queue
    const message = { topic: queue.topic, body: BODY, tag: `${OWN}-reused`, keys: '' }
    return this.#loop(random, 2, async key => {
      message.keys = key
      const send = () => this.#send(message.tag, key, () => this.#own.send(message, { queue }))
      await Promise.all(Array.from({ length: 1 + random.below(2) }, send))
    })
  }

  /** Lets three services send a received message again, each with its own tag and connection. */
  #passOn(random: SeededRandom): Promise<void> {
    const queue = this.#queue
    const services = ['billing', 'shipping'].map(tag => ({ tag, producer: this.#newUnmarked() }))
    return this.#loop(random, 4, async keys => {
      const order = { topic: queue.topic, body: BODY, tag: `${OWN}-placed`, keys }
      const sent = await this.#send(order.tag, keys, () => this.#own.send(order, { queue }))
      const { messages } = await this.#withRetries(() =>
        this.#reader.fetch(queue, sent.queueOffset, { maxMessages: 1 })
      )
      const [received] = messages
      // Retention or a power loss may have removed it.
      if (received?.messageId !== sent.messageId) return
      const { body, properties } = received
      const own = { ...order, body, properties, tag: `${OWN}-passed` }
      await Promise.all([
        this.#send(own.tag, keys, () => this.#own.send(own, { queue })),
        ...services.map(({ tag, producer }) => {
          const message = { body: String(body), properties: new Map(properties).set('TAGS', tag) }
          return this.#send(tag, keys, () => producer.send(message, queue))
        })
      ])
    })
  }

  #transactUnmarked(random: SeededRandom): Promise<void> {
    const producer = this.#newUnmarked()
    let message = messageObject('transaction', '')
    return this.#loop(random, 4, key => {
      if (message.properties.get('KEYS') !== key) message = messageObject('transaction', key)
      return this.#transact('transaction', key, random, () => {
        // Few faults outlast the default timeout.
        producer.timeoutMs = random.pick([100, 300, 3_000])
        return producer.sendInTransaction(message, this.#queue)
      })
    })
  }

  #transactOwn(random: SeededRandom): Promise<void> {
    const queue = this.#queue
    const message = { topic: queue.topic, body: BODY, tag: `${OWN}-transaction`, keys: '' }
    return this.#loop(random, 4, key => {
      message.keys = key
      // A short limit leaves the retries to the application.
      const options = { queue, retryWithinMs: random.pick([1_000, 10_000]) }
      return this.#transact(message.tag, key, random, () =>
        this.#own.sendInTransaction(message, options)
      )
    })
  }

  /** Runs `round` with a new key or with the previous one, `pauses` mean pauses apart. */
  async #loop(
    random: SeededRandom,
    pauses: number,
    round: (key: string) => Promise<void>
  ): Promise<void> {
    for (let key = 0; this.#working; key += random.chance(UNCHANGED_SHARE) ? 0 : 1) {
      await round(`k${key}`)
      await this.#pause(random.between(0, 2 * pauses * this.#options.pauseMs))
    }
  }

  /** Calls until a call is acknowledged. */
  #send(tag: string, key: string, send: () => Promise<SendResult>): Promise<SendResult> {
    return this.#withRetries(() => this.#call(`${tag} ${key} ${BODY}`, false, send))
  }

  /** Like `#send`. Between two calls, a check finds no local transaction and rolls back. */
  async #transact(
    tag: string,
    key: string,
    random: SeededRandom,
    send: () => Promise<SendResult>
  ): Promise<void> {
    const content = `${tag} ${key} ${BODY}`
    const decide = (verdict: TransactionVerdict): void => {
      if (this.#verdicts.get(content) !== 'commit') this.#verdicts.set(content, verdict)
    }
    const call = (): Promise<SendResult> => {
      decide('unknown')
      return this.#call(content, true, send)
    }
    const retryMs = random.between(RETRY_MS, TRANSACTION_RETRY_MS_MAX)
    await withRetries(this.#options.client, retryMs, call, () => decide('rollback'))
    decide('commit')
  }

  async #call(
    content: string,
    isTransaction: boolean,
    send: () => Promise<SendResult>
  ): Promise<SendResult> {
    const { nowMs } = this.#options
    const callMs = nowMs()
    let position: string | null = null
    try {
      const result = await send()
      if (result.status === 'SEND_OK') position = `${result.queue.queueId}@${result.queueOffset}`
      return result
    } finally {
      this.calls.push({ content, isTransaction, callMs, returnMs: nowMs(), position })
    }
  }

  #newUnmarked(): UnmarkedProducer {
    const producer = new UnmarkedProducer(this.#options.client, RESEND_GROUP)
    this.#unmarked.push(producer)
    return producer
  }

  #pause(ms: number): Promise<void> {
    return pause(this.#options.client, ms)
  }

  #withRetries<T>(run: () => Promise<T>): Promise<T> {
    return withRetries(this.#options.client, RETRY_MS, run)
  }
}

function receivedCopy({ queue, queueOffset, body, properties }: ReceivedMessage): Copy {
  return copyOf({ queueId: queue.queueId, queueOffset, body, properties })
}

function messageObject(tag: string, key: string): MessageObject {
  return { body: BODY, properties: new Map(Object.entries({ TAGS: tag, KEYS: key })) }
}
