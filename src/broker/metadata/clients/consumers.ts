import { type Clock, getOrInsert } from '../../../platform/index.ts'
import { DLQ_PREFIX } from '../../../protocol/index.ts'
import type { Connection } from '../../../remoting/index.ts'
import { QuotaUsage } from '../../../store/index.ts'
import type { Caller } from '../../core/caller.ts'
import type { FairLimit, FairLimits } from '../../core/limits/index.ts'
import { LimitReachedError } from '../topics/index.ts'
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
  /** By topic, the connection ids of the members whose own filter is that in `subscriptions`. */
  readonly subscribers: Map<string, Set<number>>
  readonly members: Map<number, ClientInfo>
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
  readonly #clients: ClientIndex
  /** Groups by the owner of their first member. */
  readonly #usage = new QuotaUsage()
  readonly #groupLimit: FairLimit
  readonly #clock: Clock
  readonly #limits: ConsumerLimits
  readonly #listener: GroupListener
  /** Characters of the subscriptions, by the same owners. */
  readonly #characters = new QuotaUsage()
  readonly #characterLimit: FairLimit

  constructor(clock: Clock, limits: ConsumerLimits, listener: GroupListener) {
    this.#clock = clock
    this.#clients = new ClientIndex(limits.fair, 'memory of consumers')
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

  /** Finds a member of any group. */
  findClient(clientId: string): ClientInfo | undefined {
    return this.#clients.find(clientId)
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
    this.#checkCapacity(
      registration,
      group,
      connection,
      group?.owner ?? ownerOf(client, connection)
    )
    this.#clients.admit(group?.members, client, connection)
    if (group === undefined) {
      const owner = ownerOf(client, connection)
      if (!this.#groupLimit.admits(owner))
        throw new LimitReachedError(
          this.#groupLimit.reason(`raise maxGroups (${this.#groupLimit.max}) for more groups`)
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
        characters: 0
      }
    }
    const isNew = this.#clients.join(group.members, client, connection, this.#clock)
    clientsOf(connection).consumerGroups.add(group.name)
    if (!this.#groups.has(group.name)) {
      this.#groups.set(group.name, group)
      this.#usage.add(group.owner)
    }
    group.consumeType = registration.consumeType
    group.messageModel = registration.messageModel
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
    const more = charactersOf(subscriptions) - (group?.characters ?? 0)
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
    { id }: Connection
  ): boolean {
    let changed = false
    let newer = false
    const requested = new Set<string>()
    for (const subscription of subscriptions) {
      requested.add(subscription.topic)
      const present = group.subscriptions.get(subscription.topic)
      const ids = getOrInsert(group.subscribers, subscription.topic, () => new Set<number>())
      const isSame = present !== undefined && isSameFilter(present, subscription)
      // The version of a member that has left no longer counts.
      const replaces =
        present === undefined || ids.size === 0 || subscription.version > present.version
      if (replaces && !isSame) ids.clear()
      if (replaces || isSame) ids.add(id)
      // An older heartbeat of the only subscriber was overtaken by its newer one.
      else if (ids.size > 1) ids.delete(id)
      if (!replaces) continue
      if (present === undefined) changed = true
      group.subscriptions.set(subscription.topic, subscription)
      newer = true
    }
    for (const topic of [...group.subscriptions.keys()]) {
      if (requested.has(topic)) continue
      group.subscriptions.delete(topic)
      group.subscribers.delete(topic)
      changed = true
    }
    if (changed || newer) this.#count(group, charactersOf(group.subscriptions.values()))
    return changed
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
    for (const ids of group.subscribers.values()) ids.delete(connection.id)
    this.#clients.remove(member)
    clientsOf(connection).consumerGroups.delete(groupName)
    if (group.members.size > 0) this.#listener(group, reason)
    else {
      this.#groups.delete(groupName)
      this.#usage.remove(group.owner)
      this.#count(group, 0)
    }
  }

  silentSince(beforeMs: number): ClientInfo[] {
    return this.#clients.silentSince(beforeMs)
  }
}

function charactersOf(subscriptions: Iterable<Subscription>): number {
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
