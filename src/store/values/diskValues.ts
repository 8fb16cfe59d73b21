/**
 * Values that grow with the data of gateways' clients. They have the commands and records of all
 * values, but only the changes since the last checkpoint are in memory.
 */
import { crc32 } from 'node:zlib'
import { getOrInsert, Mutex } from '../../platform/index.ts'
import { GATEWAY_SPACE, RETAINED_SPACES } from '../../protocol/index.ts'
import type { KeyValueChange, KeyValueStore } from '../database/keyValueStore.ts'
import { QuotaUsage } from '../state/quotaUsage.ts'
import { VALUE_RECORD } from './values.ts'

const SESSION_SPACES: ReadonlySet<string> = new Set(
  ['sessions', 'received', 'jms-subscriptions', 'jms-shared'].map(name => GATEWAY_SPACE + name)
)
const GATEWAY_RECORDS = Buffer.from(VALUE_RECORD + GATEWAY_SPACE)
/** Memory of an unwritten change besides its key and value, bytes. */
const CHANGE_BYTES = 400
/** Size of one read from the database, unless a single value is larger, bytes. */
const READ_BYTES = 2 * 1024 * 1024
const READ_KEYS_MAX = 1_000
const SIZE_SLOTS = 1 << 18
/** Reads after which a scan with `seek` returns, however little it has found. */
const SCAN_READS_MAX = 64

/** Returns whether the values of a namespace are in `DiskValues`, and not in memory. */
export function isOnDisk(namespace: string): boolean {
  return namespace.startsWith(RETAINED_SPACES) || SESSION_SPACES.has(namespace)
}

/** Returns a string with one character for each UTF-8 byte, which sorts as the database does. */
export function byteString(text: string): string {
  return Buffer.from(text).toString('latin1')
}

export interface ValueScan {
  /** `last` of the previous page. */
  readonly after?: string | undefined
  /** The page ends with the value that reaches this size. */
  readonly bytes: number
  /**
   * Selects keys, as `byteString`s. Returns its argument to select it, otherwise a greater one
   * before which none is selected, or null if none follows.
   */
  readonly seek?: ((key: string) => string | null) | undefined
}

export interface ValuePage {
  readonly values: { key: string; value: string }[]
  /** The key after which the next page begins; undefined for the last page. */
  readonly last: string | undefined
}

export interface NamespaceSummary {
  count: number
  /** Upper bound of the size of one value. */
  largestBytes: number
  /** The key of that size; null if it has shrunk or was removed. */
  largestKey: string | null
}

interface Change extends KeyValueChange {
  readonly namespace: string
  /** The value's key as a `byteString`. */
  readonly name: string
}

export type DiskValuesView = Pick<
  DiskValues,
  | 'retainedUsage'
  | 'sessionUsage'
  | 'summaryOf'
  | 'get'
  | 'scan'
  | 'settle'
  | 'isBehind'
  | 'unwrittenBytes'
>

/** Usage and counts are upper bounds: a replaced record counts until `settle` has read its size. */
export class DiskValues {
  /** Bytes of keys and values, by RocketMQ topic. */
  readonly retainedUsage = new QuotaUsage()
  /** Bytes of the other keys and values, by namespace without `GATEWAY_SPACE`. */
  readonly sessionUsage = new QuotaUsage()
  /** Memory of the unwritten changes. */
  unwrittenBytes = 0
  #limitBytes = Number.POSITIVE_INFINITY
  #state: KeyValueStore | null = null
  readonly #summaries = new Map<string, NamespaceSummary>()
  readonly #unwritten = new Map<string, Map<string, Change>>()
  #saving: Change[] = []
  /** Changes that may replace a record which still counts. */
  readonly #unsettled: Omit<Change, 'value'>[] = []
  readonly #settling = new Mutex()
  /**
   * The bits of the largest size that a key has had, by its hash; 0 if it never existed. The
   * database cannot limit a read of many keys by size.
   */
  #sizeBits: Uint8Array | null = null

  /** Sets the database, and the memory for unwritten changes. */
  attach(state: KeyValueStore, limitBytes: number): void {
    this.#state = state
    this.#limitBytes = limitBytes
  }

  /** Whether a checkpoint should begin now. */
  get isUrgent(): boolean {
    return this.unwrittenBytes > this.#limitBytes / 4
  }

  /** Whether the leader should propose no further changes. */
  get isBehind(): boolean {
    return this.unwrittenBytes > this.#limitBytes / 2
  }

  /** Whether further entries must wait for a checkpoint. */
  get isFarBehind(): boolean {
    return this.unwrittenBytes > this.#limitBytes
  }

  /** Returns undefined for an empty namespace. */
  summaryOf(namespace: string): Readonly<NamespaceSummary> | undefined {
    return this.#summaries.get(namespace)
  }

