/** Each topic's kind and placement as cluster metadata (docs/internals/cluster-metadata.md). */

import {
  BoundedMap,
  forEachConcurrently,
  type PeriodicTask,
  pause,
  reasonOf,
  settlesWithin
} from '../../../../platform/index.ts'
import {
  HOLDING_TOPICS,
  keepsOrder,
  MessageProperty,
  otherQueuesText,
  RequestCode,
  ResponseCode,
  requestOf,
  TOPIC_KINDS,
  type TopicKind,
  TYPE_ATTRIBUTE,
  topicKindOf,
  topicTypeOf
} from '../../../../protocol/index.ts'
import { CLUSTER, type TopicSettings } from '../../../../store/index.ts'
import {
  awaitsNameCheck,
  type GroupListing,
  queryGroups,
  queryNameServers
} from '../../../cluster/registration/clusterGroups.ts'
import { callNameServer } from '../../../cluster/registration/nameServerCalls.ts'
import {
  otherGroups,
  recordedGroups,
  removalAdvice
} from '../../../cluster/registration/storedGroups.ts'
import type { Feature } from '../../../core/feature.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { storedMessages } from '../../../core/storedMessages.ts'
import { ADDED_TOPICS } from '../../../metadata/groups/index.ts'
import { PlacementError } from '../../../metadata/topics/index.ts'
import {
  hasAccounts,
  type MetadataKind,
  type SharesMetadata,
  valueKind
} from '../../cluster/clusterMetadata/index.ts'
import {
  COMPARED_POSITION,
  DELETIONS,
  isWritableElsewhere,
  otherPlacements,
  otherQueuesOf,
  PLACEMENTS,
  type Placement,
  parsePlacementKey,
  placementKey
} from '../../cluster/clusterMetadata/storedPlacements.ts'
import type { ForwardingContext } from '../../cluster/forwarding/context.ts'
import type { ExchangeContext } from './context.ts'

type Needs = ExchangeContext & Pick<ForwardingContext, 'sendPauses'>

const PLACEMENT = 'placement'
const DELETION = 'topicDeletion'
/** Interval at which a leader compares the records with its topics if either has changed, ms. */
const RECONCILE_MS = 1_000
/** Number of records that it compares without yielding. */
const RECORDS_PER_SLICE = 2_000
/** How long a creation waits for the other name servers once one has responded, ms. */
const NAME_SERVERS_WAIT_MS = 300
/** Time for which a producer may use the template's route for a topic: two route polls, ms. */
const STALE_ROUTE_MS = 60_000
const REJECTED_TOPICS_MAX = 1_000
const REPORTED_TOPICS_MAX = 10

/** Deletes a topic with all that belongs to it. `by` names the cause in the log. */
type RemoveTopic = (term: LeaderTerm, topic: string, by: string) => Promise<void>

export function topicPlacements(broker: Needs, remove: RemoveTopic): Feature & SharesMetadata {
  const observed = (kind: MetadataKind): MetadataKind => ({
    ...kind,
    async write(key, value, commit, term) {
      await kind.write(key, value, commit, term)
      await term.find(Placements)?.changed(key)
    }
  })
  const { store, topics, registration } = broker
  topics.placements = {
    admit: (term, settings) => term.get(Placements).admit(settings, true),
    // A leader that copies a RocketMQ master holds no placements, and continues that log.
    awaitNameCheck: async (term, topic) => term.find(Placements)?.awaitNameCheck(topic),
    record: (term, topic) => term.get(Placements).record(topic),
    isWritableElsewhere: topic => isWritableElsewhere(broker, topic)
  }
  registration.requests.otherQueuesOf = topic => otherQueuesOf(broker, topic)
  return {
    metadata: [
      observed({ ...valueKind(PLACEMENT, store, PLACEMENTS), isDerived: true }),
      observed(valueKind(DELETION, store, DELETIONS))
    ],
    lead: term => void term.hold(new Placements(broker, term, remove))
  }
}

/** The placements in one leader term. Methods that write reject like `LeaderTerm.execute`. */
export class Placements {
  readonly reconciliation: PeriodicTask
  readonly #broker: Needs
  readonly #term: LeaderTerm
  readonly #remove: RemoveTopic
  /** Monotonic time at which a topic was last not created because its groups were missing, ms. */
  readonly #rejectedMs = new BoundedMap<string, number>(REJECTED_TOPICS_MAX)
  /** `COMPARED_POSITION` is written again when a comparison has passed this log position. */
  #recordedPosition = 0
  #changes = 0
  /** The versions of all that the last reconciliation has read. */
  #reconciled = ''
  /** Some placements whose kind differed from this group's then. */
  #differing: string[] = []

