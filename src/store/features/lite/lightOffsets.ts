import { isLightQueueAt, MessageProperty, RESENT_MARK } from '../../../protocol/index.ts'
import type { MessageInput } from '../../messageInput.ts'
import type { LightAppends } from '../../metadata/optional.ts'
import { PAIR_END } from '../../storedMessageView.ts'
import { feedsLightQueues, type LightQueue } from './lightQueue.ts'
import type { LightTable } from './lightTable.ts'

const NAME = Buffer.from(`${MessageProperty.INNER_MULTI_QUEUE_OFFSET}\u0001`)
const COMMA = 0x2c
const ZERO = 0x30
/** Digits of the highest offset, and a comma. */
const OFFSET_BYTES_MAX = 17
const NO_OFFSETS = new Uint8Array(0)

/**
 * Assigns messages their offsets in light message queues as this leader appends them. A message
 * stores them in INNER_MULTI_QUEUE_OFFSET, in the order of the queues' names.
 */
export class LightOffsets implements LightAppends {
  readonly #table: LightTable
  /** Counts changes of this node's role. A queue's `part` begins at 0. */
  #generation = 1
  /** Queues of the messages that are being appended. */
  readonly #assigned: LightQueue[] = []
  #memory = allocateBuffer(4_096)
  /** Prefixes of `#memory`, by length. Allocating one per message would add garbage collections. */
  #prefixViews: Uint8Array[] = []

  readonly #firstOffset: (queue: LightQueue) => number

  /** `firstOffset` returns the next offset of a queue that has no pending message. */
  constructor(table: LightTable, firstOffset: (queue: LightQueue) => number) {
    this.#firstOffset = firstOffset
    this.#table = table
  }

  /**
   * Invalidates the offsets of messages that were lost with an earlier leadership, and those that
   * were looked up before all earlier entries were applied.
   */
  begin(): void {
    this.#generation += 1
  }

  assign({ topic, properties, lmqNamesAt, preparedTransactionOffset }: MessageInput): Uint8Array {
    if (lmqNamesAt === undefined || lmqNamesAt < 0) return NO_OFFSETS
    if (!this.#table.isOn) return NO_OFFSETS
    if (!feedsLightQueues(topic, preparedTransactionOffset === RESENT_MARK)) return NO_OFFSETS
    let to = NAME.length
    let end = lmqNamesAt - 1
    do {
      const start = end + 1
      end = start
      while (end < properties.length && properties[end] !== COMMA && properties[end] !== PAIR_END)
        end++
      if (to + OFFSET_BYTES_MAX >= this.#memory.length) this.#enlarge()
      if (isLightQueueAt(properties, start, end))
        to = this.#put(to, this.#next(properties, start, end))
      this.#memory[to++] = COMMA
    } while (properties[end] === COMMA)
    // The last offset has no comma.
    this.#memory[to - 1] = PAIR_END
    this.#prefixViews[to] ??= this.#memory.subarray(0, to)
    return this.#prefixViews[to]!
  }

  #enlarge(): void {
    const larger = allocateBuffer(2 * this.#memory.length)
    larger.set(this.#memory)
    this.#memory = larger
    this.#prefixViews = []
  }

  /** Writes an offset in decimal digits. Returns their end. */
  #put(at: number, offset: number): number {
    let end = at + 1
    for (let rest = offset; rest >= 10; rest = Math.floor(rest / 10)) end++
    for (let to = end - 1, rest = offset; to >= at; to--) {
      const tens = Math.floor(rest / 10)
      this.#memory[to] = ZERO + rest - 10 * tens
      rest = tens
    }
    return end
  }

  applying(queues: readonly LightQueue[]): void {
    this.#table.expect(queues)
  }

  accepted(queues: LightQueue[]): void {
    if (this.#assigned.length === 0) return
    for (const queue of this.#assigned) queues.push(queue)
    this.#assigned.length = 0
  }

  /** Releases the offsets, because nothing was appended. */
  rejected(): void {
    for (const queue of this.#assigned) {
      queue.nextOffset -= 1
      // Nothing is pending, so an empty queue can be evicted.
      if (queue.maxOffset === 0 && queue.nextOffset === this.#firstOffset(queue))
        queue.nextOffset = 0
      this.#table.removeIfEmpty(queue)
    }
    this.#assigned.length = 0
  }

  #next(name: Uint8Array, start: number, end: number): number {
    const queue = this.#table.obtainByBytes(name, start, end)
    if (queue.part !== this.#generation || queue.nextOffset === 0) {
      queue.part = this.#generation
      queue.nextOffset = this.#firstOffset(queue)
    }
    this.#assigned.push(queue)
    return queue.nextOffset++
  }
}

function allocateBuffer(bytes: number): Uint8Array {
  const memory = new Uint8Array(bytes)
  memory.set(NAME)
  return memory
}
