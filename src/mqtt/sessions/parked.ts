import { beginsWithWildcard } from '../../client/parts.ts'
import type { Delivery, Outbox } from '../delivery/outbox.ts'
import type { ReadTopics } from '../delivery/readTopics.ts'
import type { Source } from '../delivery/source.ts'
import type { Subscription } from '../delivery/subscription.ts'
import { rocketTopicOf } from '../names.ts'
import type { StoredPosition } from './sessionRecord.ts'

/** See `MqttSession`. */
interface Resumed<Session> {
  readonly isOver: boolean
  readonly outbox: Outbox<Session>
  readonly subscriptions: ReadonlyMap<string, Subscription>
  changed(): void
}

/**
 * The state of a restored session in queues that this gateway does not read. They may be only
 * temporarily missing from the route, so the state is stored with the session until they appear or
 * it unsubscribes.
 */
export class ParkedState<Session extends Resumed<Session>> {
  /** Wall-clock time from which the messages of `missing` topics belong to the session, ms. */
  readonly sinceMs: number
  /** Subscribed RocketMQ topics without any queue. */
  readonly missing = new Set<string>()
  /** Offsets by key of the queue. */
  readonly offsets = new Map<string, number>()
  /** Waiting messages, with their packet identifiers if they were sent. */
  deliveries: { readonly position: StoredPosition; readonly id: number | null }[] = []
  readonly #readTopics: ReadTopics<Session>
  /** Filters from before the takeover. Later ones receive no old messages. */
  readonly #filters: Set<string>
  /** RocketMQ topics of all the above. */
  readonly #topics = new Set<string>()

  constructor(readTopics: ReadTopics<Session>, own: readonly Subscription[], sinceMs: number) {
    this.#readTopics = readTopics
    this.#filters = new Set(own.map(({ filter }) => filter))
    this.sinceMs = sinceMs
    for (const filter of this.#filters)
      for (const { topic, sources } of readTopics.of(filter)) {
        if (sources.length > 0) continue
        this.missing.add(topic)
        this.#topics.add(topic)
      }
  }

  get isEmpty(): boolean {
    return this.missing.size === 0 && this.offsets.size === 0 && this.deliveries.length === 0
  }

  waitsFor(topic: string): boolean {
    return this.#topics.has(topic)
  }

  /** Keeps the offset in an absent queue, if a subscription needs that. */
  keepOffset(key: string, offset: number): void {
    const topic = topicOfKey(key)
    if (!this.#needs(topic) || this.#readTopics.isGone(key.split(' ')[1]!)) return
    this.offsets.set(key, offset)
    this.#topics.add(topic)
  }

  /** Keeps a message that may be in an absent queue, after the offsets. Returns whether it does. */
  keepDelivery(position: StoredPosition, id: number | null): boolean {
    const isKept = this.waitsFor(topicOfPosition(position))
    if (isKept) this.deliveries.push({ position, id })
    return isKept
  }

  /** Drops all that only this filter needed. */
  unsubscribed(filter: string): void {
    if (!this.#filters.delete(filter)) return
    for (const topic of this.#topics) if (!this.#needs(topic)) this.#drop(topic)
  }

  /**
   * Resumes the session in new queues of a topic, which do not deliver anything yet. For
   * `offsetAt`, see `Source.offsetAt`.
   */
  async resume(
    session: Session,
    topic: string,
    sources: readonly Source<Session>[],
    offsetAt: (source: Source<Session>, timeMs: number) => Promise<number>
  ): Promise<void> {
    const offsets = await Promise.all(
      sources.map(source => {
        const stored = this.offsets.get(source.key)
        if (stored !== undefined) return source.validateOffset(stored)
        return this.missing.has(topic) ? offsetAt(source, this.sinceMs) : source.position
      })
    )
    if (session.isOver || !this.#needs(topic)) return
    const byKey = new Map(sources.map(source => [source.key, source]))
    this.deliveries = this.deliveries.filter(({ position, id }) => {
      const delivery = deliveryAt(this.#readTopics, byKey, position, false)
      if (delivery !== null)
        session.outbox.backlog.push(id === null ? delivery : { ...delivery, id })
      return delivery === null
    })
    for (const [at, source] of sources.entries()) {
      this.offsets.delete(source.key)
      source.continueAt(session, offsets[at]!, false)
      for (const { filter } of session.subscriptions.values())
        if (!this.#filters.has(filter)) source.subscribed(session, filter)
    }
    this.missing.delete(topic)
    if (![...this.offsets.keys()].some(key => topicOfKey(key) === topic)) this.#drop(topic)
    session.changed()
    session.outbox.pump()
  }

  #drop(topic: string): void {
    this.#topics.delete(topic)
    this.missing.delete(topic)
    for (const key of this.offsets.keys()) if (topicOfKey(key) === topic) this.offsets.delete(key)
    this.deliveries = this.deliveries.filter(({ position }) => topicOfPosition(position) !== topic)
  }

  #needs(topic: string): boolean {
    for (const filter of this.#filters)
      if (beginsWithWildcard(filter) || rocketTopicOf(filter) === topic) return true
    return false
  }
}

/** Returns a stored delivery; null if it needs a message that this gateway cannot read. */
export function deliveryAt<Session>(
  readTopics: ReadTopics<Session>,
  sources: ReadonlyMap<string, Source<Session>>,
  [key, offset, qos]: StoredPosition,
  isReceived: boolean
): Delivery<Session> | null {
  const source = sources.get(key) ?? null
  const topic = offset < 0 ? key : undefined
  const isRead = topic === undefined ? source !== null : [...readTopics.sourcesOf(topic)].length > 0
  if (!isRead && !isReceived) return null
  return { source, offset, topic, message: null, grant: null, qos, isReceived }
}

/** See `Source.key`. */
function topicOfKey(key: string): string {
  return key.slice(0, key.indexOf(' '))
}

function topicOfPosition([key, offset]: StoredPosition): string {
  return offset < 0 ? rocketTopicOf(key) : topicOfKey(key)
}
