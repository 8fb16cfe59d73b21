import { ResponseCode } from '../protocol/index.ts'

/** Reason why brokers rejected a message. */
export interface StoreRejection {
  readonly code: number
  readonly reason: string
}

export const TOO_LARGE: StoreRejection = {
  code: ResponseCode.MESSAGE_ILLEGAL,
  reason: 'the message is too large'
}

export const FOREIGN: StoreRejection = {
  code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED,
  reason: "the brokers are RocketMQ's own, which store nothing for gateways"
}

export const GONE: StoreRejection = {
  code: ResponseCode.NOT_LEADER_FOR_QUEUE,
  reason: 'the broker group was removed'
}
