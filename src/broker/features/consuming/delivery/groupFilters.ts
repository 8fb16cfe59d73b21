import { getOrInsert } from '../../../../platform/index.ts'
import { isOwnClient, RETRY_PREFIX } from '../../../../protocol/index.ts'
import type { Connection } from '../../../../remoting/index.ts'
import { QuotaUsage } from '../../../../store/index.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import {
  type ClientInfo,
  charactersOf,
  isTagType,
  type Subscription
} from '../../../metadata/clients/index.ts'
import {
  ConsumptionRecords,
  type FilterPeriod,
  filterName,
  needsPeriod,
  type RecordedFilter,
  SELECTS_ALL,
  type Way,
  withFirstWay,
  withPeriod
} from '../consumption/index.ts'
import type { DeliveryContext } from './context.ts'
import type { PopRequest } from './popRequest.ts'
import { type GroupFilter, type PopMember, type PoppingGroup, parseFilter } from './recipients.ts'

type Needs = Pick<DeliveryContext, 'platform' | 'store' | 'consumers' | 'filters' | 'modes'>

const CHECK_MS = 2_000
/** Time for which a disconnected member still counts, ms. Clients send a heartbeat every 30 s. */
const RECONNECT_MS = 35_000
/**
 * The same for our client in a group that pulls, ms. It repeats its heartbeat every second once it
 * has lost its connection, and whole queues wait for it meanwhile.
 */
const REREGISTER_MS = 10_000
/** The same for the members of former terms, which may first need 30 s to find this leader. */
const FAILOVER_MS = 65_000
/** A member, with its part of the maps, takes as much memory as so many characters. */
const MEMBER_CHARACTERS = 300
/** A group's only filter needs no admission up to this size: consuming is what frees memory. */
const EXEMPT_CHARACTERS = 4_000
/** Maximum number of a group's former filters. */
const FORMER_MAX = 4
/** Longer expressions in total are recorded as one filter that selects everything. */
const RECORDED_CHARACTERS_MAX = 65_536

interface Member {
  readonly filter: GroupFilter
  /** Null if the entry stands for any member with this filter whose connection is unknown. */
  readonly connection: Connection | null
  /** Monotonic time until which it counts without a heartbeat, ms. */
  untilMs: number
  /** Whether it long-polls without heartbeats, as RocketMQ's proxy does for many members. */
  isShared?: boolean
  /** Whether its heartbeat is that of our client. */
  readonly isOwn?: boolean
}

interface Readers extends PoppingGroup {
  readonly group: string
  /** By connection id, or else by the filter's name. */
  readonly members: Map<number | string, Member>
  filters: readonly GroupFilter[]
  /** By name, the filters of the group's record. */
  readonly recorded: Map<string, GroupFilter>
  /**
   * Each counts until a monotonic time, ms. While the group has no members, its record is not
   * removed again meanwhile. Otherwise each short-lived member would add two entries to the log.
   */
  readonly former: Map<string, { readonly filter: GroupFilter; readonly untilMs: number }>
  characters: number
}

/**
 * Tracks the filters of the live members of each group, during one leader term. Pops and
 * heartbeats show them, so a busy member counts too. They are in the group's record as well: a new
 * leader must not skip the messages of a member from which it has not heard yet.
 */
export class GroupFilters {
  /** Characters by group. */
  readonly usage = new QuotaUsage()
  readonly #broker: Needs
  readonly #records: ConsumptionRecords
  readonly #limit: FairLimit
  /** By `topic@group`. */
  readonly #readers = new Map<string, Readers>()

