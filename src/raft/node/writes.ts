import type { RaftLog } from '../log/index.ts'

/** Appends to a log and waits for each write. */
export class Writes {
  readonly #log: RaftLog
  #seq = 0
  #waiting: { resolve(): void; reject(error: Error): void } | null = null
  #failure: Error | null = null

  constructor(log: RaftLog) {
    this.#log = log
    log.listen({
      written: ({ writeSeq }) => {
        if (writeSeq >= this.#seq) this.#waiting?.resolve()
      },
      failed: (_operation, error) => this.#failed(error),
      diskFull: full => {
        if (full) this.#failed(new Error('the disk is full'))
      },
      damaged: () => {}
    })
  }

  /**
   * Error of a failed write. The log reports it once, so check this before appending without
   * waiting.
   */
  get failure(): Error | null {
    return this.#failure
  }

  truncate(fromIndex: number): Promise<void> {
    return this.#done(seq => this.#log.truncate(fromIndex, seq))
  }

  append(...entries: Parameters<RaftLog['append']>[0]): Promise<void> {
    return this.#done(seq => this.#log.append(entries, seq))
  }

  #failed(error: Error): void {
    this.#failure = error
    this.#waiting?.reject(error)
  }

  #done(work: (seq: number) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject }
      this.#seq += 1
      work(this.#seq)
    })
  }
}
