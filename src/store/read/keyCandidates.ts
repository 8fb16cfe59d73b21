/** Finds the positions of messages that may have a key. Only reading a message confirms it. */
import { isHoldingTopic } from '../../protocol/index.ts'
import { keyHash, topicSeed } from '../keyHash.ts'
import type { KeyIndex } from '../keys/keyIndex.ts'
import { originOf } from '../keys/origin.ts'
import { StoredMessageView } from '../storedMessageView.ts'

export interface KeySelection {
  topic: string
  key: string
  /**
   * In an internal topic of messages awaiting delivery, selects those that were sent to this topic,
   * and their retries.
   */
  origin?: string | undefined
  /** Range of store times, ms since 1970. By default, it has no bounds. */
  beginTimestamp?: number
  endTimestamp?: number
}

/** A selection of messages by key, expressed as hashes of the key index. */
export class KeyCandidates {
  readonly #selection: KeySelection
  readonly #origin: string | undefined
  readonly #hashes: number[]

  /** `topics` lists all origins, for a selection of undelivered messages without one. */
  constructor(selection: KeySelection, topics: () => Iterable<string>) {
    this.#selection = selection
    this.#origin = isHoldingTopic(selection.topic) ? selection.origin : undefined
    this.#hashes = hashesOf(selection, topics)
  }

  /**
   * Resolves to the newest `max` positions from `from` up to `end`, newest first. Those of moved
   * messages are included from `movedFrom` on.
   */
  async search(
    index: KeyIndex,
    max: number,
    from: number,
    end: number,
    movedFrom = Number.POSITIVE_INFINITY
  ): Promise<number[]> {
    const { beginTimestamp = 0, endTimestamp = Number.MAX_SAFE_INTEGER } = this.#selection
    const found: number[] = []
    for (const hash of this.#hashes)
      for (const position of await index.search(hash, beginTimestamp, endTimestamp, max, end, from))
        if (position >= from) found.push(position)
    for (const hash of movedFrom < end && index.movedRuns.length > 0 ? this.#hashes : []) {
      const search = { hash, beginTime: beginTimestamp, endTime: endTimestamp, belowPosition: end }
      for (const position of await index.searchMoved(search, max, movedFrom))
        if (position >= movedFrom) found.push(position)
    }
    return found.length < 2 ? found : [...new Set(found)].sort((a, b) => b - a).slice(0, max)
  }

  /** Returns whether a stored message belongs to the selection. */
  includes(bytes: Buffer): boolean {
    const { topic, key } = this.#selection
    const view = new StoredMessageView()
    if (view.read(bytes, 0, bytes.length) !== null) return false
    if (bytes.toString('utf8', view.topicStart, view.topicEnd) !== topic) return false
    if (this.#origin !== undefined) {
      const origin = originOf(view, seedOf(topic))
      if (origin === null || !Buffer.from(this.#origin).equals(origin)) return false
    }
    view.scanProperties()
    if (bytes.toString('utf8', view.uniqueKeyStart, view.uniqueKeyEnd) === key) return true
    const words = bytes.toString('utf8', view.keysStart, view.keysEnd).split(' ')
    return words.includes(key)
  }
}

/** Returns the hashes under which the index has the selected messages. */
export function hashesOf(
  { topic, key, origin }: Pick<KeySelection, 'topic' | 'key' | 'origin'>,
  topics: () => Iterable<string>
): number[] {
  const bytes = Buffer.from(key)
  const seed = seedOf(topic)
  // Old index files have messages awaiting delivery without their origin.
  const hashes = [keyHash(seed, bytes, 0, bytes.length)]
  if (isHoldingTopic(topic))
    for (const each of origin === undefined ? topics() : [origin])
      hashes.push(keyHash(topicSeed(Buffer.from(each), seed), bytes, 0, bytes.length))
  return hashes
}

function seedOf(topic: string): number {
  return topicSeed(Buffer.from(topic))
}
