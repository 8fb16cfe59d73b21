import type { ReceivedMessage } from '../../client/index.ts'
import {
  type Clock,
  endOfTick,
  getOrInsert,
  reasonOf,
  TooMuchWorkError,
  withCpuLimit
} from '../../platform/index.ts'
import { BYTES_PER_STEP, type Decode, WorkBudget } from './decode.ts'

/** Larger bodies are not decoded, bytes. */
const BODY_MAX = 1024 * 1024
/** Limit for a body, which also bounds its memory, in steps of `WorkBudget`: about 0.15 s. */
const BODY_STEPS = 500_000
/** Limit for all bodies of a request unless it sets its own, steps. */
export const REQUEST_STEPS = 3_000_000
/** Maximum number of steps before yielding to the event loop. */
const YIELD_STEPS = 100_000
/** Steps for the fixed cost of a body. */
const START_STEPS = 500
/** CPU time limit for work inside the libraries that steps do not count, ms. */
const BODY_CPU_MS = 2_000

/** A body as it is shown. */
export interface ReadableBody {
  /** JSON if a schema fits, else the body as it is. */
  readonly bytes: Buffer
  /** Reason why the schema of the topic does not fit; else empty. */
  readonly problem: string
  /** Whether the request's work budget was exhausted before this body. */
  readonly isLate?: boolean
}

/** Decodes bodies for one request, with a limited amount of work. */
export class BodyReader {
  readonly #decoderOf: (topic: string) => Decode | null
  readonly #known = new WeakMap<ReceivedMessage, ReadableBody>()
  readonly #clock: Clock
  #stepsLeft: number
  /** Steps since the last yield. */
  #stepsSinceYield = 0

  constructor(clock: Clock, stepsMax: number, decoderOf: (topic: string) => Decode | null) {
    this.#clock = clock
    this.#stepsLeft = stepsMax
    this.#decoderOf = decoderOf
  }

  /** Whether the steps are used up: bodies with a schema are then shown as they are. */
  get isExhausted(): boolean {
    return this.#stepsLeft <= 0
  }

  /** Yields to the event loop if a lot was decoded since the last yield. */
  async yieldIfDue(): Promise<void> {
    if (this.#stepsSinceYield < YIELD_STEPS) return
    this.#stepsSinceYield = 0
    await endOfTick(this.#clock)
  }

  read(message: ReceivedMessage): ReadableBody {
    return getOrInsert(this.#known, message, () => this.#decoded(message))
  }

  #decoded(message: ReceivedMessage): ReadableBody {
    const { body, topic } = message
    try {
      const decode = this.#decoderOf(topic)
      if (decode === null) return { bytes: body, problem: '' }
      if (body.length > BODY_MAX) throw new Error(`bodies over ${BODY_MAX} bytes are not decoded`)
      if (this.isExhausted)
        return { bytes: body, problem: 'the other bodies took too much work', isLate: true }
      return { bytes: Buffer.from(this.#counted(decode, body)), problem: '' }
    } catch (error) {
      return { bytes: body, problem: reasonOf(error) }
    }
  }

  #counted(decode: Decode, body: Buffer): string {
    let work = new WorkBudget(BODY_STEPS)
    let uncounted = 0
    try {
      return withCpuLimit(BODY_CPU_MS, () => {
        work = new WorkBudget(BODY_STEPS)
        work.spend(START_STEPS + body.length / BYTES_PER_STEP)
        return decode(body, work)
      })
    } catch (error) {
      if (error instanceof TooMuchWorkError && work.steps <= BODY_STEPS) uncounted = REQUEST_STEPS
      throw error
    } finally {
      const steps = Math.min(work.steps, BODY_STEPS) + uncounted
      this.#stepsLeft -= steps
      this.#stepsSinceYield += steps
    }
  }
}
