import { LevelTree } from './levelTree.ts'
import type { MqttMessage } from './message.ts'
import type { Grant } from './outbox.ts'
import type { Session } from './session.ts'
import type { Source } from './source.ts'
import { joinGrants, type Subscription } from './subscription.ts'

/** Permissions of clients to read RocketMQ topics. */
export interface ReadAccess {
  /** null if it has to be asked for. */
  known(session: Session, rocketTopic: string): boolean | null
  /** Resolves when the answer is known. */
  ask(session: Session, rocketTopic: string): Promise<unknown>
}

/** Finds the sessions that want a message. */
export class Router {
  readonly #filters = new LevelTree<Map<Session, Subscription>>()
  readonly #access: ReadAccess

  constructor(access: ReadAccess) {
    this.#access = access
  }

  add(session: Session, subscription: Subscription): void {
    const { filter } = subscription
    const subscribers = this.#filters.get(filter) ?? new Map<Session, Subscription>()
    if (subscribers.size === 0) this.#filters.set(filter, subscribers)
    subscribers.set(session, subscription)
  }

  remove(session: Session, filter: string): void {
    const subscribers = this.#filters.get(filter)
    if (subscribers?.delete(session) === true && subscribers.size === 0)
      this.#filters.delete(filter)
  }

  /** Offers a new message to all sessions that are not late. */
  arrived(source: Source<Session>, offset: number, message: MqttMessage): void {
    for (const [session, grant] of this.#match(message, source, null))
      if (source.defers(session, offset)) session.changed()
      else if (!this.#offer(session, source, offset, message, grant))
        source.continueAt(session, offset, true)
  }

  /** Offers a message to those late sessions that `wants` names. */
  missed(
    source: Source<Session>,
    offset: number,
    message: MqttMessage,
    wants: (session: Session) => boolean,
    full: (session: Session) => void
  ): void {
    for (const [session, grant] of this.#match(message, source, offset))
      if (wants(session) && !this.#offer(session, source, offset, message, grant)) full(session)
  }

  /** Returns false if the session has to take the message later. */
  #offer(
    session: Session,
    source: Source<Session>,
    offset: number,
    message: MqttMessage,
    grant: Grant
  ): boolean {
    const { topic } = source.queue
    const may = this.#access.known(session, topic)
    session.changed()
    if (may === null) void this.#access.ask(session, topic).then(() => source.resume(session))
    return may === null ? false : !may || session.offer(source, offset, message, grant)
  }

  /**
   * `missedAt`: offset of a message for late sessions, whose newer subscriptions do not count; null
   * for a new message, which is for the others.
   */
  #match(
    message: MqttMessage,
    source: Source<Session>,
    missedAt: number | null
  ): ReadonlyMap<Session, Grant> {
    const found = new Map<Session, Grant>()
    this.#filters.matchTopic(message.topic, subscribers => {
      for (const [session, subscription] of subscribers)
        if (
          !(subscription.noLocal && session.clientId === message.publisher) &&
          (missedAt === null
            ? !source.isLate(session)
            : source.hasMissed(session, subscription.filter, missedAt))
        )
          found.set(session, joinGrants(found.get(session), subscription))
    })
    return found
  }
}
