import { hash } from 'node:crypto'
import type { MessageQueue, TopicRoute } from '../client/index.ts'
import { type ClientInstance, type PoppedMessage, pause, subscribeQueues } from '../client/parts.ts'
import { GatewayMessages, GatewayPops, type GatewayStorage } from '../gateway/index.ts'
import { reasonOf, type Timer } from '../platform/index.ts'
import { groupProblem, SHARES_SPACE } from '../protocol/index.ts'
import { matches } from './levelTree.ts'
import { type MqttMessage, readMessage } from './message.ts'
import { rocketTopicOf } from './names.ts'
import type { Session } from './session.ts'
import type { Subscription } from './subscription.ts'

/** Messages of a share at this gateway that are not acknowledged. */
const OPEN_MAX = 1_024
const RETRY_MS = 200
/** Time after which another gateway gets a message that no client here has taken, ms. */
const AGAIN_MS = 1
const ROUTE_LOOK_MS = 1_000

/** Returns the consumer group of a shared subscription. */
export function groupOfShare(share: string, filter: string): string {
  const name = groupProblem(share) === null && !/[%|]/.test(share) ? share : 'share'
  // With a weaker hash, a client could choose a filter that leads to another team's group.
  return `${name}-${hash('sha256', `${share}/${filter}`).slice(0, 16)}`
}

/** Shared subscriptions: consumer groups, whose messages the gateways divide among their clients. */
export class Shares {
  readonly #backend: ClientInstance
  readonly #pops: GatewayPops
  readonly #home: GatewayStorage
  readonly #shares = new Map<string, Share>()

  constructor(backend: ClientInstance, home: GatewayStorage) {
    this.#home = home
    this.#backend = backend
    this.#pops = new GatewayPops(backend)
  }

