/**
 * Finds the last messages of compacted topics in the state database. The database lags by one
 * checkpoint, but knows all messages below the start of a queue, because the trimmer writes a
 * checkpoint before it advances that start.
 */

import type { KeyValueStore } from '../../database/keyValueStore.ts'
import { StoredMessageView } from '../../storedMessageView.ts'
import type { Tables } from '../../tables/tables.ts'
import { writtenOff, writtenOffAt } from '../../values/writtenOff.ts'
import { isTombstone, nameOfKey } from './compactedTable.ts'
import {
  decodeLast,
  keyName,
  type LastMessage,
  nameKey,
  offsetKey,
  positionIn,
  positionKey
} from './records.ts'

export class LastMessages {
  readonly #tables: Tables
  readonly #state: KeyValueStore

  constructor({ tables, state }: { readonly tables: Tables; readonly state: KeyValueStore }) {
    this.#tables = tables
    this.#state = state
  }

  /** Returns the first `max` relocated messages of a queue with offsets in [`from`, `to`). */
  async relocated(
    { topic, queueId }: { readonly topic: string; readonly queueId: number },
    from: number,
    to: number,
    max: number
  ): Promise<LastMessage[]> {
    const id = this.#tables.compacted.idOf(topic)
    if (id === undefined || !(from >= 0 && from < to)) return []
    const pairs = await this.#first(
      offsetKey(id, queueId, from),
      offsetKey(id, queueId, to),
      max,
      (_, value) => decodeLast(value).position
    )
    return pairs.map(([, value]) => decodeLast(value))
  }

  /** Returns the key's last message in a queue; null if it has none. */
  async ofKey(topic: string, queueId: number, key: Buffer): Promise<LastMessage | null> {
    const id = this.#tables.compacted.idOf(topic)
    if (id === undefined) return null
    const [value] = await this.#state.getMany([nameKey(id, keyName(queueId, key, 0, key.length))])
    return value === undefined ? null : decodeLast(value)
  }

  /** Returns the first `max` log positions of the topic's last messages in [`from`, `to`). */
  async positions(topic: string, from: number, to: number, max: number): Promise<number[]> {
    const id = this.#tables.compacted.idOf(topic)
    if (id === undefined || from >= to) return []
    const pairs = await this.#first(positionKey(id, from), positionKey(id, to), max, positionIn)
    return pairs.map(([key]) => positionIn(key))
  }

  /**
   * Returns the first log position that may hold a last message; infinite without compacted topics.
   * `appliedPosition`: later entries may hold any.
   */
  async firstPosition(appliedPosition: number): Promise<number> {
    const { compacted, trim } = this.#tables
    if (!compacted.isUsed) return Number.POSITIVE_INFINITY
    // Read this first: a checkpoint may move changes from memory to the database during the reads.
    let first = Math.min(appliedPosition, compacted.firstUnwrittenPosition)
    for (const topic of compacted.topics())
      first = (await this.positions(topic, trim.position, first, 1))[0] ?? first
    return first
  }

  /** Omits messages that are written off: their keys have no value, and pin nothing. */
  async #first(
    from: Buffer,
    to: Buffer,
    max: number,
    positionOf: (key: Buffer, value: Buffer) => number
  ): Promise<(readonly [Buffer, Buffer])[]> {
    const pairs: (readonly [Buffer, Buffer])[] = []
    const omits = writtenOff(this.#tables).ranges.length > 0
    for await (const block of this.#state.entries(from, to, omits ? undefined : max)) {
      for (const pair of block) {
        if (omits && writtenOffAt(this.#tables, positionOf(...pair))) continue
        if (pairs.push(pair) === max) return pairs
      }
    }
    return pairs
  }
}

/** Returns the name of the key that a stored message deletes; null if it is a value. */
export function deletedKey(stored: Buffer): string | null {
  const view = new StoredMessageView()
  if (view.read(stored, 0, stored.length) !== null) return null
  view.scanProperties()
  return isTombstone(view) ? nameOfKey(view).toString('latin1') : null
}
