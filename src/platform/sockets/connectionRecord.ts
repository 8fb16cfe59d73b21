/**
 * The state of a connection in memory that outlives the broker, so that its supervisor can continue
 * the connection (docs/operating/failover.md). The broker may die between any two stores. The
 * kernel's stream positions show how far its last read or write got.
 *
 *   | head: eight doubles | open requests: i32 code, i32 opaque, f64 offset | input |
 */
import { fill, type ReceiveBuffer } from './receiveBuffer.ts'

/** A connection touches only the pages that it needs, usually two. */
export const RECORD_BYTES = 131_072
const INPUT_BYTES = 65_536
const INPUT_AT = RECORD_BYTES - INPUT_BYTES
const SLOT_BYTES = 16
/** The head takes the space of the slots before it. */
const FIRST_SLOT = 4
const SLOTS_END = INPUT_AT / SLOT_BYTES
const FREE = 0

/** Indexes of the head. A position is NaN while it is unknown. */
const Head = {
  /** The connection's id; 0 if the record is void. */
  id: 0,
  /** The slots from this one on have not been used. */
  slotsEnd: 1,
  /** Stream positions of the input's first byte, and of the first frame that is not handled. */
  inputStart: 2,
  handled: 3,
  /** Stream positions before and after the last write, if a frame ends there. */
  writeStart: 4,
  writeEnd: 5,
  /** The language and version that the client declares. */
  language: 6,
  version: 7
} as const

/** Bytes that all processes together have read from a connection, and written to it. */
export interface StreamPositions {
  readonly read: number
  readonly written: number
}

/** A request whose response has not reached the kernel. */
export interface OpenRequest {
  readonly code: number
  readonly opaque: number
  readonly language: number
  readonly version: number
  /** The queue offset of a pull. */
  readonly offset: number
}

/**
 * Writes a record. The socket reads into it, and it passes each read on to `receiver`, which must
 * have space for 64 KiB.
 */
export class ConnectionRecord implements ReceiveBuffer {
  readonly #doubles: Float64Array
  readonly #integers: Int32Array
  readonly #input: Buffer
  readonly #receiver: ReceiveBuffer
  /** By `opaque`. */
  readonly #slots = new Map<number, number>()
  readonly #respondedSlots: number[] = []
  readonly #freeSlots: number[] = []
  #read: number
  #written: number

  constructor(memory: Buffer, id: number, positions: StreamPositions, receiver: ReceiveBuffer) {
    ;[this.#doubles, this.#integers, this.#input] = viewsOf(memory)
    this.#receiver = receiver
    this.#read = positions.read
    this.#written = positions.written
    this.#doubles.set([0, FIRST_SLOT, this.#read, Number.NaN, Number.NaN, this.#written])
    this.#doubles[Head.id] = id
  }

  nextSpace(): Buffer {
    const kept = this.#read - this.#doubles[Head.inputStart]!
    return kept === 0 ? this.#input : this.#input.subarray(kept)
  }

  received(bytes: number): void {
    const head = this.#doubles
    const end = this.#read - head[Head.inputStart]! + bytes
    this.#read += bytes
    fill(this.#receiver, this.#input.subarray(end - bytes, end))
    const rest = this.#read - head[Head.handled]!
    const kept = rest <= Math.min(end, INPUT_BYTES / 2) ? rest : 0
    if (kept > 0 && kept < end) {
      head[Head.inputStart] = Number.NaN
      this.#input.copyWithin(0, end - kept, end)
    }
    head[Head.inputStart] = this.#read - kept
  }

  /** Records that all input but the last `restBytes` is handled. */
  handled(restBytes: number): void {
    this.#doubles[Head.handled] = this.#read - restBytes
  }

  /** Adds a request, unless it is known. Too many make the record void. */
  requested(
    { code, opaque, language, version }: Omit<OpenRequest, 'offset'>,
    offset: number
  ): void {
    if (this.#slots.has(opaque)) return
    const end = this.#doubles[Head.slotsEnd]!
    const slot = this.#freeSlots.pop() ?? end
    if (slot === SLOTS_END) {
      this.close()
      return
    }
    this.#slots.set(opaque, slot)
    this.#doubles[Head.language] = language
    this.#doubles[Head.version] = version
    this.#doubles[2 * slot + 1] = offset
    this.#integers[4 * slot + 1] = opaque
    this.#integers[4 * slot] = code
    if (slot === end) this.#doubles[Head.slotsEnd] = end + 1
  }

  /** Marks a request as responded to. It stays open until `flushed`. */
  responded(opaque: number): void {
    const slot = this.#slots.get(opaque)
    if (slot === undefined) return
    this.#slots.delete(opaque)
    this.#respondedSlots.push(slot)
  }

  /** Announces a write to the socket. */
  writing(bytes: number, endsFrame: boolean): void {
    this.#written += bytes
    this.#doubles[Head.writeStart] = this.#doubles[Head.writeEnd]!
    this.#doubles[Head.writeEnd] = endsFrame ? this.#written : Number.NaN
  }

  /** Records that the kernel has all responses. */
  flushed(): void {
    while (this.#respondedSlots.length > 0) {
      const slot = this.#respondedSlots.pop()!
      this.#integers[4 * slot] = FREE
      this.#freeSlots.push(slot)
    }
  }

  close(): void {
    this.#doubles[Head.id] = 0
  }
}

/**
 * Returns the open requests of a dead broker's connection, and the bytes that it has read but not
 * handled. Returns null if the connection cannot be continued, as in the middle of a response.
 */
export function readConnectionRecord(
  memory: Buffer,
  id: number,
  { read, written }: StreamPositions
): { requests: OpenRequest[]; input: Buffer } | null {
  const [doubles, integers, input] = viewsOf(memory)
  const from = doubles[Head.handled]! - doubles[Head.inputStart]!
  const to = read - doubles[Head.inputStart]!
  const hasInput = from >= 0 && from <= to && to <= INPUT_BYTES
  const endsFrame = written === doubles[Head.writeStart] || written === doubles[Head.writeEnd]
  if (doubles[Head.id] !== id || !hasInput || !endsFrame) return null
  const requests: OpenRequest[] = []
  const sender = { language: doubles[Head.language]!, version: doubles[Head.version]! }
  for (let slot = FIRST_SLOT; slot < doubles[Head.slotsEnd]!; slot += 1) {
    const code = integers[4 * slot]!
    if (code !== FREE)
      requests.push({
        code,
        ...sender,
        opaque: integers[4 * slot + 1]!,
        offset: doubles[2 * slot + 1]!
      })
  }
  return { requests, input: Buffer.from(input.subarray(from, to)) }
}

function viewsOf(memory: Buffer): [Float64Array, Int32Array, input: Buffer] {
  const { buffer, byteOffset } = memory
  return [
    new Float64Array(buffer, byteOffset, INPUT_AT / 8),
    new Int32Array(buffer, byteOffset, INPUT_AT / 4),
    memory.subarray(INPUT_AT, RECORD_BYTES)
  ]
}
