import {
  CREATED_AT_ONCE_MAX,
  type GroupAttribute,
  GroupForbidden,
  type GroupRetryPolicy,
  groupProblem,
  isProtecting,
  isSystemGroup,
  PROTECTED_ATTRIBUTE,
  RELEASED_ATTRIBUTE,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  responseTo,
  SHARED_SUBSCRIPTIONS_NAMESPACE,
  SubscriptionGroupConfig,
  SubscriptionGroupWrapper
} from '../../../protocol/index.ts'
import { CLUSTER, type GroupSettings, mandatory, POP_MESSAGES_MAX } from '../../../store/index.ts'
import { type Caller, catching, type Handlers } from '../../core/handler.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { rejectionUnlessSuper } from '../../features/access/accounts/auth/index.ts'
import { NamespaceGuard } from '../../features/access/namespaces/index.ts'
import { removeBans, setBan } from '../../features/cluster/clusterMetadata/forbiddenReads.ts'
import {
  type Commit,
  canonicalJson,
  type MetadataKind
} from '../../features/cluster/clusterMetadata/index.ts'
import { removeDeliveryRecords } from '../../features/consuming/consumption/index.ts'
import { gatewayValues } from '../../features/consuming/gateways/quotas.ts'
import { liteGroupOf } from '../../features/consuming/lite/index.ts'
import { isDefault, newGroup, removePreSubscriptions } from '../../metadata/groups/index.ts'
import { TOPIC_QUEUES_MAX } from '../../metadata/topics/index.ts'
import type { AdminContext } from '../context.ts'
import {
  type AttributeRules,
  alterAttributes,
  oneOf,
  text,
  trueOrFalse,
  wholeNumber,
  withOnlyNamed
} from './attributes.ts'
import {
  changeFailed,
  groupProblemText,
  invalidParameter,
  type Ranges,
  rangeProblem,
  success
} from './rejections.ts'

const groupUpdates = catching<AdminContext>(changeFailed, {
  /**
   * The retry topic is created by the group's first
   * heartbeat.
   */
  async UPDATE_AND_CREATE_SUBSCRIPTIONGROUP(request, caller, broker) {
    const body = request.decodeBody()
    const present = broker.groups.find(body.groupName)
    const requested = withOnlyNamed(body, present && groupConfigOf(present), request.header.only)
    const rejection = groupRejection(request, requested, caller, broker)
    if (rejection !== null) return rejection
    if (request.header.automatic === true) await createDefault(requested.groupName, broker)
    else await putGroup(groupSettingsOf(requested, broker), caller, broker)
    return success()
  },

  /**
   * Since 5.3. Like 200 for each group. If one is invalid,
   * none is changed.
   */
  async UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST(request, caller, broker) {
    const list = request.decodeBody().groupConfigList
    if (list.length > CREATED_AT_ONCE_MAX)
      return invalidParameter(
        request,
        `${list.length} groups in one request, at most ${CREATED_AT_ONCE_MAX}`
      )
    const groups: GroupSettings[] = []
    for (const requested of list) {
      const rejection = groupRejection(request, requested, caller, broker)
      if (rejection !== null) return rejection
      groups.push(groupSettingsOf(requested, broker))
    }
    await Promise.all(groups.map(group => putGroup(group, caller, broker)))
    return success()
  }
})

