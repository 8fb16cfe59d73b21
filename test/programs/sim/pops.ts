import { Admin, ClientError, Producer } from '../../../src/client/index.ts'
import { type PoppedMessage, PopReader } from '../../helpers/readers.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { SimGroup } from './group.ts'
import type { SimProcess } from './machine.ts'
import { pause, withRetries } from './retry.ts'

export const POP_TOPIC = 'SimPop'
export const POP_GROUP = 'sim_pop'
const QUEUES = 2
const RETRY_MS = 50
const WAIT_MS = 1_000
/** Shortest and longest time for which a message is hidden, ms. */
const INVISIBLE_MS = [2_000, 20_000] as const

/** A message at its position; a retried one has another position. */
interface Position {
  readonly body: string
  /**
   * Calls of the pop that delivered it; a message acknowledged before the second one is finished in
   * time.
   */
  readonly calledMs: number
}

/**
 * POP consumers that acknowledge or ignore their messages, or change their invisible time. Under
 * any faults, no message position is delivered twice (redeliveries come from a retry topic), a
 * message acknowledged in time is not redelivered, and every message is eventually delivered.
 */
export class PopClients {
  readonly group: SimGroup
  readonly #random: SeededRandom
  readonly #process: SimProcess
  readonly #senders: Promise<void>[] = []
  readonly #closers: { close(): Promise<void> }[] = []
  readonly #sent = new Set<string>()
  readonly #seen = new Map<string, Position>()
  readonly #delivered = new Set<string>()
  /** By message: acknowledged while it was hidden for sure. */
  readonly #done = new Set<string>()
  #consumer: PopReader | null = null
  #working = true
  /** Redeliveries. */
  #again = 0

  constructor(group: SimGroup, random: SeededRandom, process: SimProcess) {
    this.group = group
    this.#random = random
    this.#process = process
  }

  get #nowMs(): number {
    return this.group.scheduler.nowMs
  }

  async start(): Promise<void> {
    const options = {
      nameServers: this.group.nameServerAddresses,
      platform: this.#process.platform
    }
    const admin = new Admin(options)
    await this.#withRetries(() => this.group.createTopic(admin, POP_TOPIC, { queues: QUEUES }))
    await admin.close()
    // No name is sent twice: a message may be stored without an acknowledgement.
    const producer = new Producer({
      ...options,
      producerGroup: 'sim_pop_producer',
      sendRetries: 0,
      retryWithinMs: 1
    })
    const consumer = new PopReader({
      ...options,
      group: POP_GROUP,
      topic: POP_TOPIC,
      retryWithinMs: 1,
      maxMessages: 1 + this.#random.below(8),
      routePollIntervalMs: 3_000
    })
    for (const client of [producer, consumer]) {
      await this.#withRetries(() => client.start())
      this.#closers.push(client)
    }
    this.#consumer = consumer
    this.#begin(this.#sendSender(producer, this.#random.fork('send')))
    for (let i = 0; i < 2; i++) this.#begin(this.#popSender(consumer, this.#random.fork(`pop${i}`)))
  }

  /** The client loops finish their current operation and stop. */
  async finish(): Promise<void> {
    this.#working = false
    await Promise.all(this.#senders)
  }

  /** Takes all that is left; resolves when nothing is in flight and nothing of what was sent is missing. `gone`: by retention. */
  async settle(gone: () => ReadonlySet<string>): Promise<void> {
    const consumer = this.#consumer!
    const missing = (): boolean => {
      const left = [...this.#sent].filter(body => !this.#delivered.has(body))
      if (left.length === 0) return false
      const lost = gone()
      return left.some(body => !lost.has(body))
    }
    for (;;) {
      const messages = await this.#receive(consumer, INVISIBLE_MS[1])
      for (const message of messages) await this.#withRetries(() => consumer.ack(message))
      if (messages.length > 0 || missing()) continue
      const leader = this.group.leader()
      const store = leader === null ? undefined : this.group.running.get(leader)?.store
      if (store?.tables.pops.count !== 0) continue
      const text = `${this.#seen.size} places, ${this.#again} deliveries again`
      this.group.log.add('POPPED', this.#process.name, text)
      return
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#closers.map(closer => closer.close()))
  }

  #begin(sender: Promise<void>): void {
    this.#senders.push(sender)
    sender.catch((error: unknown) => this.group.violation(`a POP client failed: ${String(error)}`))
  }

  #pause(ms: number): Promise<void> {
    return pause(this.#process, ms)
  }

  #withRetries<T>(run: () => Promise<T>): Promise<T> {
    return withRetries(this.#process, RETRY_MS, run)
  }

  async #sendSender(producer: Producer, random: SeededRandom): Promise<void> {
    for (let sequence = 0; this.#working; sequence += 1) {
      let attempt = 0
      await this.#withRetries(async () => {
        const body = `${sequence}.${attempt++}`
        await producer.send({ topic: POP_TOPIC, body })
        this.#sent.add(body)
      })
      await this.#pause(random.between(0, 6 * this.group.plan.pauseMs))
    }
  }

  async #popSender(consumer: PopReader, random: SeededRandom): Promise<void> {
    while (this.#working) {
      const invisibleMs = Math.round(random.between(...INVISIBLE_MS))
      const calledMs = this.#nowMs
      for (const message of await this.#receive(consumer, invisibleMs)) {
        const way = random.next()
        if (way < 0.15) continue
        if (way > 0.3) await this.#acknowledge(consumer, message, calledMs + invisibleMs)
        else await this.#change(consumer, message, Math.round(random.between(0, 5_000)))
        if (!this.#working) return
      }
      await this.#pause(random.between(0, 4 * this.group.plan.pauseMs))
    }
  }

  /** Clocks that run apart, or are set, make a time that is not this one. */
  get #hasOneTime(): boolean {
    const { plan } = this.group
    return !plan.clockDrift && !plan.faults.has('clockJump')
  }

  async #acknowledge(
    consumer: PopReader,
    message: PoppedMessage,
    hiddenUntilMs: number
  ): Promise<void> {
    try {
      await consumer.ack(message)
      if (this.#hasOneTime && this.#nowMs < hiddenUntilMs) this.#done.add(message.messageId)
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
    }
  }

  async #change(consumer: PopReader, message: PoppedMessage, invisibleMs: number): Promise<void> {
    try {
      await consumer.changeInvisible(message, invisibleMs)
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
    }
  }

  /** Also empty if the pop failed; its messages are redelivered. */
  async #receive(consumer: PopReader, invisibleMs: number): Promise<PoppedMessage[]> {
    const calledMs = this.#nowMs
    let messages: PoppedMessage[]
    try {
      messages = await consumer.receive({ invisibleMs, waitMs: WAIT_MS })
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      await this.#pause(RETRY_MS)
      return []
    }
    for (const message of messages) this.#saw(message, calledMs)
    return messages
  }

  #saw(message: PoppedMessage, calledMs: number): void {
    const body = message.body.toString()
    const { queueId } = message.queue
    const position = `${message.handle.split(' ')[4]} ${queueId}@${message.queueOffset}`
    const before = this.#seen.get(position)
    const lossless = this.group.checker.lossesMs.length === 0
    if (before !== undefined && lossless)
      this.group.violation(
        `a pop gave ${position} out twice: ${before.body} (called at ${before.calledMs}) and ${body} (called at ${calledMs})`
      )
    if (this.#done.has(message.messageId) && lossless)
      this.group.violation(`${body} came again after it was acknowledged, as ${position}`)
    if (this.#delivered.has(body)) this.#again += 1
    this.#seen.set(position, { body, calledMs })
    this.#delivered.add(body)
  }
}
