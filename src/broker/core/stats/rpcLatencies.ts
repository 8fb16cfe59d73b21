import { Histogram } from './histogram.ts'

/** Bounds of 5.3's rocketmq_rpc_latency, ms. */
const BOUNDS_MS = [1, 3, 5, 7, 10, 100, 1_000, 2_000, 3_000]
const RESPONSE_CODES = 65_536

export interface RpcLatency {
  readonly requestCode: number
  readonly responseCode: number
  /** Whether the request waited in a long poll. */
  readonly polled: boolean
  readonly histogram: Histogram
}

/**
 * Response times by request and response code. Exists only with metrics, since it reads the clock
 * for each request.
 */
export class RpcLatencies {
  readonly #latencies = new Map<number, RpcLatency>()

  /**
   * Adds a response time. Codes come from handlers, never from clients, so their number is bounded.
   */
  add(requestCode: number, responseCode: number, tookMs: number, polled = false): void {
    const key = (requestCode * RESPONSE_CODES + responseCode) * 2 + Number(polled)
    let latency = this.#latencies.get(key)
    if (latency === undefined) {
      latency = { requestCode, responseCode, polled, histogram: new Histogram(BOUNDS_MS) }
      this.#latencies.set(key, latency)
    }
    latency.histogram.add(tookMs)
  }

  values(): IterableIterator<RpcLatency> {
    return this.#latencies.values()
  }
}
