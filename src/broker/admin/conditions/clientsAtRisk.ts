import { LanguageCode, OWN_LANGUAGE, RETRY_PREFIX } from '../../../protocol/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'
import type { ClientInfo, ConsumerGroup } from '../../metadata/clients/index.ts'

/** Maximum number of clients that are named for one risk. */
const LISTED_MAX = 5

interface Risk {
  /** The risk and its remedy. */
  readonly text: string
  affects(member: ClientInfo, group: ConsumerGroup): boolean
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
    text: 'a C++ consumer skips its backlog if its offset query gets no response. Set CONSUME_FROM_FIRST_OFFSET, or use a gRPC client',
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
    affects: ({ language, connection }, group) =>
      language !== OWN_LANGUAGE && sharesQueues(group) && differs(connection.id, group)
  }
]

function sharesQueues({ messageModel, consumeType }: ConsumerGroup): boolean {
  return messageModel === 'CLUSTERING' && consumeType === 'CONSUME_PASSIVELY'
}

function differs(id: number, { subscribers }: ConsumerGroup): boolean {
  for (const [topic, ids] of subscribers)
    if (ids.size > 0 && !ids.has(id) && !topic.startsWith(RETRY_PREFIX)) return true
  return false
}

/** Names the connected consumers that can lose messages, with the remedy; else null. */
export function clientsAtRisk({ consumers }: ClusterContext): string | null {
  const groups = consumers.groups()
  const texts = RISKS.flatMap(({ text, affects }) => {
    const names = new Set<string>()
    for (const group of groups)
      for (const member of group.members.values())
        if (affects(member, group)) names.add(`${JSON.stringify(member.clientId)} of ${group.name}`)
    if (names.size === 0) return []
    const more = names.size > LISTED_MAX ? ` and ${names.size - LISTED_MAX} more` : ''
    return `${[...names].slice(0, LISTED_MAX).join(', ')}${more}: ${text}`
  })
  return texts.length === 0 ? null : texts.join('. ')
}
