import { matches } from '../../client/parts.ts'
import type { Logger } from '../../platform/index.ts'
import { PAGE_BYTES, type Retained } from '../retained.ts'
import type { Outbox } from './outbox.ts'
import type { Subscription } from './subscription.ts'

/** Scans of one SUBSCRIBE whose first pages are read before its SUBACK. */
const PREFETCHED_MAX = 32

/** The progress of a new subscription through the retained messages of one broker group. */
export interface ScanPosition {
  readonly filter: string
  readonly brokerName: string
  /** RocketMQ topics are read in the order of their names, from this one on. */
  topic: string
  /** The last MQTT topic that was read in it. */
  after?: string | undefined
}

interface Page {
  readonly values: { readonly retained: Retained; readonly key: string; readonly value: string }[]
  length: number
  /** null if the scan ends with this page. */
  next: Pick<ScanPosition, 'topic' | 'after'> | null
}

interface Scan {
  readonly position: ScanPosition
  /** `RetainedUpdates.sequence` at its beginning; 0 if it was restored. */
  readonly since: number
  /** False until the SUBACK is sent. */
  isStarted: boolean
  prefetched: Page | null
}

/** See `MqttSession`. */
interface Subscriber {
  readonly link: object | null
  readonly outbox: Pick<Outbox<unknown>, 'acceptsRetained' | 'offerRetained'>
  readonly subscriptions: ReadonlyMap<string, Subscription>
  mayRead(rocketTopic: string): Promise<boolean>
  changed(): void
  onCapacity(): void
}

/** See `ReadTopics`. */
interface Topics {
  readonly logger: Logger
  readonly updates: {
    readonly sequence: number
    isPending(reader: object, topic: string, sequence: number): boolean
  }
  retainedOf(filter: string): Retained[]
  isGone(brokerName: string): boolean
  refreshed(filter: string): Promise<void>
  caughtUpAt(topic: string, brokerName: string): Promise<void>
}

/**
 * Sends retained messages to a session's new subscriptions. A page is read when the client has
 * received the previous one. Each broker group is read by itself, so that one that is down delays
 * no other.
 */
export class RetainedScans {
  readonly #session: Subscriber
  readonly #topics: Topics
  #scans: Scan[] = []
  /** Broker groups that are being read. */
  #reading: string[] = []

  constructor(session: Subscriber, topics: Topics, stored: readonly ScanPosition[] = []) {
    this.#session = session
    this.#topics = topics
    for (const position of stored)
      this.#scans.push({ position: { ...position }, since: 0, isStarted: true, prefetched: null })
  }

  /** Positions that outlive the connection: those of QoS 1 and 2. */
  get positions(): ScanPosition[] {
    return this.#scans.filter(scan => this.#isDurable(scan)).map(({ position }) => position)
  }

