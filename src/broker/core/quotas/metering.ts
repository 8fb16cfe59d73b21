/** Applies quotas to the requests that need no code of their own for it. */
import { brokerRules, needsOf } from '../../../access/index.ts'
import {
  ACK_LITE_MESSAGES,
  FIND_MESSAGES,
  GET_JOB_SUMMARY,
  GET_REPORTS,
  JobRequestCode,
  type RemotingCommand,
  RequestCode,
  response,
  TRACK_MESSAGE
} from '../../../protocol/index.ts'
import type { CoreContext } from '../context.ts'
import type { Handler, HandlerResult } from '../handler.ts'
import type { AccountUsage, QuotaRejection } from './accountUsage.ts'

/**
 * Requests whose response bodies count as read. The first two count the message that they read
 * themselves, like pulls and pops.
 */
const READING: ReadonlySet<number> = new Set([
  RequestCode.CONSUMER_SEND_MSG_BACK,
  RequestCode.CONSUME_MESSAGE_DIRECTLY,
  RequestCode.PEEK_MESSAGE,
  RequestCode.QUERY_MESSAGE,
  RequestCode.VIEW_MESSAGE_BY_ID,
  JobRequestCode.LIST_WAITING_MESSAGES,
  JobRequestCode.LIST_REPEATING_JOBS,
  GET_JOB_SUMMARY,
  GET_REPORTS,
  FIND_MESSAGES,
  TRACK_MESSAGE
])

/** Requests that copy their content into the log, where it counts as stored. */
const LOGGED: ReadonlySet<number> = new Set([
  RequestCode.UPDATE_AND_CREATE_TOPIC,
  RequestCode.UPDATE_AND_CREATE_TOPIC_LIST,
  RequestCode.UPDATE_AND_CREATE_STATIC_TOPIC,
  RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
  RequestCode.UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST,
  JobRequestCode.PUT_REPEATING_JOB
])

/** Requests of consumers that are written to the log. A flood of them counts as stored. */
const COMMANDS: ReadonlySet<number> = new Set([
  RequestCode.UPDATE_CONSUMER_OFFSET,
  RequestCode.LOCK_BATCH_MQ,
  RequestCode.UNLOCK_BATCH_MQ,
  RequestCode.CHANGE_MESSAGE_INVISIBLETIME,
  RequestCode.LITE_SUBSCRIPTION_CTL,
  RequestCode.SET_MESSAGE_REQUEST_MODE,
  RequestCode.INVOKE_BROKER_TO_RESET_OFFSET,
  RequestCode.CLONE_GROUP_OFFSET,
  RequestCode.UPDATE_AND_GET_GROUP_FORBIDDEN
])
/** Approximate size of such a command in the log, without its names and body. */
const COMMAND_BYTES = 64

/** Requests that create nothing, or that claim their groups themselves. */
const CLAIMING_NOTHING: ReadonlySet<number> = new Set([
  RequestCode.HEART_BEAT,
  RequestCode.UNREGISTER_CLIENT,
  RequestCode.PULL_MESSAGE,
  RequestCode.LITE_PULL_MESSAGE,
  RequestCode.ACK_MESSAGE,
  RequestCode.BATCH_ACK_MESSAGE,
  ACK_LITE_MESSAGES,
  RequestCode.CHANGE_MESSAGE_INVISIBLETIME
])

export function quotaResponse({ code, remark }: QuotaRejection): RemotingCommand {
  return response(code, remark)
}

/** Resolves to null when the account may read, or to the response that rejects it. */
export function untilReadable(usage: AccountUsage): Promise<RemotingCommand | null> {
  return new Promise(resolve =>
    usage.slowRead(rejection => resolve(rejection && quotaResponse(rejection)))
  )
}

/**
 * Returns the handler with the quotas of its request. The topics and groups that a request may
 * create follow from its access rule, so that no request can be forgotten.
 */
