import type { QoS } from 'mqtt-packet'
import { rocketTopicOf } from '../names.ts'
import type { MqttMessage } from '../packets/message.ts'
import type { BacklogCache } from './backlogCache.ts'
import type { Source } from './source.ts'

/** Maximum number of packet identifiers in use, whatever the client allows. */
const WINDOW_MAX = 1_000
const ID_MAX = 65_535
/** Packet identifiers after which the Map of messages in flight is replaced. */
const RENEW_IDS = 2_048
/** Maximum number of backlog positions. Further messages are read from the queue again later. */
const BACKLOG_MAX = 256
/** The same limit for a connected client, which needs them soon. */
const CONNECTED_BACKLOG_MAX = 1_024
/** Size of the window, and of the backlog, that a client gets even if memory is short. */
const POSITIONS_MIN = 16
/** Maximum number of messages that are read again together. */
const FETCHED_MAX = 32
/** Bytes of messages that are read together, or wait together for the session to be stored. */
const BATCH_BYTES = 256 * 1024

/** Options of a client's subscriptions for a message. */
export interface Grant {
  readonly qos: QoS
  readonly retainAsPublished: boolean
  readonly identifiers: readonly number[]
}

/** A message on its way to a client with QoS 1 or 2. */
export interface Delivery<Reader> {
  /** Queue and offset of the message; null for a retained message. */
  readonly source: Source<Reader> | null
  readonly offset: number
  /** MQTT topic of a retained message. */
  readonly topic?: string | undefined
  /** null to read it again. */
  message: MqttMessage | null
  /**
   * Whether the present connection may read `message`. Permissions can change between connections.
   */
  isAllowed?: boolean
  /** Null to derive it from the subscriptions. */
  grant: Grant | null
  qos: QoS
  /** Whether the client has confirmed a QoS 2 message (PUBREC). */
  isReceived: boolean
  /** Packet identifier with which another gateway has sent it, see `Outbox.reserve`. */
  readonly id?: number
  /**
   * Called once for a message of a shared subscription, with whether the client acknowledged it. If
   * not, it is redelivered to another client.
   */
  readonly settled?: (isAcknowledged: boolean) => void
}

/** Connection of the client. */
export interface Link {
  /** Receive Maximum of MQTT 5. */
  readonly receiveMaximum: number
  /** Whether the client reads more slowly than messages are sent to it. */
  readonly isBackpressured: boolean
  readonly cache?: BacklogCache
  /** Returns whether there is memory to send a message. If not, `pump` follows. */
  hasMemory?(bytes: number, payload?: Buffer): boolean
  /** Sends a message. Returns false if it has expired or is too large for the client. */
  publish(
    message: MqttMessage,
    how: { grant: Grant; qos: QoS; id: number; dup: boolean; retain: boolean }
  ): boolean
  release(id: number): void
}

export interface OutboxHost {
  /**
   * A lower limit than `BACKLOG_MAX` while the client is offline, because many sessions share the
   * memory.
   */
  readonly offlinePositionsMax?: number | undefined
  /** null if the client has no subscription for the message any more. */
  grantOf(message: MqttMessage): Grant | null
  /** Resolves when the state of QoS 2 messages is stored; null if it need not be. */
  save(): Promise<void> | null
  /** Resolves to whether the client may read a RocketMQ topic. */
  mayRead(rocketTopic: string): Promise<boolean>
  /** Resolves to the retained message of an MQTT topic; null if there is none. */
  readRetained(topic: string): Promise<MqttMessage | null>
  /** Called when `acceptsRetained` may have become true. */
  onIdle?(): void
  /** Called when something was acknowledged. */
  changed(): void
  /** Called when there is capacity again after `offer` returned false. */
  onCapacity(): void
}

