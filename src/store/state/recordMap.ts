import type { KeyValueChange } from '../database/keyValueStore.ts'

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
  readonly #kind: string
  readonly #codec: RecordCodec<Value>
  readonly #dirty = new Set<string>()

  constructor(kind: string, codec: RecordCodec<Value>) {
    this.#kind = kind
    this.#codec = codec
  }

  set(name: string, value: Value): void {
    this.entries.set(name, value)
    this.#dirty.add(name)
  }

  /** Returns false if there was no such entry. */
  delete(name: string): boolean {
    if (!this.entries.delete(name)) return false
    this.#dirty.add(name)
    return true
  }

  /** Marks an entry as changed. */
  touch(name: string): void {
    this.#dirty.add(name)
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
    return name
  }
}
