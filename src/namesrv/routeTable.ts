import { isDeepStrictEqual } from 'node:util'
import { getOrInsert } from '../platform/index.ts'
import { type DataVersion, NO_REPEATS, sameDataVersion, TopicPerm } from '../protocol/index.ts'
import type { Connection } from '../remoting/index.ts'
import {
  type BrokerGroup,
  LEADER_ID,
  type Member,
  NO_VERSION,
  type Registration,
  type RegistrationResult,
  type TopicQueues
} from './routeTypes.ts'

/** Default heartbeat timeout after which a broker is removed, ms. */
const BROKER_TIMEOUT_MS = 120_000
/** Limits on the entries that registrations can create. */
const GROUPS_MAX = 10_000
const MEMBERS_MAX = 1_000
const TOPICS_MAX = 500_000
/** Maximum number of (topic, broker name) pairs. */
const QUEUE_DATAS_MAX = 2_000_000
/** Approximate memory of a topic, and of such a pair. */
const TOPIC_BYTES = 320
const QUEUE_DATA_BYTES = 160

export interface RouteTableOptions {
  /**
   * Whether topics that are missing in a complete table are removed for its broker
   * (`deleteTopicWithBrokerRegistration` of 5.3).
   */
  deleteMissingTopics(): boolean
  /** Called when a group has registered its first table, or has lost its last member. */
  groupsChanged?(cluster: string): void
  /** Called when a group has lost id 0, and keeps other members. */
  leaderLeft?(group: BrokerGroup): void
  /** Maximum number of topics across all brokers. Default 500 000; tests use fewer. */
  topicsMax?: number
  /** Limit of `memoryBytes`. Default: none. */
  bytesMax?: number
}

/**
 * Registered brokers and their topics (`RouteInfoManager`). Pure state: the time is an argument,
 * and nothing is sent.
 *
 * Three rules about broker id 0 differ from RocketMQ. Its cluster applies to the whole broker name,
 * so a rolling restart renames a cluster. Claims on it are fenced by the term in the data version,
 * so a deposed leader that resumes cannot take it back. And its table is compared with the one last
 * applied for the broker *name*, so a new leader's topics are accepted even if its own version did
 * not change.
 */
export class RouteTable {
  readonly groups = new Map<string, BrokerGroup>()
  /** cluster → broker names */
  readonly clusters = new Map<string, Set<string>>()
  /** topic → broker name → queues */
  readonly topics = new Map<string, Map<string, TopicQueues>>()
  readonly #options: RouteTableOptions
  #queueDataCount = 0
  #queueDataBytes = 0

  constructor(options: RouteTableOptions) {
    this.#options = options
  }

  /** Approximate memory of the routes. */
  get memoryBytes(): number {
    return this.topics.size * TOPIC_BYTES + this.#queueDataBytes
  }

  /** The brokers of all groups. */
  get members(): Member[] {
    return [...this.groups.values()].flatMap(group => [...group.members.values()])
  }

  /** Returns whether the group has registered its topics, which its followers do not. */
  hasTopicsOf(brokerName: string): boolean {
    return (this.groups.get(brokerName)?.appliedFrom ?? null) !== null
  }

