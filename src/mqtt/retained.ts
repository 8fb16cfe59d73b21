import { decodeProperties, type GatewayChange, retainedSpace } from '../protocol/index.ts'
import { LevelTree } from './delivery/levelTree.ts'
import { type MqttMessage, readMessage } from './packets/message.ts'

/** Form of a retained message in the log, besides the message in its queue. */
interface StoredRetained {
  readonly bornTimestamp: number
  /** Encoded, as in the queue. */
  readonly properties: string
  /** Base64. */
  readonly body: string
}

/** Returns the change that keeps a message for later subscribers; an empty one removes it. */
export function retainedChange(
  topic: string,
  rocketTopic: string,
  message: { bornTimestamp: number; properties: Buffer; body: Buffer; account: string }
): GatewayChange {
  const { bornTimestamp, properties, body, account } = message
  const stored: StoredRetained = {
    bornTimestamp,
    properties: properties.toString('utf8'),
    body: body.toString('base64')
  }
  const value = body.length === 0 ? undefined : `${bornTimestamp} ${JSON.stringify(stored)}`
  return { space: retainedSpace(rocketTopic), key: topic, value, account }
}

/** Retained messages of a RocketMQ topic, up to date as long as its queues are read. */
export class Retained {
  readonly #rocketTopic: string
  readonly #messages = new LevelTree<MqttMessage>()
  /** Times at which messages expire, by MQTT topic. */
  readonly #expiring = new Map<string, number>()

  constructor(rocketTopic: string) {
    this.#rocketTopic = rocketTopic
  }

  /**
   * Keeps a stored message, unless a newer one is known: when a topic gets a further broker group,
   * a later message may be stored in another group than an earlier one.
   */
  load(value: string): void {
    const stored = JSON.parse(value.slice(value.indexOf(' ') + 1)) as StoredRetained
    const message = readMessage({
      topic: this.#rocketTopic,
      body: Buffer.from(stored.body, 'base64'),
      bornTimestamp: stored.bornTimestamp,
      properties: decodeProperties(Buffer.from(stored.properties))
    })
    if ((this.get(message.topic)?.bornMs ?? 0) <= message.bornMs) this.put(message)
  }

  /** Keeps a message that was published as a retained one. */
  put(message: MqttMessage): void {
    message.detach?.()
    const { topic, payload, expiresMs } = message
    if (payload.length === 0) this.#delete(topic)
    else {
      this.#messages.set(topic, message)
      if (expiresMs === null) this.#expiring.delete(topic)
      else this.#expiring.set(topic, expiresMs)
    }
  }

  get(topic: string): MqttMessage | undefined {
    return this.#messages.get(topic)
  }

  find(filter: string, visit: (message: MqttMessage) => void): void {
    this.#messages.matchFilter(filter, visit)
  }

  /** Removes the messages that have expired, and returns them. */
  takeExpired(nowMs: number): readonly MqttMessage[] {
    const expired: MqttMessage[] = []
    for (const [topic, expiresMs] of this.#expiring) {
      if (expiresMs > nowMs) continue
      const message = this.get(topic)
      if (message !== undefined) expired.push(message)
      this.#delete(topic)
    }
    return expired
  }

  #delete(topic: string): void {
    this.#messages.delete(topic)
    this.#expiring.delete(topic)
  }
}
