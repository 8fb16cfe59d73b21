import { DEDUPLICATION_KEY, ResponseCode } from '../../../protocol/index.ts'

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

export const UNUSABLE_KEY: SendRejection = {
  code: ResponseCode.MESSAGE_ILLEGAL,
  remark: `${DEDUPLICATION_KEY} needs a single send of a RocketMQ producer: batches, transactions, jobs and gateways do not support it`
}
