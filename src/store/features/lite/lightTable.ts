/**
 * Light message queues (LMQ). Each has the positions of its messages, the offsets of its groups,
 * and the clients that subscribe to it. A message in an ordinary queue names the light message
 * queues that also contain it in INNER_MULTI_DISPATCH, together with its offsets there. This is one
 * of the replicated tables: it is derived from the log up to the same entry, and stored in full in
 * the state database and in snapshots.
 */
import { BoundedMap, getOrInsert } from '../../../platform/index.ts'
import { isLightQueueAt, lightQueueOf } from '../../../protocol/index.ts'
import type { KeyValueStore } from '../../database/keyValueStore.ts'
import { GapTable } from '../../epochs/offsetGaps.ts'
import { LightQueues } from '../../metadata/optional.ts'
import { UNIT_BYTES, type UnitSpan } from '../../queues/consumeQueue.ts'
import { QuotaUsage, type QuotaUsageView } from '../../state/quotaUsage.ts'
import type { StoredMessageView } from '../../storedMessageView.ts'
import {
  LightArrival,
  type LightDrop,
  type LightSubscribe,
  type TakenOver
} from './lightChanges.ts'
import { LightCheckpoint } from './lightCheckpoint.ts'
import { blockKey, blockOf, decodeBlock, decodeLightQueue, unitsFrom } from './lightCodec.ts'
import { LightClient, type LightMemory, LightQueue, type LightReader } from './lightQueue.ts'
import { LightRecords } from './lightRecords.ts'
import { ReadableLightQueue } from './readableLightQueue.ts'
import { NO_RECORD } from './records.ts'
import { NO_UNIT } from './unitPool.ts'

/** Maximum number of units that one read takes from memory. */
const SPAN_UNITS = 1_024
/** Number of queues that are cached by name: a delivery looks its queue up a dozen times. */
const RECENT_MAX = 1_024
/** Number of interned group names. An evicted one only costs another copy of its string. */
const GROUP_NAMES_MAX = 4_096
/** Memory of a queue without its name, of a group's offset in it, and of a subscriber. */
export const LIGHT_BYTES = { queue: 200, reader: 50, subscription: 300, client: 1_200 } as const

/** Read-only view of the light message queues. Do not keep it beyond one event loop tick. */
export interface LightView extends Readonly<Pick<LightQueues, 'isOn' | 'has'>> {
  readonly count: number
  /** Memory of the queues, of their offsets, and of their subscriptions. */
  readonly queueBytes: number
  readonly offsetBytes: number
  readonly subscriptionBytes: number
  /** Number of pairs of client and queue. */
  readonly subscriptions: number
  /** Those pairs by group. */
  readonly subscriptionUsage: QuotaUsageView
  /** Queues by the parent of their lite topic; the others count for ''. */
  readonly queueUsage: QuotaUsageView
  find(name: string): LightQueue | undefined
  client(group: string, id: string): LightClient | undefined
  clients(): IterableIterator<LightClient>
  /**
   * Returns the queues whose names begin with `prefix`. The iterator may be used across event loop
   * ticks; queues that are added meanwhile may be omitted.
   */
  all(prefix?: string): IterableIterator<LightQueue>
}

export class LightTable extends LightQueues implements LightView {
  readonly subscriptionUsage = new QuotaUsage()
  /** Returns the position before which a queue's messages were deleted. */
  firstKept: (name: string) => number = () => 0
  readonly #records: LightMemory
  readonly #clients = new Map<string, LightClient>()
  /** Names of groups, which many queues share. */
  readonly #groups = new BoundedMap<string, string>(GROUP_NAMES_MAX)
  readonly checkpoint: LightCheckpoint
  readonly #recent = new BoundedMap<string, LightQueue>(RECENT_MAX)
  #takenOver: TakenOver[] = []
  /** Becomes `Applied.lightArrivals`. */
  readonly arrivals: LightArrival[] = []
  /** The queues that this node looked up when it appended the entry that is being applied. */
  #expected: readonly LightQueue[] = []
  #expectedAt = 0
  readonly #gaps: GapTable

