/**
 * A journal of the messages that reached light message queues since those queues' records were
 * written. Without it, a million queues that each receive an occasional message would cost one
 * record per message:
 *
 *   Z u48 sequence   (u48 queue's number · u48 offset · u48 position · u32 size · i32 tags
 *                    · u32 stored, s) …, big-endian
 *
 * A size also has the higher bits of its position.
 */

import { getInt32, getUint32, getUint48, putInt32, putUint48 } from '../../../protocol/index.ts'
import type { KeyValueChange } from '../../database/keyValueStore.ts'
import { getPosition, getSizeAfter, putPositionAndSize } from '../../database/packedPosition.ts'
import type { LightQueue } from './lightQueue.ts'

export const LIGHT_JOURNAL_RECORD = 'Z'

const ITEM_BYTES = 30
const RECORD_BYTES = 8_192 * ITEM_BYTES

/** Receives an item of the journal. */
export type LightItem = (
  number: number,
  offset: number,
  message: { readonly position: number; readonly size: number; readonly tags: number },
  storedS: number
) => void

export class LightJournal {
  #bytes = Buffer.allocUnsafe(RECORD_BYTES)
  #at = 0
  /** Full records that are not written. */
  #full: KeyValueChange[] = []
  /** Sequence of the oldest record. */
  #first = 0
  /** Sequence of the record that is being filled. */
  sequence = 0
  /** Records before this one are not needed any more. */
  #until = 0

  /** Adds the last message of the queue. */
  add(queue: LightQueue, position: number, size: number, tags: number): void {
    const bytes = this.#bytes
    const at = this.#at
    putUint48(bytes, at, queue.number)
    putUint48(bytes, at + 6, (queue.maxOffset - 1) % 2 ** 48)
    putPositionAndSize(bytes, at + 12, position, size)
    putInt32(bytes, at + 22, tags)
    putInt32(bytes, at + 26, queue.storedS)
    this.#at = at + ITEM_BYTES
    if (this.#at === RECORD_BYTES) this.#end()
  }

  #end(): void {
    const value = Buffer.from(this.#bytes.subarray(0, this.#at))
    this.#full.push({ key: journalKey(this.sequence++), value })
    this.#at = 0
  }

  /** The next capture deletes records before `sequence`: their queues have records of their own. */
  trim(sequence: number): void {
    this.#until = sequence
  }

  capture(into: KeyValueChange[]): void {
    if (this.#at > 0) this.#end()
    for (const record of this.#full) into.push(record)
    this.#full = []
    for (; this.#first < this.#until; this.#first++)
      into.push({ key: journalKey(this.#first), value: null })
  }

  /** Reads a record. Records are loaded in key order. */
  load(key: Buffer, value: Buffer, item: LightItem): void {
    if (this.sequence === 0) this.#first = getUint48(key, 1)
    this.sequence = getUint48(key, 1) + 1
    for (let at = 0; at + ITEM_BYTES <= value.length; at += ITEM_BYTES) {
      const position = getPosition(value, at + 12)
      const message = {
        position,
        size: getSizeAfter(value, at + 12),
        tags: getInt32(value, at + 22)
      }
      item(getUint48(value, at), getUint48(value, at + 6), message, getUint32(value, at + 26))
    }
  }
}

function journalKey(sequence: number): Buffer {
  const key = Buffer.from(`${LIGHT_JOURNAL_RECORD}......`)
  putUint48(key, 1, sequence)
  return key
}
