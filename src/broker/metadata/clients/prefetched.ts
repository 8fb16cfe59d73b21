import {
  OWN_LANGUAGE,
  OWN_VERSION,
  Prefetched,
  type PrefetchedQueue,
  type PrefetchedState,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf
} from '../../../protocol/index.ts'
import type { MetadataContext } from '../context.ts'

/** How long a member may take to respond, in ms. */
const RESPONSE_TIMEOUT_MS = 2_000
/** If two members read a queue, the later state in this list counts. */
const PROGRESSION: readonly PrefetchedState[] = ['NONE', 'WAITING', 'RETRYING', 'RUNNING', 'DONE']

export interface PrefetchQuery {
  readonly group: string
  readonly topic: string
  readonly messages?: readonly { readonly queueId: number; readonly offset: number }[]
  /** Whether the members drop those of the messages that have not begun. */
  readonly revoke?: boolean
  /** Whether the members end the pauses of those of the messages that wait for a retry. */
  readonly retryNow?: boolean
}

export interface GroupPrefetch {
  /** One for each requested message. */
  readonly messages: readonly { readonly state: PrefetchedState; readonly clientId: string }[]
  /** The queues that a member reads, by id. */
  readonly queues: ReadonlyMap<number, PrefetchedQueue>
  /** As in `Prefetched`, of all members. */
  readonly poppedWaiting: number
  readonly retries: Prefetched['retries']
}

export function isOwnClient({
  language,
  version
}: Pick<RemotingCommand, 'language' | 'version'>): boolean {
  return language === OWN_LANGUAGE && version === OWN_VERSION
}

/**
 * Queries a group's members about the messages that they have pulled, so that consumers need not
 * report each start of a handler. Resolves to null unless all members are our own client and
 * respond.
 */
export async function queryPrefetched(
  { consumers, config }: Pick<MetadataContext, 'consumers' | 'config'>,
  { group, topic, messages = [], revoke = false, retryNow = false }: PrefetchQuery
): Promise<GroupPrefetch | null> {
  const found = consumers.find(group)
  if (found === undefined || found.messageModel === 'BROADCASTING') return null
  const members = [...found.members.values()]
  if (!members.every(isOwnClient)) return null
  const fields = {
    consumerGroup: group,
    topic,
    bname: config.settings.brokerName,
    messages: messages.map(({ queueId, offset }) => `${queueId}:${offset}`).join(' '),
    revoke,
    retryNow
  }
  const responses = await Promise.all(
    members.map(({ connection }) =>
      connection
        .invoke(requestOf(RequestCode.GET_PREFETCHED, fields), RESPONSE_TIMEOUT_MS)
        .then(({ code, body }) => (code === ResponseCode.SUCCESS ? Prefetched.decode(body) : null))
        .catch(() => null)
    )
  )
  const merged = messages.map(() => ({ state: 'NONE' as PrefetchedState, clientId: '' }))
  const queues = new Map<number, PrefetchedQueue>()
  for (const [member, each] of responses.entries()) {
    if (each === null) return null
    for (const queue of each.queues) queues.set(queue.queueId, queue)
    for (const [at, state] of each.states.slice(0, merged.length).entries())
      if (PROGRESSION.indexOf(state) > PROGRESSION.indexOf(merged[at]!.state))
        merged[at] = { state, clientId: members[member]!.clientId }
  }
  const poppedWaiting = responses.reduce((sum, each) => sum + each!.poppedWaiting, 0)
  const retries = responses.flatMap(each => each!.retries)
  return { messages: merged, queues, poppedWaiting, retries }
}