export const groupAdminHandlers: Handlers<AdminContext> = {
  ...groupUpdates,
  /**
   * Also deletes the offsets if `removeOffset` (4.9) or `cleanOffset`
   * (5.3) is set. An unknown group is not an error.
   */
  async DELETE_SUBSCRIPTIONGROUP(request, caller, broker) {
    const { groupName: group } = request.header
    const rejection = removalRejection(request, group, caller, broker)
    if (rejection !== null) return rejection
    const cleanOffsets = request.header.removeOffset === true || request.header.cleanOffset === true
    await removeGroup(broker.term, group, cleanOffsets, caller, broker)
    return success()
  },

  /** The replicated table. Any member can respond. */
  GET_ALL_SUBSCRIPTIONGROUP_CONFIG(_request, _caller, broker) {
    const { groups, groupsVersion } = broker.store.tables
    const bans = [...broker.forbidden.byGroup()]
    const encode = (): Buffer => {
      const subscriptionGroupTable = new Map<string, SubscriptionGroupConfig>()
      for (const [name, settings] of groups)
        subscriptionGroupTable.set(name, groupConfigOf(settings))
      const forbidden = bans.map(
        ([group, topics]) => [group, new Map(topics.map(topic => [topic, READ_BIT]))] as const
      )
      return SubscriptionGroupWrapper.encode({
        dataVersion: { ...groupsVersion, stateVersion: 0 },
        subscriptionGroupTable,
        ...(forbidden.length > 0 ? { forbiddenTable: new Map(forbidden) } : {})
      })
    }
    const code = RequestCode.GET_ALL_SUBSCRIPTIONGROUP_CONFIG
    return success(broker.largeResponses.ofTable(code, [groupsVersion, bans], encode))
  },

  /**
   * Since 5.x. Returns defaults for an unknown group that may be
   * created, as proxies rely on it; RocketMQ creates the group.
   */
  GET_SUBSCRIPTIONGROUP_CONFIG(request, _caller, broker) {
    const { group, ifStored } = request.header
    const settings = ifStored === true ? broker.groups.find(group) : broker.groups.peek(group)
    if (settings === undefined)
      return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, 'No group in this broker')
    return responseTo(request, {}, groupConfigOf(settings))
  },

  /**
   * Since 5.3. Returns whether a group may read a topic; `readable`
   * sets it.
   */
  async UPDATE_AND_GET_GROUP_FORBIDDEN(request, caller, broker) {
    const { group, topic, readable = null } = request.header
    if (readable !== null) {
      // Rejects unknown names: each would add an entry to the log.
      if (broker.groups.find(group) === undefined)
        return response(ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, `Group ${group} does not exist`)
      if (broker.topics.find(topic) === undefined)
        return response(ResponseCode.TOPIC_NOT_EXIST, `Topic ${topic} does not exist`)
      await setBan(broker, broker.term, { group, topic }, !readable)
      broker.logger.info('Read permission of a group changed', {
        group,
        topic,
        readable,
        by: caller.address
      })
    }
    const body = { group, topic, readable: !broker.forbidden.isForbidden(group, topic) }
    return responseTo(request, {}, GroupForbidden.of(body))
  }
}

const KIND = 'consumerGroup'

/** Returns the kind of cluster metadata of the groups that were not created automatically. */
export function groupKind(broker: AdminContext): MetadataKind {
  const { groups, store } = broker
  const isShared = (name: string): boolean =>
    groups.find(name) !== undefined && !isDefault(name, groups.find(name))
  return {
    name: KIND,
    *keys() {
      for (const name of store.tables.groups.keys())
        if (!isSystemGroup(name) && isShared(name)) yield name
    },
    read: name => (isShared(name) ? canonicalJson(groups.find(name)) : null),
    async write(name, value, commit, term) {
      // Pending pops count as use.
      if (value === null) await term.barrier(CLUSTER)
      if (value === null && !outlivesDeletion(name, broker))
        return deleteGroup({ term, commit, by: 'another group' }, name, false, broker)
      const group = value === null ? newGroup(name) : (JSON.parse(value) as GroupSettings)
      const put = () => commit([{ type: 'putGroup', group }])
      return groups.find(name) === undefined ? groups.withCapacity(name, put) : put()
    }
  }
}

/**
 * Returns whether a group that was deleted elsewhere stays as an automatic one, because it is in
 * use. Throws if it cannot, and would lose messages: only a request to this group may discard them.
 */
function outlivesDeletion(name: string, { groups, store, consumers }: AdminContext): boolean {
  const { tables } = store
  const isLite = liteGroupOf(groups.find(name)) !== null
  const hasMessages =
    tables.pops.usage.of(name) > 0 ||
    tables.groupsWithOrders().has(name) ||
    (isLite && [...tables.light.all()].some(queue => queue.readerOf(name) !== null))
  const hasClients =
    consumers.find(name) !== undefined || tables.hasLocks(name, store.raft.timeMs())
  if (groups.mayBeCreated(name) && !isLite) return hasMessages || hasClients
  if (hasMessages) throw new Error('it has unfinished messages here: repeat deleteSubGroup with -c')
  return false
}

