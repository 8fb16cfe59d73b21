/** Applications that keep running during a migration, with an ordinary account. */
import { setTimeout as pause } from 'node:timers/promises'
import { Producer, PushConsumer } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { until } from '../../docs/recipes/machines.ts'
import { APPLICATION, NAME_SERVER } from './source.ts'

export const TRAFFIC = 'Traffic'
const SEND_PAUSE_MS = 40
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
  readonly #received = new Set<number>()
  readonly #producer = new Producer({ ...CLIENT, group: 'TrafficProducer' })
  #consumer: PushConsumer | null = null
  #sending: Promise<void> | null = null
  #isSending = true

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

  /** Waits until some more messages are acknowledged, and all so far have arrived. */
  async flows(): Promise<void> {
    const count = this.acknowledged.size
    await until('sends', async () => this.acknowledged.size > count + 5).catch(() => {
      throw new Error(`no send succeeds: ${this.failures.at(-1)}`)
    })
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
      await this.#producer.send({ topic: TRAFFIC, body: String(number) }).then(
        () => this.acknowledged.add(number),
        (error: Error) => this.failures.push(error.message)
      )
      await pause(SEND_PAUSE_MS)
    }
  }
}