  register(
    registration: Registration,
    connection: Connection | null,
    nowMs: number
  ): RegistrationResult {
    const rejection = this.#rejectionReason(registration)
    const known = this.groups.get(registration.brokerName)
    if (rejection !== null) {
      // It may have registered as a follower before it became leader, and clients would read
      // another log there.
      if (registration.isRelayed !== true)
        this.unregister(registration.brokerName, registration.brokerAddr)
      return { outcome: 'refused', note: rejection, overLimit: 0, ...leaderOf(known) }
    }
    const group = known ?? this.#addGroup(registration)
    if (registration.zoneName !== null) group.zoneName = registration.zoneName
    if (registration.enableActingMaster !== null) {
      group.enableActingMaster = registration.enableActingMaster
    }
    const changes: string[] = []
    let overLimit = 0
    const { previous, member } = this.#putMember(group, registration, nowMs, changes)
    attach(member, connection)
    const leads = registration.brokerId === LEADER_ID
    // The leader's value wins, even if the others have not been restarted with the key yet.
    if (leads || !group.members.has(LEADER_ID)) group.leaderAddress = registration.leaderAddress
    if (leads) {
      group.leaderTerm = registration.version.stateVersion
      group.topicChanges = registration.topicChanges
      if (group.clusterName !== registration.clusterName) {
        changes.push(`cluster ${group.clusterName} to ${registration.clusterName}`)
        this.#leaveCluster(group)
        this.#joinCluster(group, registration.clusterName)
      }
    }
    if (registration.topics !== null && (leads || this.#isPrimeSlave(group, registration))) {
      const applied = this.#applyTopics(group, registration, registration.topics)
      if (applied.changed > 0) changes.push(`${applied.changed} topics`)
      overLimit = applied.overLimit
    }
    const outcome = previous === null ? 'new' : changes.length === 0 ? 'same' : 'changed'
    return {
      outcome,
      note: changes.join(', '),
      overLimit,
      ...(leads ? NO_LEADER : leaderOf(group))
    }
  }

  /**
   * Records a heartbeat. Returns the broker's known data version, or null if it is not registered.
   */
  touch(brokerName: string, brokerAddr: string, nowMs: number): DataVersion | null {
    const member = this.#memberAt(brokerName, brokerAddr)
    if (member === null) return null
    member.seenMs = nowMs
    return member.version
  }

  /** UNREGISTER_BROKER. Returns false if there is no such broker. */
  unregister(brokerName: string, brokerAddr: string): boolean {
    const member = this.#memberAt(brokerName, brokerAddr)
    if (member === null) return false
    this.#removeMember(member)
    return true
  }

  /** Removes and returns the brokers whose latest registration came over this connection. */
  connectionLost(connection: Connection): Member[] {
    const members = [...membersOf(connection)]
    for (const member of members) this.#removeMember(member)
    return members
  }

  /**
   * Removes and returns brokers whose heartbeat timed out, with their connections unless other
   * brokers use them.
   */
  expire(nowMs: number): { member: Member; silentMs: number; connection: Connection | null }[] {
    const silent = this.members.filter(member => nowMs - member.seenMs > member.heartbeatTimeoutMs)
    return silent.map(member => {
      const { connection } = member
      this.#removeMember(member)
      const unused = connection !== null && membersOf(connection).size === 0
      return {
        member,
        silentMs: nowMs - member.seenMs,
        connection: unused ? connection : null
      }
    })
  }

  /** Extends every heartbeat deadline by the time for which this process was suspended. */
  extendDeadlines(ms: number): void {
    for (const member of this.members) member.seenMs += ms
  }

  /** Changes the permission of all topics of a broker name. Returns their number. */
  changePermissions(brokerName: string, change: (perm: number) => number): number {
    const offered = this.groups.get(brokerName)?.topics ?? []
    let count = 0
    for (const topic of offered) {
      const byBroker = this.topics.get(topic)
      const queues = byBroker?.get(brokerName)
      // Queues that a drain has moved stay closed, or their keys would return to them.
      if (byBroker === undefined || queues === undefined || queues.repeats === NO_REPEATS) continue
      count += 1
      byBroker.set(brokerName, { ...queues, perm: change(queues.perm) })
    }
    return count
  }

  /** Deletes a topic; if a cluster is specified, only from its brokers. */
  deleteTopic(topic: string, clusterName: string | null): void {
    const brokerNames =
      clusterName === null
        ? [...(this.topics.get(topic)?.keys() ?? [])]
        : (this.clusters.get(clusterName) ?? [])
    for (const brokerName of brokerNames) this.deleteQueues(topic, brokerName)
  }

  /** REGISTER_TOPIC_IN_NAMESRV. Returns false if a broker is unknown or the table is full. */
  addTopic(topic: string, offers: readonly TopicQueues[], topicChanges?: number): boolean {
    if (!this.#hasCapacity(topic, offers.length)) return false
    for (const { brokerName } of offers) if (!this.groups.has(brokerName)) return false
    // The request contains no mapping, so a static topic keeps its own.
    for (const queues of offers)
      this.#putQueues(topic, { ...this.topics.get(topic)?.get(queues.brokerName), ...queues })
    if (topicChanges !== undefined)
      for (const { brokerName } of offers) this.groups.get(brokerName)!.topicChanges = topicChanges
    return true
  }

  /** Returns a leader's `topicChanges`; -1 if a follower should renew its registration (R-E17). */
  topicChangesOf(brokerName: string, nowMs: number): number | undefined {
    const group = this.groups.get(brokerName)
    const leader = group?.members.get(LEADER_ID)
    if (leader === undefined || group?.topicChanges === undefined) return undefined
    return nowMs - leader.seenMs > leader.heartbeatTimeoutMs / 2 ? -1 : group.topicChanges
  }

  #hasCapacity(topic: string, offers: number): boolean {
    if (this.#queueDataCount + offers > QUEUE_DATAS_MAX) return false
    const bytes = offers * QUEUE_DATA_BYTES + (this.topics.has(topic) ? 0 : TOPIC_BYTES)
    if (this.memoryBytes + bytes > (this.#options.bytesMax ?? Number.POSITIVE_INFINITY))
      return false
    return this.topics.size < (this.#options.topicsMax ?? TOPICS_MAX) || this.topics.has(topic)
  }

  #rejectionReason(registration: Registration): string | null {
    const { brokerName, brokerAddr, brokerId, version } = registration
    const group = this.groups.get(brokerName)
    if (group === undefined && this.groups.size >= GROUPS_MAX)
      return `the limit of ${GROUPS_MAX} broker names is reached`
    if (group === undefined) return null
    if (group.members.size >= MEMBERS_MAX && !group.members.has(brokerId)) {
      return `the limit of ${MEMBERS_MAX} brokers of one name is reached`
    }
    const leader = group.members.get(LEADER_ID)
    const term = version.stateVersion
    const isBehind =
      term < group.leaderTerm ||
      (term === group.leaderTerm && (registration.topicChanges ?? 0) < (group.topicChanges ?? 0))
    if (registration.isRelayed === true && isBehind) return 'the member that relays it is behind'
    if (brokerId !== LEADER_ID || leader?.brokerAddr === brokerAddr) return null
    // A group that began empty has low terms, and its followers would keep the old one here.
    const isOutdated = [...group.members.values()].some(each => each.version.stateVersion > term)
    if (term < group.leaderTerm && isOutdated)
      return `it claims id 0 for term ${term}, but term ${group.leaderTerm} has a leader`
    // A term has one leader, so this is a second broker of the same name. Brokers without terms
    // replace each other, as in RocketMQ.
    if (term > 0 && term === group.leaderTerm && leader != null && leader.connection !== null)
      return `${leader.brokerAddr} has id 0 for term ${term}`
    return null
  }

  #addGroup({ brokerName, clusterName }: Registration): BrokerGroup {
    const group: BrokerGroup = {
      brokerName,
      clusterName,
      leaderAddress: null,
      zoneName: null,
      enableActingMaster: null,
      members: new Map(),
      topics: new Set(),
      leaderTerm: 0,
      appliedFrom: null,
      appliedVersion: NO_VERSION
    }
    this.groups.set(brokerName, group)
    this.#joinCluster(group, clusterName)
    return group
  }

  #joinCluster(group: BrokerGroup, clusterName: string): void {
    group.clusterName = clusterName
    getOrInsert(this.clusters, clusterName, () => new Set()).add(group.brokerName)
  }

  #leaveCluster(group: BrokerGroup): void {
    const names = this.clusters.get(group.clusterName)
    names?.delete(group.brokerName)
    if (names?.size === 0) this.clusters.delete(group.clusterName)
  }

  /**
   * Registers the broker under its id. Removes it from its old id, and replaces the previous broker
   * with this one.
   */
  #putMember(
    group: BrokerGroup,
    registration: Registration,
    nowMs: number,
    changes: string[]
  ): { previous: Member | null; member: Member } {
    const { brokerName, brokerAddr, brokerId, version } = registration
    const previous = this.#memberAt(brokerName, brokerAddr)
    if (previous !== null && previous.brokerId !== brokerId) {
      group.members.delete(previous.brokerId)
      changes.push(`id ${previous.brokerId} to ${brokerId}`)
      if (previous.brokerId === LEADER_ID) this.#leaderLeft(group)
    }
    const holder = group.members.get(brokerId)
    if (holder !== undefined && holder.brokerAddr !== brokerAddr) {
      detach(holder)
      changes.push(`id ${brokerId} taken from ${holder.brokerAddr}`)
    }
    if (previous !== null && !sameDataVersion(previous.version, version))
      changes.push('table version')
    const member: Member = Object.assign(previous ?? { brokerName, brokerAddr, connection: null }, {
      brokerId,
      haServerAddr: registration.haServerAddr,
      version,
      seenMs: nowMs,
      heartbeatTimeoutMs: registration.heartbeatTimeoutMs ?? BROKER_TIMEOUT_MS,
      filterServers: registration.filterServers,
      forwards: registration.forwards,
      quorum: registration.quorum
    })
    if (registration.isRelayed !== true) member.internalAddr = registration.internalAddr
    group.members.set(brokerId, member)
    return { previous, member }
  }

