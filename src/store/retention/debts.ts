/**
 * Finds the messages that are owed. A debt keeps a queue from its oldest owed message on. It
 * outlives the broker's retention, and a full disk deletes it only if its reader has left.
 */
import { endOfTick, pushTo } from '../../platform/index.ts'
import {
  GATEWAY_GROUP,
  isOfTool,
  resolverOf,
  retryTopic,
  timeToLiveMs
} from '../../protocol/index.ts'
import { ownerOf } from '../metadata/moved.ts'
import { offsetsKey } from '../metadata/offsets.ts'
import type { ReadableQueue } from '../read/readableQueues.ts'
import type { OtherReader } from '../state/activity.ts'
import { attributesOf, keepsUnfinished, type PolicySettings, protectionOf } from './diskPolicy.ts'
import { atCursors, type CountingHost, QUEUES_PER_TICK, queuesOf } from './unconsumed.ts'

/**
 * `inFlight`: a group has popped it. `deadLetters`: also abandoned transactions. `window`: of
 * deduplication. `reserveTime`: the topic's is longer than the broker's retention. `policy`:
 * `cleanFileForciblyEnable` is false.
 */
export type DebtKind =
  OtherReader['kind'] | 'group' | 'inFlight' | 'deadLetters' | 'window' | 'reserveTime' | 'policy'

export interface Debt {
  /** A lite topic counts as its parent, and any other light message queue as `LIGHT_QUEUES`. */
  readonly topic: string
  /** null for all queues of the topic. */
  readonly queueId: number | null
  readonly kind: DebtKind
  /** The consumer group, session or subscription; empty if the kind has no reader. */
  readonly group: string
  /** Log position of the oldest owed message. */
  readonly position: number
  /** Whether the reader has evidently left, so that a full disk may delete its messages. */
  readonly hasLeft: boolean
}

export interface Debts {
  readonly all: Debt[]
  /** The topics that have or had a reader. */
  readonly read: ReadonlySet<string>
}

export interface DebtQuery {
  /** Log position before which messages are ignored. */
  readonly from: number
  /** Log position from which no debt is of interest. */
  readonly before: number
  /** See `Activity.isActive`. */
  readonly byWallClock: boolean
  /** A retention, ms. If it is set, the topics with a longer `reserve.time` count as debts too. */
  readonly reservedMs?: number
  /**
   * Finds instead the debts that an operator has released, each under the group that was named. One
   * whose oldest messages are deleted has position 0: its reader has not advanced by itself.
   */
  readonly ofReleased?: true
}

/** Resolves to the debts of readers, in no order. Visits all queues. */
export function readersDebts(
  host: CountingHost,
  settings: PolicySettings,
  query: DebtQuery
): Promise<Debts> {
  return new DebtSearch(host, settings, query).run()
}

/** Returns the debts of popped messages that have not been relocated. */
export function inFlightDebts({ tables }: CountingHost): Debt[] {
  return tables
    .collect('unacknowledged')
    .flat()
    .filter(({ position, oldestPosition }) => position === oldestPosition)
    .map(({ topic, queueId, group, position }) => {
      return { topic, queueId, group, position, kind: 'inFlight', hasLeft: false }
    })
}

/** Returns the oldest of each reader's debts in each topic, oldest first. */
export function oldestByReader(debts: readonly Debt[]): Debt[] {
  const oldest = new Map<string, Debt>()
  for (const debt of debts) {
    const key = offsetsKey(debt.topic, debt.group)
    if (debt.position < (oldest.get(key)?.position ?? Number.POSITIVE_INFINITY))
      oldest.set(key, debt)
  }
  return [...oldest.values()].sort((a, b) => a.position - b.position)
}

/** A queue as debts name it, and as it is read. */
interface Target extends Pick<Debt, 'topic' | 'queueId'> {
  readonly queue: ReadableQueue
}

class DebtSearch {
  readonly #host: CountingHost
  readonly #settings: PolicySettings
  readonly #query: DebtQuery
  readonly #read = new Set<string>()
  readonly #ofQueues: Debt[] = []
  /** There may be millions of light message queues, so only each reader's oldest debt is listed. */
  readonly #ofTopics = new Map<string, Debt>()