/** The messages for one client: those in flight, and the positions of the following ones. */
export class Outbox<Reader> {
  readonly #host: OutboxHost
  inFlight = new Map<number, Delivery<Reader>>()
  backlog: Delivery<Reader>[] = []
  /**
   * Resolves when the last message that waits for its session to be stored is sent; null if none
   * does.
   */
  #deferred: Promise<void> | null = null
  #link: Link | null = null
  #lastId = 0
  /** Bytes of the messages that `#deferred` waits for. */
  #deferredBytes = 0
  /** Size of the last message that was not sent at once, which predicts the next ones. */
  #lastBytes = 0
  /** Continues a retransmission that waits for the client to read or to acknowledge. */
  #onWritable: (() => void) | null = null
  #reserved: Set<number> | null = null
  #isPumping: boolean = false
  #wasFull: boolean = false
  /** Positions that the link's cache counts, in steps of `POSITIONS_MIN`. */
  #countedSteps = 0

  constructor(host: OutboxHost) {
    this.#host = host
  }

  /**
   * Accepts a message from a queue. Returns false if the backlog is full. With QoS 0, a slow client
   * misses it if `mayDrop`.
   */
  offer(
    source: Source<Reader>,
    offset: number,
    message: MqttMessage,
    grant: Grant,
    mayDrop = true
  ): boolean {
    const qos = Math.min(message.qos, grant.qos) as QoS
    const link = this.#link
    if (
      qos === 0 &&
      (link === null || (this.#isIdle && (link.isBackpressured ? mayDrop : this.#fits(message))))
    ) {
      if (link?.isBackpressured === false) this.#publish(link, message, grant, 0, false, false)
      return true
    }
    const backlogMax =
      link === null
        ? Math.min(BACKLOG_MAX, this.#host.offlinePositionsMax ?? BACKLOG_MAX)
        : CONNECTED_BACKLOG_MAX
    if (this.backlog.length >= backlogMax || this.#lacksMemory(this.backlog.length)) {
      this.#wasFull = true
      return false
    }
    const isHeld = link !== null
    const delivery = {
      source,
      offset,
      message: isHeld ? message : null,
      isAllowed: isHeld,
      grant: isHeld ? grant : null,
      qos,
      isReceived: false
    }
    this.#enqueue(delivery)
    return true
  }

  /** Returns whether a window or backlog of this size must not grow. */
  #lacksMemory(size: number): boolean {
    return size >= POSITIONS_MIN && this.#link?.cache?.admitsPositions === false
  }

  #countPositions(): void {
    const steps = Math.floor((this.backlog.length + this.inFlight.size) / POSITIONS_MIN)
    if (steps === this.#countedSteps) return
    this.#countedSteps = steps
    this.#link?.cache?.setPositions(steps * POSITIONS_MIN)
  }

  /** Keeps a waiting message in memory if it fits, and otherwise only its position. */
  #cache(delivery: Delivery<Reader>): void {
    const { message } = delivery
    if (message === null) return
    if (this.#link?.cache?.add(message) !== false) {
      this.#lastBytes = message.storeSizeBytes ?? 0
      message.detach?.()
      return
    }
    this.#lastBytes = BATCH_BYTES
    delivery.message = null
    delivery.isAllowed = false
  }

  /** Returns whether there is memory to send a message of this size now. */
  hasMemory(bytes: number): boolean {
    return this.#link?.hasMemory?.(bytes) !== false
  }

  #fits(message: MqttMessage): boolean {
    return this.#link?.hasMemory?.(message.payload.length, message.payload) !== false
  }