export async function removeGroup(
  term: LeaderTerm,
  group: string,
  cleanRequested: boolean,
  caller: Caller,
  broker: AdminContext
): Promise<void> {
  const record = { kind: KIND, key: group, deletes: true }
  await broker.clusterMetadata.changeWith(
    term,
    record,
    commit => deleteGroup({ term, commit, by: caller.address }, group, cleanRequested, broker),
    mandatory(caller)
  )
  await removeBans(broker, term, { group })
  await term.find(NamespaceGuard)?.claims.release(term, { type: 'group', name: group })
}

async function deleteGroup(
  { term, commit, by }: { term: LeaderTerm; commit: Commit; by: string },
  group: string,
  cleanRequested: boolean,
  broker: AdminContext
): Promise<void> {
  const { store } = broker
  // As in RocketMQ 5.5. The offsets of a lite group would keep lite topics from expiring.
  const cleanOffsets = cleanRequested || liteGroupOf(broker.groups.find(group)) !== null
  // The group's offsets are past its in-flight messages, so these are never redelivered.
  const lost = [...store.tables.pops.all()]
    .filter(pop => pop.group === group)
    .map(pop => ({ topic: pop.topic, messages: pop.remainingOffsets().length }))
    .filter(({ messages }) => messages > 0)
    .map(each => ({ cause: 'command' as const, groups: [group], ...each }))
  const command = { type: 'deleteGroup', group, cleanOffsets } as const
  const changed =
    store.tables.groups.has(group) || (cleanOffsets && store.tables.offsetBytes.of(group) > 0)
  await term.executeDeletion(command, { group }, lost, async () => {
    await commit([command])
    return { changed, granted: [] }
  })
  if (cleanOffsets) broker.resets.remove(term, { group })
  await removeDeliveryRecords(term, store, { group })
  // Otherwise the next member of a shared subscription would get all messages since its start.
  const sharedSubscriptions = gatewayValues(SHARED_SUBSCRIPTIONS_NAMESPACE)
  if (sharedSubscriptions.has(broker.store.tables, group))
    await term.execute(sharedSubscriptions.put(group, null), CLUSTER)
  await removePreSubscriptions(term, broker.store, (_, waiting) => waiting === group)
  if (broker.config.values.autoDeleteUnusedStats) broker.stats.removeGroup(group)
  if (changed) broker.logger.info('Subscription group deleted', { group, cleanOffsets, by })
}

/** Returns whether a group is known to be deleted. An evicted one returns to its offsets. */
export function isDeletedGroup({ groups, clusterMetadata }: AdminContext, name: string): boolean {
  if (groups.find(name) !== undefined) return false
  return !groups.mayBeCreated(name) || clusterMetadata.versionOf(KIND, name) !== undefined
}

/** The bit for reading in RocketMQ's table of forbidden operations. */
const READ_BIT = 4

const INT_MAX = 2_147_483_647

/** Known attributes of groups (5.5). */
const attributeRules: AttributeRules<GroupAttribute> = {
  [PROTECTED_ATTRIBUTE]: trueOrFalse,
  [RELEASED_ATTRIBUTE]: text,
  'priority.factor': wholeNumber(0, 100),
  'key.max.inflight': wholeNumber(1, POP_MESSAGES_MAX),
  'key.max.rate': wholeNumber(0, INT_MAX),
  'key.on.exhausted': oneOf(['SKIP', 'HOLD'], true),
  'lite.bind.topic': text,
  'lite.sub.model': oneOf(['Shared', 'Exclusive'], true),
  'lite.sub.client.quota': wholeNumber(-1, INT_MAX),
  'lite.sub.client.max.event.cnt': wholeNumber(10, INT_MAX),
  'lite.sub.reset.offset.exclusive': trueOrFalse,
  'lite.sub.reset.offset.unsubscribe': trueOrFalse,
  'lite.sub.wildcard': text
}

const RANGES: Ranges<SubscriptionGroupConfig> = [
  ['retryQueueNums', 0, TOPIC_QUEUES_MAX],
  ['retryMaxTimes', 0, INT_MAX, `${INT_MAX} for retries without end`],
  ['brokerId', 0, Number.MAX_SAFE_INTEGER],
  ['whichBrokerWhenConsumeSlowly', 0, Number.MAX_SAFE_INTEGER],
  ['consumeTimeoutMinute', 0, INT_MAX],
  ['groupSysFlag', 0, INT_MAX]
]

/** Returns a group's settings in the form of request and response bodies. */
function groupConfigOf(settings: GroupSettings): SubscriptionGroupConfig {
  const { attributes, ...rest } = settings
  return SubscriptionGroupConfig.of({
    ...rest,
    attributes: new Map(Object.entries((attributes as Record<string, string> | undefined) ?? {}))
  })
}

