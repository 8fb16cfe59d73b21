/** The ids of recent sends. tables/sendIdCodec.ts has their format in the log. */

import { crc32 } from 'node:zlib'
import type { SendId } from '../../../protocol/index.ts'
import { PENDING_SENDS_MAX } from '../../append/append.ts'
import { SEND_ID_BYTES, type SendIds, type SendPosition } from '../../tables/sendIdCodec.ts'

/** Memory of a producer's entry. */
const PRODUCER_BYTES = 48
/** Maximum number of remembered sends; they take 12 MiB. */
const SENDS_MAX = 262_144
/** Number of a producer's later sends that a search passes, which limits its time. */
const SEARCHED_SENDS_MAX = 65_536

/** A bound sequence has the number of its account's share above this, from 1 to SHARES_MAX. */
const SEQUENCES = 2 ** 32
const SHARES_MAX = 65_535
/** Size of the reserve, relative to its buffer. */
const RESERVE_FRACTION = 0.25

/** Columns of a row. HIGHEST is the producer's highest sequence so far, PREVIOUS its last row. */
const [PRODUCER, SEQUENCE, HIGHEST, PREVIOUS, POSITION, MESSAGES, COLUMNS] = [0, 1, 2, 3, 4, 5, 6]

/** The account of the last send: a connection's sends arrive in runs. */
let last = { account: '', hash: 0 }

/** Changes a client's id into one of its account, by which every member knows its share. */
export function bindSendId(id: { producerId: number; sequence: number }, account: string): void {
  if (account !== last.account) last = { account, hash: crc32(account) }
  const { hash } = last
  id.producerId = 1 + ((id.producerId + hash + Math.floor(id.sequence / SEQUENCES)) % (2 ** 48 - 1))
  id.sequence = (1 + (hash % SHARES_MAX)) * SEQUENCES + (id.sequence % SEQUENCES)
}

/**
 * The latest sends by their ids: a ring buffer in which each producer's rows are linked. A new
 * sequence number costs one lookup. The retry of a send that was evicted is stored again.
 *
 * A row that is evicted by an account with over twice as many moves to a reserve, so that a flood
 * displaces only its own ids. The reserve does the same, because a second account may flood it.
 */
export class RecentSends {
  readonly #capacity: number
  #rows = new Float64Array(0)
  /** Number of the next row. */
  #next = 0
  /** Number of each producer's last row. */
  readonly #lastRows = new Map<number, number>()
  /** PRODUCER and HIGHEST of the newest row. Sends arrive in runs, which need no lookup. */
  #newestProducer = -1
  #newestHighest = 0
  /** Number of rows by share; null until an id is bound. */
  #shares: Map<number, number> | null = null
  #reserve: RecentSends | null = null

  /** The default suffices for the sends that a leader has appended, but not applied. */
  constructor(capacity = SENDS_MAX / 4) {
    this.#capacity = capacity
  }

  /** Returns a buffer whose rows take at most this many bytes, or those of the pending sends. */
  static within(bytes: number): RecentSends {
    const rows = Math.floor((bytes * (1 - RESERVE_FRACTION)) / (8 * COLUMNS))
    return new RecentSends(Math.min(SENDS_MAX, Math.max(2 * PENDING_SENDS_MAX, rows)))
  }

  get bytes(): number {
    const entries = this.#lastRows.size + (this.#shares?.size ?? 0)
    return this.#rows.byteLength + entries * PRODUCER_BYTES + (this.#reserve?.bytes ?? 0)
  }

