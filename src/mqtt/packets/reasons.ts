import type { StoreRejection } from '../../gateway/index.ts'
import { ResponseCode } from '../../protocol/index.ts'

/** Reason codes of MQTT 5 (2.4). */
export const Reason = {
  SUCCESS: 0x00,
  DISCONNECT_WITH_WILL: 0x04,
  NO_SUBSCRIPTION: 0x11,
  UNSPECIFIED: 0x80,
  MALFORMED: 0x81,
  PROTOCOL_ERROR: 0x82,
  /** The brokers reject it. */
  IMPLEMENTATION_SPECIFIC: 0x83,
  CLIENT_ID_INVALID: 0x85,
  BAD_USER: 0x86,
  NOT_AUTHORIZED: 0x87,
  SERVER_SHUTTING_DOWN: 0x8b,
  BAD_AUTHENTICATION_METHOD: 0x8c,
  KEEP_ALIVE_TIMEOUT: 0x8d,
  TAKEN_OVER: 0x8e,
  FILTER_INVALID: 0x8f,
  TOPIC_INVALID: 0x90,
  ID_NOT_FOUND: 0x92,
  RECEIVE_MAXIMUM: 0x93,
  TOPIC_ALIAS_INVALID: 0x94,
  PACKET_TOO_LARGE: 0x95,
  QUOTA_EXCEEDED: 0x97
} as const
export type Reason = (typeof Reason)[keyof typeof Reason]

/** Returns the CONNACK return code of MQTT 3.1.1 (3.2.2.3). */
export function returnCode(reason: Reason): number {
  if (reason === Reason.SUCCESS) return 0
  if (reason === Reason.CLIENT_ID_INVALID) return 2
  if (reason === Reason.BAD_USER) return 4
  if (reason === Reason.NOT_AUTHORIZED || reason === Reason.BAD_AUTHENTICATION_METHOD) return 5
  return 3
}

/** Returns the reason for a message that brokers rejected, one of those that PUBACK may have. */
export function reasonOfRejection({ code }: StoreRejection): Reason {
  if (code === ResponseCode.NO_PERMISSION) return Reason.NOT_AUTHORIZED
  if (code === ResponseCode.SYSTEM_BUSY || code === ResponseCode.FLOW_CONTROL)
    return Reason.QUOTA_EXCEEDED
  // The topic's backlog has used up its share of the disks.
  if (code === ResponseCode.SERVICE_NOT_AVAILABLE) return Reason.QUOTA_EXCEEDED
  if (code === ResponseCode.MESSAGE_ILLEGAL) return Reason.IMPLEMENTATION_SPECIFIC
  return code === ResponseCode.TOPIC_NOT_EXIST ? Reason.TOPIC_INVALID : Reason.UNSPECIFIED
}
