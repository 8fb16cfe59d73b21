import { type RemotingCommand, response } from './frames/command.ts'
import { ResponseCode } from './responseCodes.ts'

/**
 * Remark of a pull response whose sender lags behind its group. The client's route is probably
 * outdated.
 */
export const MEMBER_LAGS = 'MEMBER_LAGS'

/** Returns the response that makes a client immediately pull again from the same offset. */
export function pullAgain({
  opaque,
  extFields
}: Pick<RemotingCommand, 'opaque' | 'extFields'>): RemotingCommand {
  const offset = extFields?.['queueOffset'] ?? '0'
  const fields = {
    suggestWhichBrokerId: '0',
    nextBeginOffset: offset,
    minOffset: '0',
    maxOffset: offset
  }
  return { ...response(ResponseCode.PULL_RETRY_IMMEDIATELY, null, fields), opaque }
}

/** Returns the temporary rejection of a request that may be meant for another broker group. */
export function outdatedRoute(reason: string): RemotingCommand {
  return response(ResponseCode.SERVICE_NOT_AVAILABLE, `the route may be outdated: ${reason}`)
}
