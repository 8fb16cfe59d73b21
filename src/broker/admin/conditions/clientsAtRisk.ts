import { getOrInsert, listText } from '../../../platform/index.ts'
import {
  abilitiesOf,
  type ClientRisk,
  isOwnClient,
  RETRY_PREFIX,
  RISKS_OF_ALL
} from '../../../protocol/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'
import {
  isPulled,
  isSetToPop,
  SKIPPED_BY_FILTER,
  waysOf
} from '../../features/consuming/consumption/index.ts'
import { type ClientInfo, type ConsumerGroup, isSameFilter } from '../../metadata/clients/index.ts'
import type { MemberContext } from '../context.ts'

/** Maximum number of clients that are named for one risk. */
const LISTED_MAX = 5
/** No other command shows the times to which these groups must be reset. */
const SKIPS_LISTED_MAX = 20

type Affects = (member: ClientInfo, group: ConsumerGroup, broker: ClusterContext) => boolean

/** Recognizes the consumers that a risk of their client affects. */
const SIGNS: Record<NonNullable<ClientRisk['sign']>, Affects> = {
  broadcastsUnderProcessId: ({ clientId }, { messageModel }) =>
    messageModel === 'BROADCASTING' && /@\d+(#\d+)?$/.test(clientId),
  startsAtEnd: (_, group) =>
    sharesQueues(group) && group.consumeFromWhere === 'CONSUME_FROM_LAST_OFFSET',
  popsWithoutRetries: member => member.popsWithoutRetries === true,
  differentSubscriptions: (member, group, broker) =>
    group.messageModel === 'CLUSTERING' && differs(member, group, broker),
  sameClientId: (member, group, { consumers }) =>
    group.messageModel === 'CLUSTERING' &&
    // A gRPC client is registered by each proxy that it uses.
    member.userAgent?.startsWith('ledgermq-proxy') !== true &&
    consumers.clients.all(member.clientId).some(other => isOtherProcess(member, other, group))
}

function sharesQueues({ messageModel, consumeType }: ConsumerGroup): boolean {
  return messageModel === 'CLUSTERING' && consumeType === 'CONSUME_PASSIVELY'
}

/** Returns whether a member lacks the group's newest filter for a topic that is pulled. */
function differs(member: ClientInfo, group: ConsumerGroup, broker: ClusterContext): boolean {
  for (const [topic, all] of group.subscribers) {
    const newest = group.subscriptions.get(topic)
    const same = newest && all.find(({ subscription }) => isSameFilter(subscription, newest))
    if ((same ?? all[0]!).versions.has(member.connection.id) || topic.startsWith(RETRY_PREFIX))
      continue
    const subscribes = all.some(({ versions }) => versions.has(member.connection.id))
    // Pulls stop at the messages of any other member, also of one that pops.
    if (subscribes && waysOf(broker.store.tables, topic, group.name).includes('pull')) return true
    // Members that assign their own queues may read different topics.
    if (!sharesQueues(group)) continue
    const isLocked = (queueId: number) => isPulled(broker, { group: group.name, topic, queueId })
    const pulls = isOwnClient(member)
      ? [...broker.store.queues.queueIds(topic)].some(isLocked)
      : !isSetToPop(broker, topic, group.name)
    if (pulls) return true
  }
  return false
}

/**
 * Returns whether two connections with one client id are in use by different processes. One process
 * may have several too, but sends the same versions on all of them.
 */
function isOtherProcess(member: ClientInfo, other: ClientInfo, group: ConsumerGroup): boolean {
  if (other === member || group.members.get(other.connection.id) !== other) return false
  const activeMs = (each: ClientInfo) => Math.max(each.lastHeartbeatMs, each.rebalancedMs ?? 0)
  // A restarted process may have left a half-open connection.
  if (activeMs(member) < other.joinedMs || activeMs(other) < member.joinedMs) return false
  return [...group.subscribers.values()]
    .flat()
    .some(
      ({ versions }) => versions.get(member.connection.id) !== versions.get(other.connection.id)
    )
}

/** Names the connected consumers that can lose messages, with the remedy; else null. */
function clientsAtRisk(broker: ClusterContext): string | null {
  const names = new Map<ClientRisk, Set<string>>()
  for (const group of broker.consumers.groups())
    for (const member of group.members.values())
      for (const risk of [...abilitiesOf(member).risks, ...RISKS_OF_ALL])
        if (risk.sign !== undefined && SIGNS[risk.sign](member, group, broker))
          getOrInsert(names, risk, () => new Set<string>()).add(
            `${JSON.stringify(member.clientId)} of ${group.name}`
          )
  const texts = Array.from(
    names,
    ([{ use, loses, remedy }, each]) =>
      `${listText([...each], LISTED_MAX)}: ${use}, it loses ${loses}. Remedy: ${remedy}`
  )
  return texts.join('. ').replaceAll('`', '') || null
}

export const clientConditions = [
  {
    code: 'LMQ4050',
    name: 'clientsAtRisk',
    severity: 'warning',
    says: 'Connected clients can lose messages',
    ofGroup: true,
    find: clientsAtRisk
  },
  {
    code: 'LMQ4052',
    name: 'unreadableBodies',
    severity: 'warning',
    says: 'Consumers were given compressed bodies that neither they nor this broker can decompress',
    find: ({ bodies, config }: MemberContext) =>
      bodies.summary(config.values.lossWarningHours * 3_600_000)
  },
  {
    code: 'LMQ4051',
    name: 'messagesSkipped',
    severity: 'warning',
    says: 'Pulling consumers have skipped messages to which another member of their group subscribes',
    ofGroup: true,
    find({ store }: ClusterContext): string | null {
      const texts = Array.from(SKIPPED_BY_FILTER.entries(store.tables), ([key, storeMs]) => {
        const [topic, group] = key.split('@')
        return `${group} in ${topic} from store time ${storeMs}`
      })
      return listText(texts, SKIPS_LISTED_MAX) || null
    }
  }
] as const
