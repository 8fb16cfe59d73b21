import { type Clock, pushTo } from '../../../platform/index.ts'
import { DLQ_PREFIX, isOwnClient } from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { QuotaUsage } from '../../../store/index.ts'
import type { Caller } from '../../core/caller.ts'
import type { FairLimit, FairLimits } from '../../core/limits/index.ts'
import { LimitReachedError } from '../topics/index.ts'
import { BroadcastPulls } from './broadcastPulls.ts'
import {
  ClientIndex,
  type ClientInfo,
  checkCapacity,
  clientsOf,
  ownerOf,
  type Registrant
} from './clientInfo.ts'
import { isSameFilter, type Subscription } from './subscription.ts'

/**
 * Maximum total characters in the topics, expressions and tags of all groups. A subscription
 * usually has a few hundred.
 */
const charactersMax = 67_108_864
/** A compiled filter takes as much memory as a text of this many times its length. */
const filterWeight = 32
/** The objects of a subscription, and of a tag, take as much memory as so many characters. */
const SUBSCRIPTION_CHARACTERS = 250
const TAG_CHARACTERS = 30

/** The members of a group that subscribe to a topic with the same filter. */
export interface Subscribers {
  readonly subscription: Subscription
  /** The version of each member's subscription, by connection id. Never empty. */
  readonly versions: Map<number, number>
}

/** Called when a member's filter for a topic has changed; with null if it has none any more. */
export type SubscriptionListener = (
  group: string,
  topic: string,
  member: ClientInfo,
  subscription: Subscription | null
) => void

/**
 * A consumer group according to its members' heartbeats. If they differ, the last one wins, as in
 * RocketMQ.
 */
export interface ConsumerGroup {
  readonly name: string
  /** Account or host of its first member. */
  readonly owner: string
  consumeType: string
  messageModel: string
  consumeFromWhere: string
  readonly subscriptions: Map<string, Subscription>
  /** The members' own filters, by topic. Only these may filter a read. */
  readonly subscribers: Map<string, Subscribers[]>
  readonly members: Map<number, ClientInfo>
  /** Whether a member is not our client. Each lease checks it. */
  hasForeignMembers: boolean
  /** Characters of its subscriptions. */
  characters: number
}

/**
 * Returns whether an offset commit is that of a consumer of the group, rather than of a tool with
 * the same account. `user` has signed it.
 */
export function isCommitOfMember(
  group: ConsumerGroup | undefined,
  topic: string,
  user: string,
  { connection, forwarded }: Pick<Caller, 'connection' | 'forwarded'>
): boolean {
  if (group === undefined) return false
  // Such a commit discards dead letters.
  if (topic.startsWith(DLQ_PREFIX) && !group.subscriptions.has(topic)) return false
  if (group.members.has(connection.id)) return true
  // A consumer has another connection to a follower, and to the VIP port.
  for (const member of group.members.values())
    if (member.user === user && (forwarded || member.connection.localPort !== connection.localPort))
      return true
  return false
}

/** Returns a topic's subscribers if they share its queues, and their filters differ. */
export function differingSubscribers(
  group: ConsumerGroup | undefined,
  topic: string
): readonly Subscribers[] | undefined {
  const all = group?.messageModel === 'CLUSTERING' ? group.subscribers.get(topic) : undefined
  return all !== undefined && all.length > 1 ? all : undefined
}

export interface ConsumerRegistration {
  group: string
  consumeType: string
  messageModel: string
  consumeFromWhere: string
  subscriptions: readonly Subscription[]
}

/** Called when a group gained or lost a member or a topic. */
export type GroupListener = (
  group: ConsumerGroup,
  reason: 'register' | 'unregister' | 'closed'
) => void

export interface ConsumerLimits {
  fair: FairLimits
  groupsMax: () => number
  membersMax: () => number
  subscriptionsMax: () => number
}

/**
 * Consumers that are connected to this member, by group. Each member receives its own heartbeats.
 */
export class ConsumerTable {
  readonly #groups = new Map<string, ConsumerGroup>()
  readonly clients: ClientIndex
  readonly broadcasts: BroadcastPulls
  /** Groups by the owner of their first member. */
  readonly #usage = new QuotaUsage()
  readonly #groupLimit: FairLimit
  readonly #clock: Clock
  readonly #limits: ConsumerLimits
  readonly #listener: GroupListener
  readonly #subscriptionListeners = new Set<SubscriptionListener>()
  /** Characters of the subscriptions, by the same owners. */
  readonly #characters = new QuotaUsage()
  readonly #characterLimit: FairLimit

