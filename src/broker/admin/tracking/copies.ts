/** Delays, retries and dead letters are copies of a message. All of them keep its UNIQ_KEY. */

import { reasonOf } from '../../../platform/index.ts'
import {
  DLQ_PREFIX,
  decodeStoredMessage,
  getPhysicalOffset,
  isGroupTopic,
  isHoldingTopic,
  MessageProperty,
  offsetIdOf,
  poppedTopicOf,
  RETRY_PREFIX,
  type StoredMessage,
  SystemTopic
} from '../../../protocol/index.ts'
import { NOT_INDEXED, type Store } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { Yielder } from '../../core/largeResponses.ts'
import { ownerOfGroupName } from '../../features/access/accounts/retryNames.ts'
import {
  markerName,
  mayHaveMarker,
  newestMarkers,
  relocatedName
} from '../../features/sending/deduplication/markers.ts'

/** Internal topics that contain messages until they are delivered to their real topic. */
export const STAGING_TOPICS: readonly string[] = [
  SystemTopic.SCHEDULE,
  SystemTopic.TIMER,
  SystemTopic.TRANS_HALF
]

/** Maximum number of bytes that one request reads. */
const READ_BYTES_MAX = 64 * 1024 * 1024
/** The same for messages that only share a key's hash, which another account can arrange. */
const SKIPPED_BYTES_MAX = 1024 * 1024 * 1024
/** Number of a key's positions beyond which a search is abandoned. */
const CANDIDATES_MAX = 100_000
/** Cost of a key index search in yield steps, and the bytes that count as one step. */
const STEPS_PER_SEARCH = 20
const BYTES_PER_STEP = 1_024

/** A stored message without its body. */
export interface Copy extends Omit<StoredMessage, 'body'> {
  /** The message id assigned by the broker. */
  readonly id: string
  /** Empty if it has none. */
  readonly uniqueKey: string
  /** The topic that contains the message, or will once it is due. */
  readonly target: string
  /** Topic that the message was sent to. */
  readonly origin: string
  /** The group whose retry or dead letter this is; empty if it is neither. */
  readonly group: string
}

/** Reads messages for one request, each once, and yields to other requests. */
export class CopyReader {
  readonly #store: Store
  readonly #yielder: Yielder
  readonly #read = new Map<number, Copy | null>()
  #bytes = 0
  /** Messages that were read for a key which they do not have. They are not retained. */
  #skippedBytes = 0
  /** Whether all searches so far returned complete results. */
  isComplete: boolean = true
  #tieredFailure: string | null = null

  constructor({ store, platform }: Pick<CoreContext, 'store' | 'platform'>) {
    this.#yielder = new Yielder(platform.clock)
    this.#store = store
  }

  /** Number of positions that were read. */
  get count(): number {
    return this.#read.size
  }

  /** Whether the read limit is reached. */
  get isFull(): boolean {
    return this.#bytes > READ_BYTES_MAX || this.#skippedBytes > SKIPPED_BYTES_MAX
  }

  /** The reason why messages before the log may be missing, or null. */
  get problem(): string | null {
    return this.#tieredFailure ?? (this.#store.isIndexing ? NOT_INDEXED : null)
  }