  add(producerId: number, sequence: number, position: number, messages: number): void {
    const row = this.#next++
    const at = this.#startOf(row)
    if (at === this.#rows.length) this.#grow()
    const rows = this.#rows
    if (sequence >= SEQUENCES || this.#shares !== null) this.#replaceShare(at, sequence)
    const evicted = rows[at + PRODUCER]!
    if (this.#lastRows.get(evicted) === row - this.#capacity) this.#lastRows.delete(evicted)
    let previous = row - 1
    let highest = this.#newestHighest
    if (producerId !== this.#newestProducer) {
      previous = this.#lastRows.get(producerId) ?? -1
      highest = previous < 0 ? 0 : rows[this.#startOf(previous) + HIGHEST]!
    }
    this.#newestProducer = producerId
    this.#newestHighest = Math.max(highest, sequence)
    rows[at + PRODUCER] = producerId
    rows[at + SEQUENCE] = sequence
    rows[at + HIGHEST] = this.#newestHighest
    rows[at + PREVIOUS] = previous
    rows[at + POSITION] = position
    rows[at + MESSAGES] = messages
    this.#lastRows.set(producerId, row)
  }

  /** Returns the newest send with this id; null if there is none. */
  find(id: SendId): SendPosition | null {
    const { producerId, sequence } = id
    if (producerId === this.#newestProducer && sequence > this.#newestHighest)
      return this.#reserve?.find(id) ?? null
    const rows = this.#rows
    const firstRow = Math.max(0, this.#next - this.#capacity)
    let row = this.#lastRows.get(producerId) ?? -1
    for (let passed = 0; row >= firstRow && passed < SEARCHED_SENDS_MAX; passed++) {
      const at = this.#startOf(row)
      if (rows[at + HIGHEST]! < sequence) break
      if (rows[at + SEQUENCE] === sequence)
        return { physicalOffset: rows[at + POSITION]!, messages: rows[at + MESSAGES]! }
      row = rows[at + PREVIOUS]!
    }
    return this.#reserve?.find(id) ?? null
  }

  /** Counts the row at this index for the share of a new id, and may move its old id aside. */
  #replaceShare(at: number, sequence: number): void {
    this.#shares ??= new Map()
    const shares = this.#shares
    const rows = this.#rows
    const share = Math.floor(sequence / SEQUENCES)
    const oldShare = Math.floor(rows[at + SEQUENCE]! / SEQUENCES)
    if (share === oldShare) return
    // Share 0 is that of unused rows and of unbound ids, which are not counted.
    const count = shares.get(share) ?? 0
    if (share > 0) shares.set(share, count + 1)
    const oldCount = shares.get(oldShare)
    if (oldCount === undefined) return
    if (oldCount === 1) shares.delete(oldShare)
    else shares.set(oldShare, oldCount - 1)
    if (count <= 2 * oldCount) return
    this.#reserve ??= new RecentSends(Math.ceil(this.#capacity * RESERVE_FRACTION))
    this.#reserve.add(
      rows[at + PRODUCER]!,
      rows[at + SEQUENCE]!,
      rows[at + POSITION]!,
      rows[at + MESSAGES]!
    )
  }

  #startOf(row: number): number {
    return (row % this.#capacity) * COLUMNS
  }

  #grow(): void {
    const grown = new Float64Array(Math.min(this.#capacity, 4 * this.#next) * COLUMNS)
    grown.set(this.#rows)
    this.#rows = grown
  }
}

/** The applied sends, and those that this leader has accepted. */
export class KnownSends implements SendIds {
  /** Replayed entries count, so most survive a crash. */
  readonly #applied: RecentSends
  /** Those of this term. Their positions are not set. */
  accepted = new RecentSends()

  /** `bytes`: memory for the applied ones. */
  constructor(bytes: number) {
    this.#applied = RecentSends.within(bytes)
  }

  get bytes(): number {
    return this.#applied.bytes + this.accepted.bytes
  }

  /** See `Store.findSend`. */
  find(id: SendId): SendPosition | 'pending' | null {
    return this.#applied.find(id) ?? (this.accepted.find(id) && 'pending')
  }

  roleChanged(): void {
    this.accepted = new RecentSends()
  }

  applied(ids: Buffer, bodyPosition: number): void {
    for (let at = 0; at + SEND_ID_BYTES <= ids.length; at += SEND_ID_BYTES)
      this.#applied.add(
        ids.readUIntBE(at, 6),
        ids.readUIntBE(at + 6, 6),
        bodyPosition + ids.readUInt32BE(at + 12),
        ids.readUInt16BE(at + 16)
      )
  }
}
