/** An application that keeps sending while the operator works. */
import { setTimeout as pause } from 'node:timers/promises'
import { Producer } from '../../../src/client/index.ts'
import { reasonOf, silentLogger } from '../../../src/platform/index.ts'
import { until } from './machines.ts'

const PAUSE_MS = 200

export class Load {
  readonly acknowledged: string[] = []
  /** The reasons of the sends that have failed. */
  readonly failures: string[] = []
  readonly #producer: Producer
  #sending: Promise<void> | null = null
  #isStopped = false

  constructor(
    access: Partial<ConstructorParameters<typeof Producer>[0]> & { nameServers: string }
  ) {
    const options = { producerGroup: 'shop-load', logger: silentLogger, callTimeoutMs: 20_000 }
    this.#producer = new Producer({ ...options, routePollIntervalMs: 1_000, ...access })
  }

  async start(): Promise<void> {
    await this.#producer.start()
    await until('the route of Orders', () => this.#producer.queues('Orders'))
    this.#sending = this.#send()
  }

  /** Resolves when a further message has been acknowledged. */
  async flows(): Promise<void> {
    const count = this.acknowledged.length
    await until('a send', async () => this.acknowledged.length > count)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#sending
    await this.#producer.close()
  }

  async #send(): Promise<void> {
    for (let number = 0; !this.#isStopped; number++) {
      const body = `load-${number}`
      await this.#producer.send({ topic: 'Orders', body: `"${body}"` }).then(
        () => this.acknowledged.push(body),
        error => this.failures.push(reasonOf(error))
      )
      await pause(PAUSE_MS)
    }
  }
}
