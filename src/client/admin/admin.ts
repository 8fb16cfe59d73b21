import { pause } from '../../platform/index.ts'
import {
  RequestCode,
  ResponseCode,
  request,
  type SubscriptionGroupConfig,
  type TopicAttribute,
  type TopicConfig,
  textsOf
} from '../../protocol/index.ts'
import { type Caller, succeeded } from '../cluster/caller.ts'
import { ClientInstance } from '../cluster/instance.ts'
import type { Requester } from '../cluster/requester.ts'
import {
  anyAddress,
  type BrokerData,
  leaderAddress,
  type TopicRoute,
  withoutReplaced
} from '../cluster/route.ts'
import { ClientError, isRejection, throwAll } from '../errors.ts'
import { type ClientOptions, resolveOptions } from '../options.ts'
import { AccessAdmin } from './adminAccess.ts'
import { AuthAdmin } from './adminAuth.ts'
import { BrokerAdmin } from './adminBroker.ts'
import { JobAdmin } from './adminJobs.ts'
import { MessageAdmin } from './adminMessages.ts'
import { NameServerAdmin } from './adminNameServer.ts'
import { OffsetAdmin } from './adminOffsets.ts'
import { QuotaAdmin } from './adminQuotas.ts'
import { type ChangeResult, TopicAdmin } from './adminTopics.ts'
import { TrackingAdmin } from './adminTracking.ts'
import {
  attributeChangesOf,
  checkNames,
  type GroupChange,
  settingsForFurtherGroup,
  type TopicChange
} from './changes.ts'
import { absenceText, groupsIn, isMissing } from './membership.ts'

/** Longer than the minute after which a broker gives up on a commit and says so, ms. */
const WRITE_TIMEOUT_MS = 65_000

/** The timeout of RocketMQ's tools. */
const ADMIN_TIMEOUT_MS = 5_000
const ROUTE_POLL_MS = 20
/** Time to wait for a broker group to elect a leader, ms. */
const ELECTION_MS = 15_000
/** Time to wait for a missing group: brokers register with a restarted name server in 1 s, ms. */
const MISSING_MS = 1_500
const ELECTION_POLL_MS = 200

const SHARED = Symbol('shared client')
type SharingOptions = ClientOptions & { [SHARED]?: ClientInstance }

/**
 * Administers name servers and brokers. The calls are grouped by subject. Those that address a
 * broker take its `host:port`, which `leaders` and `addresses` return. Each call is a single
 * request unless documented otherwise. After `close`, calls reject with `CLOSED`.
 *
 * @example
 * ```ts
 * await using admin = new Admin({ nameServers: '127.0.0.1:9876' })
 * await admin.createTopic('DefaultCluster', 'Orders', { queues: 4 })
 * const [leader] = await admin.leaders('DefaultCluster')
 * const stats = await admin.topics.stats(leader!, 'Orders')
 * ```
 */
export class Admin {
  /** Routes, clusters and settings of name servers. */
  readonly nameServers: NameServerAdmin
  /** Settings, statistics and housekeeping of individual brokers. */
  readonly brokers: BrokerAdmin
  /** Topics, consumer groups and connected clients. */
  readonly topics: TopicAdmin
  /** Consumer offsets, lag and group members. */
  readonly offsets: OffsetAdmin
  /** Messages by id, key and offset. */
  readonly messages: MessageAdmin
  /** Recurring jobs, delayed messages and pending retries. */
  readonly jobs: JobAdmin
  /** Accounts of RocketMQ 4.x access control. */
  readonly access: AccessAdmin
  /** Users and policies of RocketMQ 5.3 access control. */
  readonly auth: AuthAdmin
  /** Quotas of accounts, and their usage. */
  readonly quotas: QuotaAdmin
  /** @internal */
  readonly tracking: TrackingAdmin
  /** @internal */
  readonly caller: Caller
  readonly #client: ClientInstance
  /** @internal */
  readonly requester: Requester

  constructor(options: ClientOptions) {
    const { [SHARED]: shared, onBehalfOf = '' } = options as SharingOptions
    this.#client = shared ?? clientOf(options)
    this.requester = shared?.actingFor(onBehalfOf) ?? this.#client
    this.caller = this.requester.caller
    this.nameServers = new NameServerAdmin(this.requester)
    this.brokers = new BrokerAdmin(this.requester)
    this.topics = new TopicAdmin(this.requester)
    this.offsets = new OffsetAdmin(this.requester)
    this.messages = new MessageAdmin(this.requester)
    this.jobs = new JobAdmin(this.requester)
    this.access = new AccessAdmin(this.requester)
    this.tracking = new TrackingAdmin(this.requester)
    this.auth = new AuthAdmin(this.requester)
    this.quotas = new QuotaAdmin(this.requester)
  }

