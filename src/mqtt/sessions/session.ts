import type { QoS } from 'mqtt-packet'
import { matches } from '../../client/parts.ts'
import type { GatewayEvent } from '../../protocol/index.ts'
import type { Account } from '../account.ts'
import { type Grant, type Link, Outbox } from '../delivery/outbox.ts'
import type { RetainedScans } from '../delivery/retainedScans.ts'
import type { Source } from '../delivery/source.ts'
import { joinGrants, type Subscription } from '../delivery/subscription.ts'
import type { MqttMessage } from '../packets/message.ts'
import type { ParkedState } from './parked.ts'
import { ReceivedIds } from './receivedIds.ts'
import type { SessionRecord } from './sessionRecord.ts'
import type { Will } from './will.ts'

/** Session Expiry Interval that means "never". */
export const NEVER_SECONDS = 0xffff_ffff

/** The session that a client requests in CONNECT. */
export interface SessionRequest {
  readonly clientId: string
  readonly account: Account
  readonly address: string
  readonly clean: boolean
  readonly expirySeconds: number
  readonly will: Will | null
}

/** Connection of a session's client. */
export interface SessionLink extends Link {
  /** Closes it because the client has another connection. */
  takenOver(): void
  /** PUBREC or PUBACK for a stored message. */
  confirm(id: number, qos: QoS): void
}

export interface SessionHost {
  /** See `OutboxHost`. */
  readonly offlinePositionsMax?: number
  /** Stores the session. Resolves when that is done. */
  save(session: MqttSession): Promise<void>
  /** Called when the session has capacity for messages that it missed. */
  onCapacity(session: MqttSession): void
  /** A connection of the client has begun or ended. */
  linked(session: MqttSession): void
  /** Resolves to whether the client may read a RocketMQ topic. */
  mayRead(session: MqttSession, rocketTopic: string): Promise<boolean>
  /** See `OutboxHost`. */
  readRetained(topic: string): Promise<MqttMessage | null>
}

/** A client's state, which outlives its connections if the client requests that. */
export class MqttSession {
  readonly clientId: string
  readonly #host: SessionHost
  /** User who may continue the session. */
  user = ''
  /** Address of the last connection; empty if that was to another gateway. */
  address = ''
  /** Permissions of the connected client; null while there is none. */
  account: Account | null = null
  /** Version of the stored session; empty if there is none. */
  version = ''
  /** How long it lives without a connection. */
  expirySeconds = 0
  link: SessionLink | null = null
  /** Time of the last connection's end, ms since 1970; null while connected. */
  leftMs: number | null = null
  will: Will | null = null
  readonly subscriptions = new Map<string, Subscription>()
  #received: ReceivedIds | null = null
  /** Released QoS 2 messages whose markers may still be in the log. */
  releasing = 0
  /** Memory of the topic aliases that the connected client has set. */
  aliasBytes = 0
  /** Memory of the unreleased QoS 2 messages beyond the Receive Maximum. */
  burstBytes = 0
  /** Whether there are changes that can wait until the next checkpoint. */
  isChanged: boolean = false
  /** What the next change of the stored session means for the audit trail. */
  event: GatewayEvent | undefined
  /** Whether the session has ended, or another gateway has it. */
  isOver: boolean = false
  /** Stored state that is not in effect yet. */
  restored: SessionRecord | null = null
  /** Stored state for queues that this gateway does not read yet; null if there is none. */
  parked: ParkedState<MqttSession> | null = null
  /** null until a subscription needs retained messages. */
  retained: RetainedScans | null = null
  #outbox: Outbox<MqttSession> | null = null

  constructor(clientId: string, host: SessionHost) {
    this.clientId = clientId
    this.#host = host
  }

  /** Whether the session outlives its connection. */
  get isDurable(): boolean {
    return this.expirySeconds > 0
  }

  /** QoS 2 messages that the client has not released, by packet identifier. */
  get received(): ReceivedIds {
    this.#received ??= new ReceivedIds()
    return this.#received
  }

  /** Created for the first subscription: many devices only publish. */
  get outbox(): Outbox<MqttSession> {
    if (this.#outbox === null) {
      this.#outbox = new Outbox<MqttSession>(this)
      if (this.link !== null) this.#outbox.attach(this.link)
    }
    return this.#outbox
  }

  get hasOutbox(): boolean {
    return this.#outbox !== null
  }

  /** Takes on the user and the settings of a new connection. */
  applyRequest({ account, address, expirySeconds, will }: SessionRequest): void {
    this.user = account.name
    this.address = address
    this.expirySeconds = expirySeconds
    this.will = will
  }

  attach(link: SessionLink, account: Account): void {
    this.link = link
    this.account = account
    this.leftMs = null
    this.#outbox?.attach(link)
    this.retained?.pump()
    this.#host.linked(this)
  }

  detach(nowMs: number): void {
    this.link = null
    this.account = null
    this.aliasBytes = 0
    this.leftMs = nowMs
    this.#outbox?.detach()
    this.retained?.detach()
    this.#host.linked(this)
  }

  /** Returns false if the message has to be offered again after `onCapacity`. */
  offer(source: Source<MqttSession>, offset: number, message: MqttMessage, grant: Grant): boolean {
    if (this.retained?.delays(source.queue.brokerName, message.topic)) return false
    // A page of retained messages may have omitted this one.
    const isOwed = message.retain && this.retained !== null && source.isLate(this)
    return this.outbox.offer(source, offset, message, grant, !isOwed)
  }

  grantOf(message: MqttMessage): Grant | null {
    let grant: Grant | null = null
    for (const subscription of this.subscriptions.values())
      if (subscription.share === null && matches(subscription.filter, message.topic))
        grant = joinGrants(grant, subscription)
    return grant
  }

  get offlinePositionsMax(): number | undefined {
    return this.#host.offlinePositionsMax
  }

  save(): Promise<void> | null {
    return this.isDurable ? this.#host.save(this) : null
  }

  mayRead(rocketTopic: string): Promise<boolean> {
    return this.#host.mayRead(this, rocketTopic)
  }

  readRetained(topic: string): Promise<MqttMessage | null> {
    return this.#host.readRetained(topic)
  }

  onIdle(): void {
    this.retained?.pump()
  }

  changed(): void {
    this.isChanged ||= this.isDurable
  }

  onCapacity(): void {
    this.#host.onCapacity(this)
  }
}
