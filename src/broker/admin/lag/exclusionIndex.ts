import { BoundedMap, bufferLimit } from '../../../platform/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { Yielder } from '../../core/largeResponses.ts'
import type { Span } from '../../features/consuming/delivery/index.ts'
import { CopyReader } from '../tracking/copies.ts'
import type { Exclusion } from './exclusions.ts'

type Needs = Pick<CoreContext, 'store' | 'platform'>

/** Number of consecutive offsets whose verdicts are remembered together, one byte for each. */
const BLOCK_OFFSETS = 1_024
/** Memory of a block, with its key. */
const BLOCK_BYTES = 1_500
/** Maximum numbers of index entries, and of messages, that one request reads. */
const UNITS_MAX = 200_000
const READS_MAX = 5_000
/** Maximum number of blocks that are inspected in one span. */
const SPAN_BLOCKS_MAX = 1_000

const Verdict = { unknown: 0, kept: 1, excluded: 2 } as const

/** The remaining reads of one request. The next request continues where this one stops. */
export class Inspection {
  readonly yielder: Yielder
  readonly reader: CopyReader
  units: number = UNITS_MAX

  constructor(broker: Needs, yielder: Yielder) {
    this.yielder = yielder
    this.reader = new CopyReader(broker)
  }

  get mayReadMessage(): boolean {
    return this.reader.count < READS_MAX && !this.reader.isFull
  }
}

export interface Excluded {
  count: number
  /** Messages that have not been inspected yet. They do not count as excluded. */
  unread: number
  /** The first offset that is not known to be excluded, or the end of the span. */
  firstKept: number
}

/**
 * Finds the messages of a queue that do not concern a group. A stored message never changes, and no
 * offset is used twice, so each is inspected once, on demand.
 */
export class ExclusionIndex {
  readonly #broker: Needs
  readonly #blocks = new BoundedMap<string, Uint8Array>(1)
  readonly #bytes = (): number => this.#blocks.size * BLOCK_BYTES

  constructor(broker: Needs) {
    this.#broker = broker
  }

  /** Counts the excluded messages of a span. Those that cannot be read count as `unread`. */
  async count(span: Span, exclusion: Exclusion, inspection: Inspection): Promise<Excluded> {
    const { queues } = this.#broker.store
    const { topic, queueId, end } = span
    const found = { count: 0, unread: 0, firstKept: end }
    let from = queues.resolve(topic, queueId, span.from)
    for (let blocks = 0; from < end && blocks < SPAN_BLOCKS_MAX; blocks++) {
      const start = from - (from % BLOCK_OFFSETS)
      const block = this.#blockAt(span, exclusion, start)
      const part = { topic, queueId, from, end: Math.min(end, start + BLOCK_OFFSETS) }
      await inspection.yielder.step()
      // A damaged queue must not hide the lag, which is then an upper bound.
      await this.#inspect(part, block, exclusion, inspection).catch(() => {})
      const verdicts = block.subarray(from - start, part.end - start)
      let known = 0
      for (let i = 0; i < verdicts.length; i++) {
        if (verdicts[i] !== Verdict.unknown) known += 1
        if (verdicts[i] === Verdict.excluded) found.count += 1
        else found.firstKept = Math.min(found.firstKept, from + i)
      }
      found.unread += queues.count(topic, queueId, from, part.end) - known
      from = queues.resolve(topic, queueId, part.end)
    }
    if (from >= end) return found
    found.unread += queues.count(topic, queueId, from, end)
    found.firstKept = Math.min(found.firstKept, from)
    return found
  }

  /** Returns whether `count` has found the message to be excluded. */
  has(queue: Pick<Span, 'topic' | 'queueId'>, offset: number, exclusion: Exclusion): boolean {
    const at = offset % BLOCK_OFFSETS
    return this.#blocks.get(keyOf(queue, exclusion, offset - at))?.[at] === Verdict.excluded
  }

  #blockAt(span: Span, exclusion: Exclusion, start: number): Uint8Array {
    const { memory } = this.#broker.platform
    memory.shares.caches.track(this.#bytes)
    this.#blocks.capacity = Math.floor(bufferLimit(memory, 'exclusionIndex') / BLOCK_BYTES)
    const key = keyOf(span, exclusion, start)
    const block = this.#blocks.get(key) ?? new Uint8Array(BLOCK_OFFSETS)
    // Setting it again makes the blocks that groups have passed the first to be evicted.
    this.#blocks.set(key, block)
    return block
  }

  /** Adds the missing verdicts of a span within one block, as far as the request may read. */
  async #inspect(
    { topic, queueId, from, end }: Span,
    block: Uint8Array,
    exclusion: Exclusion,
    inspection: Inspection
  ): Promise<void> {
    const { lookups, queues } = this.#broker.store
    const start = from - (from % BLOCK_OFFSETS)
    for (let offset = from; inspection.units > 0; ) {
      const at = block.indexOf(Verdict.unknown, offset - start)
      offset = at < 0 ? end : queues.resolve(topic, queueId, start + at)
      if (offset >= end) return
      const units = await lookups.units(topic, queueId, offset, end - offset)
      if (units.length === 0) return
      inspection.units -= units.length
      await inspection.yielder.step(units.length / 100)
      for (const { physicalOffset, tagsCode } of units) {
        let isExcluded = exclusion.byTag(tagsCode)
        if (isExcluded === null) {
          // Statistics download nothing from tiered storage.
          if (!inspection.mayReadMessage || lookups.isRemote(physicalOffset)) return
          const copy = await inspection.reader.at(physicalOffset)
          isExcluded = copy !== null && exclusion.byMessage(copy)
        }
        block[offset++ - start] = isExcluded ? Verdict.excluded : Verdict.kept
      }
    }
  }
}

function keyOf(
  { topic, queueId }: Pick<Span, 'topic' | 'queueId'>,
  { name }: Exclusion,
  start: number
): string {
  return `${topic}@${queueId}@${start}@${name}`
}