  /**
   * Returns a client whose requests to brokers name the user. It shares the connections of this
   * one, and closing either closes both.
   * @internal
   */
  actingFor(user: string): Admin {
    const options: SharingOptions = { [SHARED]: this.#client, onBehalfOf: user }
    return new Admin(options)
  }

  /**
   * Returns the topic's current route, excluding brokers that were replaced in a migration.
   *
   * @throws {@link ClientError} `REFUSED` with response code 17 if the topic does not exist;
   *   `NO_NAME_SERVER` if no name server is reachable.
   */
  async route(topic: string): Promise<TopicRoute> {
    const { brokers, queues, ...route } = await this.nameServers.route(topic)
    return { ...route, brokers: withoutReplaced(brokers), queues: withoutReplaced(queues) }
  }

  /**
   * Returns the leaders of a cluster's broker groups, sorted by broker name. Groups without a
   * leader are omitted.
   *
   * @throws {@link ClientError} `BAD_ARGUMENT` if the cluster is unknown; `NO_NAME_SERVER` if no
   *   name server is reachable.
   */
  async leaders(cluster: string): Promise<string[]> {
    const groups = await this.nameServers.clusterBrokers(cluster)
    return groups.map(leaderAddress).filter(address => address !== null)
  }

  /**
   * Yields the leader of each broker group of a cluster, for changes that must reach all of them.
   * Groups that are electing a leader come last.
   *
   * @throws {@link ClientError} `NO_LEADER`, after all other groups were yielded, if a group is
   *   down or has no leader for `timeoutMs` (default 15 s); `BAD_ARGUMENT` if the cluster is
   *   unknown; `NO_NAME_SERVER` if no name server is reachable.
   *
   * @example
   * ```ts
   * for await (const leader of admin.eachLeader('DefaultCluster'))
   *   await admin.topics.changeGroup(leader, 'billing', { retryMaxTimes: 5 })
   * ```
   */
  async *eachLeader(
    cluster: string,
    timeoutMs: number = ELECTION_MS
  ): AsyncGenerator<string, void> {
    const absent: string[] = []
    let others = ''
    for await (const group of this.eachGroup(cluster, timeoutMs)) {
      const address = leaderAddress(group)
      if (address === null) absent.push(absenceText(group))
      else {
        others = '; the other broker groups were reached'
        yield address
      }
    }
    if (absent.length > 0) throw new ClientError('NO_LEADER', absent.join('; ') + others)
  }

  /**
   * Yields each group of a cluster as soon as it has a leader, and finally those that have none.
   * @internal
   */
  async *eachGroup(cluster: string, timeoutMs = ELECTION_MS): AsyncGenerator<BrokerData, void> {
    const { clock } = this.requester.platform
    const reached = new Set<string>()
    const startMs = clock.monotonicMs()
    for (;;) {
      const without: BrokerData[] = []
      for (const group of groupsIn(await this.nameServers.membership(), cluster)) {
        if (reached.has(group.brokerName)) continue
        if (leaderAddress(group) === null) without.push(group)
        else {
          reached.add(group.brokerName)
          yield group
        }
      }
      const waitMs = without.every(isMissing) ? Math.min(timeoutMs, MISSING_MS) : timeoutMs
      if (without.length === 0 || clock.monotonicMs() - startMs >= waitMs) return yield* without
      await pause(clock, ELECTION_POLL_MS)
    }
  }

  /** Makes a change at every leader, even after a failure. Resolves to the errors. */
  async #atLeaders(
    cluster: string,
    change: (address: string) => Promise<unknown>
  ): Promise<unknown[]> {
    const errors: unknown[] = []
    try {
      for await (const address of this.eachLeader(cluster))
        await change(address).catch(error => errors.push(error))
    } catch (error) {
      if (!(error instanceof ClientError && error.code === 'NO_LEADER')) throw error
      errors.push(error)
    }
    return errors
  }