  /** Whether a message can be sent now without overtaking another. */
  get #isIdle(): boolean {
    return this.backlog.length === 0 && !this.#isPumping && this.#deferred === null
  }

  /**
   * Reserves a packet identifier for a message that is retransmitted later, when its queue is read.
   */
  reserve(id: number): void {
    this.#reserved ??= new Set()
    this.#reserved.add(id)
  }

  #enqueue(delivery: Delivery<Reader>): void {
    this.backlog.push(delivery)
    this.pump()
    if (this.backlog.at(-1) === delivery) this.#cache(delivery)
  }

  /** Number of messages that could be sent immediately. */
  get capacity(): number {
    if (this.backlog.length > 0 || this.#isPumping) return 0
    return Math.max(0, this.#window)
  }

  /**
   * Sends a message of a shared subscription, with QoS 1 at most. Returns false if the client
   * cannot take it now.
   */
  offerShared(
    message: MqttMessage,
    grant: Grant,
    settled: (isAcknowledged: boolean) => void
  ): boolean {
    const link = this.#link
    if (link === null || this.capacity === 0) return false
    const qos = message.qos === 0 || grant.qos === 0 ? 0 : 1
    const id = qos === 0 ? 0 : this.#newId()
    const retain = grant.retainAsPublished && message.retain
    const isSent = link.publish(message, { grant, qos, id, dup: false, retain })
    const delivery = {
      source: null,
      offset: 0,
      message: null,
      grant,
      qos,
      isReceived: false,
      settled
    }
    if (isSent && qos === 1) this.inFlight.set(id, delivery as Delivery<Reader>)
    else settled(true)
    return true
  }

  /** Whether all earlier messages are sent, so that a page of retained ones may follow. */
  get acceptsRetained(): boolean {
    return this.#isIdle && this.#link?.isBackpressured === false
  }

  /** Accepts a retained message for a new subscription. */
  offerRetained(message: MqttMessage, grant: Grant): void {
    const qos = Math.min(message.qos, grant.qos) as QoS
    const link = this.#link
    if (qos === 0 && (link === null || (this.acceptsRetained && this.#fits(message)))) {
      if (link !== null) this.#publish(link, message, grant, 0, false, true)
      return
    }
    const isAllowed = link !== null
    const held = { topic: message.topic, message: isAllowed ? message : null, isAllowed }
    this.#enqueue({ source: null, offset: 0, ...held, grant, qos, isReceived: false })
  }

  /** Retransmits the unacknowledged messages, then continues. */
  attach(link: Link): void {
    this.#link = link
    this.#countedSteps = 0
    this.#countPositions()
    void this.#retransmit(link)
  }

  detach(): void {
    this.#link = null
    this.#onWritable?.()
    // Messages of QoS 0 are for this connection only.
    this.backlog = this.backlog.filter(({ qos }) => qos > 0)
    // The next connection may have different permissions, so the messages are read again.
    for (const delivery of [...this.backlog, ...this.inFlight.values()]) {
      delivery.isAllowed = false
      delivery.message = null
    }
    for (const [id, { settled }] of this.inFlight) {
      if (settled === undefined) continue
      this.inFlight.delete(id)
      settled(false)
    }
  }

  /** PUBACK, or a PUBREC with an error. Returns false for an unknown identifier. */
  acknowledged(id: number): boolean {
    const delivery = this.inFlight.get(id)
    if (delivery === undefined) return false
    this.inFlight.delete(id)
    delivery.settled?.(true)
    this.#host.changed()
    this.pump()
    return true
  }

  /**
   * PUBCOMP. It counts only after a PUBREC: the response to a repeated PUBREL may arrive when its
   * identifier belongs to a new message.
   */
  completed(id: number): void {
    if (this.inFlight.get(id)?.isReceived === true) this.acknowledged(id)
  }

  /** PUBREC. Returns false for an unknown identifier. */
  received(id: number): boolean {
    const delivery = this.inFlight.get(id)
    if (delivery === undefined) return false
    delivery.isReceived = true
    delivery.message = null
    const saved = this.#host.save()
    if (saved === null) this.#link?.release(id)
    else void saved.then(() => this.#link?.release(id))
    return true
  }

  /** Sends as much as the client can receive. */
  pump(): void {
    this.#countPositions()
    this.#onWritable?.()
    if (!this.#isPumping && this.#hasCapacity && this.backlog.length > 0) {
      this.#isPumping = true
      this.#pump()
    } else this.#host.onIdle?.()
  }

  /** Whether the client can receive the next message. QoS 0 needs no acknowledgement. */
  get #hasCapacity(): boolean {
    if (this.#deferredBytes > BATCH_BYTES) return false
    return this.#window > 0 || (this.backlog[0]?.qos === 0 && this.#link?.isBackpressured === false)
  }

  /** Number of messages that the client can receive before it must acknowledge one. */
  get #window(): number {
    const link = this.#link
    if (link === null || link.isBackpressured || this.#lacksMemory(this.inFlight.size)) return 0
    return Math.min(link.receiveMaximum, WINDOW_MAX) - this.inFlight.size
  }

  #pump(): void {
    const link = this.#link
    while (this.#hasCapacity) {
      const next = this.backlog[0]
      if (next === undefined) break
      if (next.message === null || next.isAllowed !== true) {
        // Messages that are read together are sent with one write.
        const some = this.backlog
          .slice(0, Math.max(1, Math.min(this.#window, FETCHED_MAX, BATCH_BYTES / this.#lastBytes)))
          .filter(
            ({ source, isAllowed }) =>
              source !== null && source === next.source && isAllowed !== true
          )
        const fetched = Promise.all(
          Array.from(new Set([next, ...some]), each => this.#fetch(each, some.length > 1))
        )
        // A new connection starts with the unacknowledged messages.
        void fetched.then(() => (this.#link === link ? this.#pump() : undefined))
        return
      }
      if (!this.#fits(next.message)) break
      this.backlog.shift()
      link?.cache?.delete(next.message)
      this.#send(next, next.message)
    }
    if (this.backlog.length > 0) this.#cache(this.backlog[0]!)
    this.#countPositions()
    this.#isPumping = false
    this.#host.onIdle?.()
    if (!this.#wasFull || this.backlog.length > BACKLOG_MAX / 2) return
    if (this.#lacksMemory(2 * this.backlog.length)) return
    this.#wasFull = false
    this.#host.onCapacity()
  }

  /** Reads a message again. Returns null if it was deleted, or the client may no longer read it. */
  async #read({ source, offset, topic, qos }: Delivery<Reader>): Promise<MqttMessage | null> {
    if (source !== null)
      return (await this.#host.mayRead(source.queue.topic)) ? source.messageAt(offset) : null
    if (topic === undefined || !(await this.#host.mayRead(rocketTopicOf(topic)))) return null
    const message = await this.#host.readRetained(topic)
    // A replacement of QoS 0 would never be acknowledged. It is in its queue too.
    return message?.qos === 0 && qos > 0 ? null : message
  }

  async #fetch(delivery: Delivery<Reader>, waitsForOthers: boolean): Promise<void> {
    const link = this.#link
    const message = await this.#read(delivery)
    // The result only applies to the connection that requested it.
    if (this.#link !== link) return
    if (message === null) {
      this.backlog = this.backlog.filter(each => each !== delivery)
    } else {
      delivery.message = message
      delivery.isAllowed = true
      if (waitsForOthers) this.#cache(delivery)
      else this.#lastBytes = Math.max(message.storeSizeBytes ?? 0, this.#lastBytes / 2)
    }
  }

  #send(delivery: Delivery<Reader>, message: MqttMessage): void {
    const grant = delivery.grant ?? this.#host.grantOf(message)
    if (grant === null) return
    if (delivery.qos === 0) {
      const isRetained = delivery.source === null
      this.#inOrder(message, null, () => {
        if (this.#link !== null) this.#publish(this.#link, message, grant, 0, false, isRetained)
      })
      return
    }
    const id = delivery.id ?? this.#newId()
    const isRepeated = this.#reserved?.delete(id) === true
    delivery.grant = grant
    this.inFlight.set(id, delivery)
    const transmit = (): void => {
      const link = this.#link
      // A new connection retransmits it.
      if (link === null || delivery.isAllowed !== true || this.inFlight.get(id) !== delivery) return
      const isSent = this.#publish(link, message, grant, id, isRepeated, delivery.source === null)
      if (!isSent) {
        this.inFlight.delete(id)
        this.pump()
      } else delivery.message = null
    }
    this.#inOrder(message, delivery.qos === 2 ? this.#host.save() : null, transmit)
  }

  /** Calls `transmit` when `saved` has resolved, and after those of earlier messages. */
  #inOrder(message: MqttMessage, saved: Promise<void> | null, transmit: () => void): void {
    if (saved === null && this.#deferred === null) {
      transmit()
      return
    }
    const bytes = message.payload.length
    this.#deferredBytes += bytes
    const deferred = Promise.all([this.#deferred, saved]).then(() => {
      if (this.#deferred === deferred) this.#deferred = null
      this.#deferredBytes -= bytes
      transmit()
      this.pump()
    })
    this.#deferred = deferred
  }

  #publish(
    link: Link,
    message: MqttMessage,
    grant: Grant,
    id: number,
    dup: boolean,
    isRetained: boolean
  ): boolean {
    const qos = id === 0 ? 0 : (Math.min(message.qos, grant.qos) as QoS)
    const retain = isRetained || (grant.retainAsPublished && message.retain)
    return link.publish(message, { grant, qos, id, dup, retain })
  }

  async #retransmit(link: Link): Promise<void> {
    this.#isPumping = true
    /** Identifiers that this connection has been sent. */
    const sent = new Set<number>()
    for (const [id, delivery] of [...this.inFlight]) {
      if (delivery.isReceived) {
        sent.add(id)
        link.release(id)
        continue
      }
      const message = await this.#readWhenSendable(link, delivery, sent)
      if (this.#link !== link) return
      sent.add(id)
      // The client has responded meanwhile to what its last connection received.
      if (!this.inFlight.has(id) || delivery.isReceived) continue
      if (delivery.source === null && delivery.qos === 2 && message?.qos !== 2) {
        // The client may hold the identifier, and would discard the next message that has it.
        this.received(id)
        continue
      }
      const grant = message === null ? null : (delivery.grant ?? this.#host.grantOf(message))
      const isSent =
        message !== null &&
        grant !== null &&
        this.#publish(link, message, grant, id, true, delivery.source === null)
      if (!isSent) this.inFlight.delete(id)
    }
    this.#pump()
  }

  /** Reads a message to retransmit as soon as the client can take it, or its link has ended. */
  async #readWhenSendable(
    link: Link,
    delivery: Delivery<Reader>,
    sent: Set<number>
  ): Promise<MqttMessage | null> {
    // The new connection may allow fewer messages than the last one left open (MQTT-3.3.4-9).
    while (this.#link === link && sent.size >= link.receiveMaximum) {
      for (const id of sent) if (!this.inFlight.has(id)) sent.delete(id)
      if (sent.size >= link.receiveMaximum) await this.#writable(link)
    }
    let message = await this.#read(delivery)
    while (
      this.#link === link &&
      message !== null &&
      (link.isBackpressured || !this.#fits(message))
    ) {
      message = null
      await this.#writable(link)
      message = await this.#read(delivery)
    }
    return message
  }

  /** Resolves at the next `pump` at which the link is not backpressured, or when it has ended. */
  #writable(link: Link): Promise<void> {
    return new Promise(resolve => {
      this.#onWritable = () => {
        if (this.#link === link && link.isBackpressured) return
        this.#onWritable = null
        resolve()
      }
    })
  }

  #newId(): number {
    // After a full garbage collection, V8 permanently allocates a Map's tables in the old
    // generation. Even discarded tables then retain their deliveries, and each young collection has
    // to copy them.
    if (this.#lastId % RENEW_IDS === RENEW_IDS - 1) this.inFlight = new Map(this.inFlight)
    do this.#lastId = (this.#lastId % ID_MAX) + 1
    while (this.inFlight.has(this.#lastId) || this.#reserved?.has(this.#lastId))
    return this.#lastId
  }
}
