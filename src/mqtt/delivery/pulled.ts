/**
 * Pulled messages, read in place. Decoding all their fields would be a seventh of a gateway's work,
 * and a session that is catching up needs few of them.
 */

import type { PulledReader } from '../../client/parts.ts'
import {
  ByteRange,
  DRAINED_FROM,
  decodeProperties,
  getBodyRange,
  getBornTimestamp,
  getPhysicalOffset,
  getPropertiesRange,
  getQueueOffset,
  getSysFlag,
  getTotalSize,
  isDrainCopy,
  isStoredMessage,
  MessageProperty,
  PropertyFinder,
  ProtocolError,
  unpackBody
} from '../../protocol/index.ts'
import { EAGER_PROPERTIES, Name, ReadMessage } from '../packets/message.ts'

/** Memory of a message besides its stored size, bytes. */
export const MESSAGE_BYTES = 512

const found = new PropertyFinder([
  ...EAGER_PROPERTIES,
  Name.after,
  MessageProperty.RETRY_TOPIC,
  DRAINED_FROM
])
const range = new ByteRange()
/** Only one decompressed payload is cached, because a response can expand a thousandfold. */
let lastUnpacked: { readonly message: PulledMessage; readonly payload: Buffer } | null = null
/** Likewise for decoded properties, which can take thirty times their stored size. */
let lastDecoded: PulledMessage | null = null

/** A message of a queue, with its position. */
export class PulledMessage extends ReadMessage {
  readonly queueOffset: number
  readonly commitLogOffset: number
  readonly storeSizeBytes: number
  /** RocketMQ topics in which it may have predecessors, separated by commas; see `Merge`. */
  readonly after: string | undefined
  /** See `DRAINED_FROM`. */
  readonly isCopy: boolean
  #bytes: Buffer
  #at: number
  #payload: Buffer | null = null
  #stored: ReadonlyMap<string, string> | null = null

  constructor(bytes: Buffer, at: number, rocketTopic: string, offsetDelta: number) {
    getPropertiesRange(bytes, at, range)
    found.scan(bytes, range.start, range.end)
    super(found.get(MessageProperty.RETRY_TOPIC) ?? rocketTopic, getBornTimestamp(bytes, at), found)
    this.queueOffset = getQueueOffset(bytes, at) + offsetDelta
    this.commitLogOffset = getPhysicalOffset(bytes, at)
    this.storeSizeBytes = getTotalSize(bytes, at)
    this.after = found.get(Name.after)
    this.isCopy = isDrainCopy(rocketTopic, this.bornMs, found)
    this.#bytes = bytes
    this.#at = at
  }

  get payload(): Buffer {
    if (this.#payload !== null) return this.#payload
    if (lastUnpacked?.message === this) return lastUnpacked.payload
    getBodyRange(this.#bytes, this.#at, range)
    const body = this.#bytes.subarray(range.start, range.end)
    const payload = unpackBody(body, getSysFlag(this.#bytes, this.#at)).body
    if (payload === body) this.#payload = payload
    else lastUnpacked = { message: this, payload }
    return payload
  }

  detach(): void {
    if (this.#bytes.buffer.byteLength === this.storeSizeBytes) return
    const own = Buffer.allocUnsafeSlow(this.storeSizeBytes)
    this.#bytes.copy(own, 0, this.#at)
    this.#bytes = own
    this.#at = 0
    this.#payload = null
  }

  protected get stored(): ReadonlyMap<string, string> {
    if (this.#stored === null) {
      if (lastDecoded !== null) {
        lastDecoded.#stored = null
        lastDecoded.evictProperties()
      }
      lastDecoded = this
      getPropertiesRange(this.#bytes, this.#at, range)
      this.#stored = decodeProperties(this.#bytes, range.start, range.end)
    }
    return this.#stored
  }
}

/** Returns the memory of a pulled message, bytes. */
export function memoryOf({ storeSizeBytes }: Pick<PulledMessage, 'storeSizeBytes'>): number {
  return MESSAGE_BYTES + storeSizeBytes
}

/** Throws ProtocolError LMQ_BAD_BODY if the body has anything but messages. */
export const readPulled: PulledReader<PulledMessage> = (body, { topic }, offsetDelta) => {
  const messages: PulledMessage[] = []
  for (let at = 0; at < body.length; at += getTotalSize(body, at)) {
    if (!isStoredMessage(body, at, body.length))
      throw new ProtocolError('LMQ_BAD_BODY', `incomplete stored message at byte ${at}`)
    messages.push(new PulledMessage(body, at, topic, offsetDelta ?? 0))
  }
  return messages
}