  constructor(host: CountingHost, settings: PolicySettings, query: DebtQuery) {
    this.#host = host
    this.#settings = settings
    this.#query = query
  }

  async run(): Promise<Debts> {
    if (keepsUnfinished(this.#settings) && this.#query.from < this.#query.before) {
      await this.#searchGroups()
      this.#searchKeys()
      if (!this.#query.ofReleased) await this.#searchResolvers()
      await this.#searchOtherReaders()
      await this.#searchReserveTimes()
    }
    return { all: [...this.#ofQueues, ...this.#ofTopics.values()], read: this.#read }
  }

  async #searchGroups(): Promise<void> {
    const host = this.#host
    let checked = 0
    for (const { topic, name, queueId, readers } of queuesOf(host, null, awaited(host))) {
      if (++checked % QUEUES_PER_TICK === 0) await endOfTick(host.clock)
      const target = this.#targetOf(name, queueId)
      if (target === null || readers === null) continue
      const groups = readers.filter(([group]) => !isOfTool(group) && group !== resolverOf(topic))
      if (groups.length > 0) this.#read.add(target.topic)
      const behind = groups.filter(([, offset]) => offset < target.queue.maxOffset)
      for (const [group, offset] of await atCursors(host, name, target.queue, behind)) {
        const hasLeft = this.#hasLeft(topic, group)
        if (hasLeft !== null) await this.#addFrom(target, offset, { kind: 'group', group, hasLeft })
      }
    }
  }

  /** A group that consumes by key may owe messages before its cursor, in any queue. */
  #searchKeys(): void {
    const { tables } = this.#host
    const { from } = this.#query
    for (const backlog of tables.collect('backlogsIn', from, Number.MAX_SAFE_INTEGER).flat()) {
      const { group, messages, firstPosition } = backlog
      const hasLeft = messages > 0 ? this.#hasLeft(backlog.topic, group) : null
      if (hasLeft === null) continue
      // Its resent messages are in the retry topic, whose offset has passed them.
      for (const topic of [backlog.topic, retryTopic(group)]) {
        const start = this.#query.ofReleased ? 0 : this.#startOf(topic)
        const position = Math.max(firstPosition, start)
        if (tables.topics.has(topic))
          this.#add({ topic, queueId: null, kind: 'group', group, position, hasLeft })
      }
    }
  }

  async #searchResolvers(): Promise<void> {
    const { readable } = this.#host
    for (const topic of readable.topics()) {
      const group = resolverOf(topic)
      if (group === null) continue
      this.#read.add(topic)
      for (const queueId of readable.queueIds(topic)) {
        const target = this.#targetOf(topic, queueId)
        const offset = readable.nextOffset({ group, topic, queueId })
        if (target !== null)
          await this.#addFrom(target, offset, { kind: 'deadLetters', group, hasLeft: false })
      }
    }
  }

  async #searchOtherReaders(): Promise<void> {
    const activity = this.#host.activity()
    for (const topic of activity.readTopics()) this.#read.add(topic)
    for (const reader of await activity.otherReaders(this.#query.byWallClock)) {
      const { topic, queueId, offset, kind, name: group } = reader
      const target = this.#targetOf(topic, queueId)
      if (target === null) continue
      this.#read.add(target.topic)
      if (this.#query.ofReleased) {
        await this.#addReleased(target, reader)
        continue
      }
      const protections = this.#protectionsOf(reader)
      if (protections.includes('released')) continue
      const hasLeft = reader.hasLeft && !protections.includes('protected')
      await this.#addFrom(target, offset, { kind, group, hasLeft })
    }
  }

  async #addReleased(target: Target, { kind, name, topic, offset }: OtherReader): Promise<void> {
    for (const group of kind === 'broadcaster' ? [name] : [GATEWAY_GROUP, name])
      if (protectionOf(this.#host.tables, this.#settings, topic, group) === 'released')
        await this.#addFrom(target, offset, { kind, group, hasLeft: false })
  }

  /** `GATEWAY_GROUP` stands for all subscribers of gateways. */
  #protectionsOf({ kind, name, topic }: OtherReader): ReturnType<typeof protectionOf>[] {
    const of = (group: string) => protectionOf(this.#host.tables, this.#settings, topic, group)
    if (kind === 'session') return [of(GATEWAY_GROUP)]
    if (kind === 'subscription') return [of(GATEWAY_GROUP), of(name)]
    // A broadcaster never leaves while it is listed, so protection adds nothing.
    return of(name) === 'released' ? ['released'] : []
  }

  async #searchReserveTimes(): Promise<void> {
    const { readable, tables } = this.#host
    const { reservedMs } = this.#query
    if (reservedMs === undefined) return
    for (const topic of readable.topics()) {
      const isLonger = timeToLiveMs(tables.topics.get(topic)) > Math.max(0, reservedMs)
      for (const queueId of isLonger ? readable.queueIds(topic) : []) {
        const target = this.#targetOf(topic, queueId)
        if (target !== null)
          await this.#addFrom(target, 0, { kind: 'reserveTime', group: '', hasLeft: false })
      }
    }
  }

  /** Returns null if there is no such queue, or if its last values are relocated instead. */
  #targetOf(name: string, queueId: number): Target | null {
    const { readable, tables } = this.#host
    const queue = tables.compacted.has(name) ? undefined : readable.find(name, queueId)
    if (queue === undefined) return null
    if (!tables.light.has(name)) return { topic: name, queueId, queue }
    return { topic: ownerOf(name), queueId: null, queue }
  }

