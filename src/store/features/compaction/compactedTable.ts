/**
 * The last message of each key in compacted topics. These are kept only in the state database
 * (records.ts). An apply records the changes and reads nothing. The next checkpoint merges them
 * (merge.ts).
 */
import { ByteRange, findProperty, getBodyRange, TOMBSTONE } from '../../../protocol/index.ts'
import type { KeyValueChange, KeyValueStore } from '../../database/keyValueStore.ts'
import { PackedChanges } from '../../database/packedChanges.ts'
import { CompactedTopics } from '../../metadata/optional.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import type { QuotaUsageView } from '../../state/quotaUsage.ts'
import type { MergedChanges } from '../../state/table.ts'
import { StoredMessageView } from '../../storedMessageView.ts'
import { tagsHash } from '../../tagsCode.ts'
import { KnownNames, NameFilter } from './knownNames.ts'
import { type KeyChange, KeyChanges, type Totals } from './merge.ts'
import { firstKey, idOf, keyName, topicKey } from './records.ts'

/**
 * Number of unwritten changes, or bytes of their values, above which checkpoints run without a
 * pause.
 */
const URGENT_CHANGES = 10_000
const URGENT_BYTES = 4 * 1024 * 1024
/** Above this many unwritten changes, sends to compacted topics are rejected as busy. */
const UNWRITTEN_MAX = 100_000
/** Above this many, applying entries is paused, because a follower cannot reject sends. */
const UNWRITTEN_APPLY_MAX = 2 * UNWRITTEN_MAX
/** Maximum number of a deleted topic's records that one checkpoint removes. */
const CLEARED_AT_ONCE = 20_000

const TOMBSTONE_NAME = Buffer.from(TOMBSTONE)
const TRUE = Buffer.from('true')
const range = new ByteRange()

/**
 * Identifies a key's last message by its log position. The field names are part of a stored
 * command.
 */
export interface LastRef {
  /** `keyName` as Latin-1 text. */
  readonly name: string
  readonly place: number
}

/** Read-only view of `CompactedTable`. Totals are those of the last checkpoint. */
export interface CompactedView {
  /** Bytes that last messages occupy in the log, by topic. Includes values awaiting delivery. */
  readonly usage: QuotaUsageView
  readonly keptBytes: number
  /** Bytes of values that `usage` does not count yet. */
  readonly unwrittenBytes: number
  /** Whether sends to compacted topics must wait for a checkpoint. */
  readonly isBehind: boolean
  has(topic: string): boolean
  topics(): string[]
  /** Returns the number of values and retained tombstones. */
  keysOf(topic: string): number
}

interface Topic extends Totals {
  readonly id: number
  readonly known: KnownNames
  /** null if the topic was deleted. */
  name: string | null
  /** Key up to which the records of a deleted topic have been removed. */
  clearedTo: Buffer
}

/** Changes between two checkpoints. */
class Changes {
  /** An empty list makes the checkpoint write the topic's own record. */
  readonly byTopic = new Map<Topic, KeyChanges>()
  count = 0
  bytes = 0
  firstPosition = Number.POSITIVE_INFINITY

  of(topic: Topic): KeyChanges {
    let changes = this.byTopic.get(topic)
    if (changes === undefined) {
      changes = new KeyChanges(topic)
      this.byTopic.set(topic, changes)
    }
    return changes
  }
}

export class CompactedTable extends CompactedTopics implements CompactedView {
  readonly #topics: Map<string, Topic>
  /** Deleted topics that still have records. */
  readonly #deleted = new Set<Topic>()
  readonly names = new NameFilter()
  readonly #original = new StoredMessageView()
  #recent = new Changes()
  /** Changes that are being written to the state database. */
  #capturing = new Changes()

  constructor() {
    const topics = new Map<string, Topic>()
    super(topics)
    this.#topics = topics
  }

