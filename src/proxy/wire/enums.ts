/** Enumerations of `apache.rocketmq.v2` (definition.proto); 0 is always "unspecified". */
import { MESSAGE_TYPE_NAMES, MESSAGE_TYPES } from '../../protocol/index.ts'

export const Permission = { NONE: 1, READ: 2, WRITE: 3, READ_WRITE: 4 } as const
export const FilterType = { TAG: 1, SQL: 2 } as const
export const AddressScheme = { IPv4: 1, IPv6: 2, DOMAIN_NAME: 3 } as const
export const MessageType = Object.fromEntries(
  MESSAGE_TYPE_NAMES.map(type => [type, MESSAGE_TYPES[type].grpc])
) as Readonly<Record<keyof typeof MESSAGE_TYPES, number>>
export const DigestType = { CRC32: 1, MD5: 2, SHA1: 3 } as const
export const Encoding = { IDENTITY: 1, GZIP: 2 } as const
export const ClientType = {
  PRODUCER: 1,
  PUSH_CONSUMER: 2,
  SIMPLE_CONSUMER: 3,
  LITE_PUSH_CONSUMER: 5,
  LITE_SIMPLE_CONSUMER: 6
} as const
/** `UserAgent.language`, by its number. */
export const LANGUAGE_NAMES = [
  '',
  'JAVA',
  'CPP',
  'DOTNET',
  'GO',
  'RUST',
  'PYTHON',
  'PHP',
  'NODE_JS'
]
export const TransactionResolution = { COMMIT: 1, ROLLBACK: 2 } as const
export const TransactionSource = { CLIENT: 1, SERVER_CHECK: 2 } as const

/** Status codes of responses. Business errors are never gRPC errors. */
export const Code = {
  OK: 20000,
  MULTIPLE_RESULTS: 30000,
  BAD_REQUEST: 40000,
  ILLEGAL_TOPIC: 40002,
  ILLEGAL_CONSUMER_GROUP: 40003,
  ILLEGAL_MESSAGE_TAG: 40004,
  ILLEGAL_MESSAGE_KEY: 40005,
  ILLEGAL_MESSAGE_GROUP: 40006,
  ILLEGAL_MESSAGE_PROPERTY_KEY: 40007,
  INVALID_TRANSACTION_ID: 40008,
  ILLEGAL_MESSAGE_ID: 40009,
  ILLEGAL_FILTER_EXPRESSION: 40010,
  ILLEGAL_INVISIBLE_TIME: 40011,
  ILLEGAL_DELIVERY_TIME: 40012,
  INVALID_RECEIPT_HANDLE: 40013,
  MESSAGE_PROPERTY_CONFLICT_WITH_TYPE: 40014,
  UNRECOGNIZED_CLIENT_TYPE: 40015,
  MESSAGE_CORRUPTED: 40016,
  CLIENT_ID_REQUIRED: 40017,
  ILLEGAL_POLLING_TIME: 40018,
  ILLEGAL_LITE_TOPIC: 40020,
  UNAUTHORIZED: 40100,
  FORBIDDEN: 40300,
  MESSAGE_NOT_FOUND: 40401,
  TOPIC_NOT_FOUND: 40402,
  CONSUMER_GROUP_NOT_FOUND: 40403,
  MESSAGE_BODY_TOO_LARGE: 41301,
  MESSAGE_BODY_EMPTY: 41302,
  TOO_MANY_REQUESTS: 42900,
  LITE_TOPIC_QUOTA_EXCEEDED: 42901,
  LITE_SUBSCRIPTION_QUOTA_EXCEEDED: 42902,
  MESSAGE_PROPERTIES_TOO_LARGE: 43101,
  INTERNAL_SERVER_ERROR: 50001,
  HA_NOT_AVAILABLE: 50002,
  NOT_IMPLEMENTED: 50100,
  PROXY_TIMEOUT: 50400,
  MASTER_PERSISTENCE_TIMEOUT: 50401,
  SLAVE_PERSISTENCE_TIMEOUT: 50402,
  FAILED_TO_CONSUME_MESSAGE: 60000
} as const
export type Code = (typeof Code)[keyof typeof Code]

const NAMES = new Map<number, string>(Object.entries(Code).map(([name, code]) => [code, name]))

/** Returns the name of a code, such as `OK` for 20000; the number itself if it is unknown. */
export function codeName(code: number): string {
  return NAMES.get(code) ?? String(code)
}
