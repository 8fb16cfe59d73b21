/** Destination of log lines: a file or the console. */
export interface LogTarget {
  /** Resolves to the number of bytes written, at least 1. Rejects with the system error. */
  append(bytes: Buffer): Promise<number>
  close(): Promise<void>
}

/** Maximum characters buffered for a slow, hanging or full target. Further lines are dropped. */
const WAITING_MAX = 1024 * 1024
const CHUNK_CHARACTERS = 64 * 1024
/** Pause before a failed target is tried again, ms. */
const RETRY_MS = 1000
/** Pause before a pipe with a slow reader is tried again, ms. */
const SLOW_READER_MS = 20

export interface LogWriterOptions {
  /** Returns the line that reports `count` dropped lines. */
  readonly droppedLine: (count: number) => string
  /** Called when the target begins to fail, and with null when it works again. */
  readonly onError?: (error: NodeJS.ErrnoException | null) => void
}

/**
 * Writes lines in order and in the background. After an error, waiting lines are written as soon as
 * the target works again.
 */
export class LogWriter {
  readonly #target: LogTarget
  readonly #options: LogWriterOptions
  #lines: string[] = []
  #characters = 0
  #dropped = 0
  /** The rest of a chunk that the target has not accepted yet. */
  #rest: Buffer = Buffer.alloc(0)
  #writing: Promise<void> | null = null
  #retry: NodeJS.Timeout | null = null
  #hasFailed = false

  constructor(target: LogTarget, options: LogWriterOptions) {
    this.#target = target
    this.#options = options
  }

  /** Adds a line, without its line break. */
  write(line: string): void {
    if (this.#characters > WAITING_MAX) {
      this.#dropped += 1
      return
    }
    this.#lines.push(line)
    this.#characters += line.length
    if (this.#retry === null) this.#start()
  }

  /** Resolves when everything is written, or when the target fails. Waits for a hanging target. */
  async close(): Promise<void> {
    while (this.#writing !== null) await this.#writing
    if (this.#retry !== null) {
      this.#start()
      await this.#writing
    }
    this.#stopRetry()
    await this.#target.close()
  }

  /**
   * Returns all buffered lines, for a process that dies in this tick. They may include the chunk
   * that is being written.
   */
  take(): Buffer {
    const chunks = [this.#rest]
    while (this.#lines.length > 0) chunks.push(Buffer.from(this.#nextChunk()))
    this.#rest = Buffer.alloc(0)
    return Buffer.concat(chunks)
  }

  #start(): void {
    this.#stopRetry()
    this.#writing ??= this.#run().finally(() => {
      this.#writing = null
      // Lines may have been added before the promise's end was reported.
      if (this.#lines.length > 0 && this.#retry === null) this.#start()
    })
  }

  #stopRetry(): void {
    if (this.#retry !== null) clearTimeout(this.#retry)
    this.#retry = null
  }

  async #run(): Promise<void> {
    try {
      for (;;) {
        if (this.#rest.length === 0) this.#rest = Buffer.from(this.#nextChunk())
        if (this.#rest.length === 0) return
        const bytes = await this.#target.append(this.#rest)
        this.#rest = this.#rest.subarray(bytes)
        if (this.#hasFailed) this.#options.onError?.(null)
        this.#hasFailed = false
      }
    } catch (error) {
      this.#failed(error as NodeJS.ErrnoException)
    }
  }

  #nextChunk(): string {
    let count = 0
    let characters = 0
    while (count < this.#lines.length && characters < CHUNK_CHARACTERS) {
      characters += this.#lines[count]!.length
      count += 1
    }
    const lines = this.#lines.splice(0, count)
    this.#characters -= characters
    if (this.#lines.length === 0 && this.#dropped > 0) {
      lines.push(this.#options.droppedLine(this.#dropped))
      this.#dropped = 0
    }
    return lines.map(line => `${line}\n`).join('')
  }

  #failed(error: NodeJS.ErrnoException): void {
    const isSlow = error.code === 'EAGAIN'
    this.#retry = setTimeout(() => this.#start(), isSlow ? SLOW_READER_MS : RETRY_MS).unref()
    if (isSlow || this.#hasFailed) return
    this.#hasFailed = true
    this.#options.onError?.(error)
  }
}