  /**
   * Returns the addresses of all brokers of a cluster.
   * @throws {@link ClientError} `BAD_ARGUMENT` if the cluster is unknown; `NO_NAME_SERVER` if no
   *   name server is reachable.
   */
  async addresses(cluster: string): Promise<string[]> {
    const groups = await this.nameServers.clusterBrokers(cluster)
    return groups.flatMap(group => [...group.addresses.values()])
  }

  /**
   * Returns the leader of each broker group of a topic, or any replica of a group without a leader.
   * @throws {@link ClientError} `REFUSED` with response code 17 if the topic does not exist;
   *   `NO_NAME_SERVER` if no name server is reachable.
   */
  async topicBrokers(topic: string): Promise<string[]> {
    const route = await this.route(topic)
    return route.brokers.map(anyAddress).filter(address => address !== null)
  }

  /**
   * Creates the topic on the leaders of all broker groups of a cluster, then waits until a name
   * server has its route. If the topic exists, only the given settings change.
   *
   * @throws {@link ClientError} as for `changeTopic`.
   *
   * @example
   * ```ts
   * await admin.createTopic('DefaultCluster', 'Orders', {
   *   attributes: { 'order.by': 'KEY' }
   * })
   * ```
   */
  async createTopic(
    cluster: string,
    topic: string,
    settings: {
      queues?: number
      perm?: number
      attributes?: { readonly [Name in TopicAttribute as Name | `+${Name}` | `-${Name}`]?: string }
    } = {}
  ): Promise<void> {
    checkNames('topic', settings, ['queues', 'perm', 'attributes'])
    const { queues, perm, attributes = {} } = settings
    await this.changeTopic(cluster, topic, {
      readQueueNums: queues,
      writeQueueNums: queues,
      perm,
      attributes: attributeChangesOf(Object.entries(attributes))
    })
  }