  /**
   * Whether the broker acts for a group without a leader: in 5.3 the smallest id of a group that
   * supports acting masters.
   */
  #isPrimeSlave(group: BrokerGroup, registration: Registration): boolean {
    return (
      registration.enableActingMaster !== null &&
      registration.brokerId === Math.min(...group.members.keys())
    )
  }

  /**
   * Applies a table. `changed` are the topics that differ now; `overLimit` are new ones beyond
   * the limits, which are tried again with the next registration.
   */
  #applyTopics(
    group: BrokerGroup,
    registration: Registration,
    table: ReadonlyMap<string, TopicQueues>
  ): { changed: number; overLimit: number } {
    const { brokerName } = group
    const differs =
      group.appliedFrom !== registration.brokerAddr ||
      !sameDataVersion(group.appliedVersion, registration.version)
    const readOnly = registration.brokerId !== LEADER_ID && registration.enableActingMaster === true
    let changed = 0
    let overLimit = 0
    for (const [topic, offered] of table) {
      const isKnown = group.topics.has(topic)
      if (!differs && isKnown) continue
      if (!isKnown && !this.#hasCapacity(topic, 1)) {
        overLimit += 1
        continue
      }
      const queues = readOnly ? { ...offered, perm: offered.perm & ~TopicPerm.write } : offered
      if (this.#putQueues(topic, queues)) changed += 1
    }
    // A table with one topic is an incremental update and implies nothing about the others.
    if (differs && table.size > 1 && this.#options.deleteMissingTopics()) {
      for (const topic of [...group.topics]) {
        if (table.has(topic)) continue
        this.deleteQueues(topic, brokerName)
        changed += 1
      }
    }
    if (group.appliedFrom === null) this.#options.groupsChanged?.(group.clusterName)
    group.appliedFrom = registration.brokerAddr
    group.appliedVersion = registration.version
    return { changed, overLimit }
  }

  /** Returns false if nothing changed. */
  #putQueues(topic: string, queues: TopicQueues): boolean {
    const { brokerName } = queues
    const byBroker = getOrInsert(this.topics, topic, () => new Map())
    const old = byBroker.get(brokerName)
    if (old !== undefined && sameQueues(old, queues)) return false
    const moreBytes = bytesOf(queues) - bytesOf(old)
    const isFull =
      this.memoryBytes + moreBytes > (this.#options.bytesMax ?? Number.POSITIVE_INFINITY)
    if (isFull && moreBytes > 0 && queues.others !== undefined)
      return this.#putQueues(topic, { ...queues, others: undefined })
    if (old === undefined) this.#queueDataCount += 1
    this.#queueDataBytes += moreBytes
    this.groups.get(brokerName)?.topics.add(topic)
    byBroker.set(brokerName, queues)
    return true
  }

  deleteQueues(topic: string, brokerName: string): void {
    const byBroker = this.topics.get(topic)
    this.#queueDataBytes -= bytesOf(byBroker?.get(brokerName))
    if (byBroker?.delete(brokerName) !== true) return
    this.#queueDataCount -= 1
    this.groups.get(brokerName)?.topics.delete(topic)
    if (byBroker.size === 0) this.topics.delete(topic)
  }

  #memberAt(brokerName: string, brokerAddr: string): Member | null {
    const members = [...(this.groups.get(brokerName)?.members.values() ?? [])]
    return members.find(member => member.brokerAddr === brokerAddr) ?? null
  }

  #removeMember(member: Member): void {
    detach(member)
    const group = this.groups.get(member.brokerName)
    if (group === undefined || group.members.get(member.brokerId) !== member) return
    group.members.delete(member.brokerId)
    if (group.members.size > 0) {
      if (member.brokerId === LEADER_ID) this.#leaderLeft(group)
      return
    }
    for (const topic of [...group.topics]) this.deleteQueues(topic, group.brokerName)
    this.groups.delete(group.brokerName)
    this.#leaveCluster(group)
    this.#options.groupsChanged?.(group.clusterName)
  }

  /**
   * Keeps the topics, so that consumers can keep reading. As in 5.3, removes the write permission
   * from groups with acting masters.
   */
  #leaderLeft(group: BrokerGroup): void {
    this.#options.leaderLeft?.(group)
    if (group.enableActingMaster !== true) return
    this.changePermissions(group.brokerName, perm => perm & ~TopicPerm.write)
    group.appliedFrom = null
  }
}

