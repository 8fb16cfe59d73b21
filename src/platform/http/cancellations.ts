import process from 'node:process'

const [MAJOR = 0, MINOR = 0] = process.versions.node.split('.').map(Number)
/** Node.js passes the options below on since 22.10. */
const HAS_OPTIONS = MAJOR > 22 || (MAJOR === 22 && MINOR >= 10)
/** The limit that applies otherwise. */
const NGHTTP2_LIMIT: ResetLimit = { streamResetBurst: 1_000, streamResetRate: 33 }
/**
 * Part of the limit that a client may use. nghttp2 also counts resets that Node.js does not report.
 */
const USABLE_FRACTION = 0.8

/** Streams that a client may reset at once, and then each second. */
export interface ResetLimit {
  readonly streamResetBurst: number
  readonly streamResetRate: number
}

/** Returns nghttp2's limit. If Node.js allows it, a client may cancel all its streams at once. */
export function resetLimitFor(streamsMax: number): ResetLimit {
  if (!HAS_OPTIONS) return NGHTTP2_LIMIT
  const streamResetBurst = NGHTTP2_LIMIT.streamResetBurst + Math.ceil(streamsMax / USABLE_FRACTION)
  return { streamResetBurst, streamResetRate: 250 }
}

/**
 * Counts the streams that a client cancels, to act before nghttp2 does. At its limit, nghttp2 sends
 * a GOAWAY with an error, and many clients then fail all other calls of the connection. It no
 * longer applies the limit after a GOAWAY of ours, which lets those calls finish.
 */
export class Cancellations {
  readonly #limit: ResetLimit
  #count = 0

  constructor(limit: ResetLimit) {
    this.#limit = limit
  }

  /** Counts one. Returns false if the connection is close to the limit. */
  admit(): boolean {
    return ++this.#count <= this.#limit.streamResetBurst * USABLE_FRACTION
  }

  secondPassed(): void {
    this.#count = Math.max(0, this.#count - this.#limit.streamResetRate * USABLE_FRACTION)
  }
}
