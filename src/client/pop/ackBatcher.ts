import type { Timer } from '../../platform/index.ts'
import { RequestCode } from '../../protocol/index.ts'
import { isFailoverError, withFailoverRetries } from '../cluster/failoverRetries.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { asError, ClientError } from '../errors.ts'
import { acknowledge, batchAckBody, type Finished } from '../read/pop.ts'

/** A popped message with the consumer group and broker group that it belongs to. */
export interface PopDelivery extends Finished {
  readonly brokerName: string
}

export interface AckOptions {
  /** How long acknowledgements are collected, ms; 0 means one event loop tick. */
  readonly ackDelayMs: number
  /** How long an acknowledgement is retried while there is no leader, ms. */
  readonly ackRetryMs: number
  /** Topic whose route names the leaders. Default: a message's own, which may have been deleted. */
  readonly routeTopic?: string
}

/** Waits for the result of an acknowledgement. */
export interface AckWaiter {
  resolve(): void
  reject(error: unknown): void
}

interface Ack {
  readonly delivery: PopDelivery
  readonly waiter: AckWaiter | null
}

/** Sends the acknowledgements of `PopLeases`: one request for each broker group. */
export class AckBatcher {
  readonly #instance: ClientInstance
  readonly #options: AckOptions
  readonly #track: (request: Promise<void>) => void
  /** By broker name. */
  readonly #batches = new Map<string, Ack[]>()
  #timer: Timer | null = null

  /** `track` gets each request, which never rejects. */
  constructor(
    instance: ClientInstance,
    options: AckOptions,
    track: (request: Promise<void>) => void
  ) {
    this.#instance = instance
    this.#options = options
    this.#track = track
  }

  get isEmpty(): boolean {
    return this.#batches.size === 0
  }

  /** Queues an acknowledgement. A failure is logged unless `waiter` takes it. */
  add(delivery: PopDelivery, waiter: AckWaiter | null): void {
    const ack = { delivery, waiter }
    // Brokers accept no batches for lite topics.
    if (isLite(delivery)) {
      this.#track(this.#send([ack]))
      return
    }
    if (this.isEmpty) this.#schedule()
    const batch = this.#batches.get(delivery.brokerName)
    if (batch === undefined) this.#batches.set(delivery.brokerName, [ack])
    else batch.push(ack)
  }

  /** Sends the queued acknowledgements now. */
  flush(): void {
    this.#timer?.cancel()
    this.#timer = null
    for (const batch of this.#batches.values()) this.#track(this.#send(batch))
    this.#batches.clear()
  }

  #schedule(): void {
    const { clock } = this.#instance.platform
    const { ackDelayMs } = this.#options
    if (ackDelayMs === 0) clock.atTickEnd(() => this.flush())
    else this.#timer = clock.after(ackDelayMs, () => this.flush())
  }

  async #send(batch: readonly Ack[]): Promise<void> {
    const deliveries = batch.map(({ delivery }) => delivery)
    const { group, topic } = deliveries[0]!
    const { routeTopic = topic, ackRetryMs } = this.#options
    try {
      await withFailoverRetries(this.#instance, routeTopic, ackRetryMs, () =>
        this.#request(routeTopic, deliveries)
      )
      for (const { waiter } of batch) waiter?.resolve()
    } catch (error) {
      if (batch.length > 1 && isRejection(error)) {
        // One bad acknowledgement must not fail the others.
        const half = batch.length >> 1
        await Promise.all([this.#send(batch.slice(0, half)), this.#send(batch.slice(half))])
        return
      }
      for (const { waiter } of batch) waiter?.reject(error)
      const messages = batch.filter(({ waiter }) => waiter === null).length
      if (messages === 0) return
      const fields = { group, topic, messages, error: asError(error).message }
      this.#instance.logger.warn(
        'LMQ5019: Acknowledgement failed: messages will be redelivered',
        fields
      )
    }
  }

  async #request(routeTopic: string, deliveries: readonly PopDelivery[]): Promise<void> {
    const first = deliveries[0]!
    if (isLite(first)) return acknowledge(this.#instance, first.group, first)
    const address = await this.#instance.leader(routeTopic, first.brokerName)
    const body = batchAckBody(first.group, first.brokerName, deliveries)
    await this.#instance.caller.request(address, RequestCode.BATCH_ACK_MESSAGE, {}, { body })
  }
}

function isLite({ liteTopic = null }: PopDelivery): boolean {
  return liteTopic !== null
}

function isRejection(error: unknown): boolean {
  return error instanceof ClientError && error.code === 'REFUSED' && !isFailoverError(error)
}
