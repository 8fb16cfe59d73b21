import type { IConnackPacket, IConnectPacket } from 'mqtt-packet'
import type { Account } from './account.ts'
import { Client } from './client.ts'
import type { MqttConnection } from './connection.ts'
import type { GatewayContext } from './context.ts'
import { isSupported, isTopicName, NOT_UTF8 } from './names.ts'
import { areStorable, isStorable } from './packets/message.ts'
import { Reason, returnCode } from './packets/reasons.ts'
import { type MqttSession, NEVER_SECONDS } from './sessions/session.ts'
import { willOf } from './sessions/will.ts'

const CLIENT_ID_BYTES_MAX = 1_024
const RECEIVE_MAXIMUM_DEFAULT = 65_535

/** A client that was accepted. */
export interface Connected {
  readonly session: MqttSession
  readonly client: Client
  readonly account: Account
  /**
   * Whether the client is a bridge (another server), which receives messages with their retain
   * flag.
   */
  readonly isBridge: boolean
}

/** Handles CONNECT. Resolves to null if the client was rejected. */
export function connect(
  gateway: GatewayContext,
  connection: MqttConnection,
  packet: IConnectPacket
): Promise<Connected | null> {
  const reasonString = gateway.protectedMode.rejection(connection.socket.remoteAddress)
  if (reasonString === null) return openSession(gateway, connection, packet)
  const response = connack(packet, Reason.NOT_AUTHORIZED, false)
  // Older versions have no place for a text: their operators find it in the gateway's log.
  if (packet.protocolVersion === 5) response.properties = { reasonString }
  connection.send(response)
  connection.close(null)
  return Promise.resolve(null)
}

async function openSession(
  gateway: GatewayContext,
  connection: MqttConnection,
  packet: IConnectPacket
): Promise<Connected | null> {
  const { settings, access, admission, sessions, platform } = gateway
  const { properties = {} } = packet
  const address = connection.socket.remoteAddress
  const isAssigned = packet.clientId === ''
  const clientId = isAssigned
    ? `mqtt-${platform.random.bytes(12).toString('hex')}`
    : packet.clientId
  const reject = (reason: Reason): null => {
    gateway.logger.info('A client was rejected', {
      clientId,
      address,
      reason: `0x${reason.toString(16)}`
    })
    connection.send(connack(packet, reason, false))
    connection.close(null)
    return null
  }
  if (properties.authenticationMethod !== undefined) return reject(Reason.BAD_AUTHENTICATION_METHOD)
  const lacksClientId = isAssigned && packet.protocolVersion !== 5 && packet.clean === false
  const isName = isStorable(clientId) && !clientId.includes(NOT_UTF8)
  if (lacksClientId || !isName || Buffer.byteLength(clientId) > CLIENT_ID_BYTES_MAX)
    return reject(Reason.CLIENT_ID_INVALID)
  if (properties.receiveMaximum === 0 || properties.maximumPacketSize === 0)
    return reject(Reason.PROTOCOL_ERROR)
  // The client is silent until its CONNACK, however long the brokers take.
  connection.setIdleTimeout(Number.POSITIVE_INFINITY)
  const account = await access.login(clientId, packet as User, address)
  if (account === null) return reject(Reason.BAD_USER)
  const will = willOf(packet, account.claimant)
  if (will !== null) {
    const { topic, properties } = will.publication
    if (!isTopicName(topic) || !isSupported(topic)) return reject(Reason.TOPIC_INVALID)
    if (!areStorable(properties)) return reject(Reason.MALFORMED)
    if (!(await access.mayPublishWill(will))) return reject(Reason.NOT_AUTHORIZED)
  }
  const keepAlive = keepAliveOf(packet, settings.keepAliveMaxSeconds)
  const requested = Math.min(expiryOf(packet), settings.sessionExpiryMaxSeconds)
  const expirySeconds = requested > 0 && (await access.mayPersist(account)) ? requested : 0
  const clean = packet.clean !== false
  const sessionRequest = { clientId, account, address, clean, expirySeconds, will }
  if (!(await sessions.hasCapacityFor(sessionRequest))) return reject(Reason.QUOTA_EXCEEDED)
  // The previous connection of a reconnecting client may not have timed out yet.
  const isReconnect = sessions.isConnected(clientId, account.name)
  if (admission.identify(connection, account.name, isReconnect) !== null)
    return reject(Reason.QUOTA_EXCEEDED)
  connection.quota = admission.quotaOf(account.name)
  const limits = {
    receiveMaximum: properties.receiveMaximum ?? RECEIVE_MAXIMUM_DEFAULT,
    packetBytesMax: properties.maximumPacketSize ?? Number.POSITIVE_INFINITY,
    aliasesMax: properties.topicAliasMaximum ?? 0
  }
  let connected: Connected | null = null
  const outcome = await sessions.open(sessionRequest, (session, isPresent) => {
    const client = new Client(connection, limits, platform.clock)
    const response = connack(packet, Reason.SUCCESS, isPresent)
    if (packet.protocolVersion === 5)
      response.properties = {
        receiveMaximum: settings.receiveMaximum,
        maximumPacketSize: settings.packetBytesMax,
        topicAliasMaximum: settings.topicAliasMaximum,
        ...(isAssigned ? { assignedClientIdentifier: clientId } : {}),
        ...(keepAlive === packet.keepalive ? {} : { serverKeepAlive: keepAlive }),
        ...(expirySeconds === expiryOf(packet) ? {} : { sessionExpiryInterval: expirySeconds })
      }
    connection.send(response)
    // The packet's type leaves it out.
    connected = { session, client, account, isBridge: 'bridgeMode' in packet }
    return client
  })
  if (outcome !== Reason.SUCCESS) return reject(outcome)
  connection.setIdleTimeout(keepAlive === 0 ? Number.POSITIVE_INFINITY : keepAlive * 1_500)
  return connected
}

type User = Parameters<GatewayContext['access']['login']>[1]

/**
 * MQTT 5 clients can be assigned a shorter keep alive. Older clients get the one that they request.
 */
function keepAliveOf({ protocolVersion, keepalive = 0 }: IConnectPacket, max: number): number {
  if (protocolVersion !== 5 || max === 0) return keepalive
  return keepalive === 0 ? max : Math.min(keepalive, max)
}

/** Returns the requested expiry. MQTT 3.1.1 has no expiry, only persistent and clean sessions. */
function expiryOf({ protocolVersion, clean, properties }: IConnectPacket): number {
  if (protocolVersion === 5) return properties?.sessionExpiryInterval ?? 0
  return clean === false ? NEVER_SECONDS : 0
}

function connack(packet: IConnectPacket, reason: Reason, sessionPresent: boolean): IConnackPacket {
  return packet.protocolVersion === 5
    ? { cmd: 'connack', reasonCode: reason, sessionPresent }
    : { cmd: 'connack', returnCode: returnCode(reason), sessionPresent }
}