const NO_LEADER = { masterAddr: null, haServerAddr: null }

function leaderOf(group?: BrokerGroup): Pick<RegistrationResult, 'masterAddr' | 'haServerAddr'> {
  const leader = group?.members.get(LEADER_ID)
  if (leader === undefined) return NO_LEADER
  return { masterAddr: leader.brokerAddr, haServerAddr: leader.haServerAddr }
}

function bytesOf(queues: TopicQueues | undefined): number {
  return queues === undefined
    ? 0
    : QUEUE_DATA_BYTES + (queues.others?.length ?? 0) + (queues.repeats?.length ?? 0)
}

function sameQueues(a: TopicQueues, b: TopicQueues): boolean {
  return (
    a.readQueueNums === b.readQueueNums &&
    a.writeQueueNums === b.writeQueueNums &&
    a.perm === b.perm &&
    a.others === b.others &&
    a.repeats === b.repeats &&
    a.topicSysFlag === b.topicSysFlag &&
    isDeepStrictEqual(a.mapping, b.mapping)
  )
}

/**
 * Returns the members that registered over a connection, so that they can be found when it closes.
 */
function membersOf(connection: Connection): Set<Member> {
  if (!(connection.attachment instanceof Set)) connection.attachment = new Set<Member>()
  return connection.attachment as Set<Member>
}

function attach(member: Member, connection: Connection | null): void {
  if (member.connection === connection) return
  detach(member)
  member.connection = connection
  if (connection !== null) membersOf(connection).add(member)
}

function detach(member: Member): void {
  if (member.connection !== null) membersOf(member.connection).delete(member)
  member.connection = null
}
