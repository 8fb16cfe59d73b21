import { SPAN_BYTES_MAX, SPAN_PARTS_MAX, type Span } from '../../platform/index.ts'
import { PAGE_BYTES, type PageBlock, type PageGeometry } from './pageBlock.ts'

/** Ranges at most this far apart share a span: the bytes between cost less than another read. */
const GAP_BYTES_MAX = PAGE_BYTES

/** One request to a read thread. */
export interface SegmentRead {
  /** Position of the segment, from which those of the spans count. */
  readonly segment: number
  readonly spans: Span[]
  /** The block of each span. */
  readonly blocks: PageBlock[]
  bytes: number
  parts: number
}

/** Turns ranges of the log into reads of whole pages, whose results are those ranges in order. */
export class ReadPlan {
  readonly reads: SegmentRead[] = []
  readonly #geometry: PageGeometry
  #lastEnd = 0

  constructor(geometry: PageGeometry) {
    this.#geometry = geometry
  }

  /** Adds the positions [from, to), which must be in the block. */
  add(block: PageBlock, from: number, to: number): void {
    const read = this.#readFor(block, to - from)
    const { segment, spans, blocks } = read
    const first = block.pageFirst(from)
    const end = block.pageEnd(to)
    const last = blocks.at(-1) === block ? spans.at(-1)! : null
    const lastFirst = segment + (last?.position ?? 0)
    if (last !== null && lastFirst <= from && from - this.#lastEnd <= GAP_BYTES_MAX) {
      last.length = Math.max(last.length, end - lastFirst)
      last.crc = block.crcUntil(lastFirst + last.length)
      last.parts.push(from - lastFirst, to - from)
    } else {
      blocks.push(block)
      spans.push({
        position: first - segment,
        length: end - first,
        seed: block.crcUntil(first),
        crc: block.crcUntil(end),
        parts: [from - first, to - from]
      })
    }
    read.bytes += to - from
    read.parts += 1
    this.#lastEnd = to
  }

  #readFor(block: PageBlock, bytes: number): SegmentRead {
    const segment = this.#geometry.segmentFirst(block.first)
    const last = this.reads.at(-1)
    const isOpen = last?.segment === segment && last.parts < SPAN_PARTS_MAX
    if (isOpen && last.bytes + bytes <= SPAN_BYTES_MAX) return last
    const read = { segment, spans: [], blocks: [], bytes: 0, parts: 0 }
    this.reads.push(read)
    return read
  }
}
