import type { Sender } from '../../../access/index.ts'
import {
  type RemotingCommand,
  RequestCode,
  requiredInt,
  requiredLong,
  requiredText
} from '../../../protocol/index.ts'
import { type Caller, clientOf } from '../../core/caller.ts'
import { PopRequest } from '../delivery/popRequest.ts'

/** One POP_LITE_MESSAGE, or NOTIFICATION of a lite consumer: ordered, of no particular queue. */
export class LitePopRequest extends PopRequest {
  readonly clientId: string
  /** The sender; null once it is recorded in its `Subscriber`. */
  origin: { readonly sender: Sender; readonly caller: Caller } | null

  constructor(request: RemotingCommand, caller: Caller, nowMs: number, wallMs: number) {
    // Lite topics are not released when a gateway dies, so it is not named.
    const { gateway: _, ...fields } = request.extFields ?? {}
    const takes = request.code === RequestCode.POP_LITE_MESSAGE
    if (takes) requiredLong(fields, 'invisibleTime')
    const maxMsgNums = String(takes ? requiredInt(fields, 'maxMsgNum') : 0)
    const extFields = { ...fields, queueId: '-1', maxMsgNums, order: 'true' }
    super({ ...request, extFields }, caller, nowMs, wallMs)
    this.clientId = requiredText(fields, 'clientId')
    this.origin = { sender: clientOf(request, caller), caller }
  }
}
