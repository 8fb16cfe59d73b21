import type { Source } from './source.ts'

/** Memory of an update without its topic, bytes. */
const UPDATE_BYTES = 128

interface Update<Reader> {
  readonly source: Source<Reader>
  readonly offset: number
  readonly sequence: number
}

/**
 * Remembers the last retained message of each MQTT topic that arrived while readers lagged. An
 * evicted one is delivered twice: as a retained message, and at its offset in the queue.
 */
export class RetainedUpdates<Reader> {
  /** Counts the updates. */
  sequence = 0
  bytes = 0
  readonly #limitBytes: number
  #recent = new Map<string, Update<Reader>>()
  #older = new Map<string, Update<Reader>>()
  #recentBytes = 0

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
  }

  /** Records the message that the source is delivering. */
  arrived(source: Source<Reader>, topic: string): void {
    if (!source.hasLateReaders) return
    const bytes = this.#recent.has(topic) ? 0 : UPDATE_BYTES + 2 * topic.length
    this.#recent.set(topic, { source, offset: source.position - 1, sequence: ++this.sequence })
    this.bytes += bytes
    this.#recentBytes += bytes
    if (this.#recentBytes < this.#limitBytes / 2) return
    this.#older = this.#recent
    this.#recent = new Map()
    this.bytes = this.#recentBytes
    this.#recentBytes = 0
  }

  /** Returns whether the reader has yet to be offered an update that came after `sequence`. */
  isPending(reader: Reader, topic: string, sequence: number): boolean {
    const update = this.#recent.get(topic) ?? this.#older.get(topic)
    if (update === undefined || update.sequence <= sequence) return false
    return update.source.isLate(reader) && update.source.positionOf(reader) <= update.offset
  }
}
