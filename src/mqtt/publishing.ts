import type { IPublishPacket, QoS } from 'mqtt-packet'
import { type GatewayStorage, PauseCause, type StoreRejection } from '../gateway/index.ts'
import { LogOnce } from '../platform/index.ts'
import { type GatewayChange, RECEIVED_SPACE } from '../protocol/index.ts'
import type { Connected } from './connecting.ts'
import type { MqttConnection } from './connection.ts'
import type { GatewayContext } from './context.ts'
import { RecentTopics } from './delivery/merge.ts'
import { isTopicName, LOGGED_LENGTH, unsupportedReason } from './names.ts'
import { areStorable } from './packets/message.ts'
import { Reason, reasonOfRejection } from './packets/reasons.ts'
import { type Destination, destinationOf, type Origin, type PublishWaiter } from './publisher.ts'
import type { MqttSession } from './sessions/session.ts'

/** Memory of a topic alias without its topic, bytes. */
const ALIAS_BYTES = 64
/** Memory of an unreleased QoS 2 message, bytes. */
const RECEIVED_BYTES = 128

/** Stores what one client publishes. A PUBACK or PUBREC follows the commit. */
export class Publishing {
  readonly #gateway: GatewayContext
  readonly #connection: MqttConnection
  readonly #connected: Connected
  readonly #origin: Origin
  readonly #recentTopics = new RecentTopics()
  /** Rejection reasons that were already logged, once each. */
  #rejections: LogOnce | null = null
  #aliases: Map<number, string> | null = null
  /** Number of QoS 1 messages that are not acknowledged yet. */
  #pending = 0

  constructor(
    gateway: GatewayContext,
    connection: MqttConnection,
    connected: Connected,
    host: Buffer
  ) {
    this.#gateway = gateway
    this.#connection = connection
    this.#connected = connected
    this.#origin = { clientId: connected.session.clientId, host, account: connected.account.name }
  }

  publish(packet: IPublishPacket): void | Promise<void> {
    const problem = this.#problemOf(packet)
    if (problem !== null) {
      const why =
        problem === Reason.QUOTA_EXCEEDED
          ? 'its alias does not fit into memory'
          : 'the packet violates MQTT'
      this.#logRejection(problem, packet.topic, why)
      this.#connection.close(problem)
      return undefined
    }
    const unsupported = unsupportedReason(packet.topic)
    if (unsupported !== null) {
      this.#logRejection(Reason.TOPIC_INVALID, packet.topic, unsupported)
      // QoS 0 has no acknowledgement that could contain the reason.
      if (packet.qos === 0) this.#connection.close(Reason.TOPIC_INVALID)
      else this.#reject(packet.messageId ?? 0, packet.qos, Reason.TOPIC_INVALID)
      return undefined
    }
    const to = destinationOf(packet.topic)
    const rejection = this.#gateway.access.publishRejection(this.#connected.account, to.rocketTopic)
    const ready = this.#gateway.publisher.prepare(to)
    if (rejection === null && ready === null) return this.#storeWhenAdmitted(packet, to)
    return Promise.all([rejection, ready]).then(([reason]) => {
      if (reason === null) return this.#storeWhenAdmitted(packet, to)
      this.#logRejection(Reason.NOT_AUTHORIZED, packet.topic, reason)
      return this.#reject(packet.messageId ?? 0, packet.qos, Reason.NOT_AUTHORIZED)
    })
  }

  /** Stores the message when the account's rates allow it. Later packets wait with it. */
  #storeWhenAdmitted(packet: IPublishPacket, to: Destination): void | Promise<void> {
    const sends = this.#connection.quota?.sends
    if (sends?.isFull === true) {
      this.#logRejection(Reason.QUOTA_EXCEEDED, packet.topic, 'too many messages wait for a quota')
      return this.#reject(packet.messageId ?? 0, packet.qos, Reason.QUOTA_EXCEEDED)
    }
    const admitted = sends?.admit(to.rocketTopic, packet.length ?? packet.payload.length) ?? null
    return admitted === null
      ? this.#store(packet, to)
      : admitted.then(() => this.#store(packet, to))
  }

