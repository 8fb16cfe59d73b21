import type { Clock } from '../../platform/index.ts'

/**
 * RocketMQ's table (`MQFaultStrategy`): latency from which a broker group is avoided, and for how
 * long, ms.
 */
const ISOLATIONS: readonly (readonly [latencyMs: number, isolationMs: number])[] = [
  [15_000, 30_000],
  [5_000, 10_000],
  [3_000, 6_000],
  [1_800, 5_000],
  [550, 2_000],
  [100, 0]
]
/** Latency that counts for a failed send, ms. */
const FAILED_LATENCY_MS = 10_000

/** Tracks broker groups that were slow or failed recently (`sendLatencyFaultEnable`). */
export class LatencyFaults {
  readonly #clock: Clock
  readonly #untilMs = new Map<string, number>()
  readonly #unreachable = new Set<string>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records an attempt. `unreachable` means that no member of the group responded. */
  ended(
    brokerName: string,
    latencyMs: number,
    outcome: 'responded' | 'failed' | 'unreachable'
  ): void {
    const countedMs = outcome === 'responded' ? latencyMs : FAILED_LATENCY_MS
    const isolationMs = ISOLATIONS.find(([fromMs]) => countedMs >= fromMs)?.[1] ?? 0
    if (outcome === 'unreachable') this.#unreachable.add(brokerName)
    else this.#unreachable.delete(brokerName)
    if (isolationMs === 0) return
    const untilMs = this.#clock.monotonicMs() + isolationMs
    if (untilMs > (this.#untilMs.get(brokerName) ?? 0)) this.#untilMs.set(brokerName, untilMs)
  }

  /** Whether the group was neither slow nor failing recently. */
  isAvailable(brokerName: string): boolean {
    return this.#clock.monotonicMs() >= (this.#untilMs.get(brokerName) ?? 0)
  }

  /** Whether the last attempt reached the group, however slow it was. */
  isReachable(brokerName: string): boolean {
    return !this.#unreachable.has(brokerName)
  }
}
