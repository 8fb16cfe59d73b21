import { ResponseCode } from '../../../protocol/index.ts'
import { Selector } from './propertyScan.ts'

/** Why a message is not stored. */
export interface SendRejection {
  /**
   * A ResponseCode. Clients below 5.0 get SYSTEM_ERROR instead of INVALID_PARAMETER and
   * SYSTEM_BUSY.
   */
  readonly code: number
  /** The error message for the client. */
  readonly remark: string
  /** Key that sets the limit, if RocketMQ's remark does not name it. */
  readonly setting?: string
}

/** The body is empty or too long, or the properties are too long. */
export const ILLEGAL: SendRejection = {
  code: ResponseCode.MESSAGE_ILLEGAL,
  remark: 'the message is too large'
}

export const BUSY: SendRejection = {
  code: ResponseCode.SYSTEM_BUSY,
  remark: '[PC_SYNCHRONIZED]broker busy, start flow control for a while'
}

/** Java retries a send with this code at another group, unless it selects the queue. */
export const FENCED: SendRejection = {
  code: ResponseCode.SERVICE_NOT_AVAILABLE,
  remark: 'this broker group is being drained: refresh the route, and send to another one'
}

export function forbidden(topic: string): SendRejection {
  return {
    code: ResponseCode.NO_PERMISSION,
    remark: `Sending message to topic[${topic}] is forbidden.`
  }
}

export function illegal(remark: string): SendRejection {
  return { code: ResponseCode.MESSAGE_ILLEGAL, remark }
}

/** Rejects a message whose `Selector` bits need features that this broker was built without. */
export function unsupported(selectors: number): SendRejection {
  const names = Object.entries(Selector).flatMap(([name, bit]) => (selectors & bit ? name : []))
  return illegal(`this broker lacks a feature that the message needs: ${names.join(', ')}`)
}
