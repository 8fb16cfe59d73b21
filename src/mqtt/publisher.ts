import type { IPublishPacket } from 'mqtt-packet'
import type { Backend } from '../client/parts.ts'
import type {
  GatewayStorage,
  GatewayStorages,
  LocatedMessage,
  StoreWaiter
} from '../gateway/index.ts'
import { BoundedMap } from '../platform/index.ts'
import { type GatewayChange, retainedSpace } from '../protocol/index.ts'
import { rocketTopicOf, spreadOf } from './names.ts'
import { storedProperties } from './packets/message.ts'
import { retainedChange } from './retained.ts'

/** A PUBLISH packet with its full topic, or a will. */
export type Publication = Pick<
  IPublishPacket,
  'topic' | 'payload' | 'qos' | 'retain' | 'properties'
>

/** Client that publishes. */
export interface Origin {
  readonly clientId: string
  /** Its address, see `encodeHost`. */
  readonly host: Buffer
  /** Its user, whose quotas apply; empty without access control. */
  readonly account: string
  /** See `RecentTopics.next`. */
  after?: string
}

/** An MQTT topic as the brokers know it. */
export interface Destination {
  readonly rocketTopic: string
  /** Chooses broker group and queue; not negative. */
  readonly hash: number
}

export function destinationOf(topic: string): Destination {
  return { rocketTopic: rocketTopicOf(topic), hash: spreadOf(topic) }
}

export interface PublishWaiter extends StoreWaiter {
  /** See `LocatedMessage.relocated`. */
  relocated(to: GatewayStorage): readonly GatewayChange[]
}

export interface PublisherHost {
  readonly backend: Backend
  readonly storages: GatewayStorages
  /** Called when a message may have created its RocketMQ topic. */
  created(rocketTopic: string): void
}

/** Maximum number of topics that are remembered as missing. */
const MISSING_MAX = 10_000

/** Stores messages in RocketMQ topics. */
export class Publisher {
  readonly #host: PublisherHost
  /** RocketMQ topics that did not exist when a client published to them. */
  readonly #missing = new BoundedMap<string, true>(MISSING_MAX)

  constructor(host: PublisherHost) {
    this.#host = host
  }

  /** Returns null if the topic's route is known, else a promise that resolves when it is. */
  prepare({ rocketTopic }: Destination): Promise<void> | null {
    const { routes } = this.#host.backend
    if (routes.known(rocketTopic) !== null || this.#missing.has(rocketTopic)) return null
    return routes.get(rocketTopic).then(route => {
      if (route === null) this.#missing.set(rocketTopic, true)
    })
  }

  /** Stores a message. `changes` are applied atomically with it. */
  publish(
    publication: Publication,
    destination: Destination,
    origin: Origin,
    changes: readonly GatewayChange[],
    waiter: PublishWaiter | null
  ): void {
    const { topic, payload } = publication
    const { rocketTopic, hash } = destination
    const { storage, spread } = this.#host.storages.locate(rocketTopic, hash)
    const message: LocatedMessage = {
      topic: rocketTopic,
      spread,
      bornTimestamp: Math.round(this.#host.backend.platform.clock.wallMs()),
      bornHost: origin.host,
      properties: storedProperties(topic, rocketTopic, origin, publication),
      body: typeof payload === 'string' ? Buffer.from(payload) : payload,
      account: origin.account,
      hash,
      relocated:
        publication.retain || publication.qos === 2
          ? to => this.#withRetained(publication, message, to, waiter?.relocated(to) ?? [])
          : undefined
    }
    const all = this.#withRetained(publication, message, storage, changes)
    const isMissing = this.#missing.has(rocketTopic)
    storage.send(message, all, isMissing ? this.#creationWaiter(rocketTopic, waiter) : waiter)
  }

  /** Adds the change that retains a message in `storage`, if it is to be retained. */
  #withRetained(
    { topic, retain }: Publication,
    message: LocatedMessage,
    storage: GatewayStorage,
    changes: readonly GatewayChange[]
  ): readonly GatewayChange[] {
    if (!retain) return changes
    // The previous retained message may be on another broker group, from before the topic's groups
    // changed.
    for (const other of this.#host.storages.hosting(message.topic))
      if (other !== storage)
        other.remove(retainedSpace(message.topic), topic, message.account, message.bornTimestamp)
    return [...changes, retainedChange(topic, message.topic, message)]
  }

  /** Returns a waiter that also reports the topic which its message has created. */
  #creationWaiter(rocketTopic: string, waiter: StoreWaiter | null): StoreWaiter {
    return {
      stored: () => {
        this.#created(rocketTopic)
        waiter?.stored()
      },
      rejected: rejection => waiter?.rejected(rejection)
    }
  }

  /** Records that the topic now exists. */
  #created(rocketTopic: string): void {
    if (!this.#missing.delete(rocketTopic)) return
    this.#host.backend.routes.refreshSoon(rocketTopic)
    this.#host.created(rocketTopic)
  }
}
