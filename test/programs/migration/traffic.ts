/** Applications that keep running during a migration, with an ordinary account. */
import { setTimeout as pause } from 'node:timers/promises'
import { Producer, PushConsumer } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { until } from '../operating/machines.ts'
import { APPLICATION, NAME_SERVER } from './source.ts'

export const TRAFFIC = 'Traffic'
/** Pauses between sends: while `busy` runs, and at other times. */
const [BUSY_PAUSE_MS, PAUSE_MS] = [40, 250]
const CLIENT = {
  ...APPLICATION,
  nameServers: NAME_SERVER,
  logger: silentLogger,
  callTimeoutMs: 20_000,
  routePollIntervalMs: 1_000,
  heartbeatIntervalMs: 5_000
}

/** One producer, and one consumer that can be stopped for a while. */
export class Traffic {
  /** Reasons of the sends that have failed. */
  readonly failures: string[] = []
  readonly acknowledged = new Set<number>()
  /** Numbers of the messages that were delivered again. */
  readonly repeated: number[] = []
  /** Duration of the slowest send since `busy` was last called, ms. */
  slowestMs = 0
  readonly #received = new Set<number>()
  readonly #producer = new Producer({ ...CLIENT, group: 'TrafficProducer' })
  #consumer: PushConsumer | null = null
  #sending: Promise<void> | null = null
  #isSending = true
  #isBusy = false

  async start(): Promise<void> {
    await this.#producer.start()
    await until('its route', () => this.#producer.queues(TRAFFIC))
    this.#sending = this.#send()
    await this.startConsumer()
    await this.flows()
  }

  async startConsumer(): Promise<void> {
    this.#consumer = new PushConsumer({
      ...CLIENT,
      group: 'TrafficConsumer',
      consumeFrom: 'first',
      rebalanceIntervalMs: 2_000,
      listener: messages => {
        for (const { body } of messages) {
          const number = Number(String(body))
          if (this.#received.has(number)) this.repeated.push(number)
          this.#received.add(number)
        }
      }
    })
    this.#consumer.subscribe(TRAFFIC)
    await this.#consumer.start()
  }

  async stopConsumer(): Promise<void> {
    await this.#consumer?.close()
    this.#consumer = null
  }

  /** Sends at the full rate until `act` has settled. */
  busy<T>(act: () => Promise<T>): Promise<T> {
    this.#isBusy = true
    this.slowestMs = 0
    return act().finally(() => {
      this.#isBusy = false
    })
  }

  /** Waits until some more messages are acknowledged, and all so far have arrived. */
  async flows(): Promise<void> {
    const count = this.acknowledged.size
    await this.busy(() => until('sends', async () => this.acknowledged.size > count + 5)).catch(
      () => {
        throw new Error(`no send succeeds: ${this.failures.at(-1)}`)
      }
    )
    const sent = [...this.acknowledged]
    const missing = () => sent.filter(number => !this.#received.has(number))
    await until('deliveries', async () => missing().length === 0).catch(() => {
      throw new Error(`acknowledged, but never delivered: ${missing()}`)
    })
  }

  async stop(): Promise<void> {
    this.#isSending = false
    await this.#sending
    await Promise.all([this.#producer.close(), this.stopConsumer()])
  }

  async #send(): Promise<void> {
    for (let number = 0; this.#isSending; number++) {
      const beganMs = performance.now()
      await this.#producer.send({ topic: TRAFFIC, body: String(number) }).then(
        () => this.acknowledged.add(number),
        (error: Error) => this.failures.push(error.message)
      )
      this.slowestMs = Math.max(this.slowestMs, Math.round(performance.now() - beganMs))
      await pause(this.#isBusy ? BUSY_PAUSE_MS : PAUSE_MS)
    }
  }
}