  /**
   * Changes the named settings of a topic in all broker groups of a cluster, and keeps all others.
   * A broker group without the topic creates it, with the settings that it has in the others. An
   * ordered topic gets a further group only if the change names its write queues or its kind.
   *
   * @throws {@link ClientError} as for `eachLeader` and `topics.change`; `NO_ROUTE` if the route
   *   does not appear within 5 s.
   *
   * @example
   * ```ts
   * await admin.changeTopic('DefaultCluster', 'Orders', { attributes: { 'reserve.time': '72' } })
   * ```
   */
  async changeTopic(cluster: string, topic: string, change: TopicChange): Promise<void> {
    throwAll(await this.#atLeaders(cluster, await this.topicChanger(cluster, topic, change)))
    await this.#waitForRoute(topic)
  }

  /**
   * Returns the function that makes the change of `changeTopic` at one leader. It resolves to null
   * for a broker group that the topic stays out of.
   * @internal
   */
  async topicChanger(
    cluster: string,
    topic: string,
    change: TopicChange
  ): Promise<(leader: string) => Promise<ChangeResult<TopicConfig> | null>> {
    const elsewhere = await this.topicInCluster(cluster, topic)
    const initial = elsewhere && settingsForFurtherGroup(elsewhere, change)
    return async leader => {
      const present = await this.topics.find(leader, topic)
      if (present === null && initial === null) return null
      try {
        return await this.topics.change(leader, topic, change, { present, initial: initial ?? {} })
      } catch (error) {
        // The name servers' list of an ordered topic's queues would name the skipped group.
        const maySkip = !(change.order ?? elsewhere?.order)
        if (maySkip && isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return null
        throw error
      }
    }
  }

  /**
   * Changes the named settings of a consumer group in all broker groups of a cluster, and keeps all
   * others. A missing group is created.
   *
   * @throws {@link ClientError} as for `eachLeader` and `topics.changeGroup`.
   */
  async changeGroup(cluster: string, group: string, change: GroupChange): Promise<void> {
    const options = { initial: await this.groupInCluster(cluster, group) }
    throwAll(
      await this.#atLeaders(cluster, at => this.topics.changeGroup(at, group, change, options))
    )
  }

  /**
   * Returns a consumer group's settings at the first leader that has it and responds. A group that
   * its consumers have created exists only at the broker groups that they read.
   * @internal
   */
  async groupInCluster(
    cluster: string,
    group: string
  ): Promise<SubscriptionGroupConfig | undefined> {
    for (const leader of await this.leaders(cluster)) {
      // The change reports a broker that fails.
      const config = await this.topics.findGroup(leader, group).catch(() => null)
      if (config !== null) return config
    }
    return undefined
  }

  /**
   * Returns the topic's settings at the first broker group of the cluster that has it and responds.
   * @internal
   */
  async topicInCluster(cluster: string, topic: string): Promise<TopicConfig | undefined> {
    const route = await this.route(topic).catch(error => {
      if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return null
      throw error
    })
    for (const group of route?.brokers ?? []) {
      const address = group.cluster === cluster ? anyAddress(group) : null
      // The change reports a broker that fails.
      const config = address && (await this.topics.find(address, topic).catch(() => null))
      if (config) return config
    }
    return undefined
  }

  /**
   * Waits for the name servers, which learn about a new topic a few milliseconds after its
   * creation.
   */
  async #waitForRoute(topic: string): Promise<void> {
    const { clock } = this.requester.platform
    const deadlineMs = clock.monotonicMs() + ADMIN_TIMEOUT_MS
    while ((await this.requester.routes.refresh(topic)) === null) {
      if (clock.monotonicMs() >= deadlineMs) {
        throw new ClientError('NO_ROUTE', `no route exists for the new topic ${topic} yet`)
      }
      await pause(clock, ROUTE_POLL_MS)
    }
  }

  /**
   * Deletes the topic on all leaders of the cluster and on all name servers. Resolves to the groups
   * that were not reached, and delete it when they are back unless it is in use again.
   *
   * @throws {@link ClientError} as for `eachLeader` and `topics.delete`, unless the cluster has
   *   recorded the deletion for that group. The message names the groups that may delete it later.
   */
  async deleteTopic(cluster: string, topic: string): Promise<string[]> {
    const failures = new Map<string, unknown>()
    let reached: string | undefined
    for await (const group of this.eachGroup(cluster)) {
      const address = leaderAddress(group)
      try {
        if (address === null) throw new ClientError('NO_LEADER', absenceText(group))
        await this.topics.delete(address, topic)
        reached = address
      } catch (error) {
        failures.set(group.brokerName, error)
      }
    }
    // A broker that rejects the deletion keeps the topic, which then still needs its route.
    if ([...failures.values()].some(each => each instanceof ClientError && each.code === 'REFUSED'))
      throwAll([...failures.values()])
    const errors: unknown[] = []
    let pending: string[] = []
    if (failures.size > 0 && reached !== undefined) {
      const fields = { topic, forCluster: true }
      const response = await this.caller
        .request(reached, RequestCode.DELETE_TOPIC_IN_BROKER, fields)
        .catch(error => void errors.push(error))
      // If the response was lost, the broker may have recorded the deletion for any of the groups.
      const recorded = response && (response.header.pendingGroups ?? '').split(';')
      pending = [...failures.keys()].filter(name => recorded?.includes(name) !== false)
      for (const name of recorded ?? []) failures.delete(name)
    }
    await this.nameServers.deleteTopic(topic, cluster).catch(error => errors.push(error))
    errors.unshift(...failures.values())
    if (errors.length > 0 && pending.length > 0)
      errors.push(new Error(`${pending.join(', ')} may still delete ${topic} and its messages`))
    throwAll(errors)
    return pending
  }

  /**
   * Sends a request with any code, and resolves to the response if its code is SUCCESS.
   *
   * @throws {@link ClientError} `REFUSED` if the server rejects the request; `CONNECTION` or
   *   `TIMEOUT` if it does not respond.
   */
  async invoke(
    address: string,
    code: number,
    fields: Record<string, string | number | boolean> = {},
    body: Buffer | null = null
  ): Promise<{ fields: Record<string, string>; body: Buffer | null; remark: string | null }> {
    const command = request(code, textsOf(fields), body)
    const response = succeeded(address, await this.caller.invoke(address, command))
    return { fields: response.extFields ?? {}, body: response.body, remark: response.remark }
  }

  /** Closes all connections. Idempotent. */
  close(): Promise<void> {
    return this.#client.close()
  }

  /** Closes the client at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }
}

function clientOf(options: ClientOptions): ClientInstance {
  const resolved = {
    ...resolveOptions({ callTimeoutMs: ADMIN_TIMEOUT_MS, ...options }),
    awaitsLookups: options.callTimeoutMs === undefined,
    writeTimeoutMs: options.callTimeoutMs === undefined ? WRITE_TIMEOUT_MS : null
  }
  // An admin client belongs to no group: it sends no heartbeats, and no tool lists it as a member.
  return new ClientInstance(resolved, { producerGroups: [], consumer: null })
}
