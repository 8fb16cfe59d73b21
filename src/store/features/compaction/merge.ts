/**
 * Merges changes of keys into the state database. The result depends on the order of the changes in
 * the log, and not on where checkpoints fall between them: all replicas get the same records.
 */
import { getInt64, putInt64 } from '../../../protocol/index.ts'
import { type KeyValueStore, NO_VALUE } from '../../database/keyValueStore.ts'
import { PackedChanges } from '../../database/packedChanges.ts'
import { COPY_BYTES } from '../../state/relocated.ts'
import type { KnownNames } from './knownNames.ts'
import {
  decodeLast,
  encodeLast,
  LAST_BYTES,
  type LastMessage,
  nameKey,
  offsetKey,
  positionKey,
  queueIdOf
} from './records.ts'

/** Changes that are merged per event loop tick, at a few microseconds each. */
const CHANGES_PER_TICK = 500
/** The same for lookups in the filter. */
const HASHES_PER_TICK = 8_192
const KINDS = ['value', 'tombstone', 'keptTombstone', 'copy', 'forget'] as const
const encodedLast = Buffer.alloc(LAST_BYTES)
/** Last message · u8 kind · i64 from. */
const encodedChange = Buffer.alloc(LAST_BYTES + 9)

/** The number of last messages, and the bytes that their copies occupy in the log. */
export interface Totals {
  keys: number
  bytes: number
}

/** A change of a key. `copy` and `forget` count only if its last message is at `from`. */
export interface KeyChange extends LastMessage {
  readonly kind: (typeof KINDS)[number]
  readonly from: number
}

/** Changes of one topic's keys. */
export class KeyChanges {
  readonly #id: number
  readonly #known: KnownNames
  readonly #byName = new PackedChanges()
  /** The hash of each change's name. */
  readonly #hashes: number[] = []

  /** `id`: as in the topic's records. */
  constructor({ id, known }: { readonly id: number; readonly known: KnownNames }) {
    this.#id = id
    this.#known = known
  }

  /** `name`: see `keyName`. */
  add(name: Buffer, change: KeyChange): void {
    encodeLast(change, encodedChange)
    encodedChange[LAST_BYTES] = KINDS.indexOf(change.kind)
    putInt64(encodedChange, LAST_BYTES + 1, change.from)
    this.#byName.push(name, encodedChange)
    this.#hashes.push(this.#known.hashOf(name))
  }

  /** Adds the records for these changes to `into`, and their effect to `totals`. */
  async merge(
    state: KeyValueStore,
    yieldTick: () => Promise<void>,
    totals: Totals,
    into: PackedChanges
  ): Promise<void> {
    await this.#known.load(state)
    const seen = await this.#register(yieldTick)
    const others = new PackedChanges()
    let at = 0
    for (const some of inParts(this.#byName)) {
      for (const { key: name, value: change } of some) {
        // The only change of a new key needs neither a sort nor a read.
        if (seen.has(this.#hashes[at++]!) || !this.#known.covers(name)) others.push(name, change)
        else this.#replace(name, null, next(null, change!), totals, into)
      }
      if (some.length === CHANGES_PER_TICK) await yieldTick()
    }
    // Sorted, the reads open each table of the database once.
    await others.sort(yieldTick)
    await this.#mergeSorted(others, state, totals, into)
  }

  /** Registers all names. Returns the hashes of those that may be stored or repeated. */
  async #register(yieldTick: () => Promise<void>): Promise<Set<number>> {
    const seen = new Set<number>()
    let count = 0
    for (const hash of this.#hashes) {
      if (this.#known.add(hash)) seen.add(hash)
      if (++count % HASHES_PER_TICK === 0) await yieldTick()
    }
    return seen
  }

  async #mergeSorted(
    changes: PackedChanges,
    state: KeyValueStore,
    totals: Totals,
    into: PackedChanges
  ): Promise<void> {
    let open: { name: Buffer; old: LastMessage | null; last: LastMessage | null } | null = null
    for (const some of inParts(changes)) {
      const values = await state.getMany(some.map(({ key }) => nameKey(this.#id, key)))
      for (const [i, { key: name, value: change }] of some.entries()) {
        if (open === null || !name.equals(open.name)) {
          if (open !== null) this.#replace(open.name, open.old, open.last, totals, into)
          const old = values[i] === undefined ? null : decodeLast(values[i])
          if (old === null) this.#known.missed()
          open = { name, old, last: old }
        }
        open.last = next(open.last, change!)
      }
    }
    if (open !== null) this.#replace(open.name, open.old, open.last, totals, into)
  }

  #replace(
    name: Buffer,
    old: LastMessage | null,
    last: LastMessage | null,
    totals: Totals,
    into: PackedChanges
  ): void {
    const id = this.#id
    if (last === old) return
    if (old !== null) {
      count(totals, old, -1)
      into.push(positionKey(id, old.position), null)
      if (old.isCopy) into.push(offsetKey(id, queueIdOf(name), old.offset), null)
    }
    const value = last === null ? null : encodeLast(last, encodedLast)
    into.push(nameKey(id, name), value)
    if (last === null) return
    count(totals, last, 1)
    into.push(positionKey(id, last.position), NO_VALUE)
    if (last.isCopy) into.push(offsetKey(id, queueIdOf(name), last.offset), value)
  }
}

function* inParts<T>(items: Iterable<T>): Generator<T[]> {
  let part: T[] = []
  for (const item of items) {
    if (part.push(item) < CHANGES_PER_TICK) continue
    yield part
    part = []
  }
  if (part.length > 0) yield part
}

function next(last: LastMessage | null, change: Buffer): LastMessage | null {
  const isTarget = last?.position === getInt64(change, LAST_BYTES + 1)
  switch (KINDS[change[LAST_BYTES]!]!) {
    case 'value':
    case 'keptTombstone':
      return decodeLast(change)
    case 'tombstone':
      // No consumer needs to learn that a key without a value was deleted.
      return last === null ? null : decodeLast(change)
    // A newer message may have arrived since the leader read the old one.
    case 'copy':
      return isTarget ? decodeLast(change) : last
    case 'forget':
      return isTarget ? null : last
  }
}

function count(totals: Totals, { size, isCopy, usesQuota }: LastMessage, by: 1 | -1): void {
  totals.keys += by
  if (usesQuota) totals.bytes += by * (isCopy ? size : size + COPY_BYTES)
}
