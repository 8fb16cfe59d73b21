/**
 * Counters since the start, over all topics; readers compute rates from samples. Latencies run from
 * `append` to `stored`, in RocketMQ's buckets (`StoreStatsService`).
 */
export class StoreCounters {
  putMessages = 0
  putBytes = 0
  putFailed = 0
  putRejected = 0
  /** Highest latency, ms. */
  putLatencyMaxMs = 0
  putLatencySumMs = 0
  /** Sends by latency, see PUT_LATENCY_BUCKETS. */
  readonly putLatencyBuckets = new Float64Array(PUT_LATENCY_BUCKETS.length)
  /** Pulls with messages, pulls without, and the messages returned. */
  getFound = 0
  getMissed = 0
  getMessages = 0
  /** Pulls that read from the disk. */
  getFromDisk = 0
  /** Messages that this member has withheld, by reason (docs/internals/durability.md). */
  readonly withheld = { filter: 0, cancelled: 0, compacted: 0, reset: 0, start: 0 }
  appliedEntries = 0
  appliedCommands = 0

  latency(ms: number, sends: number): void {
    this.putLatencySumMs += ms * sends
    if (ms > this.putLatencyMaxMs) this.putLatencyMaxMs = ms
    let bucket = 0
    while (bucket < PUT_LATENCY_LIMITS_MS.length && ms >= PUT_LATENCY_LIMITS_MS[bucket]!) bucket++
    this.putLatencyBuckets[bucket]! += sends
  }
}

const PUT_LATENCY_LIMITS_MS = [1, 10, 50, 100, 200, 500, 1000, 2000, 3000, 4000, 5000, 10_000]

/** Bucket names as in RocketMQ's `putMessageDistributeTime`. */
export const PUT_LATENCY_BUCKETS = [
  '<=0ms',
  '0~10ms',
  '10~50ms',
  '50~100ms',
  '100~200ms',
  '200~500ms',
  '500ms~1s',
  '1~2s',
  '2~3s',
  '3~4s',
  '4~5s',
  '5~10s',
  '10s~'
] as const
