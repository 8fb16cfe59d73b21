import { ITSELF, matches } from '../client/parts.ts'
import type { GatewayStorages } from '../gateway/index.ts'
import {
  decodeProperties,
  type GatewayChange,
  type GatewayValues,
  retainedSpace
} from '../protocol/index.ts'
import { isTopicName, spreadOf } from './names.ts'
import { DecodedMessage, type MqttMessage, Name } from './packets/message.ts'

/** Size of the retained messages that are read for a subscriber at first, and later, bytes. */
export const PAGE_BYTES = 16 * 1024
const LATER_PAGE_BYTES = 128 * 1024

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

/** Reads the retained messages of a RocketMQ topic from the brokers. It keeps none of them. */
export class Retained {
  readonly rocketTopic: string
  /** Broker groups that may have some. Up to date as long as the topic's queues are read. */
  groups: string[] = []
  readonly #space: string
  readonly #storages: GatewayStorages
  /** The time before which no message expires, by broker group; ms since 1970. */
  readonly #expiryMs = new Map<string, number>()
  /** Lets the subscribers that read a large message at the same time share its body. */
  #decoded: WeakRef<{ readonly value: string; readonly message: MqttMessage }> | null = null

  constructor(rocketTopic: string, storages: GatewayStorages) {
    this.rocketTopic = rocketTopic
    this.#space = retainedSpace(rocketTopic)
    this.#storages = storages
  }

  /** Queries whether a broker group has any, so that other subscriptions need no request. */
  async open(brokerName: string): Promise<void> {
    const query = { space: this.#space, pageBytes: 1 }
    const { values } = await this.#storages.of(brokerName).readPage(this.rocketTopic, query)
    this.#expiresAt(brokerName, null)
    if (values.length > 0) this.published(brokerName, 0)
  }

  /** Drops a broker group that is gone. Its drain may have copied messages to any other. */
  removeGroup(brokerName: string): void {
    this.#expiryMs.delete(brokerName)
    if (!this.groups.includes(brokerName)) return
    this.groups = []
    for (const name of this.#expiryMs.keys()) this.published(name, 0)
  }

  knows(brokerName: string): boolean {
    return this.#expiryMs.has(brokerName)
  }

  /** Records that a broker group has stored one. `expiresMs`: as in `MqttMessage`. */
  published(brokerName: string, expiresMs: number | null): void {
    if (!this.groups.includes(brokerName)) this.groups.push(brokerName)
    this.#expiresAt(brokerName, expiresMs)
  }

  /** Resolves to the message of an MQTT topic; null if there is none. */
  async get(topic: string): Promise<MqttMessage | null> {
    const { groups } = this
    const values = await Promise.all(groups.map(name => this.#read(name, topic)))
    if (groups !== this.groups) return await this.get(topic)
    const [newest] = values.sort((a, b) => bornMsOf(b) - bornMsOf(a))
    return newest === undefined ? null : this.decode(newest)
  }

  /** Resolves to a page of a broker group's values for a filter; see `GatewayStorage.readPage`. */
  async find(
    brokerName: string,
    filter: string,
    after: string | undefined
  ): Promise<Pick<GatewayValues, 'values' | 'last'>> {
    const { values, last } = await this.#readPage(brokerName, filter, after)
    const found = values.filter(({ key }) => matches(filter, key))
    if (this.groups.length === 1) return { values: found, last }
    // When a topic gets a further broker group, a later message may be stored in another one.
    const isOutdated = await Promise.all(
      found.map(async ({ key, value }) => {
        const current = this.#storages.locate(this.rocketTopic, spreadOf(key)).storage.brokerName
        return current !== brokerName && bornMsOf(await this.#read(current, key)) > bornMsOf(value)
      })
    )
    return { values: found.filter((_, at) => !isOutdated[at]), last }
  }

  decode(value: string): MqttMessage {
    const known = this.#decoded?.deref()
    if (known?.value === value) return known.message
    const stored = JSON.parse(value.slice(value.indexOf(' ') + 1)) as StoredRetained
    const decoded = new DecodedMessage({
      topic: this.rocketTopic,
      body: Buffer.from(stored.body, 'base64'),
      bornTimestamp: stored.bornTimestamp,
      properties: decodeProperties(Buffer.from(stored.properties))
    })
    const message = Object.assign(decoded, { storeSizeBytes: value.length })
    if (value.length > PAGE_BYTES) this.#decoded = new WeakRef({ value, message })
    return message
  }

  /** Removes the messages of a broker group that have expired. Reads nothing if none can have. */
  async removeExpired(brokerName: string, nowMs: number): Promise<void> {
    if (!this.knows(brokerName) || this.#expiryMs.get(brokerName)! > nowMs) return
    this.#expiryMs.set(brokerName, Number.POSITIVE_INFINITY)
    const storage = this.#storages.of(brokerName)
    const space = this.#space
    for await (const values of storage.pages(space)) {
      const removals: Promise<unknown>[] = []
      for (const { key, value } of values) {
        if (!value.includes(Name.expirySeconds)) continue
        const { expiresMs, bornMs } = this.decode(value)
        if (expiresMs === null || expiresMs > nowMs) this.#expiresAt(brokerName, expiresMs)
        else removals.push(storage.change({ space, key, account: ITSELF, version: String(bornMs) }))
      }
      await Promise.all(removals)
    }
  }

  async #readPage(
    brokerName: string,
    filter: string,
    after: string | undefined
  ): Promise<Pick<GatewayValues, 'values' | 'last'>> {
    if (!isTopicName(filter)) {
      const pageBytes = after === undefined ? PAGE_BYTES : LATER_PAGE_BYTES
      const query = { space: this.#space, filter, after, pageBytes }
      return await this.#storages.of(brokerName).readPage(this.rocketTopic, query)
    }
    // Reads of single keys share their requests.
    const value = after === undefined ? await this.#read(brokerName, filter) : undefined
    return { values: value === undefined ? [] : [{ key: filter, value }], last: undefined }
  }

  #read(brokerName: string, topic: string): Promise<string | undefined> {
    return this.#storages.of(brokerName).read(this.#space, topic)
  }

  #expiresAt(brokerName: string, timeMs: number | null): void {
    const known = this.#expiryMs.get(brokerName) ?? Number.POSITIVE_INFINITY
    this.#expiryMs.set(brokerName, timeMs !== null && timeMs < known ? timeMs : known)
  }
}

function bornMsOf(value = '0'): number {
  return Number.parseInt(value, 10)
}