  /** Validates the packet, and resolves its topic alias in place. */
  #problemOf(packet: IPublishPacket): Reason | null {
    const { topicAlias } = packet.properties ?? {}
    if (topicAlias !== undefined) {
      if (topicAlias === 0 || topicAlias > this.#gateway.settings.topicAliasMaximum)
        return Reason.TOPIC_ALIAS_INVALID
      if (packet.topic === '') packet.topic = this.#aliases?.get(topicAlias) ?? ''
      else if (!this.#setAlias(topicAlias, packet.topic)) return Reason.QUOTA_EXCEEDED
      if (packet.topic === '') return Reason.PROTOCOL_ERROR
    }
    if (!isTopicName(packet.topic)) return Reason.TOPIC_INVALID
    return areStorable(packet.properties) ? null : Reason.MALFORMED
  }

  /** Returns false if there is no memory for the alias. */
  #setAlias(alias: number, topic: string): boolean {
    const { session } = this.#connected
    this.#aliases ??= new Map()
    const before = this.#aliases.get(alias)
    const bytes = 2 * topic.length + (before === undefined ? ALIAS_BYTES : -2 * before.length)
    if (bytes !== 0 && !this.#gateway.sessions.memory.grow(session, bytes)) return false
    session.aliasBytes += bytes
    this.#aliases.set(alias, topic)
    return true
  }

  #store(packet: IPublishPacket, to: Destination): void {
    const { storages } = this.#gateway
    const { session } = this.#connected
    const { qos, messageId: id = 0 } = packet
    const { storage } = storages.locate(to.rocketTopic, to.hash)
    if (storage.isFull) storages.pauseUntilStored(this.#connection, storage)
    if (qos === 0) {
      this.#send(packet, to, [], null)
      return
    }
    if (qos === 1) {
      this.#pending += 1
      if (this.#pending > this.#gateway.settings.receiveMaximum)
        this.#connection.pause(PauseCause.unconfirmed)
      this.#send(packet, to, [], new Confirmation(this, id, qos))
      return
    }
    const known = session.received.get(id)
    if (known !== undefined) {
      // A duplicate. The original is confirmed when it is stored.
      if (known.isStored) this.#connected.client.confirm(id, qos)
      return
    }
    const excess = this.#excessOf(storage)
    if (excess !== null) {
      this.#logRejection(Reason.RECEIVE_MAXIMUM, packet.topic, excess)
      this.#connection.close(Reason.RECEIVE_MAXIMUM)
      return
    }
    session.received.set(id, { storage, isStored: false })
    const changes = session.isDurable ? [unreleasedIdsChange(session, storage)] : []
    this.#send(packet, to, changes, new Confirmation(this, id, qos))
  }

  #send(
    packet: IPublishPacket,
    to: Destination,
    changes: readonly GatewayChange[],
    waiter: PublishWaiter | null
  ): void {
    this.#origin.after = this.#recentTopics.next(packet.topic, to.rocketTopic)
    this.#gateway.publisher.publish(packet, to, this.#origin, changes, waiter)
  }

  /**
   * Returns why the client may not have another unreleased QoS 2 message; null if it may. Pausing
   * the connection would not help, because its PUBRELs come after the waiting messages. QoS 1 is
   * only throttled, because clients such as mqtt.js 5 ignore the limit after a reconnect.
   */
  #excessOf(storage: GatewayStorage): string | null {
    const { session } = this.#connected
    const { receiveMaximum } = this.#gateway.settings
    const beyond = session.received.size + 1 - receiveMaximum
    if (beyond <= 0) return null
    if (this.#connection.version === 5) return 'the client exceeds the Receive Maximum'
    // MQTT 3.1.1 cannot tell a client the limit, so only the cost of its burst is limited.
    if (session.isDurable && (session.received.at(storage)?.rangeCount ?? 0) >= receiveMaximum)
      return 'too many QoS 2 messages with scattered identifiers are unreleased: raise receiveMaximum'
    const more = Math.max(0, beyond * RECEIVED_BYTES - session.burstBytes)
    if (!this.#gateway.sessions.memory.grow(session, more))
      return 'its unreleased QoS 2 messages do not fit into memory'
    session.burstBytes += more
    return null
  }

  /** Removes the marker of a QoS 2 message, and frees the memory of a burst that has ended. */
  #removeMarker(id: number): void {
    const { session } = this.#connected
    session.received.delete(id)
    if (session.burstBytes > 0 && session.received.size < this.#gateway.settings.receiveMaximum) {
      this.#gateway.sessions.memory.grow(session, -session.burstBytes)
      session.burstBytes = 0
    }
  }

  stored(id: number, qos: QoS): void {
    const { session, client } = this.#connected
    if (qos === 1) {
      this.#responded()
      client.confirm(id, qos)
      return
    }
    const received = session.received.get(id)
    if (received !== undefined) received.isStored = true
    // The client may have reconnected by now, and may have resent the message on the new
    // connection.
    session.link?.confirm(id, qos)
  }

  /** Moves the marker of a QoS 2 message to another broker group. Returns the changes for that. */
  relocated(id: number, storage: GatewayStorage): readonly GatewayChange[] {
    const { session } = this.#connected
    const former = session.received.get(id)?.storage
    if (former === undefined || session.isOver) return []
    session.received.set(id, { storage, isStored: false })
    if (!session.isDurable) return []
    // Later changes for the former group have listed this identifier.
    former.send(null, [unreleasedIdsChange(session, former)], null)
    return [unreleasedIdsChange(session, storage)]
  }

  rejected(id: number, qos: QoS, reason: Reason): void {
    if (qos === 1) this.#responded()
    this.#reject(id, qos, reason)
  }

  #reject(id: number, qos: QoS, reason: Reason): void {
    this.#removeMarker(id)
    // MQTT 3.1.1 has no negative acknowledgement (3.3.5).
    if (this.#connection.version !== 5) this.#connection.close(null)
    else if (qos > 0) this.#connected.client.confirm(id, qos, reason)
  }

  /** Logs a rejection: MQTT 3.1.1 cannot tell the client why its connection ends. */
  #logRejection(reason: Reason, topic: string, why: string): void {
    this.#rejections ??= new LogOnce()
    if (!this.#rejections.isFirst(String(reason))) return
    this.#gateway.logger.warn('LMQ6203: A message was rejected', {
      clientId: this.#origin.clientId,
      topic: topic.slice(0, LOGGED_LENGTH),
      reason: `0x${reason.toString(16)}`,
      why
    })
  }

  #responded(): void {
    this.#pending -= 1
    if (this.#pending < this.#gateway.settings.receiveMaximum / 2)
      this.#connection.resume(PauseCause.unconfirmed)
  }

  /** PUBREL: the client will not repeat the message. */
  release(messageId: number): void {
    const { session } = this.#connected
    const received = session.received.get(messageId)
    // Also complete unknown ids, because the response to the first PUBREL may have been lost with
    // its gateway.
    const done = (): void =>
      this.#connection.send({ cmd: 'pubcomp', messageId, reasonCode: Reason.SUCCESS })
    this.#removeMarker(messageId)
    if (received === undefined || !session.isDurable) {
      done()
      return
    }
    const { storage } = received
    session.releasing += 1
    const stored = (): void => {
      session.releasing -= 1
      done()
    }
    storage.send(null, [unreleasedIdsChange(session, storage)], { stored, rejected: stored })
  }
}

/** Returns the change that records which messages the client has not released. */
function unreleasedIdsChange(
  { received, clientId, user }: MqttSession,
  storage: GatewayStorage
): GatewayChange {
  return {
    space: RECEIVED_SPACE,
    key: clientId,
    account: user,
    value: received.at(storage)?.text || undefined
  }
}

class Confirmation implements PublishWaiter {
  readonly #publishing: Publishing
  readonly #id: number
  readonly #qos: QoS

  constructor(publishing: Publishing, id: number, qos: QoS) {
    this.#publishing = publishing
    this.#id = id
    this.#qos = qos
  }

  stored(): void {
    this.#publishing.stored(this.#id, this.#qos)
  }

  relocated(to: GatewayStorage): readonly GatewayChange[] {
    return this.#qos === 2 ? this.#publishing.relocated(this.#id, to) : []
  }

  rejected(rejection: StoreRejection): void {
    this.#publishing.rejected(this.#id, this.#qos, reasonOfRejection(rejection))
  }
}
