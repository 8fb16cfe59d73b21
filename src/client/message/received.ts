import {
  type Compression,
  compressionOf,
  decodeStoredMessages,
  encodeHost,
  type Host,
  hostText,
  MessageProperty,
  type MessageQueue,
  offsetMessageId,
  type StoredMessage,
  unpackBody
} from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'
import { jsonOf } from './json.ts'

/** A received message. */
export interface ReceivedMessage {
  /** The topic that it was sent to, even if it was read from a retry topic. */
  readonly topic: string
  /** Queue that it was read from; for retries a queue of the retry topic. */
  readonly queue: MessageQueue
  readonly queueOffset: number
  /** Decompressed; see `undecoded`. */
  readonly body: Buffer
  /**
   * The compression that could not be decoded (zstd before Node.js 22.15, or corrupt data), in
   * which case `body` is as stored. Otherwise null.
   */
  readonly undecoded: Compression | null
  /**
   * Parses the body.
   *
   * @throws {@link ClientError} `INVALID_MESSAGE` if it is not JSON. If a listener lets this error
   *   propagate, the message is dead-lettered immediately.
   */
  json(): unknown
  readonly tag: string | null
  readonly keys: readonly string[]
  readonly properties: ReadonlyMap<string, string>
  /** Id that the sender assigned, else the broker's id. */
  readonly messageId: string
  /** The broker's id: store host and position in the log. */
  readonly offsetMessageId: string
  readonly commitLogOffset: number
  /** Number of earlier deliveries that were sent back; 0 at the first. */
  readonly reconsumeTimes: number
  /** Send time by the sender's clock, ms since 1970. */
  readonly bornTimestamp: number
  /** Address of the sender, `ip:port`. */
  readonly bornHost: string
  /** Store time by the broker's clock, ms since 1970. */
  readonly storeTimestamp: number
  readonly storeHost: string
  readonly storeSizeBytes: number
  readonly bodyCrc: number
  readonly flag: number
  readonly sysFlag: number
  readonly preparedTransactionOffset: number
}

/** Throws BAD_ARGUMENT for anything but a received message. */
export function checkReceived(message: ReceivedMessage): void {
  if ((message as Partial<ReceivedMessage> | null)?.properties instanceof Map) return
  throw badArgument('a received message is needed, as consumers get them')
}

/** Returns the decompressed body of a message that was read with `keepsCompressed`. */
export function plainBody({ body, undecoded, sysFlag }: ReceivedMessage): Buffer {
  return undecoded ? unpackBody(body, sysFlag).body : body
}

/**
 * Decodes the messages in the response to a pull, query or view. A server passes `keepsCompressed`,
 * because a response can expand a thousandfold.
 */
export function readMessages(
  body: Buffer | null,
  brokerName: string,
  keepsCompressed = false
): ReceivedMessage[] {
  if (body === null) return []
  return decodeStoredMessages(body).map(stored => received(stored, brokerName, keepsCompressed))
}

/** Caches the forms of a host, which consecutive messages usually share. */
class LastHost implements Host {
  address = ''
  port = 0
  text = ''
  #encoded: Buffer | null = null

  of(host: Host): this {
    if (host.address === this.address && host.port === this.port) return this
    this.address = host.address
    this.port = host.port
    this.text = hostText(host)
    this.#encoded = null
    return this
  }

  get encoded(): Buffer {
    this.#encoded ??= encodeHost(this.address, this.port)
    return this.#encoded
  }
}

const [lastBornHost, lastStoreHost] = [new LastHost(), new LastHost()]

/** Converts a stored message. A retry shows the topic that it was sent to first. */
function received(
  stored: StoredMessage,
  brokerName: string,
  keepsCompressed: boolean
): ReceivedMessage {
  const { properties } = stored
  const storeHost = lastStoreHost.of(stored.storeHost)
  const offsetId = offsetMessageId(storeHost.encoded, stored.physicalOffset)
  const { body, undecoded } = keepsCompressed
    ? { body: stored.body, undecoded: compressionOf(stored.sysFlag) }
    : unpackBody(stored.body, stored.sysFlag)
  const keys = properties.get(MessageProperty.KEYS)
  return {
    topic: properties.get(MessageProperty.RETRY_TOPIC) ?? stored.topic,
    queue: { topic: stored.topic, brokerName, queueId: stored.queueId },
    queueOffset: stored.queueOffset,
    body,
    undecoded,
    json: jsonOf,
    tag: properties.get(MessageProperty.TAGS) ?? null,
    keys: keys === undefined ? [] : keys.split(' ').filter(key => key !== ''),
    properties,
    messageId: properties.get(MessageProperty.UNIQ_KEY) ?? offsetId,
    offsetMessageId: offsetId,
    commitLogOffset: stored.physicalOffset,
    reconsumeTimes: stored.reconsumeTimes,
    bornTimestamp: stored.bornTimestamp,
    bornHost: lastBornHost.of(stored.bornHost).text,
    storeTimestamp: stored.storeTimestamp,
    storeHost: storeHost.text,
    storeSizeBytes: stored.totalSize,
    bodyCrc: stored.bodyCrc,
    flag: stored.flag,
    sysFlag: stored.sysFlag,
    preparedTransactionOffset: stored.preparedTransactionOffset
  }
}