  /** `secret`: see `LightRecords`. */
  constructor(secret = '', gaps: GapTable = new GapTable(() => {})) {
    super()
    this.#gaps = gaps
    this.#records = new LightRecords(secret)
    this.checkpoint = new LightCheckpoint(this.#records)
  }

  get count(): number {
    return this.#records.count
  }

  get queueBytes(): number {
    return this.count * LIGHT_BYTES.queue + this.#records.names.bytes
  }

  get offsetBytes(): number {
    return this.#records.readers.size * LIGHT_BYTES.reader
  }

  get subscriptionBytes(): number {
    return this.subscriptions * LIGHT_BYTES.subscription + this.#clients.size * LIGHT_BYTES.client
  }

  get subscriptions(): number {
    return this.subscriptionUsage.total
  }

  get queueUsage(): QuotaUsageView {
    return this.#records.usage
  }

  override find(name: string): LightQueue | undefined {
    const queue = this.#find(name)
    if (queue !== undefined) this.advanceStart(queue)
    return queue
  }

  #find(name: string): LightQueue | undefined {
    const recent = this.#recent.get(name)
    if (recent?.isRemoved === false) return recent
    const bytes = Buffer.from(name)
    const record = this.#records.find(bytes, 0, bytes.length)
    if (record === NO_RECORD) return undefined
    const queue = new LightQueue(this.#records, record)
    this.#recent.set(name, queue)
    return queue
  }

  client(group: string, id: string): LightClient | undefined {
    return this.#clients.get(clientKey(group, id))
  }

  clients(): IterableIterator<LightClient> {
    return this.#clients.values()
  }

  override *all(prefix = ''): Generator<LightQueue> {
    for (const record of this.#records.all(Buffer.from(prefix)))
      yield new LightQueue(this.#records, record)
  }

  override readable(name: string, state: KeyValueStore): ReadableLightQueue | undefined {
    const queue = this.find(name)
    return queue && new ReadableLightQueue(queue, this, state)
  }

  /** Returns the queue of this name, added if missing. */
  obtain(name: string): LightQueue {
    const bytes = Buffer.from(name)
    return this.obtainByBytes(bytes, 0, bytes.length)
  }

  /** As `obtain`, with the name in `bytes` from `start` to `end`. */
  obtainByBytes(bytes: Uint8Array, start: number, end: number): LightQueue {
    const records = this.#records
    const found = records.find(bytes, start, end)
    return new LightQueue(records, found === NO_RECORD ? records.add(bytes, start, end) : found)
  }

  /** Spares the next entry its lookups. `queues` are in the order of its messages. */
  expect(queues: readonly LightQueue[]): void {
    this.#expected = queues
    this.#expectedAt = 0
  }

  /** As `obtainByBytes`, for an applied message. Returns null if no queue can have the name. */
  obtainApplied(bytes: Uint8Array, start: number, end: number): LightQueue | null {
    if (this.#expected[this.#expectedAt]?.isNamed(bytes, start, end))
      return this.#expected[this.#expectedAt++]!
    return isLightQueueAt(bytes, start, end) ? this.obtainByBytes(bytes, start, end) : null
  }

  /** Adds a message. Throws if `offset`, less the queue's gaps, is not the next one. */
  append(
    queue: LightQueue,
    offset: number,
    message: Pick<StoredMessageView, 'physicalOffset' | 'size' | 'storeTimestamp'>,
    tags: number
  ): LightArrival {
    const isFirst = queue.maxOffset === 0
    if (isFirst) queue.minOffset = queue.maxOffset = queue.memoryFrom = offset
    if (offset !== queue.maxOffset)
      throw new Error(
        `light queue ${queue.name} has ${queue.maxOffset} messages, but the next has offset ${offset}`
      )
    queue.appendUnit(message.physicalOffset, message.size, tags)
    queue.maxOffset += 1
    queue.storedS = Math.floor(message.storeTimestamp / 1_000)
    // The journal does not record where a queue begins.
    if (isFirst) this.checkpoint.markDirty(queue)
    else this.checkpoint.appended(queue, message.physicalOffset, message.size, tags)
    return new LightArrival(queue, tags)
  }

  override offset(group: string, name: string): number {
    return this.#find(name)?.readerOf(group)?.offset ?? -1
  }

  override putOffset(group: string, name: string, offset: number): boolean {
    const queue = this.#applied(name)
    const reader =
      queue?.readerOf(group) ??
      (offset < 0 ? undefined : queue?.addReader(this.#internGroup(group)))
    if (queue === undefined || reader === undefined || reader === null) return false
    reader.offset = offset
    if (offset < 0) this.#prune(queue)
    this.checkpoint.markDirty(queue)
    return true
  }

  /**
   * Returns a queue that exists on all members. A current or former leader also has queues whose
   * messages are not applied yet.
   */
  #applied(name: string): LightQueue | undefined {
    const queue = this.#find(name)
    return queue === undefined || queue.isEmpty ? undefined : queue
  }

  override groupsOf(name: string): string[] {
    const groups: string[] = []
    for (let reader = this.#find(name)?.readers; reader; reader = reader.next)
      if (reader.offset >= 0) groups.push(reader.group)
    return groups
  }

  subscribe({ group, clientId, add, remove, exclusive }: LightSubscribe): boolean {
    const key = clientKey(group, clientId)
    const client = this.#clients.get(key) ?? this.#newClient(group, clientId)
    let any = false
    for (const name of remove) {
      const queue = this.#find(name)
      if (queue !== undefined && client.queues.has(queue))
        any = this.#unsubscribe(client, queue) || any
    }
    for (const name of add) {
      const queue = this.obtain(name)
      const reader = queue.readerOf(group) ?? queue.addReader(client.group)
      if (exclusive)
        for (const other of reader.clients) {
          if (other === client) continue
          this.#takenOver.push({ clientId: other.id, group, name })
          any = this.#unsubscribe(other, queue, false) || any
        }
      if (client.queues.has(queue)) continue
      client.queues.add(queue)
      reader.clients = reader.clients.length === 0 ? client.singleton : [...reader.clients, client]
      this.subscriptionUsage.add(group)
      this.checkpoint.markDirty(queue)
      any = true
    }
    if (client.queues.size > 0) this.#clients.set(key, client)
    else this.#clients.delete(key)
    return any
  }

  /** Returns the clients that lost a queue since the last call. */
  drainRevocations(): readonly TakenOver[] {
    const taken = this.#takenOver
    if (taken.length > 0) this.#takenOver = []
    return taken
  }

  #unsubscribe(client: LightClient, queue: LightQueue, prunes = true): boolean {
    const reader = queue.readerOf(client.group)
    if (reader === null || !client.queues.delete(queue)) return false
    const left = reader.clients.filter(each => each !== client)
    reader.clients = left.length === 1 ? left[0]!.singleton : left
    this.subscriptionUsage.remove(client.group)
    if (client.queues.size === 0) this.#clients.delete(clientKey(client.group, client.id))
    if (prunes) this.#prune(queue)
    this.checkpoint.markDirty(queue)
    return true
  }

  /** Ends the subscriptions of the group's clients. */
  endGroup(group: string): void {
    for (const client of this.#clients.values())
      if (client.group === group)
        for (const queue of client.queues) this.#unsubscribe(client, queue)
  }

  /** Deletes all offsets of the group. */
  override deleteOffsets(group: string): void {
    for (const queue of this.all()) {
      const reader = queue.readerOf(group)
      if (reader === null || reader.offset < 0) continue
      reader.offset = -1
      this.#prune(queue)
      this.checkpoint.markDirty(queue)
    }
  }

  /** Removes the queues of all lite topics of a parent. */
  removeParent(parent: string): void {
    for (const queue of this.all(lightQueueOf(parent, ''))) this.#remove(queue)
  }

  /** Returns whether the queue was removed. */
  drop({ name, maxOffset }: LightDrop): boolean {
    const queue = this.#find(name)
    if (queue === undefined) return false
    if (maxOffset !== null && (queue.maxOffset !== maxOffset || hasClients(queue))) return false
    this.#remove(queue)
    return true
  }

  #remove(queue: LightQueue): void {
    const end = this.#gaps.of(queue.name, 0).offsetOf(queue.maxOffset)
    this.#gaps.remove(queue.name)
    for (let reader = queue.readers; reader !== null; reader = reader.next)
      for (const client of reader.clients) this.#unsubscribe(client, queue, false)
    this.checkpoint.deleteBlocks(queue, queue.maxOffset)
    this.checkpoint.deleteRecord(queue)
    if (queue.nextOffset <= end) queue.nextOffset = 0
    // The journal still has messages under the old number.
    queue.reset(++this.#records.lastNumber)
    this.removeIfEmpty(queue)
  }

  #prune(queue: LightQueue): void {
    queue.pruneReaders()
    this.removeIfEmpty(queue)
  }

  /** Advances the queue's start if its first messages were trimmed from the log. */
  override advanceStart(queue: LightQueue): void {
    const { units } = this.#records
    if (queue.first === NO_UNIT) return
    const start = this.firstKept(queue.name)
    if (units.position(queue.first) >= start) return
    while (queue.first !== NO_UNIT && units.position(queue.first) < start) queue.dropFirstUnit()
    this.checkpoint.deleteBlocks(queue, queue.memoryFrom)
    queue.minOffset = queue.memoryFrom
    this.checkpoint.markDirty(queue)
  }

  /** Returns false if the unit is not in memory. */
  spanInMemory(queue: LightQueue, offset: number, into: UnitSpan): boolean {
    if (offset < queue.memoryFrom || offset >= queue.maxOffset) return false
    const { units } = this.#records
    let unit = queue.first
    for (let i = queue.memoryFrom; i < offset; i++) unit = units.next(unit)
    setSpan(into, unitsFrom(unit, Math.min(SPAN_UNITS, queue.maxOffset - offset), units), 0)
    return true
  }

  /** Reads the unit's block. Returns false if its messages were trimmed from the log. */
  async loadSpan(
    state: KeyValueStore,
    queue: LightQueue,
    offset: number,
    into: UnitSpan
  ): Promise<boolean> {
    const key = blockKey(queue.name, blockOf(offset))
    for await (const [pair] of state.entries(key, blockKey(queue.name, blockOf(offset) + 1), 1)) {
      const { first, bytes } = decodeBlock(pair![1])
      if (offset < first) break
      setSpan(into, bytes, (offset - first) * UNIT_BYTES)
      return into.units > 0
    }
    if (queue.isRemoved || offset < queue.minOffset) return false
    throw new Error(`light queue ${queue.name}: the state database lacks unit ${offset}`)
  }

  load(key: Buffer, value: Buffer): void {
    decodeLightQueue(this.checkpoint.load(key, value), value, this.#subscriber, this.#internGroup)
  }

  readonly #subscriber = (group: string, id: string): LightClient => {
    const client = getOrInsert(this.#clients, clientKey(group, id), () =>
      this.#newClient(group, id)
    )
    this.subscriptionUsage.add(group)
    return client
  }

  #newClient(group: string, id: string): LightClient {
    return new LightClient(this.#internGroup(group), id, this.#records)
  }

  readonly #internGroup = (group: string): string => {
    const known = this.#groups.get(group)
    if (known === undefined) this.#groups.set(group, group)
    return known ?? group
  }

  /** Removes a queue that has no messages, no readers and no pending message. */
  removeIfEmpty(queue: LightQueue): void {
    if (queue.isRemoved) return
    // A message that this leader has appended, and that is not applied yet, decides where the queue
    // begins; the next one must follow it.
    const hasPendingMessage = queue.nextOffset > queue.maxOffset
    if (!queue.isEmpty || hasPendingMessage) return
    this.checkpoint.deleteRecord(queue)
    this.#records.remove(queue.record)
  }
}

export function hasClients(queue: LightQueue): boolean {
  let reader: LightReader | null = queue.readers
  while (reader !== null && reader.clients.length === 0) reader = reader.next
  return reader !== null
}

function setSpan(into: UnitSpan, bytes: Uint8Array, at: number): void {
  into.bytes = bytes
  into.at = at
  into.units = (bytes.length - at) / UNIT_BYTES
}

function clientKey(group: string, id: string): string {
  return `${group}\0${id}`
}