export function metered(handler: Handler): Handler {
  const { code } = handler
  const actions = brokerRules.get(code)?.actions ?? []
  const isOnly = (action: string): boolean => actions.length === 1 && actions[0] === action
  const claims = {
    topics: !CLAIMING_NOTHING.has(code) && (isOnly('Create') || isOnly('Pub')),
    groups: !CLAIMING_NOTHING.has(code) && (isOnly('Create') || isOnly('Pub') || isSub(actions))
  }
  const reads = READING.has(code)
  const isCommand = COMMANDS.has(code)
  if (!claims.groups && !reads && !isCommand) return handler
  return {
    ...handler,
    handle(request, caller, broker) {
      const usage = broker.quotas.of(caller.account)
      if (usage === null) return handler.handle(request, caller, broker)
      const rejection =
        (claims.groups ? claim(request, usage, claims.topics, broker) : null) ??
        (LOGGED.has(code) ? store(sizeOf(request), usage, broker) : null) ??
        (isCommand ? countCommand(request, usage, broker) : null)
      if (rejection !== null) return quotaResponse(rejection)
      const run = (): HandlerResult => handler.handle(request, caller, broker)
      return reads ? read(usage, run) : run()
    }
  }
}

/** Returns whether a rule is for consuming, rather than for read-only inspection. */
function isSub(actions: readonly string[]): boolean {
  return actions.includes('Sub') && !actions.includes('Get')
}

function claim(
  request: RemotingCommand,
  usage: AccountUsage,
  claimsTopics: boolean,
  { quotas, config }: CoreContext
): QuotaRejection | null {
  if (quotas.storage === null) return null
  for (const { resource } of needsIn(request, config.settings.clusterName)) {
    const kind = resource.type === 'Group' ? 'groups' : claimsTopics ? 'topics' : null
    const rejection = kind === null ? null : quotas.claim(usage, kind, resource.name)
    if (rejection !== null) return rejection
  }
  return null
}

function needsIn(request: RemotingCommand, cluster: string): ReturnType<typeof needsOf> {
  try {
    return needsOf(request, brokerRules, cluster)
  } catch {
    // The handler rejects it with a better message.
    return []
  }
}

function sizeOf({ body, extFields }: RemotingCommand): number {
  let bytes = body?.length ?? 0
  for (const name in extFields) bytes += extFields[name]!.length
  return bytes
}

function countCommand(
  { body, extFields }: RemotingCommand,
  usage: AccountUsage,
  broker: CoreContext
): QuotaRejection | null {
  const { consumerGroup = '', topic = '', queueId, commitOffset } = extFields ?? {}
  // Idle consumers repeat their offsets, which writes nothing.
  if (
    commitOffset !== undefined &&
    broker.store.tables.consumerOffset(consumerGroup, topic, Number(queueId)) ===
      Number(commitOffset)
  )
    return null
  return meterCommand(usage.name, consumerGroup.length + topic.length + (body?.length ?? 0), broker)
}

/**
 * Counts a command with this many bytes of names and content, which an account makes the leader
 * write to the log. Returns why it may not be written; null if it may.
 */
export function meterCommand(
  account: string,
  contentBytes: number,
  broker: Pick<CoreContext, 'quotas'>
): QuotaRejection | null {
  const usage = broker.quotas.of(account)
  const bytes = COMMAND_BYTES + contentBytes
  return usage === null || usage.writesFreely(bytes) ? null : store(bytes, usage, broker)
}

function store(
  bytes: number,
  usage: AccountUsage,
  { quotas: { storage } }: Pick<CoreContext, 'quotas'>
): QuotaRejection | null {
  const rejection = storage?.rejection(usage, bytes, true) ?? null
  if (rejection === null) storage?.add(usage, bytes)
  return rejection
}

async function read(
  usage: AccountUsage,
  run: () => HandlerResult
): Promise<RemotingCommand | null> {
  const rejection = usage.readDebtMs > 0 ? await untilReadable(usage) : null
  const result = rejection ?? (await run())
  usage.read(result?.body?.length ?? 0)
  return result
}
