import {
  RequestCode,
  ResponseCode,
  requestOf,
  response,
  responseHeader,
  responseTo
} from '../../../protocol/index.ts'
import type { ConsumeContext } from '../../consume/context.ts'
import type { MessageState } from '../../consume/delivery/index.ts'
import type { Handlers } from '../../core/handler.ts'
import { isOwnClient } from '../../metadata/clients/clientInfo.ts'
import type { ClientInfo } from '../../metadata/clients/index.ts'
import { CopyReader } from './copies.ts'
import { runs, sourcesOf } from './queuedJobs.ts'
import { stateOf } from './states.ts'

/** How long a member may take to respond, ms. */
const RESPONSE_TIMEOUT_MS = 5_000
/** Maximum number of a message's copies that are inspected in each topic; the newest ones. */
const COPIES_MAX = 8
const REASON_LENGTH_MAX = 500

type Outcome = 'aborted' | 'absent' | 'unable' | 'silent'

/**
 * ABORT_JOB: has the member that runs a message interrupt its handler. That member then
 * dead-letters the message in the way of its delivery mode, so this writes nothing.
 */
export const abortJob: Handlers<ConsumeContext> = {
  async ABORT_JOB(request, caller, broker) {
    const { topic, group, messageId, reason = '' } = request.header
    if (reason.length > REASON_LENGTH_MAX)
      return response(
        ResponseCode.INVALID_PARAMETER,
        `the reason may have ${REASON_LENGTH_MAX} characters`
      )
    const states = await statesOf(topic, group, messageId, broker)
    const running = states.find(runs)
    const members = [...(broker.consumers.find(group)?.members.values() ?? [])]
    const holders = members.filter(({ clientId }) => clientId === running?.clientId)
    // The states of pulled messages lag, and a new leader does not know who holds a lease yet.
    const queried = holders.length > 0 ? holders : members
    const fields = { consumerGroup: group, topic, messageId, reason }
    const outcomes = queried.map(member => outcomeOf(member, fields))
    const isBroadcast = broker.consumers.find(group)?.messageModel === 'BROADCASTING'
    const all = await (isBroadcast ? Promise.all(outcomes) : untilAborted(outcomes))
    const changed = all.includes('aborted')
    if (changed) broker.logger.info('Job aborted', { topic, group, messageId, by: caller.address })
    const isCertain = states.every(({ state }) => state !== 'UNKNOWN' && state !== 'BROADCAST')
    if ((changed && !isBroadcast) || (running === undefined && isCertain))
      return responseTo(request, { changed })
    if (!changed && (all.includes('unable') || (running !== undefined && members.length === 0)))
      return response(
        ResponseCode.ILLEGAL_OPERATION,
        `no connected member of ${group} can abort the message: that needs ledgermq-client newer than 0.2.0, and one message per call`
      )
    return responseTo(request, { changed, isUnconfirmed: all.includes('silent') })
  }
}

async function statesOf(
  origin: string,
  group: string,
  messageId: string,
  broker: ConsumeContext
): Promise<MessageState[]> {
  const reader = new CopyReader(broker)
  const states: MessageState[] = []
  await broker.store.offsets.awaitApplied()
  for (const topic of sourcesOf(origin, group, broker))
    for (const copy of await reader.withKey(topic, messageId, COPIES_MAX))
      if (copy.uniqueKey === messageId && copy.origin === origin)
        states.push(await stateOf(copy, group, broker))
  return states
}

async function outcomeOf(
  member: ClientInfo,
  fields: { consumerGroup: string; topic: string; messageId: string; reason: string }
): Promise<Outcome> {
  if (!isOwnClient(member)) return 'unable'
  const reply = await member.connection
    .invoke(requestOf(RequestCode.ABORT_HANDLER, fields), RESPONSE_TIMEOUT_MS)
    .catch(() => null)
  if (reply === null) return 'silent'
  if (reply.code !== ResponseCode.SUCCESS) return 'unable'
  return responseHeader(RequestCode.ABORT_HANDLER, reply).changed ? 'aborted' : 'absent'
}

/** Like `Promise.all`, but does not wait for the other members once one has aborted. */
function untilAborted(outcomes: readonly Promise<Outcome>[]): Promise<Outcome[]> {
  return new Promise((resolve, reject) => {
    for (const each of outcomes)
      each.then(outcome => outcome === 'aborted' && resolve([outcome]), reject)
    Promise.all(outcomes).then(resolve, reject)
  })
}