  constructor(clock: Clock, limits: ConsumerLimits, listener: GroupListener) {
    this.#clock = clock
    this.clients = new ClientIndex(limits.fair, 'memory of consumers')
    this.broadcasts = new BroadcastPulls(clock)
    this.#limits = limits
    this.#listener = listener
    this.#groupLimit = limits.fair.add({
      name: 'maxGroups (consumers)',
      memory: { unitBytes: 1_000, isForConsumers: true },
      ownedBy: 'client',
      usage: () => this.#usage,
      max: limits.groupsMax
    })
    this.#characterLimit = limits.fair.add({
      name: 'subscriptions (expressions)',
      memory: { unitBytes: 2, isForConsumers: true },
      ownedBy: 'client',
      usage: () => this.#characters,
      max: () => charactersMax,
      isOnlyForAccounts: true
    })
  }

  find(group: string): ConsumerGroup | undefined {
    return this.#groups.get(group)
  }

  groups(): ConsumerGroup[] {
    return [...this.#groups.values()]
  }

  /** Returns the subscribers of a topic to which the member on this connection belongs. */
  subscribersOf(group: string, topic: string, { id }: Connection): Subscribers | undefined {
    for (const each of this.#groups.get(group)?.subscribers.get(topic) ?? [])
      if (each.versions.has(id)) return each
    return undefined
  }

  /** Adds a listener, and returns the function that removes it. */
  onSubscription(listener: SubscriptionListener): () => void {
    this.#subscriptionListeners.add(listener)
    return () => void this.#subscriptionListeners.delete(listener)
  }

  /** Finds a member by group and client id. */
  findMember(group: string, clientId: string): ClientInfo | undefined {
    for (const member of this.#groups.get(group)?.members.values() ?? [])
      if (member.clientId === clientId) return member
    return undefined
  }

  /** Returns whether the connection's client has a newer connection in the group. */
  isReplaced(groupName: string, connection: Connection): boolean {
    const group = this.#groups.get(groupName)
    const clientId = group?.members.get(connection.id)?.clientId
    if (group === undefined || clientId === undefined) return false
    for (const member of group.members.values())
      if (member.clientId === clientId && member.connection.id > connection.id) return true
    return false
  }

  /** Returns the groups that subscribe to the topic. */
  groupsOfTopic(topic: string): string[] {
    const names: string[] = []
    for (const group of this.#groups.values())
      if (group.subscriptions.has(topic)) names.push(group.name)
    return names
  }

  /** Makes the members of a group rebalance. */
  notify(name: string): void {
    const group = this.#groups.get(name)
    if (group !== undefined) this.#listener(group, 'register')
  }

  /**
   * Registers one consumer of a heartbeat. Members are notified of a new connection and of an added
   * or removed topic, but not of a newer subscription to a known topic. Throws LimitReachedError;
   * nothing is registered then.
   */
  register(registration: ConsumerRegistration, client: Registrant, connection: Connection): void {
    let group = this.#groups.get(registration.group)
    const owner = group?.owner ?? ownerOf(client, connection)
    this.#checkCapacity(registration, group, connection, owner)
    this.clients.admit(group?.members, client, connection)
    if (group === undefined) {
      if (!this.#groupLimit.admits(owner))
        throw new LimitReachedError(
          this.#groupLimit.reason('too many groups are connected: raise maxGroups')
        )
      group = {
        name: registration.group,
        owner,
        consumeType: registration.consumeType,
        messageModel: registration.messageModel,
        consumeFromWhere: registration.consumeFromWhere,
        subscriptions: new Map(),
        subscribers: new Map(),
        members: new Map(),
        hasForeignMembers: false,
        characters: 0
      }
    }
    const isNew = this.clients.join(group.members, client, connection, this.#clock)
    clientsOf(connection).consumerGroups.add(group.name)
    if (!this.#groups.has(group.name)) {
      this.#groups.set(group.name, group)
      this.#usage.add(group.owner)
    }
    group.consumeType = registration.consumeType
    group.messageModel = registration.messageModel
    this.broadcasts.setGroup(group.name, group.messageModel === 'BROADCASTING')
    group.consumeFromWhere = registration.consumeFromWhere
    const resubscribed = this.#subscribe(group, registration.subscriptions, connection)
    if (isNew || resubscribed) this.#listener(group, 'register')
  }

  #checkCapacity(
    { group: name, subscriptions }: ConsumerRegistration,
    group: ConsumerGroup | undefined,
    connection: Connection,
    owner: string
  ): void {
    const membersMax = this.#limits.membersMax()
    checkCapacity(name, clientsOf(connection).consumerGroups, group?.members, {
      connection,
      membersMax
    })
    const topicsMax = this.#limits.subscriptionsMax()
    if (subscriptions.length > topicsMax)
      throw new LimitReachedError(
        `${name} subscribes to ${subscriptions.length} topics; raise maxSubscriptionsPerGroup (${topicsMax}), or use several groups`
      )
    const isOfOthers = ({ versions }: Subscribers) =>
      versions.size > 1 || !versions.has(connection.id)
    const added = subscriptions.filter(each => {
      const same = group && subscribersWith(group, each)
      return same === undefined || !isOfOthers(same)
    })
    const kept = group === undefined ? [] : filtersOf(group, isOfOthers)
    const more = charactersOf([...kept, ...added]) - (group?.characters ?? 0)
    if (more > 0 && !this.#characterLimit.admitsAll(owner, more))
      throw new LimitReachedError(
        this.#characterLimit.reason(
          `the subscriptions of all groups may have ${charactersMax} characters, and this client has used up its share`
        )
      )
  }

  #subscribe(
    group: ConsumerGroup,
    subscriptions: readonly Subscription[],
    connection: Connection
  ): boolean {
    const member = group.members.get(connection.id)!
    const requested = new Set(subscriptions.map(({ topic }) => topic))
    let changed = false
    for (const subscription of subscriptions) {
      const { topic, version } = subscription
      const own = this.subscribersOf(group.name, topic, connection)
      // This heartbeat was overtaken by the member's next one.
      const isOutdated = version < (own?.versions.get(connection.id) ?? version)
      if (!isOutdated) this.#setFilter(group, topic, member, subscription)
      const present = group.subscriptions.get(topic)
      changed ||= present === undefined
      // The version of a member that has left no longer counts.
      if (present === undefined || version > present.version || !subscribersWith(group, present))
        group.subscriptions.set(topic, subscription)
    }
    for (const topic of group.subscribers.keys())
      if (!requested.has(topic)) this.#setFilter(group, topic, member, null)
    for (const topic of group.subscriptions.keys())
      if (!requested.has(topic)) changed = group.subscriptions.delete(topic)
    this.#recount(group)
    return changed
  }

  #setFilter(
    group: ConsumerGroup,
    topic: string,
    member: ClientInfo,
    subscription: Subscription | null
  ): void {
    const { id } = member.connection
    const before = this.subscribersOf(group.name, topic, member.connection)
    const after =
      subscription === null
        ? undefined
        : (subscribersWith(group, subscription) ?? { subscription, versions: new Map() })
    if (after?.versions.size === 0) pushTo(group.subscribers, topic, after)
    after?.versions.set(id, subscription!.version)
    if (after === before) return
    before?.versions.delete(id)
    const remaining = group.subscribers.get(topic)!.filter(({ versions }) => versions.size > 0)
    if (remaining.length > 0) group.subscribers.set(topic, remaining)
    else group.subscribers.delete(topic)
    for (const listener of this.#subscriptionListeners)
      listener(group.name, topic, member, subscription)
  }

  #recount(group: ConsumerGroup): void {
    group.hasForeignMembers = ![...group.members.values()].every(isOwnClient)
    const own = charactersOf(filtersOf(group, () => true))
    this.#count(group, Math.max(own, charactersOf(group.subscriptions.values())))
  }

  #count(group: ConsumerGroup, characters: number): void {
    if (group.characters > 0) this.#characters.remove(group.owner, group.characters)
    if (characters > 0) this.#characters.add(group.owner, characters)
    group.characters = characters
  }

  /**
   * Records a heartbeat without subscriptions (heartbeat V2). Returns false if the client is
   * unknown.
   */
  touch(groupName: string, connection: Connection): boolean {
    const member = this.#groups.get(groupName)?.members.get(connection.id)
    if (member === undefined) return false
    member.lastHeartbeatMs = this.#clock.monotonicMs()
    member.lastHeartbeatWallMs = this.#clock.wallMs()
    return true
  }

  unregister(groupName: string, connection: Connection): void {
    this.#leave(groupName, connection, 'unregister')
  }

  closed(connection: Connection): void {
    for (const group of [...clientsOf(connection).consumerGroups])
      this.#leave(group, connection, 'closed')
  }

  #leave(groupName: string, connection: Connection, reason: 'unregister' | 'closed'): void {
    const group = this.#groups.get(groupName)
    const member = group?.members.get(connection.id)
    if (group === undefined || member === undefined) return
    group.members.delete(connection.id)
    for (const topic of group.subscribers.keys()) this.#setFilter(group, topic, member, null)
    this.#recount(group)
    this.clients.remove(member)
    this.broadcasts.remove(groupName, connection)
    clientsOf(connection).consumerGroups.delete(groupName)
    if (group.members.size > 0) this.#listener(group, reason)
    else {
      this.#groups.delete(groupName)
      this.broadcasts.setGroup(groupName, false)
      this.#usage.remove(group.owner)
      this.#count(group, 0)
    }
  }
}

function subscribersWith(group: ConsumerGroup, filter: Subscription): Subscribers | undefined {
  return group.subscribers.get(filter.topic)?.find(each => isSameFilter(each.subscription, filter))
}

function filtersOf(group: ConsumerGroup, counts: (each: Subscribers) => boolean): Subscription[] {
  return [...group.subscribers.values()]
    .flat()
    .filter(counts)
    .map(each => each.subscription)
}

/** Returns the memory of subscriptions, in characters of two bytes. */
export function charactersOf(subscriptions: Iterable<Subscription>): number {
  let characters = 0
  for (const { topic, expression, tags, filter } of subscriptions) {
    characters +=
      SUBSCRIPTION_CHARACTERS +
      topic.length +
      expression.length * (filter === null ? 1 : filterWeight)
    for (const tag of tags) characters += TAG_CHARACTERS + tag.length
  }
  return characters
}
