import { LevelTree } from '../../client/parts.ts'
import type { Access } from '../access.ts'
import type { MqttMessage } from '../packets/message.ts'
import type { MqttSession } from '../sessions/session.ts'
import type { DrainOrder } from './drainOrder.ts'
import type { Grant } from './outbox.ts'
import type { Source } from './source.ts'
import { joinGrants, type Subscription } from './subscription.ts'

/** Permissions of clients to read RocketMQ topics. */
type ReadAccess = Pick<Access, 'known' | 'check'>

/** Number of subscribers of one filter at which it pays to cache those that are not lagging. */
const CACHE_SUBSCRIBERS_MIN = 64

/** The sessions with one filter. */
class Subscribers extends Map<MqttSession, Subscription> {
  #notLagging: WeakMap<Source<MqttSession>, { returns: number; sessions: MqttSession[] }> | null =
    null

  /**
   * Returns at least the sessions that are not lagging. A message for a fleet of devices must not
   * visit all the offline ones.
   */
  notLagging(source: Source<MqttSession>): Iterable<MqttSession> {
    if (this.size < CACHE_SUBSCRIBERS_MIN) return this.keys()
    this.#notLagging ??= new WeakMap()
    const { returns } = source
    const known = this.#notLagging.get(source)
    const before = known?.returns === returns ? known.sessions : [...this.keys()]
    const sessions = before.filter(session => !source.isLate(session))
    this.#notLagging.set(source, { returns, sessions })
    return sessions
  }

  hasAny(sessions: ReadonlySet<MqttSession>): boolean {
    const isFewer = this.size < sessions.size
    const many = isFewer ? sessions : this
    for (const session of (isFewer ? this : sessions).keys()) if (many.has(session)) return true
    return false
  }

  changed(): void {
    this.#notLagging = null
  }
}

/** Finds the sessions that subscribe to a message. */
export class Router {
  readonly #filters = new LevelTree<Subscribers>()
  readonly #access: ReadAccess
  readonly #order: DrainOrder | undefined

  constructor(access: ReadAccess, order?: DrainOrder) {
    this.#order = order
    this.#access = access
  }

  add(session: MqttSession, subscription: Subscription): void {
    const { filter } = subscription
    const subscribers = this.#filters.get(filter) ?? new Subscribers()
    if (subscribers.size === 0) this.#filters.set(filter, subscribers)
    subscribers.set(session, subscription).changed()
  }

  remove(session: MqttSession, filter: string): void {
    const subscribers = this.#filters.get(filter)
    subscribers?.changed()
    if (subscribers?.delete(session) === true && subscribers.size === 0)
      this.#filters.delete(filter)
  }

  /** Offers a new message to all sessions that are not lagging. */
  arrived(source: Source<MqttSession>, offset: number, message: MqttMessage): void {
    for (const [session, grant] of this.#match(message, source, null)) {
      if (source.isAhead(session, offset)) continue
      if (source.defers(session, offset)) session.changed()
      else if (!this.#offer(session, source, offset, message, grant))
        source.continueAt(session, offset, true)
    }
  }

  /** Whether a session that is catching up has a filter for the message. */
  hasSubscriber({ catchingUp }: Source<MqttSession>, { topic }: MqttMessage): boolean {
    let hasSubscriber = false
    this.#filters.matchTopic(topic, subscribers => {
      hasSubscriber ||= subscribers.hasAny(catchingUp)
    })
    return hasSubscriber
  }

  /** Offers a message to the lagging sessions that `shouldDeliver` selects. */
  missed(
    source: Source<MqttSession>,
    offset: number,
    message: MqttMessage,
    shouldDeliver: (session: MqttSession) => boolean,
    full: (session: MqttSession) => void
  ): void {
    for (const [session, grant] of this.#match(message, source, offset))
      if (shouldDeliver(session) && !this.#offer(session, source, offset, message, grant))
        full(session)
  }

  /** Returns false if the session has to take the message later. */
  #offer(
    session: MqttSession,
    source: Source<MqttSession>,
    offset: number,
    message: MqttMessage,
    grant: Grant
  ): boolean {
    const { topic } = source.queue
    const may = this.#access.known(session, topic)
    session.changed()
    if (this.#order?.delays(session, source)) return false
    if (may === null) void this.#access.check(session, topic).then(() => source.resume(session))
    return may === null ? false : !may || session.offer(source, offset, message, grant)
  }

  /**
   * `missedAt` is the offset of a message for lagging sessions, whose newer subscriptions do not
   * count. It is null for a new message, which is for the other sessions.
   */
  #match(
    message: MqttMessage,
    source: Source<MqttSession>,
    missedAt: number | null
  ): ReadonlyMap<MqttSession, Grant> {
    const found = new Map<MqttSession, Grant>()
    this.#filters.matchTopic(message.topic, subscribers => {
      const sessions =
        missedAt === null
          ? subscribers.notLagging(source)
          : (source.shift.size < subscribers.size ? source.shift : subscribers).keys()
      for (const session of sessions) {
        const subscription = subscribers.get(session)
        if (
          subscription !== undefined &&
          !(subscription.noLocal && session.clientId === message.publisher) &&
          (missedAt === null
            ? !source.isLate(session)
            : source.hasMissed(session, subscription.filter, missedAt))
        )
          found.set(session, joinGrants(found.get(session), subscription))
      }
    })
    return found
  }
}