  topics(): string[] {
    return [...this.#topics.keys()]
  }

  keysOf(topic: string): number {
    return this.#topics.get(topic)?.keys ?? 0
  }

  /** Returns the id in the topic's records; undefined if it is not compacted. */
  idOf(topic: string): number | undefined {
    return this.#topics.get(topic)?.id
  }

  override get keptBytes(): number {
    return this.usage.total
  }

  override get unwritten(): number {
    return this.#recent.count + this.#capturing.count
  }

  get unwrittenBytes(): number {
    return this.#recent.bytes + this.#capturing.bytes
  }

  /** Position of the first message that the state database does not know; infinite if none. */
  get firstUnwrittenPosition(): number {
    return Math.min(this.#recent.firstPosition, this.#capturing.firstPosition)
  }

  get isClearing(): boolean {
    return this.#deleted.size > 0
  }

  get isUrgent(): boolean {
    return this.unwritten >= URGENT_CHANGES || this.unwrittenBytes >= URGENT_BYTES
  }

  get isBehind(): boolean {
    return this.unwritten > UNWRITTEN_MAX
  }

  get isFarBehind(): boolean {
    return this.unwritten > UNWRITTEN_APPLY_MAX
  }

  /** Adds a new topic. No topic may have had this `id` before. */
  create(name: string, id: number): void {
    const topic = this.#newTopic(id, name, { keys: 0, bytes: 0 })
    this.#topics.set(name, topic)
    this.#recent.of(topic)
  }

  remove(name: string): void {
    const topic = this.#topics.get(name)
    if (topic === undefined) return
    this.#topics.delete(name)
    this.usage.remove(name, topic.bytes)
    topic.name = null
    this.#deleted.add(topic)
    this.#recent.byTopic.set(topic, new KeyChanges(topic))
  }

  /** Loads a topic's own record at startup. */
  load(key: Buffer, value: Buffer): void {
    const id = idOf(key)
    const record = JSON.parse(value.toString('utf8')) as Totals & { topic: string | null }
    const { topic: name, bytes } = record
    const topic = this.#newTopic(id, name, record)
    if (name === null) this.#deleted.add(topic)
    else {
      this.#topics.set(name, topic)
      this.usage.add(name, bytes)
    }
  }

  #newTopic(id: number, name: string | null, { keys, bytes }: Totals): Topic {
    const known = new KnownNames(id, this.names)
    return { id, name, keys, bytes, known, clearedTo: firstKey(id) }
  }

  /** Called when a message of any topic was applied. Its properties must have been scanned. */
  stored(topicName: string, message: StoredMessageView, settings?: TopicsView['topics']): void {
    const topic = this.#topics.get(topicName)
    if (topic === undefined || message.keysEnd === message.keysStart) return
    const tombstone = settings?.get(topicName)?.keepsTombstones ? 'keptTombstone' : 'tombstone'
    const kind = isTombstone(message) ? tombstone : 'value'
    this.#record(topic, kind, message, message)
    if (kind === 'value') this.#recent.bytes += message.size
  }

  /** Called when the copy of a last message was applied. */
  relocated(copy: StoredMessageView): void {
    const original = this.#original
    getBodyRange(copy.bytes, copy.at, range)
    const problem = original.read(copy.bytes, range.start, range.end)
    if (problem !== null)
      throw new Error(`the copy at ${copy.physicalOffset} contains no message: ${problem}`)
    original.scanProperties()
    const name = Buffer.from(copy.bytes.subarray(original.topicStart, original.topicEnd))
    const topic = this.#topics.get(name.toString())
    if (topic !== undefined) this.#record(topic, 'copy', original, copy)
  }

  /** Removes keys, unless they have received newer messages. */
  removeKeys(topicName: string, lasts: readonly LastRef[]): void {
    const topic = this.#topics.get(topicName)
    if (topic === undefined) return
    const none = { offset: 0, position: 0, size: 0, tags: 0, isCopy: false, usesQuota: false }
    for (const { name, place: position } of lasts)
      this.#recent
        .of(topic)
        .add(Buffer.from(name, 'latin1'), { kind: 'forget', from: position, ...none })
    this.#recent.count += lasts.length
  }

  /** The last parameter is the message itself, or its copy. */
  #record(
    topic: Topic,
    kind: KeyChange['kind'],
    message: StoredMessageView,
    { physicalOffset: position, size }: StoredMessageView
  ): void {
    const recent = this.#recent
    recent.of(topic).add(nameOfKey(message), {
      kind,
      from: message.physicalOffset,
      offset: message.queueOffset,
      position,
      size,
      tags: tagsHash(message),
      isCopy: kind === 'copy',
      usesQuota: kind === 'value' || kind === 'copy'
    })
    recent.count += 1
    recent.firstPosition = Math.min(recent.firstPosition, position)
  }

