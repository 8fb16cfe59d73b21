import { type GatewayMessage, PROPERTIES_BYTES_MAX, ResponseCode } from '../protocol/index.ts'

/** Reason why brokers rejected a message. */
export interface StoreRejection {
  readonly code: number
  readonly reason: string
}

export const TOO_LARGE: StoreRejection = {
  code: ResponseCode.MESSAGE_ILLEGAL,
  reason: 'the message is too large'
}

/** Longest name of a topic that brokers store, bytes. A character takes at least one. */
const TOPIC_LENGTH_MAX = 255

/**
 * Returns the rejection of a message that no broker stores and that a request may be unable to
 * encode; null for any other.
 */
export function oversizeRejection({ topic, properties }: GatewayMessage): StoreRejection | null {
  if (properties.length > PROPERTIES_BYTES_MAX) {
    const reason = `the properties have ${properties.length} bytes, the maximum is ${PROPERTIES_BYTES_MAX}`
    return { ...TOO_LARGE, reason }
  }
  if (topic.length <= TOPIC_LENGTH_MAX) return null
  return { ...TOO_LARGE, reason: `the topic has more than ${TOPIC_LENGTH_MAX} characters` }
}

export const FOREIGN: StoreRejection = {
  code: ResponseCode.REQUEST_CODE_NOT_SUPPORTED,
  reason: "the brokers are RocketMQ's own, which store nothing for gateways"
}

export const GONE: StoreRejection = {
  code: ResponseCode.NOT_LEADER_FOR_QUEUE,
  reason: 'the broker group was removed'
}
