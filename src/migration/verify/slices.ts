/** Divides queues into runs of messages that are compared at once. */
import type { QueueSpan } from './compareState.ts'

/** A sample has this many runs of messages in each queue, including its first and last. */
const SAMPLE_RUNS = 8
const SAMPLE_RUN_MESSAGES = 8
/** All queues advance through this much of the log together. The log caches 16 MiB of reads. */
const WINDOW_BYTES = 4 * 1024 * 1024
const FIRST_MESSAGES = 8
export const SLICE_MESSAGES_MAX = 128

export interface Slice extends QueueSpan {
  /** Reports the log position of one of its messages. */
  locate(offset: number, position: number): void
}

export function* sampleSlices(spans: readonly QueueSpan[]): Iterable<Slice> {
  const locate = (): void => {}
  for (const span of spans) {
    const { first, end } = span
    if (end - first <= SAMPLE_RUNS * SAMPLE_RUN_MESSAGES) {
      yield { ...span, locate }
      continue
    }
    const step = (end - first - SAMPLE_RUN_MESSAGES) / (SAMPLE_RUNS - 1)
    for (let run = 0; run < SAMPLE_RUNS; run++) {
      const at = first + Math.round(run * step)
      yield { ...span, first: at, end: at + SAMPLE_RUN_MESSAGES, locate }
    }
  }
}

/**
 * Returns slices with all messages, in about the order of the log. A read loads a block of the log
 * with messages of many queues, so one queue after the other would read the log once for each.
 */
export function* allSlices(spans: readonly QueueSpan[]): Iterable<Slice> {
  let cursors = spans.map(span => new Cursor(span))
  while (cursors.length > 0) {
    const start = cursors.reduce((min, each) => Math.min(min, each.position), cursors[0]!.position)
    const end = start + WINDOW_BYTES
    for (const cursor of cursors) if (cursor.position < end) yield cursor.take()
    cursors = cursors.filter(cursor => !cursor.isDone)
  }
}

/** Predicts where a queue continues in the log, while its last slices are still being read. */
class Cursor {
  readonly #span: QueueSpan
  #next: number
  #count = FIRST_MESSAGES / 2
  /** The latest message that was located, and the log bytes per message before it. */
  #offset = -1
  #position = 0
  #stride = 0

  constructor(span: QueueSpan) {
    this.#span = span
    this.#next = span.first
  }

  get isDone(): boolean {
    return this.#next >= this.#span.end
  }

  get position(): number {
    return this.#position + (this.#next - this.#offset) * this.#stride
  }

  take(): Slice {
    const fitting = Math.ceil(WINDOW_BYTES / this.#stride)
    this.#count = Math.min(2 * this.#count, fitting, SLICE_MESSAGES_MAX)
    const first = this.#next
    this.#next = Math.min(first + this.#count, this.#span.end)
    return { ...this.#span, first, end: this.#next, locate: this.#locate }
  }

  readonly #locate = (offset: number, position: number): void => {
    if (offset <= this.#offset) return
    if (this.#offset >= 0)
      this.#stride = Math.max(0, position - this.#position) / (offset - this.#offset)
    this.#offset = offset
    this.#position = position
  }
}
