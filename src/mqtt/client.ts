import type { IPublishPacket, QoS } from 'mqtt-packet'
import { LARGE_BYTES } from '../gateway/index.ts'
import type { Clock } from '../platform/index.ts'
import type { MqttConnection } from './connection.ts'
import type { BacklogCache } from './delivery/backlogCache.ts'
import type { Grant } from './delivery/outbox.ts'
import { encodePacket, encodePublishHead, type Version } from './packets/codec.ts'
import type { MqttMessage, PublishProperties } from './packets/message.ts'
import { Reason } from './packets/reasons.ts'
import type { SessionLink } from './sessions/session.ts'

/** Topic aliases that this server uses, if the client allows as many. */
const ALIASES_MAX = 32
/** Longest topic that gets an alias, which keeps it in memory, characters. */
const ALIASED_LENGTH_MAX = 128
/** Longest Message Expiry Interval of MQTT 5. */
const EXPIRY_SECONDS_MAX = 0xffff_ffff

/** Limits that a client sets in CONNECT. */
export interface ClientLimits {
  readonly receiveMaximum: number
  /** Infinite if it has none. */
  readonly packetBytesMax: number
  readonly aliasesMax: number
}

/** Sends messages to a connected client. */
export class Client implements SessionLink {
  readonly receiveMaximum: number
  readonly #connection: MqttConnection
  readonly #version: Version
  readonly #packetBytesMax: number
  readonly #aliasesMax: number
  #aliases: Map<string, number> | null = null
  readonly #clock: Clock

  constructor(connection: MqttConnection, limits: ClientLimits, clock: Clock) {
    this.#connection = connection
    this.#version = connection.version ?? 4
    this.receiveMaximum = limits.receiveMaximum
    this.#packetBytesMax = limits.packetBytesMax
    this.#aliasesMax = Math.min(limits.aliasesMax, ALIASES_MAX)
    this.#clock = clock
  }

  get isBackpressured(): boolean {
    return this.#connection.isBackpressured
  }

  hasMemory(bytes: number, payload?: Buffer): boolean {
    return this.#connection.hasMemory(bytes, payload)
  }

  get cache(): BacklogCache {
    return this.#connection.cache
  }

  takenOver(): void {
    this.#connection.close(Reason.TAKEN_OVER)
  }

  confirm(messageId: number, qos: QoS, reasonCode: Reason = Reason.SUCCESS): void {
    this.#connection.send({ cmd: qos === 1 ? 'puback' : 'pubrec', messageId, reasonCode })
  }

  release(messageId: number, reasonCode: Reason = Reason.SUCCESS): void {
    this.#connection.send({ cmd: 'pubrel', messageId, reasonCode })
  }

  publish(
    message: MqttMessage,
    how: { grant: Grant; qos: QoS; id: number; dup: boolean; retain: boolean }
  ): boolean {
    const { topic, payload, expiresMs } = message
    const leftMs = expiresMs === null ? null : expiresMs - this.#clock.wallMs()
    if (leftMs !== null && leftMs <= 0) return false
    const { qos, id, dup, retain, grant } = how
    const packet: IPublishPacket = { cmd: 'publish', topic, payload, qos, dup, retain }
    if (id > 0) packet.messageId = id
    if (this.#version === 5) {
      const properties: PublishProperties = { ...message.properties }
      if (leftMs !== null)
        properties.messageExpiryInterval = Math.min(Math.ceil(leftMs / 1_000), EXPIRY_SECONDS_MAX)
      if (grant.identifiers.length > 0) properties.subscriptionIdentifier = [...grant.identifiers]
      packet.properties = properties
    }
    const alias = this.#aliasOf(packet)
    const sharedBytes = payload.length > LARGE_BYTES ? payload.length : 0
    const bytes = encoded(packet, this.#version, sharedBytes > 0)
    if (bytes === null || bytes.length + sharedBytes > this.#packetBytesMax) {
      // The packet is not sent, so the client never learns this alias.
      if (alias === 'new') this.#aliases?.delete(topic)
      return false
    }
    this.#connection.write(bytes)
    if (sharedBytes > 0) this.#connection.writeShared(payload)
    this.#connection.quota?.read(bytes.length + sharedBytes)
    return true
  }

  /** Replaces the topic with an alias that the client knows, or assigns a new one. */
  #aliasOf(packet: IPublishPacket): 'new' | 'known' | null {
    if (this.#aliasesMax === 0 || packet.properties === undefined) return null
    this.#aliases ??= new Map()
    const known = this.#aliases.get(packet.topic)
    if (known !== undefined) {
      packet.properties.topicAlias = known
      packet.topic = ''
      return 'known'
    }
    if (this.#aliases.size >= this.#aliasesMax || packet.topic.length > ALIASED_LENGTH_MAX)
      return null
    packet.properties.topicAlias = this.#aliases.size + 1
    this.#aliases.set(packet.topic, this.#aliases.size + 1)
    return 'new'
  }
}

/**
 * Returns null if the message cannot be encoded, because a RocketMQ producer may have written
 * anything.
 */
function encoded(packet: IPublishPacket, version: Version, isHead: boolean): Buffer | null {
  try {
    return isHead ? encodePublishHead(packet, version) : encodePacket(packet, version)
  } catch {
    return null
  }
}
