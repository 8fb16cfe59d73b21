import type { KeyValueChange } from '../database/keyValueStore.ts'
import { QuotaUsage } from '../state/quotaUsage.ts'

/** Record: V namespace 00 key → text. */
export const VALUE_RECORD = 'V'
/** Memory of a value besides its texts, which may take two bytes a character. */
const VALUE_BYTES = 100
const NO_VALUES: ReadonlyMap<string, string> = new Map()
const NO_USAGE = new QuotaUsage()

/** Called before a value is set, removed (null) or loaded. */
type Watcher = (key: string, value: string | null, before: string | undefined) => void

export type OwnerOf = (key: string) => string

/** Strings by namespace and key. `ValueMap` provides typed access to a namespace. */
export class ValueTable {
  /** Memory of all values. */
  bytes = 0
  readonly #namespaces = new Map<string, Map<string, string>>()
  readonly #families = new Map<string, QuotaUsage>()
  readonly #watchers = new Map<string, Watcher[]>()
  readonly #counts = new Map<string, { readonly ownerOf: OwnerOf; readonly usage: QuotaUsage }>()
  /** `namespace\0key` */
  readonly #dirty = new Set<string>()

  /** Number of records that the next checkpoint writes. */
  get changes(): number {
    return this.#dirty.size
  }

  of(namespace: string): ReadonlyMap<string, string> {
    return this.#namespaces.get(namespace) ?? NO_VALUES
  }

  /** See `StoreTables.valueUsage`. */
  usage(family: string): QuotaUsage {
    return this.#families.get(family) ?? NO_USAGE
  }

  /** See `StoreTables.valueCounts`. */
  counts(namespace: string, ownerOf: OwnerOf): QuotaUsage {
    const known = this.#counts.get(namespace)
    if (known !== undefined) return known.usage
    const usage = new QuotaUsage()
    for (const key of this.of(namespace).keys()) usage.add(ownerOf(key))
    this.#counts.set(namespace, { ownerOf, usage })
    return usage
  }

  /** Lets a table keep an index of a namespace. */
  watch(namespace: string, watcher: Watcher): void {
    this.#watchers.set(namespace, [...(this.#watchers.get(namespace) ?? []), watcher])
  }

  /** Sets a value; null removes it. Returns false if nothing changed. */
  put(namespace: string, key: string, value: string | null): boolean {
    if (!this.#set(namespace, key, value)) return false
    this.#dirty.add(`${namespace}\0${key}`)
    return true
  }

  /** Applies a change that `ValueMap.put` has returned, as a part of another command. */
  apply(change: { room: string; key: string; value: string | null }): void {
    this.put(change.room, change.key, change.value)
  }

  save(into: KeyValueChange[]): void {
    for (const name of this.#dirty) {
      const separatorAt = name.indexOf('\0')
      const value = this.of(name.slice(0, separatorAt)).get(name.slice(separatorAt + 1))
      into.push({
        key: Buffer.from(VALUE_RECORD + name),
        value: value === undefined ? null : Buffer.from(value)
      })
    }
    this.#dirty.clear()
  }

  load(key: Buffer, value: Buffer): void {
    const name = key.toString('utf8', 1)
    const separatorAt = name.indexOf('\0')
    this.#set(name.slice(0, separatorAt), name.slice(separatorAt + 1), value.toString('utf8'))
  }

  #set(namespace: string, key: string, value: string | null): boolean {
    const values = this.#namespaces.get(namespace) ?? new Map<string, string>()
    const before = values.get(key)
    if (value === (before ?? null)) return false
    for (const watcher of this.#watchers.get(namespace) ?? []) watcher(key, value, before)
    if (before !== undefined) this.bytes -= VALUE_BYTES + 2 * (key.length + before.length)
    if (value !== null) this.bytes += VALUE_BYTES + 2 * (key.length + value.length)
    const counts = this.#counts.get(namespace)
    if (before === undefined) counts?.usage.add(counts.ownerOf(key))
    else if (value === null) counts?.usage.remove(counts.ownerOf(key))
    const end = namespace.lastIndexOf(':') + 1
    const [family, owner] = [namespace.slice(0, end), namespace.slice(end)]
    const usage = this.#families.get(family) ?? new QuotaUsage()
    if (before !== undefined) usage.remove(owner, key.length + before.length)
    if (value === null) values.delete(key)
    else {
      values.set(key, value)
      usage.add(owner, key.length + value.length)
    }
    if (values.size === 0) this.#namespaces.delete(namespace)
    else this.#namespaces.set(namespace, values)
    if (usage.total === 0) this.#families.delete(family)
    else this.#families.set(family, usage)
    return true
  }
}
