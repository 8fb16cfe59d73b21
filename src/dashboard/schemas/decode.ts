import { TooMuchWorkError } from '../../platform/index.ts'

/** Returns a function that decodes a body to JSON. Both throw if something is wrong. */
export type Compile = (text: string, type: string) => Decode
export type Decode = (body: Buffer, work: WorkBudget) => string

/** Bytes or characters that cost as much as one value. */
export const BYTES_PER_STEP = 32

/**
 * Counts the work of decoding, so that a limit means the same on every machine. A step is one value
 * read or written. A few bytes can encode any number of values, so limiting the size is not enough.
 */
export class WorkBudget {
  steps = 0
  readonly #stepsMax: number

  constructor(stepsMax: number) {
    this.#stepsMax = stepsMax
  }

  /** Throws TooMuchWorkError beyond the limit. */
  spend(steps: number): void {
    this.steps += steps
    if (this.steps > this.#stepsMax) throw new TooMuchWorkError()
  }

  /** Counts a member of the JSON text, and returns its value. */
  write(name: string, value: unknown): unknown {
    this.spend(1 + (name.length + (typeof value === 'string' ? value.length : 0)) / BYTES_PER_STEP)
    return value
  }
}
