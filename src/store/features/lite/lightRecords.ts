import { lightQueueOf, liteTopicOf } from '../../../protocol/index.ts'
import { keyHash, topicSeed } from '../../keyHash.ts'
import { QuotaUsage } from '../../state/quotaUsage.ts'
import { HashSlots } from './hashSlots.ts'
import { NamePool } from './namePool.ts'
import { NO_RECORD, Records } from './records.ts'
import { NO_UNIT, UnitPool } from './unitPool.ts'

/** Fields of a light message queue's record. */
export const Field = {
  /** 0 if the record is free. */
  number: 0,
  minOffset: 1,
  maxOffset: 2,
  memoryFrom: 3,
  nextOffset: 4
} as const
/** Its 32-bit fields, each of which occupies half of a 64-bit field. */
export const Half = {
  /** Position of the name in the pool. */
  name: 10,
  first: 11,
  last: 12,
  storedS: 13,
  readers: 14,
  saved: 15,
  part: 16
} as const
const FIELDS = 9

/** Fields of a reader's record. */
export const ReaderField = { offset: 0, next: 1 } as const
const READER_FIELDS = 2

/**
 * Light message queues in memory. There may be a million, so none has a long-lived object or
 * string. They are looked up by the bytes of their names. `Client` is the type of their
 * subscribers.
 */
export class LightRecords<Client> {
  readonly queues = new Records(FIELDS)
  readonly names = new NamePool()
  readonly units = new UnitPool()
  readonly readers = new Records(READER_FIELDS)
  /** Groups and clients of the readers, by record. */
  readonly groupOf: string[] = []
  readonly clientsOf: (readonly Client[])[] = []
  /** Queues by the parent of their lite topic; the others count for ''. */
  readonly usage = new QuotaUsage()
  /** Highest number that a queue ever had. */
  lastNumber = 0
  readonly #byName = new HashSlots()
  readonly #seed: number
  #lastParent: { readonly name: string; readonly prefix: Buffer } | null = null
  readonly #noClients: readonly Client[] = []

  /** `secret` seeds the hash, so that an attacker cannot choose names that all collide. */
  constructor(secret: string) {
    this.#seed = topicSeed(Buffer.from(secret))
  }

  /** Returns the queue whose name is in `bytes` from `start` to `end`, or NO_RECORD. */
  find(bytes: Uint8Array, start: number, end: number): number {
    const hash = keyHash(this.#seed, bytes, start, end)
    let slot = this.#byName.find(hash, hash)
    while (slot >= 0) {
      const record = this.#byName.recordAt(slot)
      if (this.names.isAt(this.#nameOf(record), bytes, start, end)) return record
      slot = this.#byName.find(hash, slot + 1)
    }
    return NO_RECORD
  }

  /** Adds a queue that does not exist yet. Returns its record. */
  add(bytes: Uint8Array, start: number, end: number, number = this.lastNumber + 1): number {
    this.lastNumber = Math.max(this.lastNumber, number)
    const { queues } = this
    const record = queues.add()
    queues.set(record, Field.number, number)
    queues.setHalf(record, Half.name, this.names.add(bytes, start, end))
    queues.setHalf(record, Half.first, NO_UNIT)
    queues.setHalf(record, Half.readers, NO_RECORD)
    this.usage.add(this.#parentOf(record))
    this.#byName.add(keyHash(this.#seed, bytes, start, end), record)
    return record
  }

  /** Removes an empty queue. */
  remove(record: number): void {
    const position = this.#nameOf(record)
    this.#byName.remove(this.names.hashAt(position, this.#seed), record)
    this.usage.remove(this.#parentOf(record))
    this.names.remove(position)
    this.queues.remove(record)
  }

  get count(): number {
    return this.usage.total
  }

  #parentOf(record: number): string {
    const position = this.#nameOf(record)
    // Most queues have the parent of the one before, which needs no string.
    if (this.#lastParent !== null && this.names.hasPrefix(position, this.#lastParent.prefix))
      return this.#lastParent.name
    const name = liteTopicOf(this.names.textAt(position))?.parent.split('$', 1)[0]
    if (name === undefined || name === '') return ''
    this.#lastParent = { name, prefix: Buffer.from(lightQueueOf(name, '')) }
    return name
  }

  #nameOf(record: number): number {
    return this.queues.getHalf(record, Half.name)
  }

  has(record: number): boolean {
    return this.queues.get(record, Field.number) !== 0
  }

  /**
   * Returns the queues whose names begin with `prefix`. They may be added and removed meanwhile;
   * one that is added may be left out.
   */
  *all(prefix: Uint8Array): Generator<number> {
    for (let record = 0; record < this.queues.end; record++)
      if (this.has(record) && this.names.hasPrefix(this.#nameOf(record), prefix)) yield record
  }

  /** Returns the record of a reader without offset and clients. */
  addReader(group: string, next: number): number {
    const record = this.readers.add()
    this.readers.set(record, ReaderField.offset, -1)
    this.readers.set(record, ReaderField.next, next)
    this.groupOf[record] = group
    this.clientsOf[record] = this.#noClients
    return record
  }

  removeReader(record: number): void {
    this.clientsOf[record] = this.#noClients
    this.readers.remove(record)
  }
}
