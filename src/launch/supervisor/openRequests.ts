import { response } from '../../protocol/frames/command.ts'
import { encodeCommand } from '../../protocol/frames/commandCodec.ts'
import { type Deferrable, safeResponse } from '../../protocol/requests/deferral.ts'
import { ResponseCode } from '../../protocol/responseCodes.ts'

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
