/**
 * Reserves quota for delayed, timer and transactional values of compacted topics, because once
 * accepted they cannot be rejected on delivery. Each has a `putValue` entry until it is delivered
 * or discarded:
 *
 *   key     its log position, or `level/offset` in a delay level
 *   value   `bytes topic`
 */

import { MessageProperty } from '../../../protocol/index.ts'
import { QuotaUsage } from '../../state/quotaUsage.ts'
import { COPY_BYTES } from '../../state/relocated.ts'
import { propertyOf, type StoredMessageView } from '../../storedMessageView.ts'
import type { ValueTable } from '../../values/values.ts'
import { type CompactedTable, isTombstone } from './compactedTable.ts'

const NAMESPACE = 'waitingValues'
const topicName = Buffer.from(MessageProperty.REAL_TOPIC)

export class WaitingValues {
  /** Number of values awaiting delivery, by topic. */
  readonly counts = new QuotaUsage()
  /** Their portion of the compacted topics' `usage`. */
  bytes = 0
  readonly #compacted: CompactedTable
  readonly #values: ValueTable

  constructor(compacted: CompactedTable, values: ValueTable) {
    this.#compacted = compacted
    this.#values = values
    values.watch(NAMESPACE, (_, value, before) => {
      this.#count(before, -1)
      this.#count(value, 1)
    })
  }

  /**
   * Called when a message is stored for later delivery. `level` is its delay level, from 1, or 0 if
   * it has none.
   */
  begin(message: StoredMessageView, level = 0): void {
    if (!this.#compacted.isUsed) return
    const topic = propertyOf(message, topicName)
    if (topic === null || !this.#compacted.has(topic) || isTombstone(message)) return
    const key = level > 0 ? `${level}/${message.queueOffset}` : String(message.physicalOffset)
    this.#put(key, `${message.size + COPY_BYTES} ${topic}`)
  }

  /** Called when the timer or half message at this position is no longer pending. */
  end(position: number): void {
    if (this.bytes > 0) this.#put(String(position), null)
  }

  /** Called when a delay level has passed the offsets in [`from`, `to`). */
  passed(level: number, from: number, to: number): void {
    const prefix = `${level}/`
    if (to - from <= this.counts.total) {
      for (let offset = from; offset < to; offset++) this.#put(prefix + offset, null)
      return
    }
    // A level without progress jumps to the start of its queue, which may be billions of offsets
    // ahead.
    for (const key of this.#values.of(NAMESPACE).keys())
      if (key.startsWith(prefix) && Number(key.slice(prefix.length)) < to) this.#put(key, null)
  }

  #put(key: string, value: string | null): void {
    this.#values.put(NAMESPACE, key, value)
  }

  /** Counts a value that was set, loaded at startup, or removed. */
  #count(value: string | null | undefined, by: 1 | -1): void {
    if (value === null || value === undefined) return
    const bytes = Number.parseInt(value, 10)
    const topic = value.slice(value.indexOf(' ') + 1)
    const change = by > 0 ? 'add' : 'remove'
    this.counts[change](topic)
    this.#compacted.usage[change](topic, bytes)
    this.bytes += by * bytes
  }
}
