import { SPAN_BYTES_MAX, SPAN_PARTS_MAX, type Span } from '../files/spans.ts'

/** Number of reads that a thread can be given at once. A power of two. */
export const RING_SLOTS = 8

/** Cells of `ReadRing.counters`. The first two count reads, and wrap around. */
export const SUBMITTED = 0
export const COMPLETED = 1
/** 1 while a message to the main thread is on its way, which then needs no other. */
export const IS_NOTIFIED = 2

/** Outcomes of a read. Any other is the index of the span that failed. */
export const VERIFIED = -1
export const UNCACHED = -2

/** Cells of a request: a header, and then each span followed by its parts. */
export const RequestCell = { outcome: 0, descriptor: 1, end: 2, spans: 3 } as const
export const SpanCell = {
  position: 0,
  length: 1,
  seed: 2,
  crc: 3,
  next: 4,
  parts: 5
} as const

export const REQUEST_CELLS = RequestCell.spans + SPAN_PARTS_MAX * (SpanCell.parts + 2)
const REQUEST_BYTES = REQUEST_CELLS * Float64Array.BYTES_PER_ELEMENT
const COUNTERS_BYTES = 64
const SLOT_BYTES = REQUEST_BYTES + SPAN_BYTES_MAX

/** The memory that the main thread shares with a read thread. Only used pages become resident. */
export class ReadRing {
  readonly memory: SharedArrayBuffer
  readonly counters: Int32Array
  readonly #slots: { readonly request: Float64Array; readonly result: Buffer }[]

  constructor(memory = new SharedArrayBuffer(COUNTERS_BYTES + RING_SLOTS * SLOT_BYTES)) {
    this.memory = memory
    this.counters = new Int32Array(memory, 0, IS_NOTIFIED + 1)
    this.#slots = Array.from({ length: RING_SLOTS }, (_, i) => {
      const at = COUNTERS_BYTES + i * SLOT_BYTES
      const request = new Float64Array(memory, at, REQUEST_CELLS)
      return { request, result: Buffer.from(memory, at + REQUEST_BYTES, SPAN_BYTES_MAX) }
    })
  }

  /** Returns the slot of the read with this number. */
  slot(count: number): { readonly request: Float64Array; readonly result: Buffer } {
    return this.#slots[count & (RING_SLOTS - 1)]!
  }

  /** Hands a read to the thread. A slot must be free. */
  submit(descriptor: number, spans: readonly Span[]): void {
    encodeRequest(this.slot(this.counters[SUBMITTED]!).request, descriptor, spans)
    Atomics.add(this.counters, SUBMITTED, 1)
    Atomics.notify(this.counters, SUBMITTED)
  }
}

/** Writes a read into `REQUEST_CELLS` cells. */
export function encodeRequest(
  request: Float64Array,
  descriptor: number,
  spans: readonly Span[]
): void {
  let at: number = RequestCell.spans
  for (const span of spans) {
    request[at + SpanCell.position] = span.position
    request[at + SpanCell.length] = span.length
    request[at + SpanCell.seed] = span.seed
    request[at + SpanCell.crc] = span.crc
    request[at + SpanCell.next] = at + SpanCell.parts + span.parts.length
    at += SpanCell.parts
    for (const value of span.parts) request[at++] = value
  }
  request[RequestCell.descriptor] = descriptor
  request[RequestCell.end] = at
}
