import { LanguageCode, OWN_LANGUAGE, RETRY_PREFIX } from '../../../protocol/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'
import { readsByPop } from '../../features/assignment/index.ts'
import { isPulled } from '../../features/workers/pullers.ts'
import { SKIPPED_BY_FILTER } from '../../features/workers/skippedOffsets.ts'
import { type ClientInfo, type ConsumerGroup, isSameFilter } from '../../metadata/clients/index.ts'

/** Maximum number of clients that are named for one risk. */
const LISTED_MAX = 5
/** No other command shows the times to which these groups must be reset. */
const SKIPS_LISTED_MAX = 20

interface Risk {
  /** The risk and its remedy. */
  readonly text: string
  affects(member: ClientInfo, group: ConsumerGroup, broker: ClusterContext): boolean
}

/** Losses that happen inside a client, whatever a broker responds. */
const RISKS: readonly Risk[] = [
  {
    text: 'a broadcasting Go consumer keeps its offsets under its process id, and skips what is sent while it restarts. Give it a fixed name with consumer.WithInstance',
    affects: ({ language, clientId }, { messageModel }) =>
      language === LanguageCode.GO &&
      messageModel === 'BROADCASTING' &&
      /@\d+(#\d+)?$/.test(clientId)
  },
  {
    text: 'a C++ consumer skips its backlog if its offset query gets no response. In C++, set CONSUME_FROM_FIRST_OFFSET. The C API and its bindings, such as Python, cannot: use a gRPC client',
    affects: ({ language }, group) =>
      language === LanguageCode.CPP &&
      sharesQueues(group) &&
      group.consumeFromWhere === 'CONSUME_FROM_LAST_OFFSET'
  },
  {
    text: 'a Java POP consumer without retries drops a failed message that is four hours old. Set maxReconsumeTimes to 1 or more',
    affects: member => member.popsWithoutRetries === true
  },
  {
    text: "its subscription differs from another member's, so each skips messages of the other. Give all members the same subscriptions",
    affects: (member, group, broker) => sharesQueues(group) && differs(member, group, broker)
  },
  {
    text: 'several processes have this client id, so they share queues and locks, and multiply retries. Give each its own instanceName',
    affects: (member, group, { consumers }) =>
      group.messageModel === 'CLUSTERING' &&
      // A gRPC client is registered by each proxy that it uses.
      member.userAgent?.startsWith('ledgermq-proxy') !== true &&
      consumers.registrationsOf(member.clientId).some(other => isOtherProcess(member, other, group))
  }
]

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
    const isLocked = (queueId: number) => isPulled(broker, { group: group.name, topic, queueId })
    const pulls =
      member.language === OWN_LANGUAGE
        ? [...broker.store.queues.queueIds(topic)].some(isLocked)
        : !readsByPop(broker, topic, group.name)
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

function listed(names: readonly string[], max = LISTED_MAX): string {
  const more = names.length > max ? ` and ${names.length - max} more` : ''
  return names.slice(0, max).join(', ') + more
}

/** Names the connected consumers that can lose messages, with the remedy; else null. */
function clientsAtRisk(broker: ClusterContext): string | null {
  const groups = broker.consumers.groups()
  const texts = RISKS.flatMap(({ text, affects }) => {
    const names = new Set<string>()
    for (const group of groups)
      for (const member of group.members.values())
        if (affects(member, group, broker))
          names.add(`${JSON.stringify(member.clientId)} of ${group.name}`)
    return names.size === 0 ? [] : `${listed([...names])}: ${text}`
  })
  return texts.length === 0 ? null : texts.join('. ')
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
      return listed(texts, SKIPS_LISTED_MAX) || null
    }
  }
] as const