  /**
   * Begins to read for these filters; nothing is sent before `start`. Resolves when their first
   * pages are read, which therefore have no message that is published later. Never rejects.
   */
  async add(filters: ReadonlySet<string>): Promise<void> {
    this.#remove(({ position }) => filters.has(position.filter))
    const first = this.#scans.length
    for (const filter of filters) this.#begin(filter, this.#topics.updates.sequence, false)
    const { link } = this.#session
    const prefetch = async (scan: Scan): Promise<void> => {
      const page = await this.#read(scan.position)
      const held = this.#scans.reduce((sum, { prefetched }) => sum + (prefetched?.length ?? 0), 0)
      const isUsable = link !== null && link === this.#session.link && !scan.isStarted
      if (!isUsable || held + page.length > 2 * PAGE_BYTES) return
      if (this.#topics.isGone(scan.position.brokerName)) return
      if (page.next === null && page.length === 0) this.#remove(each => each === scan)
      else scan.prefetched = page
    }
    await Promise.allSettled(this.#scans.slice(first, PREFETCHED_MAX).map(prefetch))
  }

  #begin(filter: string, since: number, isStarted: boolean): void {
    const groups = new Set(this.#topics.retainedOf(filter).flatMap(each => each.groups))
    for (const brokerName of groups) {
      const position = { filter, brokerName, topic: '' }
      if (!this.#topics.isGone(brokerName))
        this.#scans.push({ position, since, isStarted, prefetched: null })
    }
  }

  /** Reads all groups again, because the values of one that is gone may be in any of them. */
  async #restart(scan: Scan): Promise<void> {
    const { filter } = scan.position
    await this.#topics.refreshed(filter)
    if (!this.#scans.includes(scan)) return
    const outdated = this.#scans.filter(({ position }) => position.filter === filter)
    this.#begin(filter, scan.since, true)
    this.#remove(each => outdated.includes(each))
  }

  start(): void {
    for (const scan of this.#scans) scan.isStarted = true
    this.pump()
  }

  /** Returns whether a new message must wait, because an older retained one could follow it. */
  delays(brokerName: string, topic: string): boolean {
    for (const { position } of this.#scans)
      if (position.brokerName === brokerName && matches(position.filter, topic)) return true
    return false
  }

  unsubscribed(filter: string): void {
    this.#remove(({ position }) => position.filter === filter)
  }

  /** Drops what was read for a connection: the next one may have other permissions. */
  detach(): void {
    for (const scan of this.#scans) scan.prefetched = null
    this.#remove(scan => !this.#isDurable(scan))
  }

  /** Continues if the client can receive more. */
  pump(): void {
    for (const scan of this.#scans) {
      if (!this.#session.outbox.acceptsRetained) return
      const { filter, brokerName } = scan.position
      if (!scan.isStarted || this.#reading.includes(brokerName)) continue
      // A restored scan waits for a group that is absent from the routes.
      const isKnown = this.#topics.retainedOf(filter).some(each => each.knows(brokerName))
      if (!isKnown && !this.#topics.isGone(brokerName)) continue
      this.#reading.push(brokerName)
      void this.#sendPage(scan)
        .catch((error: unknown) => {
          if (this.#session.link === null) return
          this.#topics.logger.error('LMQ6207: A message could not be delivered', { filter, error })
          this.#remove(each => each === scan)
        })
        .then(() => {
          this.#reading = this.#reading.filter(each => each !== brokerName)
          this.pump()
        })
    }
  }

  async #sendPage(scan: Scan): Promise<void> {
    const session = this.#session
    const { link } = session
    const { position } = scan
    const { values, next } = scan.prefetched ?? (await this.#readLater(scan))
    scan.prefetched = null
    if (this.#topics.isGone(position.brokerName)) return await this.#restart(scan)
    const subscription = session.subscriptions.get(position.filter)
    if (subscription === undefined) return this.unsubscribed(position.filter)
    if (session.link !== link || !this.#scans.includes(scan)) return
    for (const { retained, key, value } of values) {
      // With QoS 2, the offer stores the session.
      position.topic = retained.rocketTopic
      position.after = key
      session.outbox.offerRetained(retained.decode(value), subscription)
    }
    if (next === null) this.#remove(each => each === scan)
    else Object.assign(position, next)
    session.changed()
  }

  /**
   * Reads a page without the values that were replaced since the subscription. The session gets
   * those from their queues, after the older messages that they would overtake here.
   */
  async #readLater({ position, since }: Scan): Promise<Page> {
    const session = this.#session
    const topics = this.#topics
    const page = await this.#read(position)
    // The queues would not deliver the client's own messages.
    if (session.subscriptions.get(position.filter)?.noLocal === true) return page
    const names = new Set(page.values.map(({ retained }) => retained.rocketTopic))
    await Promise.all([...names].map(name => topics.caughtUpAt(name, position.brokerName)))
    const values = page.values.filter(({ key }) => !topics.updates.isPending(session, key, since))
    return { ...page, values }
  }

  async #read({ filter, brokerName, topic, after }: ScanPosition): Promise<Page> {
    const page: Page = { values: [], length: 0, next: null }
    const remaining = this.#topics
      .retainedOf(filter)
      .filter(each => each.rocketTopic >= topic && each.groups.includes(brokerName))
      .sort((a, b) => (a.rocketTopic < b.rocketTopic ? -1 : 1))
    for (const retained of remaining) {
      const { rocketTopic } = retained
      if (page.length >= PAGE_BYTES)
        return { ...page, next: { topic: rocketTopic, after: undefined } }
      if (!(await this.#session.mayRead(rocketTopic))) continue
      const from = rocketTopic === topic ? after : undefined
      const { values, last } = await retained.find(brokerName, filter, from)
      for (const { key, value } of values) {
        page.values.push({ retained, key, value })
        page.length += value.length
      }
      if (last !== undefined) return { ...page, next: { topic: rocketTopic, after: last } }
    }
    return page
  }

  #isDurable({ position }: Scan): boolean {
    return (this.#session.subscriptions.get(position.filter)?.qos ?? 0) > 0
  }

  #remove(isOver: (scan: Scan) => boolean): void {
    if (!this.#scans.some(isOver)) return
    this.#scans = this.#scans.filter(scan => !isOver(scan))
    this.#session.onCapacity()
  }
}
