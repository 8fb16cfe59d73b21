/** Limits the listener calls that run at the same time. */
export class Slots {
  readonly #waiting: (() => void)[] = []
  #free: number

  constructor(count: number) {
    this.#free = count
  }

  /** Runs `work` when a slot is free, in the order of the calls, and never before this returns. */
  async run<T>(work: () => T | Promise<T>): Promise<T> {
    await this.take()
    try {
      return await work()
    } finally {
      this.release()
    }
  }

  release(): void {
    const next = this.#waiting.shift()
    if (next === undefined) this.#free++
    else next()
  }

  /** Takes a slot until `release`. Returns null if one is free now. */
  take(): Promise<void> | null {
    if (this.#free === 0) return new Promise<void>(resolve => this.#waiting.push(resolve))
    this.#free--
    return null
  }
}
