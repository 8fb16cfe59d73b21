import type { ReceivedMessage } from '../../client/index.ts'
import { addToCount } from '../../platform/index.ts'
import type { Item } from '../origin.ts'
import type { SharedBytes } from './sharedBytes.ts'

/** Memory of a decoded message and its lease besides its stored size, bytes. */
export const MESSAGE_BYTES = 1_792
/** Number of properties and keys that `MESSAGE_BYTES` includes. */
const USUAL_PROPERTIES = 16
/** Memory of each further one besides its text, bytes. */
const PROPERTY_BYTES = 128
/** Memory of a message in each feed that has it, bytes. */
const ITEM_BYTES = 256
/** Evicting a body up to this size would save too little, bytes. */
const SMALL_BODY_BYTES = 1_024
const EVICTED = Buffer.alloc(0)

interface Charge {
  /** Memory of the message that no eviction frees. */
  readonly bytes: number
  /** The memory that its body retains, often a whole response; null after an eviction. */
  buffer: ArrayBufferLike | null
  /** The consumer that has not settled it. */
  holder: object | null
}

export function isEvicted({ message }: Item): boolean {
  return message.body === EVICTED
}

/**
 * Counts a feed's messages from their arrival to their outcome. Bodies are only cached, and are
 * read again after an eviction. A client may therefore acknowledge late, or never, at little cost.
 */
export class FeedMemory {
  readonly #shared: SharedBytes
  readonly #needsBody: (message: ReceivedMessage) => boolean
  readonly #charges = new Map<Item, Charge>()
  readonly #bytesByHolder = new Map<object, number>()
  #fixedBytes = 0
  #bodyBytes = 0

  constructor(shared: SharedBytes, needsBody = (_: ReceivedMessage): boolean => false) {
    this.#shared = shared
    this.#needsBody = needsBody
  }

  /** Bytes of further bodies that this feed may cache; negative if it has too many. */
  get freeBytes(): number {
    return this.#shared.cacheFreeBytes - this.#bodyBytes
  }

  /** Whether there is memory to read ahead, with a margin so that the bodies need no eviction. */
  get mayPrefetch(): boolean {
    return this.freeBytes > this.#bodyBytes + this.#fixedBytes
  }

  /** Whether the feed may read past messages that it cannot deliver: up to 4/5 of the share. */
  get maySearch(): boolean {
    return this.#shared.share.admits(this.#fixedBytes / 4)
  }

  /** Returns whether a consumer may get another message. It may always have one. */
  admits(consumer: object): boolean {
    const bytes = this.#bytesByHolder.get(consumer)
    return bytes === undefined || this.#shared.share.admits(bytes)
  }

  add(item: Item): void {
    const { message } = item
    const evictableBytes = this.#isEvictable(message) ? message.body.length : 0
    const further = Math.max(0, message.properties.size + message.keys.length - USUAL_PROPERTIES)
    const bytes =
      MESSAGE_BYTES +
      further * PROPERTY_BYTES +
      Math.max(0, message.storeSizeBytes - evictableBytes)
    const charge = { bytes, buffer: null, holder: null }
    this.#charges.set(item, charge)
    this.#fixedBytes += bytes + ITEM_BYTES
    this.#shared.share.forceAcquire(ITEM_BYTES)
    // The copies of a message that evictions make share its properties.
    this.#shared.retain(message.properties, bytes)
    this.#retainBody(item, charge)
  }

  /** Stops counting a message. Repeated calls have no effect. */
  remove(item: Item): void {
    const charge = this.#charges.get(item)
    if (charge === undefined) return
    this.assign(item, null)
    this.#releaseBody(item, charge)
    this.#charges.delete(item)
    this.#fixedBytes -= charge.bytes + ITEM_BYTES
    this.#shared.share.release(ITEM_BYTES)
    this.#shared.release(item.message.properties, charge.bytes)
  }

  /** Records which consumer has the message; null if it waits again. */
  assign(item: Item, holder: object | null): void {
    const charge = this.#charges.get(item)
    if (charge === undefined) return
    if (charge.holder !== null) addToCount(this.#bytesByHolder, charge.holder, -charge.bytes)
    if (holder !== null) addToCount(this.#bytesByHolder, holder, charge.bytes)
    charge.holder = holder
  }

  /** Evicts the bodies of these messages, last first, while the feed has too many. */
  trim(items: readonly Item[]): void {
    for (let at = items.length - 1; at >= 0 && this.freeBytes < 0; at--) this.evict(items[at]!)
  }

  /** Drops the body. One that must stay is copied, so that it retains no other memory. */
  evict(item: Item): void {
    const charge = this.#charges.get(item)
    if (charge === undefined || charge.buffer === null) return
    const { message } = item
    this.#releaseBody(item, charge)
    const body = this.#isEvictable(message) ? EVICTED : compacted(message.body)
    item.message = { ...message, body }
  }

  /** Restores the body of an evicted message from its copy. */
  restore(item: Item, { body, undecoded }: ReceivedMessage): void {
    const charge = this.#charges.get(item)
    if (charge === undefined || !isEvicted(item)) return
    item.message = { ...item.message, body, undecoded }
    this.#retainBody(item, charge)
  }

  #isEvictable(message: ReceivedMessage): boolean {
    return message.body.length > SMALL_BODY_BYTES && !this.#needsBody(message)
  }

  #retainBody({ message: { body } }: Item, charge: Charge): void {
    charge.buffer = body.buffer
    this.#bodyBytes += body.length
    this.#shared.retain(charge.buffer, charge.buffer.byteLength)
  }

  #releaseBody({ message }: Item, charge: Charge): void {
    if (charge.buffer === null) return
    this.#bodyBytes -= message.body.length
    this.#shared.release(charge.buffer, charge.buffer.byteLength)
    charge.buffer = null
  }
}

/** Copies by their original, so that the feeds of one message share a copy. */
const copies = new WeakMap<Buffer, Buffer>()

function compacted(body: Buffer): Buffer {
  const copy = copies.get(body) ?? Buffer.alloc(body.length)
  copy.set(body)
  copies.set(body, copy)
  return copy
}
