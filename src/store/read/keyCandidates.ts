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
  beginTimestamp: number
  endTimestamp: number
}

/** A selection of messages by key, expressed as hashes of the key index. */
export class KeyCandidates {
  readonly #selection: KeySelection
  readonly #topic: Buffer
  readonly #key: Buffer
  readonly #seed: number
  readonly #origin: string | undefined
  readonly #hashes: number[]
  readonly #view = new StoredMessageView()

  /** `topics` lists all origins, for a selection of undelivered messages without one. */
  constructor(selection: KeySelection, topics: () => Iterable<string>) {
    const key = Buffer.from(selection.key)
    const waits = isHoldingTopic(selection.topic)
    this.#selection = selection
    this.#topic = Buffer.from(selection.topic)
    this.#key = key
    this.#seed = topicSeed(this.#topic)
    this.#origin = waits ? selection.origin : undefined
    const origins = !waits ? [] : this.#origin === undefined ? [...topics()] : [this.#origin]
    // Version 0.1.0 indexed messages awaiting delivery without their origin.
    this.#hashes = [
      this.#seed,
      ...origins.map(origin => topicSeed(Buffer.from(origin), this.#seed))
    ].map(seed => keyHash(seed, key, 0, key.length))
  }

  /** Resolves to the newest `max` positions from `from` up to `end`, newest first. */
  async search(index: KeyIndex, max: number, from: number, end: number): Promise<number[]> {
    const { beginTimestamp, endTimestamp } = this.#selection
    const found = new Set<number>()
    for (const hash of this.#hashes)
      for (const position of await index.search(hash, beginTimestamp, endTimestamp, max, end, from))
        if (position >= from) found.add(position)
    return [...found].sort((a, b) => b - a).slice(0, max)
  }

  /** Returns whether a stored message belongs to the selection. */
  includes(bytes: Buffer): boolean {
    const view = this.#view
    if (view.read(bytes, 0, bytes.length) !== null) return false
    if (!bytes.subarray(view.topicStart, view.topicEnd).equals(this.#topic)) return false
    if (this.#origin !== undefined) {
      const origin = originOf(view, this.#seed)
      if (origin === null || !Buffer.from(this.#origin).equals(origin)) return false
    }
    view.scanProperties()
    if (bytes.subarray(view.uniqueKeyStart, view.uniqueKeyEnd).equals(this.#key)) return true
    const words = bytes.toString('utf8', view.keysStart, view.keysEnd).split(' ')
    return words.includes(this.#selection.key)
  }
}