  /** Resolves to null if no message can be read at the position. */
  async at(
    position: number,
    isSelected: (copy: Copy) => boolean = () => true
  ): Promise<Copy | null> {
    if (this.#read.has(position)) return this.#read.get(position)!
    const bytes = this.isFull ? null : await this.#bytesAt(position)
    const { tables, lookups } = this.#store
    const isKept = tables.keptFrom(position) === position || !lookups.isDeleted(position)
    if (bytes === null && isKept) this.isComplete = false
    const copy = bytes === null ? null : copyOf(bytes, this.#store)
    if (copy === null || isSelected(copy)) {
      this.#bytes += bytes?.length ?? 0
      this.#read.set(position, copy)
    } else this.#skippedBytes += bytes!.length
    await this.#yielder.step(1 + (bytes?.length ?? 0) / BYTES_PER_STEP)
    return copy
  }

  async #bytesAt(position: number): Promise<Buffer | null> {
    const { lookups } = this.#store
    // Each failing read of the bucket may take seconds.
    if (this.#tieredFailure !== null && lookups.isRemote(position)) return null
    return await lookups.messageAtOrThrow(position).catch((error: unknown) => {
      this.#tieredFailure = reasonOf(error)
      return null
    })
  }

  /**
   * Returns up to `max` of a topic's messages with this key or UNIQ_KEY, newest first. In a staging
   * topic, it returns only those of `origin`.
   */
  async withKey(topic: string, key: string, max: number, origin = topic): Promise<Copy[]> {
    const { lookups, tables } = this.#store
    const isStaging = isHoldingTopic(topic)
    const isSelected = (copy: Copy): boolean =>
      copy.topic === topic &&
      (!isStaging || copy.origin === origin) &&
      // The index stores delayed messages and retries under other topics than the deleted one.
      !(isPending(copy) && tables.topicEpochs.isDeleted(copy.origin, copy.physicalOffset)) &&
      (copy.uniqueKey === key ||
        copy.properties.get(MessageProperty.KEYS)?.split(' ').includes(key) === true)
    if (this.#store.isIndexing) this.isComplete = false
    // Messages of other topics with the same hash must not change the result.
    for (let candidates = max + 1; ; candidates *= 4) {
      await this.#yielder.step(STEPS_PER_SEARCH)
      const positions = await lookups.positionsOfKey(topic, key, candidates, origin)
      const copies: Copy[] = []
      for (const position of positions) {
        const copy = await this.at(position, isSelected)
        if (copy !== null && isSelected(copy) && copies.push(copy) > max) break
      }
      const isExhaustive = positions.length < candidates && copies.length <= max
      const isAtLimit = copies.length > max || this.isFull || candidates > CANDIDATES_MAX
      if (!isExhaustive && !isAtLimit) continue
      this.isComplete &&= isExhaustive
      return copies.slice(0, max)
    }
  }

  /**
   * Returns up to `max` messages that were sent to a topic with this deduplication key, and the
   * copies that delayed ones have in the topic.
   */
  async withDeduplicationKey(topic: string, key: string, max: number): Promise<Copy[]> {
    const store = this.#store
    await this.#yielder.step()
    const copies: Copy[] = []
    const stored = [markerName('sent', topic, key), markerName('unique', topic, key)]
    const names = stored.flatMap(name => [name, relocatedName(name)])
    for (const each of names.filter(one => mayHaveMarker(store, one, 0))) {
      const markers = await newestMarkers(store, each, max).catch(() => null)
      if (markers === null || markers.length === max) this.isComplete = false
      for (const marker of markers ?? []) {
        const position = getPhysicalOffset(marker, 0) + marker.length
        const sent = await this.at(position)
        if (sent?.origin !== topic || store.tables.topicEpochs.isDeleted(topic, position)) continue
        copies.push(sent)
        if (sent.topic !== topic) copies.push(...(await this.withKey(topic, sent.uniqueKey, max)))
      }
    }
    return copies
  }
}

export function copyOf(bytes: Buffer, store: Store): Copy {
  const { body: _, ...message } = decodeStoredMessage(bytes)
  const { topic, properties } = message
  const target =
    (isHoldingTopic(topic) ? properties.get(MessageProperty.REAL_TOPIC) : null) ?? topic
  const group = groupOf(target, store)
  const named = properties.get(MessageProperty.RETRY_TOPIC) ?? target
  return {
    ...message,
    id: offsetIdOf(message),
    uniqueKey: properties.get(MessageProperty.UNIQ_KEY) ?? '',
    target,
    origin: group === '' ? target : poppedTopicOf(named, group),
    group
  }
}

function isPending({ topic }: Copy): boolean {
  return isHoldingTopic(topic) || topic.startsWith(RETRY_PREFIX)
}

function groupOf(topic: string, store: Store): string {
  if (!isGroupTopic(topic)) return ''
  if (topic.startsWith(DLQ_PREFIX)) return topic.slice(DLQ_PREFIX.length)
  return ownerOfGroupName(topic.slice(RETRY_PREFIX.length).split('+')[0]!, store)
}
