import {
  dlqTopic,
  isGroupTopic,
  isLightQueue,
  isSystemTopic,
  replyTopic,
  retryTopic,
  SystemTopic,
  TopicPerm,
  TopicSysFlag,
  topicProblem,
  topicTypeOf
} from '../../../protocol/index.ts'
import {
  bytesOfTopic,
  type Store,
  TOPIC_NAME_BYTES_MAX,
  type TopicSettings
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { type FairLimit, hostOf, OWNER_FACTOR, STATE_FULL } from '../../core/limits/index.ts'
import { TopicCreators } from './topicCreators.ts'

type Needs = Pick<
  CoreContext,
  'store' | 'term' | 'config' | 'logger' | 'limits' | 'quotas' | 'audit'
>

const BENCHMARK_QUEUES = 1_024
const CLUSTER_QUEUES = 16
/**
 * Maximum number of queues of a new topic in one broker group. Each of a topic's consumer groups
 * may have an offset in every queue, so one request could otherwise cost millions of them.
 */
export const TOPIC_QUEUES_MAX = 4_096

/**
 * A limit of this broker forbids another topic or group. The response is SYSTEM_ERROR with this
 * message.
 */
export class LimitReachedError extends Error {
  readonly code = 'LMQ_LIMIT'
}

/** A topic is not created here because of its placement at other broker groups. */
export class PlacementError extends Error {
  readonly code = 'LMQ_PLACEMENT'
  readonly responseCode: number

  constructor(responseCode: number, message: string) {
    super(message)
    this.responseCode = responseCode
  }
}

/** What the cluster's other groups have of each topic. */
interface TopicPlacements {
  /** Resolves to the settings with which a client may create it. Rejects with PlacementError. */
  admit(term: LeaderTerm, settings: TopicSettings): Promise<TopicSettings>
  /** Resolves when it cannot reuse a wiped group's offsets (R-F6). Rejects with PlacementError. */
  awaitNameCheck(term: LeaderTerm, topic: string): Promise<void>
  /** Tells the other groups that it was created here. */
  record(term: LeaderTerm, topic: string): Promise<void>
  /** Returns whether its producers can send to another group instead. */
  isWritableElsewhere(topic: string): boolean
}

/** Returns a topic with RocketMQ's defaults. */
export function newTopic(
  topicName: string,
  queues: number,
  perm: number = TopicPerm.read | TopicPerm.write
): TopicSettings {
  return {
    topicName,
    readQueueNums: queues,
    writeQueueNums: queues,
    perm,
    topicFilterType: 'SINGLE_TAG',
    topicSysFlag: 0,
    order: false
  }
}

/**
 * Returns the number of existing queues, readable or writable: a topic that shrinks loses one kind
 * first.
 */
export function queueCount(topic: TopicSettings): number {
  return Math.max(topic.readQueueNums, topic.writeQueueNums)
}

/** Returns whether the topic has lite topics (5.5). */
export function isLiteParent(topic: TopicSettings | undefined): boolean {
  return topicTypeOf(topic) === 'LITE'
}

/** The topics of this broker: read from the replicated table, created through the log. */
export class TopicService {
  /** Null if this broker does not know the topics of other groups. */
  placements: TopicPlacements | null = null
  /** Resolves when a new group has tried to create its system topics; null at other times. */
  initializing: Promise<unknown> | null = null
  readonly #broker: Needs
  readonly #store: Store
  readonly #register: (topic: string) => Promise<void>
  /** Creations in progress, so that a thousand senders to a new topic share one command. */
  readonly #creating = new Map<string, Promise<TopicSettings>>()
  readonly #creators: TopicCreators
  readonly #limit: FairLimit
  readonly #memory: FairLimit

  /** `register` resolves when the name servers know the topic or cannot be reached. */
  constructor(broker: Needs, register: (topic: string) => Promise<void>) {
    this.#broker = broker
    this.#store = broker.store
    this.#register = register
    this.#creators = new TopicCreators(broker.store)
    this.#memory = broker.limits.add({
      name: 'memory of topics',
      ownedBy: 'topic',
      usage: () => broker.store.tables.topicBytes,
      memory: { unitBytes: 1 }
    })
    this.#limit = broker.limits.add({
      name: 'maxTopics',
      ownedBy: 'client',
      usage: () => this.#creators,
      max: () => broker.config.values.maxTopics
    })
  }

  find(topic: string): TopicSettings | undefined {
    return this.#store.tables.topics.get(topic)
  }

  /**
   * Like `find`. A light message queue counts as a topic with one queue, whether or not it exists
   * (`LmqTopicConfigManager`).
   */
  findReadable(topic: string): TopicSettings | undefined {
    return this.find(topic) ?? (isLightQueue(topic) ? newTopic(topic, 1) : undefined)
  }

  /**
   * Returns true until name servers know the new topic: sends to it wait for `ensure`, in their
   * order.
   */
  isBeingCreated(topic: string): boolean {
    return this.#creating.size > 0 && this.#creating.has(topic)
  }

  /** Whether the topic is one of RocketMQ's or this cluster's system topics. */
  isSystem(topic: string): boolean {
    const { clusterName, brokerName } = this.#broker.config.settings
    return (
      isSystemTopic(topic) ||
      topic === clusterName ||
      topic === brokerName ||
      topic === replyTopic(clusterName)
    )
  }

  /**
   * Resolves to the topic, created with these settings if it is missing. Name servers are notified
   * first, as in RocketMQ, so that the client finds its route. `client` is the address (ip:port)
   * for which it is created; null for the broker's own topics, to which `maxTopics` does not apply.
   * Leader only: rejects with NotLeaderError, StoreError, LimitReachedError, PlacementError.
   */
  ensure(settings: TopicSettings, client: string | null = null): Promise<TopicSettings> {
    const name = settings.topicName
    const creating = this.#creating.get(name)
    if (creating !== undefined) return creating
    const present = this.find(name)
    if (present !== undefined) return Promise.resolve(present)
    // The prefixes %RETRY% and %DLQ% can make a group's name too long for a topic.
    const bytes = Buffer.byteLength(name)
    if (bytes > TOPIC_NAME_BYTES_MAX)
      return Promise.reject(
        new LimitReachedError(
          `topic[${name}] was not created: its name has ${bytes} bytes, use up to ${TOPIC_NAME_BYTES_MAX}`
        )
      )
    const owner =
      client === null ? null : (this.#broker.quotas.storage?.ownerOfTopic(name) ?? hostOf(client))
    const problem = this.#problem(name, owner) ?? this.#memoryProblem(settings, owner)
    if (problem !== null)
      return Promise.reject(new LimitReachedError(`topic[${name}] was not created: ${problem}`))
    if (owner !== null) this.#creators.add(name, owner)
    const created = this.#create(settings, client !== null)
    this.#creating.set(name, created)
    return created
  }

  /** Returns the limit that forbids another topic; null if none does. */
  #problem(name: string, owner: string | null): string | null {
    const { maxTopics, maxGroups } = this.#broker.config.values
    if (owner !== null)
      return this.#limit.admits(owner)
        ? null
        : this.#limit.reason(`maxTopics is ${maxTopics}: delete unused topics, or raise it`)
    // A retry and a dead-letter topic per group, and a POP retry topic per topic.
    const max = 2 * maxGroups + maxTopics
    const { groupTopics } = this.#store.tables
    if (!isGroupTopic(name) || 2 * groupTopics < max) return null
    // As in `FairLimit`, no account may use more than remains free.
    if (groupTopics + (this.#broker.quotas.storage?.groupTopicsWith(name) ?? 0) < max) return null
    return `${groupTopics} retry and dead-letter topics exist: raise maxGroups (${maxGroups})`
  }

  /** Checks the memory. The broker's own topics are exempt: retries and dead letters need them. */
  #memoryProblem(settings: TopicSettings, owner: string | null): string | null {
    if (owner === null) return null
    // The limit knows the topics of accounts, but not those of hosts.
    const others = this.#memory.hasAccounts ? 0 : this.#creators.of(owner) / OWNER_FACTOR
    return this.#memory.admits(settings.topicName, bytesOfTopic(settings) * (1 + others))
      ? null
      : STATE_FULL
  }

  /**
   * Runs `put`, which stores these settings. Rejects with LimitReachedError if they add a topic or
   * queues for which memory is lacking, otherwise like `put`.
   */
  async withMemory<T>(settings: TopicSettings, put: () => Promise<T>): Promise<T> {
    const name = settings.topicName
    const present = this.find(name)
    if (present !== undefined && queueCount(settings) <= queueCount(present)) return await put()
    const more = Math.max(0, bytesOfTopic(settings) - this.#memory.usage.of(name))
    if (!this.#memory.admits(name, more))
      throw new LimitReachedError(`topic[${name}] was not stored: ${STATE_FULL}`)
    return await this.#memory.reserving(more, put)
  }

  /** Whether there are `maxTopics` topics, including the broker's few own ones. */
  get isFull(): boolean {
    return this.#creators.total >= this.#broker.config.values.maxTopics
  }

  async #create(settings: TopicSettings, isForClient: boolean): Promise<TopicSettings> {
    const name = settings.topicName
    try {
      const { term } = this.#broker
      await this.#memory.reserving(bytesOfTopic(settings), async () => {
        // Consumers send to retry and dead-letter topics themselves if a send-back fails.
        if (isGroupTopic(name)) await this.placements?.awaitNameCheck(term, name)
        const topic =
          isForClient && this.placements !== null
            ? await this.placements.admit(term, settings)
            : settings
        await this.#broker.audit.autoCreate('topics', name, () =>
          term.execute({ type: 'putTopic', topic, ifAbsent: true }, { topic: name })
        )
      })
      const created = this.find(name)
      // The topic was deleted again in the same tick: the caller gets the requested settings, and
      // the next send recreates it.
      if (created === undefined) return settings
      await Promise.all([this.#register(name), isForClient && this.placements?.record(term, name)])
      this.#broker.logger.info('Topic created', {
        topic: name,
        queues: created.writeQueueNums,
        perm: created.perm
      })
      return created
    } finally {
      this.#creating.delete(name)
      this.#creators.endCreation(name)
    }
  }

  /**
   * Auto-creates the topic of a send; resolves to null if the template does not allow it. `queues`
   * is the number that the client requests, `sysFlag` the unit bits, and `client` its address
   * (ip:port).
   */
  async createBySend(
    topic: string,
    template: string,
    queues: number,
    sysFlag: number,
    client: string
  ): Promise<TopicSettings | null> {
    // Producers that knew an earlier broker at this address send before the template exists.
    if (this.initializing !== null) await this.initializing
    const present = this.find(topic)
    if (present !== undefined) return await this.ensure(present)
    const parent = this.find(template)
    if (parent === undefined) return null
    if (template === SystemTopic.AUTO_CREATE && !this.#broker.config.values.autoCreateTopicEnable)
      return null
    if ((parent.perm & TopicPerm.inherit) === 0) return null
    // For 0 or less, RocketMQ creates a topic without queues, which accepts no sends.
    const count = Math.max(1, Math.min(queues, parent.writeQueueNums, TOPIC_QUEUES_MAX))
    const settings = {
      ...newTopic(topic, count, parent.perm & ~TopicPerm.inherit),
      topicFilterType: parent.topicFilterType,
      topicSysFlag: sysFlag
    }
    return await this.ensure(settings, client)
  }

  /** Returns `%RETRY%group`, created with the group's number of queues if missing. */
  ensureRetry(group: string, queues: number, unitMode: boolean): Promise<TopicSettings> {
    return this.ensure({
      ...newTopic(retryTopic(group), queues),
      topicSysFlag: unitMode ? TopicSysFlag.unitSub : 0
    })
  }

  /** Returns `%DLQ%group` with one queue, created for the first dead letter. */
  ensureDeadLetter(group: string): Promise<TopicSettings> {
    return this.ensure(newTopic(dlqTopic(group), 1))
  }

  /** Creates missing system topics (RocketMQ `TopicConfigManager`). Called by a new leader. */
  async ensureSystemTopics(): Promise<void> {
    await Promise.all(this.systemTopics().map(topic => this.ensure(topic)))
  }

  systemTopics(): TopicSettings[] {
    const { values, settings } = this.#broker.config
    const usual = TopicPerm.read | TopicPerm.write
    const inherited = (enabled: boolean): number =>
      enabled ? usual | TopicPerm.inherit : TopicPerm.inherit
    const topics = [
      newTopic(SystemTopic.SELF_TEST, 1),
      newTopic(SystemTopic.BENCHMARK, BENCHMARK_QUEUES),
      newTopic(settings.clusterName, CLUSTER_QUEUES, inherited(values.clusterTopicEnable)),
      newTopic(settings.brokerName, 1, inherited(values.brokerTopicEnable)),
      newTopic(SystemTopic.OFFSET_MOVED, 1),
      newTopic(SystemTopic.SCHEDULE, Math.max(1, settings.delayLevelsMs.length)),
      newTopic(replyTopic(settings.clusterName), 1)
    ]
    if (values.autoCreateTopicEnable)
      topics.push(newTopic(SystemTopic.AUTO_CREATE, values.defaultTopicQueueNums, inherited(true)))
    if (values.traceTopicEnable) topics.push(newTopic(values.msgTraceTopicName, 1))
    return topics.filter(topic => topicProblem(topic.topicName) === null)
  }
}
