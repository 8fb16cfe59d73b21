/** Applications that keep running during a migration, with an ordinary account. */
import { setTimeout as pause } from 'node:timers/promises'
import { SLOW_MS } from '../../../src/client/cluster/leaderWatch.ts'
import { Producer, PushConsumer } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import type { Credentials } from '../../../src/protocol/index.ts'
import { until } from '../operating/machines.ts'
import { platform } from '../production/environment.ts'
import { log } from './log.ts'
import type { MasterClient } from './masterClient.ts'
import { APPLICATION, NAME_SERVER } from './source.ts'
import { readQueue } from './views.ts'

export const TRAFFIC = 'Traffic'
export const TIMED = 'Timed'
const TIMER_PAUSE_MS = 500
const DELAYS_MS = [1_500, 3_000, 7_000, 16_000]
/** Pauses between sends: while `busy` runs, and at other times. */
const [BUSY_PAUSE_MS, PAUSE_MS] = [100, 500]
export const CLIENT = {
  ...APPLICATION,
  platform,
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
  /** Numbers of the messages that were delivered again, except for copies that a retry stored. */
  readonly repeated: number[] = []
  /** Duration of the slowest send since `busy` was last called, ms. */
  slowestMs = 0
  /** The queue and offset of each number's last delivery. */
  readonly #received = new Map<number, string>()
  /** Sends that were pending long enough for the producer to retry them. */
  readonly #slow = new Set<number>()
  readonly #producer: Producer
  #consumer: PushConsumer | null = null
  /** Due times of the acknowledged timer messages, which are also their bodies. */
  readonly #timers: number[] = []
  #sending: Promise<unknown> | null = null
  #isSending = true
  #isBusy = false

  constructor(producer: Credentials) {
    const { accessKey, secretKey } = producer
    this.#producer = new Producer({
      ...CLIENT,
      accessKey,
      secretKey,
      producerGroup: 'TrafficProducer'
    })
  }

  /** With `hasTimers`, timer messages fall due all the time. */
  async start(hasTimers: boolean): Promise<void> {
    await this.#producer.start()
    await until('its route', () => this.#producer.queues(TRAFFIC))
    this.#sending = Promise.all([this.#send(), hasTimers && this.#sendTimers()])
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
        for (const { body, queue, queueOffset } of messages) {
          const number = Number(String(body))
          const [earlier, stored] = [this.#received.get(number), `${queue.queueId}/${queueOffset}`]
          // RocketMQ does not recognize a retry, and stores it too.
          const isRetry = earlier !== stored && this.#slow.has(number)
          if (earlier !== undefined && !isRetry) this.repeated.push(number)
          this.#received.set(number, stored)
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

  /** Waits until the master's queue has all timer messages that are due by a time. */
  async timersArrive(masterClient: MasterClient, untilMs = Date.now()): Promise<void> {
    const due = this.#timers.filter(dueMs => dueMs <= untilMs)
    if (due.length === 0) return
    await pause(Math.max(0, Math.max(...due) - Date.now()))
    await until('timer messages', async () => {
      const { messages } = await readQueue(masterClient, TIMED, 0)
      const found = new Set(messages.map(({ body }) => Number(String(body))))
      const missing = due.filter(dueMs => !found.has(dueMs))
      if (missing.length > 0) throw new Error(`never delivered: those due at ${missing}`)
      log(
        `${found.size} timer messages were delivered, with ${messages.length - found.size} duplicates`
      )
      return true
    })
  }

  async stop(): Promise<void> {
    this.#isSending = false
    await this.#sending
    await Promise.all([this.#producer.close(), this.stopConsumer()])
  }

  async #sendTimers(): Promise<void> {
    for (let number = 0; this.#isSending; number++) {
      let dueMs = Date.now() + DELAYS_MS[number % DELAYS_MS.length]!
      // The last digits make the body unique.
      dueMs += (number % 100) - (dueMs % 100)
      await this.#producer.send({ topic: TIMED, body: String(dueMs), deliverAtMs: dueMs }).then(
        () => this.#timers.push(dueMs),
        (error: Error) => this.failures.push(error.message)
      )
      await pause(TIMER_PAUSE_MS)
    }
  }

  async #send(): Promise<void> {
    for (let number = 0; this.#isSending; number++) {
      const beganMs = performance.now()
      const slow = setTimeout(() => this.#slow.add(number), SLOW_MS)
      await this.#producer.send({ topic: TRAFFIC, body: String(number) }).then(
        () => this.acknowledged.add(number),
        (error: Error) => this.failures.push(error.message)
      )
      clearTimeout(slow)
      this.slowestMs = Math.max(this.slowestMs, Math.round(performance.now() - beganMs))
      await pause(this.#isBusy ? BUSY_PAUSE_MS : PAUSE_MS)
    }
  }
}
