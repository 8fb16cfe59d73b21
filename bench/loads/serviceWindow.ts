/** One measurement of `ServiceLoad`. Latencies count from when a send was due; null if there is none. */
export interface ServiceLatencies {
  readonly sendP50Ms: number | null
  readonly sendP99Ms: number | null
  readonly consumerP50Ms: number | null
  readonly consumerP99Ms: number | null
  /** Deliveries of acknowledged messages, as a share of those that the subscriptions ask for. */
  readonly deliveredShare: number
  /** Sends that were rejected or got no response. */
  readonly failedSends: number
  readonly failedPulls: number
}

/** Records what happens to the messages of one measurement, which are numbered from 0. */
export class ServiceWindow {
  readonly beganMs: number
  failedPulls = 0
  readonly #sendMs: number[] = []
  readonly #consumerMs: number[] = []
  /** A delivery can precede the acknowledgement, and a rejected message can be delivered too. */
  readonly #deliveries: Uint32Array
  readonly #isAcknowledged: Uint8Array
  #rejected = 0
  #expected = 0
  #delivered = 0

  constructor(beganMs: number, messages: number) {
    this.beganMs = beganMs
    this.#deliveries = new Uint32Array(messages)
    this.#isAcknowledged = new Uint8Array(messages)
  }

  get isComplete(): boolean {
    const responses = this.#sendMs.length + this.#rejected
    return responses === this.#deliveries.length && this.#delivered >= this.#expected
  }

  acknowledge(message: number, latencyMs: number, subscribers: number): void {
    this.#sendMs.push(latencyMs)
    this.#isAcknowledged[message] = 1
    this.#expected += subscribers
    this.#delivered += this.#deliveries[message]!
  }

  reject(): void {
    this.#rejected += 1
  }

  deliver(message: number, latencyMs: number): void {
    this.#consumerMs.push(latencyMs)
    this.#deliveries[message]! += 1
    this.#delivered += this.#isAcknowledged[message]!
  }

  report(): ServiceLatencies {
    const sends = new Float64Array(this.#sendMs).sort()
    const deliveries = new Float64Array(this.#consumerMs).sort()
    return {
      sendP50Ms: percentile(sends, 50),
      sendP99Ms: percentile(sends, 99),
      consumerP50Ms: percentile(deliveries, 50),
      consumerP99Ms: percentile(deliveries, 99),
      deliveredShare: this.#delivered / Math.max(1, this.#expected),
      failedSends: this.#deliveries.length - sends.length,
      failedPulls: this.failedPulls
    }
  }
}

function percentile(sorted: Float64Array, percent: number): number | null {
  const ms = sorted[Math.ceil((sorted.length * percent) / 100) - 1]
  return ms === undefined ? null : Math.round(ms * 100) / 100
}
