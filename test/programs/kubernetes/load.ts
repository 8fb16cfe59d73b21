import { AsyncLocalStorage } from 'node:async_hooks'
import process from 'node:process'
import { type ClientOptions, Producer, PushConsumer } from '../../../src/client/index.ts'
import { pause, until } from './controlPlane.ts'

const RECEIVE_MS = 90_000
/** Leaves the CPU to the members: this is not a performance test. */
const SEND_PAUSE_MS = 50

/** Name of the current scenario. Scenarios run side by side. */
export const scenario = new AsyncLocalStorage<string>()

export function print(...what: unknown[]): void {
  console.log(`${scenario.getStore()}:`, ...what)
}

/** Producers with default settings, each of which sends one message after the other; a consumer. */
export class Load {
  readonly acknowledged: string[] = []
  failed = 0
  readonly #topic: string
  readonly #producers: Producer[]
  readonly #received = new Set<string>()
  readonly #consumer: PushConsumer
  #sending: Promise<void>[] = []
  #ends: boolean = false
  #longestMs = 0

  /** The consumer takes the first of the ways to the cluster. */
  constructor(topic: string, ways: readonly ClientOptions[]) {
    this.#topic = topic
    const onError = (): void => {}
    this.#producers = ways.map(way => new Producer({ ...way, producerGroup: 'shop-load', onError }))
    this.#consumer = new PushConsumer({
      ...ways[0]!,
      onError,
      group: 'shop-load',
      consumeFrom: 'first',
      listener: messages => {
        for (const { body } of messages) this.#received.add(body.toString())
      }
    })
  }

  async start(): Promise<this> {
    for (const producer of this.#producers) await producer.start()
    this.#consumer.subscribe(this.#topic)
    await this.#consumer.start()
    this.#sending = this.#producers.map((producer, way) => this.#send(producer, way))
    await until('the first message', () => this.#received.size > 0)
    return this
  }

  async #send(producer: Producer, way: number): Promise<void> {
    while (!this.#ends) {
      const body = `${process.hrtime.bigint()} of ${way}`
      const beganMs = performance.now()
      try {
        await producer.send({ topic: this.#topic, body })
        this.acknowledged.push(body)
      } catch (error) {
        this.failed += 1
        print(`${new Date().toISOString()} ${body}: ${(error as Error).message}`)
      }
      this.#longestMs = Math.max(this.#longestMs, performance.now() - beganMs)
      await pause(SEND_PAUSE_MS)
    }
  }

  /** Describes the time since the last call. */
  take(): string {
    const text = `longest send ${Math.round(this.#longestMs)} ms`
    this.#longestMs = 0
    return text
  }

  /** Resolves to the number of acknowledged messages that did not arrive. */
  async end(): Promise<number> {
    this.#ends = true
    await Promise.all(this.#sending)
    const untilMs = performance.now() + RECEIVE_MS
    const missing = (): number => this.acknowledged.filter(body => !this.#received.has(body)).length
    while (missing() > 0 && performance.now() < untilMs) await pause(100)
    for (const producer of this.#producers) await producer.close()
    await this.#consumer.close()
    return missing()
  }
}
