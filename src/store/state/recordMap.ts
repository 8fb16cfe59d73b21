import type { KeyValueChange } from '../database/keyValueStore.ts'
import { QuotaUsage } from './quotaUsage.ts'

/** Estimates the memory of entries. */
export interface Weigher<Value> {
  bytesOf(value: Value, name: string): number
  /** Returns the owner to which an entry is charged; by default, its name. */
  ownerOf?(name: string): string
}

export interface RecordCodec<Value> {
  encode(value: Value): Buffer
  decode(bytes: Buffer): Value
}

/** Returns the codec that stores values as JSON. */
export function jsonRecords<Value>(): RecordCodec<Value> {
  return {
    encode: value => Buffer.from(JSON.stringify(value)),
    decode: bytes => JSON.parse(bytes.toString('utf8')) as Value
  }
}

/** A map in memory whose entries are records of the state database, under `kind` and their name. */
export class RecordMap<Value> {
  /** Call `touch` after changing it, or one of its values, directly. */
  readonly entries = new Map<string, Value>()
  /** Memory of the entries by owner; empty without a weigher. */
  readonly bytes = new QuotaUsage()
  readonly #weigher: Weigher<Value> | undefined
  /** Memory of each entry, if owners have several. */
  readonly #weights = new Map<string, number>()
  readonly #kind: string
  readonly #codec: RecordCodec<Value>
  readonly #dirty = new Set<string>()

  constructor(kind: string, codec: RecordCodec<Value>, weigher?: Weigher<Value>) {
    this.#weigher = weigher
    this.#kind = kind
    this.#codec = codec
  }

  /** Number of records that the next checkpoint writes. */
  get changes(): number {
    return this.#dirty.size
  }

  set(name: string, value: Value): void {
    this.entries.set(name, value)
    this.touch(name)
  }

  /** Returns false if there was no such entry. */
  delete(name: string): boolean {
    if (!this.entries.delete(name)) return false
    this.touch(name)
    return true
  }

  /** Marks an entry as changed. */
  touch(name: string): void {
    this.#dirty.add(name)
    this.#weigh(name)
  }

  /** Marks an entry like `touch`, after a change that leaves its memory as it is. */
  touchSameSize(name: string): void {
    this.#dirty.add(name)
  }

  #weigh(name: string): void {
    if (this.#weigher === undefined) return
    const { bytesOf, ownerOf } = this.#weigher
    const value = this.entries.get(name)
    const bytes = value === undefined ? 0 : bytesOf(value, name)
    const before = ownerOf === undefined ? this.bytes.of(name) : (this.#weights.get(name) ?? 0)
    if (bytes === before) return
    const owner = ownerOf?.(name) ?? name
    if (bytes > before) this.bytes.add(owner, bytes - before)
    else this.bytes.remove(owner, before - bytes)
    if (bytes === 0) this.#weights.delete(name)
    else if (ownerOf !== undefined) this.#weights.set(name, bytes)
  }

  /** Adds the records that changed since the last call. */
  save(into: KeyValueChange[]): void {
    for (const name of this.#dirty) {
      const value = this.entries.get(name)
      into.push({
        key: Buffer.from(this.#kind + name),
        value: value === undefined ? null : this.#codec.encode(value)
      })
    }
    this.#dirty.clear()
  }

  /** Loads a record, and returns its name. */
  load(key: Buffer, value: Buffer): string {
    const name = key.toString('utf8', 1)
    this.entries.set(name, this.#codec.decode(value))
    this.#weigh(name)
    return name
  }
}
