/** The parts of the protocol that the supervisor loads on demand, to stay small. */
import { type RemotingCommand, response } from '../../protocol/frames/command.ts'
import { encodeCommand } from '../../protocol/frames/commandCodec.ts'
import { fieldText } from '../../protocol/requests/commands.ts'
import { type Deferrable, safeResponse } from '../../protocol/requests/deferral.ts'
import { RequestCode } from '../../protocol/requests/registry.ts'
import { ResponseCode } from '../../protocol/responseCodes.ts'

export { challengeOf, introductionRequest } from '../../protocol/introduction.ts'
export { membershipProof } from '../../protocol/membershipProof.ts'
export { mayGetNoResponse } from '../../protocol/requests/deferral.ts'
export { declarations } from '../../protocol/requests/registry.ts'

const REMARK = 'the broker ended before it responded, try again'

/** Returns the frames that make a client repeat its open requests, as each of them declares. */
export function responsesAfterCrash(open: readonly (Deferrable & { opaque: number })[]): Buffer {
  return Buffer.concat(
    open.flatMap(request => {
      const reply = safeResponse(request, response(ResponseCode.SERVICE_NOT_AVAILABLE, REMARK))
      return reply === null ? [] : encodeCommand({ ...reply, opaque: request.opaque })
    })
  )
}

/** Returns whether a proxy names its client with this request, for the rest of the connection. */
export function bindsClient(command: RemotingCommand): boolean {
  return command.code === RequestCode.CHECK_ACCESS && fieldText(command, 'client') !== undefined
}