  /** Returns null if the query omits the group's backlog, as it usually does a released one. */
  #hasLeft(topic: string, group: string): boolean | null {
    const { tables, activity } = this.#host
    const protection = protectionOf(tables, this.#settings, topic, group)
    if (this.#query.ofReleased) return protection === 'released' ? false : null
    if (protection !== null) return protection === 'released' ? null : false
    return !activity().isActive(topic, group, this.#query.byWallClock)
  }

  /** Returns the position before which a topic's or queue's messages are of no interest. */
  #startOf(name: string, queueId?: number): number {
    const { tables } = this.#host
    const { from } = this.#query
    return Math.max(from, tables.visibility(name).start, tables.firstKept(name, queueId))
  }

  async #addFrom(
    { topic, queueId, queue }: Target,
    offset: number,
    reader: Pick<Debt, 'kind' | 'group' | 'hasLeft'>
  ): Promise<void> {
    const { lookups, activity } = this.#host
    const start = this.#startOf(queue.topic, queueId ?? undefined)
    const positionOf = async (at: number): Promise<number> => {
      if (at >= queue.maxOffset) return Number.POSITIVE_INFINITY
      return (await lookups.unitOf(queue, at))?.physicalOffset ?? start
    }
    let next = Math.max(offset, queue.minOffset)
    if (next < (queue.builtOffset ?? 0)) {
      // The message may be anywhere before the log, because its unit is not built yet.
      if (start < this.#host.tables.trim.position)
        return this.#add({ topic, queueId, ...reader, position: start })
      next = queue.builtOffset!
    }
    let position = await positionOf(next)
    if (this.#query.ofReleased && position < Number.POSITIVE_INFINITY && Math.max(offset, 0) < next)
      return this.#add({ topic, queueId, ...reader, position: 0 })
    if (position < start) {
      next = await lookups.offsetAt(queue, start)
      position = await positionOf(next)
    }
    if (position < this.#query.before && reader.kind === 'group') {
      const ref = { topic: queue.topic, queueId: queue.queueId }
      const selected = await activity().firstSelected(ref, reader.group, next)
      if (selected > next) position = await positionOf(selected)
    }
    this.#add({ topic, queueId, ...reader, position })
  }

  #add(debt: Debt): void {
    if (debt.position >= this.#query.before) return
    if (debt.queueId !== null) return void this.#ofQueues.push(debt)
    const key = offsetsKey(debt.topic, debt.group)
    if (debt.position < (this.#ofTopics.get(key)?.position ?? Number.POSITIVE_INFINITY))
      this.#ofTopics.set(key, debt)
  }
}

/** Returns by topic the groups that expect its messages even without an offset. */
function awaited({ tables, activity }: CountingHost): Map<string, string[]> {
  const groups = activity().subscriptions()
  for (const group of tables.groups.keys()) {
    const { 'lite.bind.topic': parent, 'lite.sub.wildcard': wildcard } = attributesOf(tables, group)
    if (parent && wildcard !== undefined) pushTo(groups, parent, group)
  }
  return groups
}