  constructor(broker: Needs, term: LeaderTerm, limit: FairLimit) {
    this.#broker = broker
    this.#limit = limit
    this.#records = term.get(ConsumptionRecords)
    for (const pair of this.#records.pairs())
      for (const [type, expression] of this.#records.latest(pair).filters) {
        const readers = this.#readersOf(pair.topic, pair.group)
        const filter = parseFilter(this.#broker.filters, type, expression)
        readers.recorded.set(filter.name, filter)
        this.#retain(readers, filter, FAILOVER_MS)
        // The log does not have the former filters.
        this.#addFormer(readers, '', parseFilter(this.#broker.filters, null, null))
      }
    for (const { name, subscribers } of broker.consumers.groups())
      for (const topic of subscribers.keys()) this.#tracked(topic, name)
    for (const readers of this.#readers.values()) this.#update(readers)
    this.#records.onRemoval(({ topic, group }) => {
      const readers = this.#readers.get(`${topic}@${group}`)
      if (readers?.characters) this.usage.remove(group, readers.characters)
      this.#readers.delete(`${topic}@${group}`)
    })
    term.every(CHECK_MS, () => this.#check())
    term.onEnd(
      broker.consumers.onSubscription((group, topic, client, subscription) => {
        const readers = this.#readers.get(`${topic}@${group}`)
        // `#check` retains the filter of a member that has lost its connection.
        if (readers === undefined || client.connection.closed) return
        readers.members.delete(client.connection.id)
        if (subscription !== null) this.#subscribe(readers, client, subscription)
        this.#update(readers)
      })
    )
  }

  /** Records the filters of a group's heartbeats, once the group exists. */
  subscribed(group: string, topics: readonly string[]): void {
    for (const topic of topics) {
      const readers = this.#tracked(topic, group)
      if (readers !== undefined) this.#update(readers)
    }
  }

  /**
   * Returns the readers of a topic for which there are heartbeats. Returns undefined for members
   * that pull and have always selected everything: most do, and their record needs no filters.
   */
  #tracked(topic: string, group: string): Readers | undefined {
    const { consumers, store } = this.#broker
    const known = this.#readers.get(`${topic}@${group}`)
    const registered = consumers.find(group)
    if (known !== undefined || registered?.messageModel !== 'CLUSTERING') return known
    if (topic.startsWith(RETRY_PREFIX) || !store.tables.topics.has(topic)) return undefined
    const hasFilter = registered.subscribers
      .get(topic)
      ?.some(({ subscription: { codes, filter } }) => codes !== null || filter !== null)
    const hadFilter = this.#records.latest({ topic, group }).history.length > 0
    return hasFilter || hadFilter ? this.#readersOf(topic, group) : undefined
  }

  /** Returns the filters of the live members that read a topic. */
  of(topic: string, group: string): readonly GroupFilter[] {
    return this.#readers.get(`${topic}@${group}`)?.filters ?? []
  }

  /** Returns the member that sent a notification; null if its filter is unknown. */
  find(pop: PopRequest): PopMember | null {
    const { topic, group, connection, worker } = pop
    const readers = this.#readers.get(`${topic}@${group}`)
    if (readers === undefined) return null
    const client = pop.isForwarded ? this.#broker.consumers.findMember(group, worker ?? '') : null
    const filter =
      pop.subscription === null
        ? readers.members.get((client?.connection ?? connection).id)?.filter
        : filterIn(readers, filterName(pop.expressionType, pop.subscription))
    return filter === undefined ? null : { filter, group: readers }
  }

  /** Records the filter of a checked pop, and returns its member; null if memory is lacking. */
  record(pop: PopRequest): PopMember | null {
    const { connection, expressionType, subscription } = pop
    const readers =
      this.#readers.get(`${pop.topic}@${pop.group}`) ?? this.#readersOf(pop.topic, pop.group)
    if (readers.filters.length === 0) this.#update(readers)
    // The member of a held pop may have left, or changed its filter.
    if (pop.member !== null) return { filter: pop.member.filter, group: readers }
    const first = readers.filters[0]
    const isFirst = first?.expression === subscription && first.expressionType === expressionType
    // The name of a long expression costs a hash.
    const name = isFirst ? first!.name : filterName(expressionType, subscription)
    // A follower forwards the pops of many members on one connection.
    const id = pop.isForwarded ? name : connection.id
    let member = readers.members.get(id)
    if (member?.filter.name !== name) {
      const known = filterIn(readers, name)
      const filter =
        known ?? parseFilter(this.#broker.filters, expressionType, subscription, pop.account)
      if (known === undefined && !this.#admits(readers, filter)) return null
      if (member?.isShared === true) this.#retain(readers, member.filter, RECONNECT_MS)
      member = { filter, connection: pop.isForwarded ? null : connection, untilMs: 0 }
      readers.members.set(id, member)
      this.#update(readers, pop.way)
    }
    const busyMs = pop.isForwarded ? 0 : pop.invisibleMs
    const endMs = Math.max(pop.arrivedMs, pop.deadlineMs) + busyMs + RECONNECT_MS
    member.untilMs = Math.max(member.untilMs, endMs)
    member.isShared =
      !isOwnClient(pop) && pop.pollMs > 0 && !this.#isRegistered(readers, connection)
    return { filter: member.filter, group: readers }
  }

  /** The caller must `#update` new ones. */
  #readersOf(topic: string, group: string): Readers {
    return getOrInsert(this.#readers, `${topic}@${group}`, () => {
      const empty = { members: new Map(), recorded: new Map(), filters: [], characters: 0 }
      const readers: Readers = { topic, group, former: new Map(), ...empty }
      const registered = this.#broker.consumers.find(group)
      for (const { subscription, versions } of registered?.subscribers.get(topic) ?? [])
        for (const id of versions.keys())
          this.#subscribe(readers, registered!.members.get(id)!, subscription)
      return readers
    })
  }

  #subscribe(readers: Readers, client: ClientInfo, subscription: Subscription): void {
    const { connection, account } = client
    const { expressionType: type, expression, codes } = subscription
    // The pops of a member with an invalid expression are rejected.
    if (isTagType(type) ? codes?.size === 0 : subscription.filter === null) return
    if (subscription.classFilterMode) return
    const name = filterName(type, expression)
    const filter =
      filterIn(readers, name) ??
      // Without memory for its filter, the member may need any message.
      (this.#admits(readers, subscription)
        ? { ...subscription, name, account }
        : parseFilter(this.#broker.filters, null, null, account))
    readers.members.set(connection.id, {
      filter,
      connection,
      untilMs: 0,
      isOwn: isOwnClient(client)
    })
  }

  #admits({ group, filters }: Readers, filter: Subscription): boolean {
    const characters = charactersOf([filter])
    if (filters.length === 0 && characters <= EXEMPT_CHARACTERS) return true
    return this.#limit.admits(group, characters)
  }

  /** Keeps a filter for members that may still reconnect. */
  #retain({ members }: Readers, filter: GroupFilter, ms: number): void {
    const endMs = this.#broker.platform.clock.monotonicMs() + ms
    const untilMs = Math.max(endMs, members.get(filter.name)?.untilMs ?? 0)
    members.set(filter.name, { filter, connection: null, untilMs })
  }