/** Returns why the caller may not delete the group, which would come back unprotected; or null. */
export function removalRejection(
  request: RemotingCommand,
  group: string,
  caller: Caller,
  broker: AdminContext
): RemotingCommand | null {
  if (!isProtecting(broker.groups.find(group)?.attributes?.[PROTECTED_ATTRIBUTE])) return null
  return rejectionUnlessSuper(request, caller, broker, `delete the protected group ${group}`)
}

/** Returns why the group cannot be created or changed like this; null if it can. */
function groupRejection(
  request: RemotingCommand,
  requested: SubscriptionGroupConfig,
  caller: Caller,
  broker: AdminContext
): RemotingCommand | null {
  const problem = groupProblem(requested.groupName)
  if (problem !== null) return invalidParameter(request, groupProblemText(problem))
  const invalidSetting =
    rangeProblem(requested, RANGES) ?? policyProblem(requested.groupRetryPolicy)
  if (invalidSetting !== null)
    return invalidParameter(request, `group[${requested.groupName}] ${invalidSetting}`)
  // A protected backlog can stop the sends of all accounts.
  const present = broker.groups.find(requested.groupName)?.attributes ?? {}
  const changesProtection = [...requested.attributes].some(
    ([change, value]) =>
      [PROTECTED_ATTRIBUTE, RELEASED_ATTRIBUTE].includes(change.slice(1)) &&
      (change.startsWith('-') || present[change.slice(1)] !== value)
  )
  if (!changesProtection) return null
  return rejectionUnlessSuper(request, caller, broker, 'protect or release a backlog')
}

/**
 * Validates a retry policy, which 5.x clients use for their backoff. Returns the problem, or null.
 */
function policyProblem(policy: GroupRetryPolicy): string | null {
  const { exponentialRetryPolicy: exponential, customizedRetryPolicy: customized } = policy
  for (const delayMs of customized?.next ?? [])
    if (!isDelay(delayMs)) return `cannot have a retry delay of ${delayMs} ms: use 1 to ${INT_MAX}`
  if (exponential === undefined) return null
  const { initial, max, multiplier } = exponential
  if (!isDelay(initial) || !isDelay(max) || max < initial)
    return `cannot have retry delays from ${initial} to ${max} ms: use 1 to ${INT_MAX}, the smaller one first`
  return multiplier >= 1 ? null : `cannot have a retry multiplier of ${multiplier}: use 1 or more`
}

function isDelay(ms: number): boolean {
  return Number.isInteger(ms) && ms >= 1 && ms <= INT_MAX
}

/**
 * Returns the group's new settings. Missing fields get RocketMQ's defaults. Throws AttributeError.
 */
function groupSettingsOf(
  requested: SubscriptionGroupConfig,
  { groups, clusterMetadata }: AdminContext
): GroupSettings {
  const present = groups.find(requested.groupName)
  const before = present?.attributes
  const isDone = (change: string): boolean =>
    change.startsWith('-') &&
    before?.[change.slice(1)] === undefined &&
    clusterMetadata.isFromOtherGroup(KIND, requested.groupName)
  const attributes = alterAttributes(
    present === undefined ? undefined : (before ?? {}),
    [...requested.attributes].filter(([change]) => !isDone(change)),
    attributeRules
  )
  return { ...requested, attributes }
}

async function createDefault(name: string, { term, groups }: AdminContext): Promise<void> {
  const put = () =>
    term.execute({ type: 'putGroup', group: newGroup(name), ifAbsent: true }, { group: name })
  if (groups.find(name) === undefined) await groups.withCapacity(name, put)
}

/** Writes the group to the log. Rejects with LimitReachedError, NotLeaderError, StoreError. */
async function putGroup(
  settings: GroupSettings,
  caller: Caller,
  broker: AdminContext
): Promise<void> {
  const { term } = broker
  const known = broker.groups.find(settings.groupName) !== undefined
  await broker.clusterMetadata.change(
    term,
    KIND,
    settings.groupName,
    () => canonicalJson(settings),
    caller
  )
  broker.logger.info(known ? 'Subscription group changed' : 'Subscription group created', {
    group: settings.groupName,
    consumeEnable: settings.consumeEnable,
    by: caller.address
  })
}
