import type { Duplex } from 'node:stream'
import {
  generate,
  type IConnackPacket,
  type IConnectPacket,
  type IPublishPacket,
  type ISubscription,
  type Packet,
  parser
} from 'mqtt-packet'
import type { Test } from 'tap'
import { MqttGateway, parseMqttSettings } from '../../src/mqtt/index.ts'
import { rocketTopicOf } from '../../src/mqtt/names.ts'
import { createRealPlatform, silentLogger, TLS_DEFAULTS } from '../../src/platform/index.ts'
import {
  followsChecklist,
  gatewayAccount,
  gatewaysOfTeam,
  provideTopic,
  TEAM
} from '../helpers/checklist.ts'
import { platform as real, TIMEOUT_MS } from '../helpers/platform.ts'
import { connectTo } from '../helpers/rawPeer.ts'

/** A gateway in this process; stopped with the test. `more`: of its file. */
export async function startGateway(
  t: Pick<Test, 'teardown'>,
  nameServers: string,
  more: Record<string, string | number> = {},
  platform = real,
  logger = silentLogger
): Promise<MqttGateway> {
  const given = { mqttPort: 0, mqttTlsPort: 0, mqttWebSocketPort: 0, ...gatewayAccount, ...more }
  const text = Object.entries(given).map(([key, value]) => `${key}=${value}`)
  const gateway = new MqttGateway({
    nameServers,
    settings: parseMqttSettings(text.join('\n')).settings,
    platform,
    secure: createRealPlatform({ ...TLS_DEFAULTS, mode: 'enforcing' }).network,
    tls: TLS_DEFAULTS,
    logger
  })
  t.teardown(() => gateway.stop())
  await gateway.start()
  if (followsChecklist && !('accessKey' in more)) gatewaysOfTeam.set(gateway.port, nameServers)
  return gateway
}

/** Speaks MQTT packet by packet, and acknowledges nothing by itself. */
export class MqttClient {
  readonly packets: Packet[] = []
  readonly #socket: Duplex
  readonly #version: 4 | 5
  /** 0 for an open connection. */
  readonly #port: number
  #waiting: (() => void)[] = []
  #id = 0
  closed: boolean = false

  /** `way`: port on this machine, or an open connection. */
  constructor(t: Pick<Test, 'teardown'>, way: number | Duplex, version: 4 | 5 = 5) {
    this.#version = version
    this.#port = typeof way === 'number' ? way : 0
    this.#socket = typeof way === 'number' ? connectTo(way) : way
    t.teardown(() => this.#socket.destroy())
    const reader = parser({ protocolVersion: version })
    reader.on('packet', packet => {
      this.packets.push(packet)
      this.#wake()
    })
    this.#socket.on('data', chunk => reader.parse(chunk))
    this.#socket.on('error', () => {})
    this.#socket.on('close', () => {
      this.closed = true
      this.#wake()
    })
  }

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const each of waiting) each()
  }

  send(packet: Packet): void {
    this.#socket.write(generate(packet, { protocolVersion: this.#version }))
  }

  write(bytes: Buffer): void {
    this.#socket.write(bytes)
  }

  /** Ends the connection as a network would, without DISCONNECT. */
  drop(): void {
    this.#socket.destroy()
  }

  /** Removes and returns the first packet of a kind. Rejects if the connection ends, or after a time limit. */
  async next<Cmd extends Packet['cmd']>(cmd: Cmd): Promise<Extract<Packet, { cmd: Cmd }>> {
    const endMs = performance.now() + TIMEOUT_MS
    for (;;) {
      const at = this.packets.findIndex(packet => packet.cmd === cmd)
      if (at >= 0) return this.packets.splice(at, 1)[0] as Extract<Packet, { cmd: Cmd }>
      if (this.closed) throw new Error(`the connection ended without ${cmd}`)
      if (performance.now() > endMs) throw new Error(`no ${cmd} within ${TIMEOUT_MS} ms`)
      await new Promise<void>(resolve => {
        const timer = setTimeout(resolve, 1_000)
        this.#waiting.push(() => {
          clearTimeout(timer)
          resolve()
        })
      })
    }
  }

  /** Resolves when the server has closed the connection. */
  async ended(): Promise<void> {
    while (!this.closed) await new Promise<void>(resolve => this.#waiting.push(resolve))
  }

  async connect(given: Partial<IConnectPacket> = {}): Promise<IConnackPacket> {
    const isTeam = followsChecklist && (this.#port === 0 || gatewaysOfTeam.has(this.#port))
    const more = isTeam ? { ...TEAM, password: Buffer.from(TEAM.password), ...given } : given
    if (isTeam && more.will) await provideTopic(this.#port, rocketTopicOf(more.will.topic))
    const { clientId = 'device' } = more
    const protocolVersion = this.#version
    this.send({ cmd: 'connect', clientId, protocolVersion, clean: true, keepalive: 60, ...more })
    return this.next('connack')
  }

  /** Resolves to the granted QoS or reason of each. */
  async subscribe(
    ...subscriptions: (string | (Partial<ISubscription> & { topic: string }))[]
  ): Promise<readonly unknown[]> {
    this.send({
      cmd: 'subscribe',
      messageId: ++this.#id,
      subscriptions: subscriptions.map(each => ({
        qos: 1,
        nl: false,
        rap: false,
        rh: 0,
        ...(typeof each === 'string' ? { topic: each } : each)
      }))
    })
    return (await this.next('suback')).granted
  }

  /** Sends a message and waits until it is stored. */
  async publish(
    topic: string,
    payload: string | Buffer,
    more: Partial<IPublishPacket> = {}
  ): Promise<Packet> {
    const messageId = ++this.#id
    if (followsChecklist) await provideTopic(this.#port, rocketTopicOf(topic))
    const { qos = 1 } = more
    this.send({
      cmd: 'publish',
      topic,
      payload,
      dup: false,
      retain: false,
      ...more,
      qos,
      messageId: more.messageId ?? messageId
    })
    return qos === 2 ? this.next('pubrec') : this.next('puback')
  }

  /** Receives a message and acknowledges it if it has QoS 1. */
  async message(): Promise<IPublishPacket & { text: string }> {
    const packet = await this.next('publish')
    if (packet.qos === 1) this.send({ cmd: 'puback', messageId: packet.messageId ?? 0 })
    return { ...packet, text: String(packet.payload) }
  }
}
