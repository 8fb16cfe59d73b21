import type { IDisconnectPacket, Packet } from 'mqtt-packet'
import { encodeHost } from '../protocol/index.ts'
import { isAllowedPacket } from './access.ts'
import { type Connected, connect } from './connecting.ts'
import type { MqttConnection, PacketHandler } from './connection.ts'
import type { GatewayContext } from './context.ts'
import { Reason } from './packets/reasons.ts'
import { Publishing } from './publishing.ts'
import { subscribe, unsubscribe } from './subscribing.ts'

/** Handles the packets of a client in the order that MQTT prescribes. */
export class ProtocolHandler implements PacketHandler {
  readonly #gateway: GatewayContext
  readonly #connection: MqttConnection
  readonly #closed: (connection: MqttConnection) => void
  #connected: Connected | null = null
  #publishing: Publishing | null = null
  #hasBegun: boolean = false
  #unwatch: (() => void) | null = null

  constructor(
    gateway: GatewayContext,
    connection: MqttConnection,
    closed: (connection: MqttConnection) => void
  ) {
    this.#gateway = gateway
    this.#connection = connection
    this.#closed = closed
  }

  handle(packet: Packet): void | Promise<void> {
    const connected = this.#connected
    if (connected === null || packet.cmd === 'connect') return this.#connect(packet)
    const { outbox } = connected.session
    const { messageId = 0 } = packet
    if (!isAllowedPacket(packet.cmd)) return this.#connection.close(Reason.PROTOCOL_ERROR)
    switch (packet.cmd) {
      case 'publish':
        return this.#publisher(connected).publish(packet)
      case 'pubrel':
        this.#publisher(connected).release(messageId)
        return undefined
      case 'puback':
        outbox.acknowledged(messageId)
        return undefined
      case 'pubcomp':
        outbox.completed(messageId)
        return undefined
      case 'pubrec':
        if ((packet.reasonCode ?? 0) >= Reason.UNSPECIFIED) outbox.acknowledged(messageId)
        else if (!outbox.received(messageId))
          connected.client.release(messageId, Reason.ID_NOT_FOUND)
        return undefined
      case 'subscribe':
        return subscribe(this.#gateway, this.#connection, connected, packet)
      case 'unsubscribe':
        return unsubscribe(this.#gateway, this.#connection, connected, packet)
      case 'pingreq':
        this.#connection.send({ cmd: 'pingresp' })
        return undefined
      case 'disconnect':
        this.#disconnect(connected, packet)
        return undefined
      default:
        this.#connection.close(Reason.PROTOCOL_ERROR)
        return undefined
    }
  }

  async #connect(packet: Packet): Promise<void> {
    if (packet.cmd !== 'connect' || this.#hasBegun) {
      this.#connection.close(Reason.PROTOCOL_ERROR)
      return
    }
    this.#hasBegun = true
    const connected = await connect(this.#gateway, this.#connection, packet)
    this.#connected = connected
    // The client disconnected before it was accepted.
    if (this.#connection.isClosed) this.ended()
    else if (connected !== null)
      this.#unwatch = this.#gateway.access.watch(connected.session, connected.account, () => {
        this.#gateway.logger.info('Connection closed: its user lost a permission', {
          user: connected.account.name,
          clientId: connected.session.clientId
        })
        this.#connection.close(Reason.NOT_AUTHORIZED)
      })
  }

  #publisher(connected: Connected): Publishing {
    if (this.#publishing === null) {
      const { remoteAddress, remotePort } = this.#connection.socket
      const host = encodeHost(remoteAddress, remotePort)
      this.#publishing = new Publishing(this.#gateway, this.#connection, connected, host)
    }
    return this.#publishing
  }

  #disconnect(connected: Connected, { reasonCode = 0, properties }: IDisconnectPacket): void {
    const { session, client } = connected
    const requested = properties?.sessionExpiryInterval
    const { sessionExpiryMaxSeconds } = this.#gateway.settings
    const expirySeconds = requested && Math.min(requested, sessionExpiryMaxSeconds)
    // A session that ends with its connection cannot be kept after all (MQTT 3.14.2.2.2).
    if (expirySeconds !== undefined && expirySeconds > 0 && !session.isDurable) {
      this.#connection.close(Reason.PROTOCOL_ERROR)
      return
    }
    // Only a normal disconnection discards the will (MQTT-3.1.2-8).
    const isGraceful = reasonCode === Reason.SUCCESS
    this.#gateway.sessions.disconnected(session, client, isGraceful, expirySeconds)
    this.#connection.close(null)
  }

  drained(): void {
    this.#connected?.session.outbox.pump()
  }

  ended(): void {
    this.#unwatch?.()
    const connected = this.#connected
    if (connected !== null)
      this.#gateway.sessions.disconnected(connected.session, connected.client, false)
  }

  closed(): void {
    this.ended()
    this.#closed(this.#connection)
  }
}
