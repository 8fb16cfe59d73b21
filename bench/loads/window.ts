import hdr from 'hdr-histogram-js'
import { costs, cpuOf, type Watched } from '../harness/processes.ts'
import type { WarmUp } from '../harness/warmUp.ts'
import { nowUs } from './slots.ts'

/** Report that every load program prints as one line of JSON, for any system. */
export interface Report {
  messagesPerSecond: number
  p50Ms?: number
  p99Ms?: number
  p999Ms?: number
  maxMs?: number
  /** Longest time within the window in which nothing was acknowledged. */
  longestPauseMs?: number
  /** Open loop: the messages that were due in a second. */
  targetPerSecond?: number
  /** Sends that got an error response, since the first connection. */
  refused?: number
  lastRejection?: string
  /** User and system CPU time of each process within the window, divided by the messages acknowledged in it. */
  cpuMicrosPerMessage: Record<string, number>
  residentMb: Record<string, number>
  /** Resident memory without mapped files. */
  anonymousMb?: Record<string, number>
  /** Set by a load program that warms up until its rate is level. */
  warmUp?: WarmUp
}

const LATENCY_US_MAX = 60_000_000
const STALL_SECONDS_MAX = 30

/**
 * The measurement window: it opens after the warm-up and closes after the specified time. Only
 * acknowledgements within it count.
 */
export class Window {
  #open = false
  #acknowledged = 0
  #rejected = 0
  #lastRejection = ''
  #lastUs = 0
  #longestPauseUs = 0
  readonly #latencyUs = hdr.build({
    highestTrackableValue: LATENCY_US_MAX,
    numberOfSignificantValueDigits: 3
  })

  /** One request that began at `startedUs` was acknowledged at `nowUs`. */
  acknowledge(startedUs: number, nowUs: number): void {
    if (!this.#open) return
    this.#acknowledged += 1
    this.#endPause(nowUs)
    this.#latencyUs.recordValue(Math.min(LATENCY_US_MAX, Math.round(nowUs - startedUs)))
  }

  #endPause(nowUs: number): void {
    if (nowUs - this.#lastUs > this.#longestPauseUs) this.#longestPauseUs = nowUs - this.#lastUs
    this.#lastUs = nowUs
  }

  /** Records an error response. */
  reject(why: string): void {
    this.#rejected += 1
    this.#lastRejection = why
  }

  /** Waits for the warm-up and the window. `batch` is the number of messages per request. */
  async measure(
    warmupSeconds: number,
    seconds: number,
    watched: readonly Watched[],
    batch: number
  ): Promise<Report> {
    await pause(warmupSeconds)
    const before = cpuOf(watched)
    const beganUs = nowUs()
    this.#lastUs = beganUs
    this.#open = true
    await pause(seconds)
    // A disk stall spoils one round; it must not end the whole run.
    for (
      let more = 0;
      this.#acknowledged === 0 && this.#rejected === 0 && more < STALL_SECONDS_MAX;
      more++
    )
      await pause(1)
    this.#open = false
    const endedUs = nowUs()
    this.#endPause(endedUs)
    const elapsed = (endedUs - beganUs) / 1_000_000
    const messages = this.#acknowledged * batch
    if (messages === 0) {
      throw new Error(
        `nothing was acknowledged in ${Math.round(elapsed)} s. ${this.#lastRejection}`
      )
    }
    const ms = (percentile: number): number =>
      this.#latencyUs.getValueAtPercentile(percentile) / 1000
    return {
      messagesPerSecond: Math.round(messages / elapsed),
      p50Ms: ms(50),
      p99Ms: ms(99),
      p999Ms: ms(99.9),
      maxMs: this.#latencyUs.maxValue / 1000,
      longestPauseMs: this.#longestPauseUs / 1000,
      refused: this.#rejected,
      ...(this.#rejected > 0 ? { lastRejection: this.#lastRejection } : {}),
      ...costs(watched, before, messages)
    }
  }
}

function pause(seconds: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, seconds * 1000))
}