  /** Resolves when the group gets what is published from then on. */
  async join(session: Session, subscription: Subscription): Promise<void> {
    const group = groupOfShare(subscription.share ?? '', subscription.filter)
    let share = this.#shares.get(group)
    if (share === undefined) {
      share = new Share(this.#backend, this.#pops, this.#home, group, subscription.filter)
      this.#shares.set(group, share)
    }
    share.members.set(session, subscription)
    await share.begun
  }

  leave(session: Session, { share: name, filter }: Subscription): void {
    const group = groupOfShare(name ?? '', filter)
    const share = this.#shares.get(group)
    share?.members.delete(session)
    if (share?.members.size !== 0) return
    share.close()
    this.#shares.delete(group)
  }

  /** A RocketMQ topic may be new. */
  made(topic: string): void {
    for (const share of this.#shares.values()) if (share.topic === topic) void share.look()
  }

  /** Passes on nothing more. */
  close(): void {
    for (const share of this.#shares.values()) share.close()
  }

  /** Resolves when the brokers know what became of all messages. Call it when no client has any. */
  settled(): Promise<void> {
    return this.#pops.settled()
  }
}

/** A popped message with its MQTT form. */
interface Taken {
  readonly popped: PoppedMessage
  readonly message: MqttMessage
}

/** The clients of this gateway that share a subscription. */
class Share {
  readonly members = new Map<Session, Subscription>()
  readonly #backend: ClientInstance
  readonly #pops: GatewayPops
  readonly #group: string
  readonly #filter: string
  readonly topic: string
  readonly begun: Promise<void>
  /** Wall-clock time from which on messages in new queues are for the group, ms. */
  #sinceMs: number
  /** Broker groups that are read. */
  readonly #brokers = new Set<string>()
  readonly #messages: GatewayMessages
  /** Messages that wait until a client has room. */
  #waiting: Taken[] = []
  /** Messages that were asked for, while a client had room for them. */
  #expected = 0
  #next = 0
  #closed: boolean = false
  #looking: Timer | null = null
  /** Whether the queues of the first route are placed. */
  #hasBegun: boolean = false
  readonly #unwatch: () => void
  /** Wake the loops that wait for room. */
  readonly #sleeping = new Set<() => void>()

  constructor(
    backend: ClientInstance,
    pops: GatewayPops,
    home: GatewayStorage,
    group: string,
    filter: string
  ) {
    this.#backend = backend
    this.#pops = pops
    this.#group = group
    this.#filter = filter
    this.topic = rocketTopicOf(filter)
    this.#sinceMs = backend.platform.clock.wallMs()
    this.#messages = new GatewayMessages(pops, group)
    backend.routes.watch(this.topic)
    this.#unwatch = backend.routes.onChange(route => {
      if (this.#hasBegun && route.topic === this.topic) void this.#follow(route, true)
    })
    this.begun = this.#begin(home)
  }

  close(): void {
    this.#closed = true
    this.#unwatch()
    this.#looking?.cancel()
    for (const { popped } of this.#waiting) this.#messages.giveBack(popped, AGAIN_MS, 0)
    this.#waiting = []
    this.#messages.close()
  }

  /**
   * Places the group. The log keeps the time of its first subscription: the topic, or more queues
   * of it, may appear while no member is connected.
   */
  async #begin(home: GatewayStorage): Promise<void> {
    const stored = await home.read(SHARES_SPACE, this.#group)
    if (stored !== undefined) this.#sinceMs = Number.parseInt(stored, 10)
    const route = await this.#backend.routes.get(this.topic).catch(() => null)
    if (this.#closed) return
    if (route === null)
      this.#looking = this.#backend.platform.clock.every(ROUTE_LOOK_MS, () => void this.look())
    else {
      await this.#follow(route, stored !== undefined)
      this.#hasBegun = true
      // It may have changed meanwhile.
      void this.#follow(this.#backend.routes.known(this.topic) ?? route, true)
    }
    if (stored !== undefined || this.#closed) return
    // Only now: another gateway would place the group by this time, which is less exact.
    const value = `${Math.round(this.#sinceMs)} `
    await home.change({ space: SHARES_SPACE, key: this.#group, value, version: '' })
  }

  /** Looks for a topic that did not exist yet. */
  async look(): Promise<void> {
    if (this.#looking === null) return
    const route = await this.#backend.routes.refresh(this.topic).catch(() => null)
    if (route === null || this.#looking === null) return
    this.#looking.cancel()
    this.#looking = null
    this.#hasBegun = true
    await this.#follow(route, true)
  }

  /** Reads broker groups that are not read yet. `isNew`: they appeared after the subscription. */
  async #follow(route: TopicRoute, isNew: boolean): Promise<void> {
    const added = new Set(route.queues.map(({ brokerName }) => brokerName))
    for (const brokerName of this.#brokers) added.delete(brokerName)
    for (const brokerName of added) this.#brokers.add(brokerName)
    const queues = subscribeQueues(route).filter(({ brokerName }) => added.has(brokerName))
    await Promise.all(queues.map(queue => this.#place(queue, isNew)))
    for (const brokerName of added) void this.#run(brokerName)
  }

  /** Waits as long as it takes, and never rejects. */
  async #place(queue: MessageQueue, isNew: boolean): Promise<void> {
    const sinceMs = isNew ? this.#sinceMs : null
    while (!this.#closed)
      try {
        await this.#pops.place(this.#group, queue, sinceMs)
        return
      } catch (error) {
        const { logger, platform } = this.#backend
        const reason = reasonOf(error)
        logger.warn('A shared subscription cannot begin, trying again', {
          group: this.#group,
          reason
        })
        await pause(platform.clock, ROUTE_LOOK_MS)
      }
  }

  /** Number of messages that clients would take at once. */
  get #room(): number {
    let room = 0
    for (const { outbox } of this.members.keys()) room += outbox.room
    return room - this.#waiting.length - this.#expected
  }

  async #run(brokerName: string): Promise<void> {
    const target = { topic: this.topic, brokerName }
    while (!this.#closed) {
      const wanted = Math.min(this.#room, OPEN_MAX - this.#messages.size)
      if (wanted <= 0) {
        await this.#settledOne()
        continue
      }
      // Other broker groups are asked at the same time.
      this.#expected += wanted
      const popped = await this.#patiently(() => this.#pops.pop(this.#group, target, wanted))
      this.#expected -= wanted
      for (const message of popped ?? []) this.#take(message)
      this.#pass()
      if (popped?.length === 0)
        await this.#patiently(() => this.#pops.notified(this.#group, target))
    }
  }

  /** Resolves to null after a pause if the call fails. */
  async #patiently<T>(call: () => Promise<T>): Promise<T | null> {
    const { platform, routes, logger } = this.#backend
    try {
      return await call()
    } catch (error) {
      if (this.#closed) return null
      const reason = reasonOf(error)
      logger.debug('A shared subscription cannot be read, trying again', {
        group: this.#group,
        reason
      })
      await pause(platform.clock, RETRY_MS)
      await routes.refresh(this.topic).catch(() => null)
      return null
    }
  }

  #take(popped: PoppedMessage): void {
    this.#messages.take(popped)
    const message = readMessage({ ...popped, topic: this.topic })
    if (this.#closed) this.#messages.giveBack(popped, AGAIN_MS, 0)
    else if (matches(this.#filter, message.topic)) this.#waiting.push({ popped, message })
    else this.#messages.accept(popped)
  }

  /** Gives waiting messages to the clients, in turn, as far as they have room. */
  #pass(): void {
    const waiting = this.#waiting
    this.#waiting = []
    const left = waiting.findIndex(taken => !this.#offer(taken))
    // While a message is offered, others may have come back.
    if (left >= 0) this.#waiting = [...waiting.slice(left), ...this.#waiting]
  }

  /** Returns false if no client has room. */
  #offer(taken: Taken): boolean {
    const { popped, message } = taken
    const settled = (isDone: boolean): void => {
      if (isDone) this.#messages.accept(popped)
      else if (this.#closed) this.#messages.giveBack(popped, AGAIN_MS)
      // Another client gets it.
      else this.#waiting.push(taken)
      this.#pass()
      for (const wake of this.#sleeping) wake()
    }
    const members = [...this.members]
    for (let tried = 0; tried < members.length; tried++) {
      const [session, subscription] = members[this.#next++ % members.length]!
      if (session.outbox.offerShared(message, subscription, settled)) return true
    }
    return false
  }

  /** Resolves when a client has settled a message, or soon: its own messages may end as well. */
  #settledOne(): Promise<void> {
    return new Promise(resolve => {
      const wake = (): void => {
        timer.cancel()
        this.#sleeping.delete(wake)
        resolve()
      }
      const timer = this.#backend.platform.clock.after(RETRY_MS, wake)
      this.#sleeping.add(wake)
    })
  }
}