  /** Sets a value; null removes it. */
  put(namespace: string, key: string, text: string | null): void {
    const value = text === null ? null : Buffer.from(text)
    const name = byteString(key)
    const change = { namespace, name, key: recordKey(namespace, name), value }
    const changes = getOrInsert(this.#unwritten, namespace, () => new Map<string, Change>())
    const before = changes.get(name)
    if (before !== undefined) {
      this.unwrittenBytes -= memoryOf(before)
      if (before.value !== null) this.#subtract(before, before.value)
    } else if (this.#sizeBound(change.key) > 0)
      this.#unsettled.push({ namespace, name, key: change.key })
    changes.set(name, change)
    this.unwrittenBytes += memoryOf(change)
    const summary = this.#summaries.get(namespace)
    if (summary?.largestKey === key) summary.largestKey = null
    if (value !== null) this.#add(change, value)
  }

  /** Counts a record at startup. Returns false if its namespace is kept in memory. */
  load(key: Buffer, value: Buffer): boolean {
    if (!key.subarray(0, GATEWAY_RECORDS.length).equals(GATEWAY_RECORDS)) return false
    const end = key.indexOf(0)
    const namespace = key.toString('utf8', 1, end)
    if (!isOnDisk(namespace)) return false
    this.#add({ namespace, name: key.toString('latin1', end + 1), key }, value)
    return true
  }

  /** Adds the unwritten changes. Await `settle` before writing them. */
  save(into: KeyValueChange[]): void {
    this.#saving = [...this.#unwritten.values()].flatMap(changes => [...changes.values()])
    for (const change of this.#saving) into.push(change)
  }

  saved(): void {
    for (const change of this.#saving) {
      const changes = this.#unwritten.get(change.namespace)!
      if (changes.get(change.name) !== change) continue
      changes.delete(change.name)
      this.unwrittenBytes -= memoryOf(change)
      if (changes.size === 0) this.#unwritten.delete(change.namespace)
    }
    this.#saving = []
  }

  /** Makes the usage exact for all earlier changes. Rejects with the database's error. */
  async settle(): Promise<void> {
    if (this.#unsettled.length === 0) return
    await this.#settling.run(async () => {
      for (let left = this.#unsettled.length; left > 0; ) {
        const some = this.#firstBatch(this.#unsettled)
        const values = await this.#state!.getMany(some.map(({ key }) => key))
        for (const [at, value] of values.entries())
          if (value !== undefined) this.#subtract(some[at]!, value)
        this.#unsettled.splice(0, some.length)
        left -= some.length
      }
    })
  }

  /**
   * Resolves to the values of the first keys: at least one, and all unless they exceed `bytes`.
   * Rejects with the database's error.
   */
  async get(
    keys: readonly { readonly space: string; readonly key: string }[],
    bytes: number
  ): Promise<(Buffer | undefined)[]> {
    const records = keys.map(({ space, key }) => {
      const name = byteString(key)
      return { space, name, key: recordKey(space, name) }
    })
    const values: (Buffer | undefined)[] = []
    for (let found = 0; values.length < records.length; ) {
      const some = this.#firstBatch(records.slice(values.length))
      const changesNow = () => some.map(({ space, name }) => this.#unwritten.get(space)?.get(name))
      // A checkpoint may drop these while the database returns the records from before it.
      const before = changesNow()
      const isKnown = some.every(({ key }, at) => before[at] ?? this.#sizeBound(key) === 0)
      const stored = isKnown ? [] : await this.#state!.getMany(some.map(({ key }) => key))
      for (const [at, newer] of changesNow().entries()) {
        const change = newer ?? before[at]
        const value = change === undefined ? stored[at] : (change.value ?? undefined)
        values.push(value)
        found += value?.length ?? 0
        if (found > bytes) return values
      }
    }
    return values
  }

  /**
   * Resolves to a page in the order of the keys' bytes. Only with `seek` can a page before the last
   * be empty. Rejects with the database's error.
   */
  async scan(namespace: string, scan: ValueScan): Promise<ValuePage> {
    const start = scan.after === undefined ? '' : `${byteString(scan.after)}\0`
    const changes = this.#firstChanges(namespace, start, scan)
    const { found, last } = await this.#scanRecords(namespace, start, scan, changes)
    for (const [name, value] of changes)
      if (value !== null && (last === undefined || name <= last)) found.push([name, value])
    const values: ValuePage['values'] = []
    let bytes = 0
    for (const [name, value] of found.sort(([a], [b]) => (a < b ? -1 : 1))) {
      if (bytes >= scan.bytes) return { values, last: values.at(-1)?.key }
      values.push({ key: textOf(name), value: value.toString('utf8') })
      bytes += name.length + value.length
    }
    return { values, last: last === undefined ? undefined : textOf(last) }
  }

  /** Returns the selected unwritten changes: all, or the first ones that overfill a page. */
  #firstChanges(namespace: string, start: string, scan: ValueScan): Map<string, Buffer | null> {
    const { seek = key => key } = scan
    const first: Change[] = []
    let last: string | undefined
    let trimAt = 2
    for (const change of this.#unwritten.get(namespace)?.values() ?? []) {
      const { name } = change
      if (name < start || (last !== undefined && name > last) || seek(name) !== name) continue
      if (first.push(change) < trimAt) continue
      let bytes = 0
      for (const [at, each] of first.sort((a, b) => (a.name < b.name ? -1 : 1)).entries()) {
        if (each.value === null) continue
        if (bytes >= scan.bytes) {
          last = each.name
          first.length = at + 1
        }
        bytes += each.name.length + each.value.length
      }
      trimAt = 2 * first.length
    }
    return new Map(first.map(({ name, value }) => [name, value] as const))
  }

  async #scanRecords(
    namespace: string,
    start: string,
    { bytes, seek }: ValueScan,
    replaced: ReadonlyMap<string, unknown>
  ): Promise<{ found: [string, Buffer][]; last?: string }> {
    const end = Buffer.from(`${VALUE_RECORD}${namespace}\x01`)
    const found: [string, Buffer][] = []
    let from = seek === undefined ? start : seek(start)
    let foundBytes = 0
    let reads = 0
    while (from !== null && this.#summaries.has(namespace)) {
      let skips: boolean = false
      const first: Buffer = recordKey(namespace, from)
      for await (const block of this.#state!.entries(first, end)) {
        let last = ''
        for (const [key, value] of block) {
          last = key.toString('latin1', end.length)
          from = seek === undefined ? last : seek(last)
          if (from === null) return { found }
          skips = from !== last
          if (skips || replaced.has(last)) continue
          found.push([last, value])
          foundBytes += last.length + value.length
          if (foundBytes >= bytes) return { found, last }
        }
        if (seek !== undefined && ++reads >= SCAN_READS_MAX) return { found, last }
        // A new iterator costs more than a block, so it only serves to skip records.
        if (skips) break
      }
      if (!skips) break
    }
    return { found }
  }

  /** Returns the first records that can be read together. */
  #firstBatch<Item extends { readonly key: Buffer }>(records: readonly Item[]): Item[] {
    let bytes = 0
    const end = records.findIndex(({ key }, at) => {
      bytes += this.#sizeBound(key)
      return at > 0 && (bytes > READ_BYTES || at >= READ_KEYS_MAX)
    })
    return records.slice(0, end < 0 ? undefined : end)
  }

  #sizeBound(key: Buffer): number {
    return 2 ** (this.#sizeBits?.[crc32(key) % SIZE_SLOTS] ?? 0) - 1
  }

  #add({ namespace, name, key }: Omit<Change, 'value'>, value: Buffer): void {
    const bytes = name.length + value.length
    const slot = crc32(key) % SIZE_SLOTS
    this.#sizeBits ??= new Uint8Array(SIZE_SLOTS)
    this.#sizeBits[slot] = Math.max(this.#sizeBits[slot]!, 32 - Math.clz32(bytes + 1))
    const [usage, owner] = this.#usageOf(namespace)
    usage.add(owner, bytes)
    const summary = getOrInsert(this.#summaries, namespace, emptySummary)
    summary.count += 1
    if (value.length < summary.largestBytes + (summary.largestKey === null ? 0 : 1)) return
    summary.largestBytes = value.length
    summary.largestKey = textOf(name)
  }

  #subtract({ namespace, name }: Omit<Change, 'value'>, value: Buffer): void {
    const [usage, owner] = this.#usageOf(namespace)
    usage.remove(owner, name.length + value.length)
    if (--this.#summaries.get(namespace)!.count === 0) this.#summaries.delete(namespace)
  }

  #usageOf(namespace: string): [usage: QuotaUsage, owner: string] {
    return namespace.startsWith(RETAINED_SPACES)
      ? [this.retainedUsage, namespace.slice(RETAINED_SPACES.length)]
      : [this.sessionUsage, namespace.slice(GATEWAY_SPACE.length)]
  }
}

function emptySummary(): NamespaceSummary {
  return { count: 0, largestBytes: 0, largestKey: null }
}

function recordKey(namespace: string, name: string): Buffer {
  return Buffer.from(`${VALUE_RECORD}${byteString(namespace)}\0${name}`, 'latin1')
}

function textOf(name: string): string {
  return Buffer.from(name, 'latin1').toString('utf8')
}

function memoryOf({ key, value }: Change): number {
  return CHANGE_BYTES + 2 * key.length + (value?.length ?? 0)
}