  constructor(broker: Needs, term: LeaderTerm, remove: RemoveTopic) {
    this.#broker = broker
    this.#term = term
    this.#remove = remove
    // The next run repeats what a busy log has prevented.
    this.reconciliation = term.periodic(RECONCILE_MS, () => this.#reconcile().catch(() => {}))
  }

  /** Returns some topics that are of another kind at another group, as `topic@brokerName`. */
  differences(): string[] {
    return this.#differing.filter(key => this.#differs(key))
  }

  /** Notes a changed record, and registers an ordered topic's queues at the other groups. */
  async changed(key: string): Promise<void> {
    const { topics, registration } = this.#broker
    this.#changes += 1
    const topic = topics.find(parsePlacementKey(key)[0])
    if (topic !== undefined && keepsOrder(topic))
      await registration.placementChanged(topic.topicName)
  }

  /**
   * Resolves to the settings with which this group may create a topic: it inherits the message type
   * from the others. `isAutomatic`: a client has found no route. Rejects with PlacementError.
   */
  async admit(settings: TopicSettings, isAutomatic: boolean): Promise<TopicSettings> {
    const admitted = await this.#admitted(settings, isAutomatic)
    const topic = settings.topicName
    const { clusterMetadata, topics } = this.#broker
    const isAdded = clusterMetadata.isJoining || otherPlacements(this.#broker, topic).size > 0
    // A queue of a static topic keeps the offsets of its previous segment.
    if (isAdded && settings.mapping === undefined && !topics.isFull)
      await this.#term.execute(ADDED_TOPICS.put(topic, true), { topic })
    return admitted
  }

  /**
   * Resolves when the topic cannot reuse the offsets of a wiped group, whose route clients may
   * still have (R-F6). Rejects with PlacementError.
   */
  async awaitNameCheck(topic: string): Promise<void> {
    // The mark of a new group may only be proposed.
    if (this.#broker.store.tables.topics.size === 0) await this.#term.barrier(CLUSTER)
    if (!awaitsNameCheck(this.#broker)) return
    await queryNameServers(this.#broker, this.#term).catch((error: unknown) => {
      this.#term.throwIfEnded()
      throw new PlacementError(
        ResponseCode.SERVICE_NOT_AVAILABLE,
        `topic[${topic}] is not created until this new broker group has reached a name server: ${reasonOf(error)}`
      )
    })
  }

  async #admitted(settings: TopicSettings, isAutomatic: boolean): Promise<TopicSettings> {
    const { topicName: name } = settings
    const { clusterMetadata, platform } = this.#broker
    await this.awaitNameCheck(name)
    const others = otherPlacements(this.#broker, name)
    // A new group that waits for the others does not know yet which of them have the topic.
    const isWaiting = clusterMetadata.isJoining && hasAccounts(this.#broker)
    const hosts = isWaiting ? otherGroups(this.#broker) : [...others.keys()]
    // A send cannot say how many priorities a topic has.
    const isFixed = ({ kind, queues }: Placement): boolean =>
      queues !== undefined || kind === 'static' || (isAutomatic && kind !== undefined)
    const needsHost = isWaiting || [...others.values()].some(isFixed)
    if (needsHost && hosts.length > 0 && (await this.#areMissing(hosts, isAutomatic))) {
      if (isAutomatic) this.#rejectedMs.set(name, platform.clock.monotonicMs())
      const reason = isWaiting
        ? 'until this new broker group has the users of its cluster'
        : 'here while its broker groups are missing, because it has an order to keep'
      throw new PlacementError(
        ResponseCode.SERVICE_NOT_AVAILABLE,
        `topic[${name}] is not created ${reason}: ${removalAdvice(hosts)}`
      )
    }
    const [first, ...rest] = others.values()
    if (first === undefined) {
      this.#rejectedMs.delete(name)
      return settings
    }
    const { title, mark } = TOPIC_KINDS[kindOf(first)]
    const found = `topic[${name}] is ${title} at ${[...others.keys()].join(', ')}`
    const alike = (topic: TopicSettings): Placement | undefined =>
      [first, ...rest].find(each => kindOf(each) === topicKindOf(topic))
    if (isAutomatic) {
      const rejectedMs = this.#rejectedMs.get(name) ?? Number.NEGATIVE_INFINITY
      const isStale = platform.clock.monotonicMs() - rejectedMs < STALE_ROUTE_MS
      const other = alike(settings)
      if (isStale || other === undefined || (other.queues !== undefined && !keepsOrder(settings)))
        throw new PlacementError(ResponseCode.TOPIC_NOT_EXIST, `${found}: query its route again`)
    }
    const { type } = first
    const inherits = type !== undefined && type !== 'LITE' && topicKindOf(settings) === 'ordinary'
    const topic =
      inherits && rest.every(each => each.type === type)
        ? { ...settings, attributes: { [TYPE_ATTRIBUTE]: type, ...settings.attributes } }
        : settings
    // A command that changes the kind in all groups may reach this one first.
    const isChange = first.kind === undefined && topicKindOf(topic) !== 'compacted'
    if (isChange || alike(topic) !== undefined) return topic
    // After TOPIC_NOT_EXIST, `updateTopic -c` skips the group.
    const stays = first.queues !== undefined && topicKindOf(topic) === 'ordinary'
    throw new PlacementError(
      stays ? ResponseCode.TOPIC_NOT_EXIST : ResponseCode.SYSTEM_ERROR,
      `${found}: change it there with -b. To add queues here, which moves its keys, create it with ${mark}`
    )
  }

  /**
   * Records the topic as this group has it now. An operator's change always makes a new version,
   * which no earlier deletion names, and waits briefly until the other groups have it.
   */
  async record(topic: string, isByOperator = false): Promise<void> {
    if (!this.#isShared) return
    const { clusterMetadata, config, store, topics } = this.#broker
    const key = placementKey(topic, config.settings.brokerName)
    const isNew = topics.find(topic) !== undefined && !PLACEMENTS.has(store.tables, key)
    // A returning group would take the new topic's messages before it deletes the old one.
    for (const name of isNew ? otherGroups(this.#broker) : [])
      if (DELETIONS.has(store.tables, placementKey(topic, name))) await this.#keep(topic, name)
    const change = (old: string | null) => {
      const text = this.#textOf(topic)
      return text !== old || (isByOperator && text !== null) ? text : undefined
    }
    await clusterMetadata.record(this.#term, PLACEMENT, key, change, { topic })
    if (isByOperator) await clusterMetadata.peers?.pushed()
  }

  /**
   * Makes the other groups delete the topic as they have it now, also those that are away.
   * Resolves to the groups that have yet to do so.
   */
  async deleteElsewhere(topic: string): Promise<string[]> {
    const { clusterMetadata, store } = this.#broker
    for (const name of otherPlacements(this.#broker, topic).keys()) {
      const key = placementKey(topic, name)
      const version = clusterMetadata.versionOf(PLACEMENT, key)?.version ?? 0
      const { value } = DELETIONS.put(key, version)
      await clusterMetadata.change(this.#term, DELETION, key, () => value, CLUSTER)
    }
    return otherGroups(this.#broker).filter(name =>
      DELETIONS.has(store.tables, placementKey(topic, name))
    )
  }

  /** A cluster of one group keeps no placements. */
  get #isShared(): boolean {
    const { peers, isJoining } = this.#broker.clusterMetadata
    return !isJoining && peers?.exist() === true
  }

  #textOf(name: string): string | null {
    const { topics, config, registration } = this.#broker
    const topic = topics.find(name)
    const kind = topic && topicKindOf(topic)
    // Each group creates these for itself.
    if (topic === undefined || kind === 'internal' || topics.isSystem(name)) return null
    const { brokerName } = config.settings
    const queues = keepsOrder(topic)
      ? otherQueuesText([{ ...topic, brokerName, perm: registration.requests.permOf(topic) }])
      : undefined
    const type = topicTypeOf(topic)
    return JSON.stringify({
      kind: kind === 'ordinary' ? undefined : kind,
      type,
      queues
    } satisfies Placement)
  }

  #differs(key: string): boolean {
    const { topics, store, config } = this.#broker
    const [name, group] = parsePlacementKey(key)
    const topic = group === config.settings.brokerName ? undefined : topics.find(name)
    const placement = topic && PLACEMENTS.get(store.tables, key)
    return placement !== undefined && kindOf(placement) !== topicKindOf(topic!)
  }

  /** Asks the name servers. A client may have asked any of them, and tools ask all. */
  async #areMissing(names: readonly string[], isAutomatic: boolean): Promise<boolean> {
    const { config, platform } = this.#broker
    const lists: GroupListing['leaders'][] = []
    const queries = config.settings.nameServers.map(async address => {
      lists.push((await queryGroups(this.#broker, address)).leaders)
    })
    await Promise.any(queries).catch(() => {})
    await settlesWithin(platform.clock, NAME_SERVERS_WAIT_MS, Promise.allSettled(queries))
    if (lists.length === 0) return isAutomatic
    return isAutomatic
      ? lists.some(leaders => names.every(name => leaders.get(name) === undefined))
      : lists.every(leaders => names.every(name => !leaders.has(name)))
  }

  /** Covers all that no request has recorded: a failover, an upgrade, a restore, a new group. */
  async #reconcile(): Promise<void> {
    if (!this.#isShared) return
    await this.#applyDeletions()
    const { store, config, platform } = this.#broker
    const { tables } = store
    const { brokerName, permission } = config.settings
    const groups = recordedGroups(this.#broker)
    const state = JSON.stringify([this.#changes, tables.topicsVersion, permission, ...groups])
    if (state === this.#reconciled) return
    const isRemoved = (group: string): boolean => groups.get(group)?.state === 'removed'
    const work: (() => Promise<void>)[] = []
    const differing: string[] = []
    let compared = 0
    for (const key of DELETIONS.keys(tables))
      if (isRemoved(parsePlacementKey(key)[1])) work.push(() => this.#clear(DELETION, key))
    for (const [key, text] of PLACEMENTS.encoded(tables)) {
      const [topic, group] = parsePlacementKey(key)
      if (group === brokerName && text !== this.#textOf(topic)) work.push(() => this.record(topic))
      else if (isRemoved(group)) work.push(() => this.#clear(PLACEMENT, key))
      else if (differing.length < REPORTED_TOPICS_MAX && groups.has(group) && this.#differs(key))
        differing.push(key)
      if (++compared % RECORDS_PER_SLICE === 0) await pause(platform.clock, 0)
    }
    for (const topic of tables.topics.keys())
      if (!PLACEMENTS.has(tables, placementKey(topic, brokerName)) && this.#textOf(topic) !== null)
        work.push(() => this.record(topic))
    this.#differing = differing
    await forEachConcurrently(work, run => run())
    this.#reconciled = state
  }

  /** Applies the deletions that this group has missed, and records up to where it knows all. */
  async #applyDeletions(): Promise<void> {
    const { store, clusterMetadata, config, sendPauses } = this.#broker
    const fetched = clusterMetadata.peers?.fetchedPosition() ?? null
    for (const key of [...DELETIONS.keys(store.tables)]) {
      const [topic, group] = parsePlacementKey(key)
      if (group !== config.settings.brokerName) continue
      // No send may be acknowledged between the check and the deletion.
      await sendPauses.during([topic], pause => {
        pause.isSealed = true
        return this.#applyDeletion(topic, key)
      })
    }
    if (fetched === null || fetched <= this.#recordedPosition) return
    if (otherGroups(this.#broker).length === 0) return
    const isIdle = fetched === store.lookups.endPosition
    await this.#term.execute(COMPARED_POSITION.put('', fetched), CLUSTER)
    // This entry must not cause the next one.
    this.#recordedPosition = isIdle ? store.lookups.endPosition : fetched
  }

  /** Deletes the topic, unless it may have been changed or sent to after its deletion. */
  async #applyDeletion(topic: string, key: string): Promise<void> {
    const { store, clusterMetadata, config, topics } = this.#broker
    const { brokerName, clusterName, nameServers } = config.settings
    const version = DELETIONS.get(store.tables, key)
    await this.#term.barrier(CLUSTER)
    const isInUse = await this.#wasSentTo(topic)
    if (!DELETIONS.has(store.tables, key)) return
    if (topics.find(topic) !== undefined) {
      if (isInUse || clusterMetadata.versionOf(PLACEMENT, key)?.version !== version)
        return await this.#keep(topic, brokerName)
      await this.#remove(this.#term, topic, 'its cluster')
    }
    // This group has registered the topic again. A name server that it cannot reach drops them all.
    const fields = { topic, clusterName, brokerName }
    for (const address of topics.find(topic) === undefined ? nameServers : []) {
      const request = requestOf(RequestCode.DELETE_TOPIC_IN_NAMESRV, fields)
      callNameServer(this.#broker, address, request).catch(() => {})
    }
    await this.#clear(DELETION, key)
  }

  /** Resolves to whether the topic has a message, even a pending one, from `COMPARED_POSITION`. */
  async #wasSentTo(target: string): Promise<boolean> {
    const { store } = this.#broker
    const { queues, lookups } = store
    const position = COMPARED_POSITION.get(store.tables, '') ?? 0
    for (const topic of [target, ...HOLDING_TOPICS])
      for (const queueId of queues.queueIds(topic)) {
        const end = queues.maxOffset(topic, queueId)
        const first = await lookups.offsetByPosition(topic, queueId, position)
        if (topic === target && first < end) return true
        for await (const { properties } of storedMessages(store, { topic, queueId }, first, end))
          if (properties.get(MessageProperty.REAL_TOPIC) === target) return true
      }
    return false
  }

  async #keep(topic: string, brokerName: string): Promise<void> {
    await this.#clear(DELETION, placementKey(topic, brokerName))
    this.#broker.logger.warn(
      'LMQ3620: A group that missed the deletion of a topic keeps it, because it may be in use again',
      { topic, brokerName }
    )
  }

  #clear(kind: string, key: string): Promise<void> {
    const { clusterMetadata } = this.#broker
    return clusterMetadata.record(
      this.#term,
      kind,
      key,
      old => (old === null ? undefined : null),
      CLUSTER
    )
  }
}

function kindOf({ kind = 'ordinary' }: Placement): TopicKind {
  return kind
}