  /**
   * Returns the time for which a member counts after its connection has closed, ms. That alone does
   * not show that it has ended: after a reset by a balancer, the others would take its queues and
   * skip its messages just before it returns.
   */
  #reconnectMs(readers: Readers, { isOwn }: Member): number {
    const onlyPulls = this.#records.latest(readers).ways.join() === 'pull'
    return isOwn === true && onlyPulls ? REREGISTER_MS : RECONNECT_MS
  }

  #addFormer({ former }: Readers, name: string, filter: GroupFilter): void {
    former.set(name, { filter, untilMs: this.#broker.platform.clock.monotonicMs() + RECONNECT_MS })
  }

  #isRegistered({ topic, group }: Readers, connection: Connection | null): boolean {
    return connection !== null && !!this.#broker.consumers.subscribersOf(group, topic, connection)
  }

  #check(): void {
    const { store, platform } = this.#broker
    const nowMs = platform.clock.monotonicMs()
    for (const [key, readers] of this.#readers) {
      const { members, topic, group, recorded, former } = readers
      const exists = store.tables.topics.has(topic) && store.tables.groups.has(group)
      let hasChanged = false
      for (const [name, { untilMs }] of former) {
        if (exists && nowMs < untilMs) continue
        hasChanged = former.delete(name)
        readers.filters = [...readers.filters]
      }
      for (const [id, member] of members) {
        const { filter, connection, untilMs } = member
        if (exists && connection?.closed === true)
          this.#retain(readers, filter, this.#reconnectMs(readers, member))
        else if (exists && (nowMs < untilMs || this.#isRegistered(readers, connection))) continue
        hasChanged = members.delete(id)
      }
      if (hasChanged) this.#update(readers)
      else if (members.size + recorded.size + former.size === 0) this.#readers.delete(key)
    }
  }

  /**
   * Derives the filters from the members. The log gets them before any lease that follows. `way` is
   * that of the pop that has added a member.
   */
  #update(readers: Readers, way?: Way): void {
    const { group, members, recorded, former } = readers
    const live = new Map(Array.from(members.values(), ({ filter }) => [filter.name, filter]))
    if (live.size !== readers.filters.length || readers.filters.some(({ name }) => !live.has(name)))
      readers.filters = [...live.values()]
    if (readers.characters > 0) this.usage.remove(group, readers.characters)
    readers.characters = charactersOf(readers.filters) + members.size * MEMBER_CHARACTERS
    if (readers.characters > 0) this.usage.add(group, readers.characters)
    for (const [name, filter] of live) recorded.set(name, filter)
    for (const [name, filter] of recorded) {
      // Pulls wait for every recorded filter, so a former one must go once another member is live.
      if (live.has(name) || (former.has(name) && live.size === 0)) continue
      recorded.delete(name)
      if (former.has(name) || former.size < FORMER_MAX) this.#addFormer(readers, name, filter)
    }
    this.#write(readers, way)
  }

  #write(readers: Readers, way: Way | undefined): void {
    const { group, filters: live } = readers
    const recorded = [...readers.recorded.values()]
    const characters = recorded.reduce((sum, { expression }) => sum + expression.length, 0)
    const filters = characters > RECORDED_CHARACTERS_MAX ? [SELECTS_ALL] : textsOf(recorded)
    this.#records.changeLater(
      readers,
      record => {
        const next = { ...record, filters, history: this.#historyOf(readers, record.history) }
        return way === undefined ? next : withFirstWay(next, way)
      },
      { account: live.at(-1)?.account || undefined, group }
    )
  }

  /** Returns a history in which the live filters apply from the group's next offsets on. */
  #historyOf(readers: Readers, history: readonly FilterPeriod[]): readonly FilterPeriod[] {
    const live = textsOf(readers.filters)
    if (live.length === 0 || !needsPeriod(history, live)) return history
    const { store, modes } = this.#broker
    const { topic, group } = readers
    const length = store.tables.topics.get(topic)?.readQueueNums ?? 0
    const from = Array.from({ length }, (_, queueId) =>
      modes.workerLeases.nextOffset({ group, topic, queueId })
    )
    const read = modes.forGroup(topic, group).keyOrder?.readPosition(topic, group)
    return withPeriod(history, read ? [live, from, read] : [live, from])
  }
}

function textsOf(filters: readonly GroupFilter[]): RecordedFilter[] {
  return filters
    .map(each => [each.expressionType, each.expression] as const)
    .sort((a, b) => (String(a) < String(b) ? -1 : 1))
}

function filterIn({ filters }: Readers, name: string): GroupFilter | undefined {
  return filters.find(filter => filter.name === name)
}