  /** Takes the changes since the last call; null if there is nothing to write. */
  capture(): MergedChanges | null {
    if (this.#recent.byTopic.size === 0 && !this.isClearing) return null
    const changes = this.#recent
    this.#capturing = changes
    this.#recent = new Changes()
    // Names as of the capture: a topic may be deleted while it is written.
    const parts = Array.from(changes.byTopic, ([topic, list]) => ({
      topic,
      list,
      record: { topic: topic.name, keys: topic.keys, bytes: topic.bytes }
    }))
    const [deleted] = this.#deleted
    let clearedTo: Buffer | null = null
    return {
      records: async (state, yieldTick) => {
        const ofKeys = new PackedChanges()
        const ofTopics: KeyValueChange[] = []
        for (const { topic, list, record } of parts) {
          Object.assign(record, { keys: topic.keys, bytes: topic.bytes })
          await list.merge(state, yieldTick, record, ofKeys)
          ofTopics.push({ key: topicKey(topic.id), value: Buffer.from(JSON.stringify(record)) })
        }
        if (deleted !== undefined) clearedTo = await clearSome(state, deleted, ofKeys)
        return [ofTopics, ofKeys]
      },
      flushed: () => {
        this.#capturing = new Changes()
        for (const { topic, record } of parts) this.#count(topic, record)
        if (deleted === undefined) return
        if (clearedTo === null) this.#deleted.delete(deleted)
        else deleted.clearedTo = clearedTo
      }
    }
  }

  #count(topic: Topic, { keys, bytes }: Totals): void {
    if (topic.name === null) return
    this.usage.remove(topic.name, topic.bytes)
    this.usage.add(topic.name, bytes)
    Object.assign(topic, { keys, bytes })
  }
}

/**
 * Removes some records of a deleted topic. Resolves to the key at which to continue, or null at the
 * end.
 */
async function clearSome(
  state: KeyValueStore,
  { id, clearedTo }: Topic,
  into: PackedChanges
): Promise<Buffer | null> {
  let left = CLEARED_AT_ONCE
  for await (const block of state.entries(clearedTo, firstKey(id + 1))) {
    for (const [key] of block) {
      if (left-- === 0) return key
      into.push(key, null)
    }
  }
  into.push(topicKey(id), null)
  return null
}

/** Returns the `keyName` of a message whose properties were scanned. */
export function nameOfKey({ queueId, bytes, keysStart, keysEnd }: StoredMessageView): Buffer {
  return keyName(queueId, bytes, keysStart, keysEnd)
}

/** Whether a message of a compacted topic deletes its key. */
export function isTombstone(message: StoredMessageView): boolean {
  const { bytes, at, propertiesStart, propertiesEnd } = message
  getBodyRange(bytes, at, range)
  return range.end === range.start || hasTombstoneMark(bytes, propertiesStart, propertiesEnd)
}

/** Whether the encoded properties from `start` to `end` have TOMBSTONE=true. */
export function hasTombstoneMark(bytes: Uint8Array, start: number, end: number): boolean {
  if (!findProperty(bytes, start, end, TOMBSTONE_NAME, range)) return false
  return TRUE.compare(bytes, range.start, range.end) === 0
}
