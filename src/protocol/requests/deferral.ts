/** Replaces the rejections that a client would misread, as its request declares. */
import { abilitiesOf } from '../abilities.ts'
import { type ClientVersion, isOwnClient, type RemotingCommand } from '../frames/command.ts'
import { pullAgain } from '../pullAgain.ts'
import { ResponseCode } from '../responseCodes.ts'
import { reportsBadField } from './fields.ts'
import { declarations, RequestCode } from './registry.ts'

/** The fields that select a deferral. Without a code, every response is sent as it is. */
export type Deferrable = Readonly<
  Partial<ClientVersion & Pick<RemotingCommand, 'code' | 'extFields'>>
>

const TEMPORARY: readonly number[] = [
  ResponseCode.SYSTEM_BUSY,
  ResponseCode.SERVICE_NOT_AVAILABLE,
  ResponseCode.FLOW_CONTROL
]

/** Returns whether the request may succeed later. */
export function isTemporary({ code }: RemotingCommand): boolean {
  return TEMPORARY.includes(code)
}

/** Returns whether a request is a send-back whose client may commit the message if it fails. */
export function needsKeeping(request: Deferrable): boolean {
  const isSendBack = request.code === RequestCode.CONSUMER_SEND_MSG_BACK
  return isSendBack && !abilitiesOf(request).retriesSendBack
}

/** Returns whether a broker may send no response in place of an error. */
export function mayGetNoResponse(request: Deferrable): boolean {
  const { silence, silenceForGo } = declarations.get(request.code ?? -1) ?? {}
  if (silenceForGo !== true) return silence === true
  const { checksSendBack, misreadsMemberErrors } = abilitiesOf(request)
  return request.code === RequestCode.CONSUMER_SEND_MSG_BACK
    ? !checksSendBack
    : misreadsMemberErrors
}

/** Returns `reply` if the client understands it, else its replacement, or null for no response. */
export function safeResponse(request: Deferrable, reply: RemotingCommand): RemotingCommand | null {
  if (reply.code === ResponseCode.SUCCESS) return reply
  const { silence, emptyPull } = declarations.get(request.code ?? -1) ?? {}
  const isOwn = isOwnClient(request)
  // A follower or proxy has this from the leader. No retry can succeed.
  if (silence && reportsBadField(reply.remark)) return reply
  // SYSTEM_ERROR is a failure of the store, or a denial of a 4.x account, which our client reports.
  if (silence)
    return isTemporary(reply) || (reply.code === ResponseCode.SYSTEM_ERROR && !isOwn) ? null : reply
  // Go takes a permanent rejection for success, too.
  if (mayGetNoResponse(request)) return null
  // Our client keeps its offset, and reports the reason to the application.
  if (!emptyPull || !isTemporary(reply) || isOwn) return reply
  return { ...pullAgain({ opaque: 0, extFields: request.extFields ?? null }), remark: reply.remark }
}
