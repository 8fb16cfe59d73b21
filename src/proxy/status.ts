import { ClientError } from '../client/index.ts'
import { reasonOf } from '../platform/index.ts'
import { ResponseCode, USER_DENIED } from '../protocol/index.ts'
import { Code, codeName, type Draft, type Status } from './wire/index.ts'

/** An error that becomes the status of a response. */
export class CallRejection extends Error {
  override readonly name = 'CallRefusal'
  readonly code: Code

  constructor(code: Code, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/** Converts another module's error and keeps its text. */
export function rejectionOf(code: Code, cause: unknown): CallRejection {
  return new CallRejection(code, reasonOf(cause), { cause })
}

export function noRoute(topic: string): CallRejection {
  return new CallRejection(Code.TOPIC_NOT_FOUND, `no route exists for the topic ${topic}`)
}

export type StatusDraft = Draft<typeof Status>

/** Creates a status. Like RocketMQ, uses the code's name as text if nothing failed. */
export function statusOf(code: Code): StatusDraft {
  return { code, message: codeName(code) }
}

export const OK = statusOf(Code.OK)

/**
 * Returns the common status of several entries. Its text begins with the name of the status, which
 * programs match on.
 */
export function commonStatus(entries: readonly StatusDraft[]): StatusDraft {
  const codes = new Set(entries.map(each => each.code))
  if (codes.size !== 1) return statusOf(Code.MULTIPLE_RESULTS)
  const { code, message } = entries[0]!
  const name = codeName(code ?? 0)
  return { code, message: message === name ? name : `${name}: ${message}` }
}

const BY_RESPONSE = new Map<number, Code>([
  [ResponseCode.SYSTEM_BUSY, Code.TOO_MANY_REQUESTS],
  [ResponseCode.FLOW_CONTROL, Code.TOO_MANY_REQUESTS],
  [ResponseCode.REQUEST_CODE_NOT_SUPPORTED, Code.NOT_IMPLEMENTED],
  [ResponseCode.SUBSCRIPTION_GROUP_NOT_EXIST, Code.CONSUMER_GROUP_NOT_FOUND],
  [ResponseCode.TOPIC_NOT_EXIST, Code.TOPIC_NOT_FOUND],
  [ResponseCode.SERVICE_NOT_AVAILABLE, Code.HA_NOT_AVAILABLE],
  [ResponseCode.NO_PERMISSION, Code.FORBIDDEN],
  [ResponseCode.ILLEGAL_OPERATION, Code.BAD_REQUEST],
  [ResponseCode.LMQ_QUOTA_EXCEEDED, Code.LITE_TOPIC_QUOTA_EXCEEDED],
  [ResponseCode.LITE_SUBSCRIPTION_QUOTA_EXCEEDED, Code.LITE_SUBSCRIPTION_QUOTA_EXCEEDED]
])

const BY_ERROR: Partial<Record<ClientError['code'], Code>> = {
  TIMEOUT: Code.PROXY_TIMEOUT,
  NO_ROUTE: Code.TOPIC_NOT_FOUND,
  NO_LEADER: Code.HA_NOT_AVAILABLE,
  MOVED: Code.HA_NOT_AVAILABLE,
  TOO_MANY_IN_FLIGHT: Code.TOO_MANY_REQUESTS
}

/** Converts a backend failure to a status (`ResponseBuilder`). */
export function failureStatus(error: unknown): StatusDraft {
  if (error instanceof CallRejection) return { code: error.code, message: error.message }
  const code = error instanceof ClientError ? codeOf(error) : undefined
  return { code: code ?? Code.INTERNAL_SERVER_ERROR, message: reasonOf(error) }
}

function codeOf({ code, message, responseCode }: ClientError): Code | undefined {
  // The status must not depend on whether the proxy or the broker sees a revocation first.
  if (message.includes(USER_DENIED)) return Code.UNAUTHORIZED
  return code === 'REFUSED' ? BY_RESPONSE.get(responseCode ?? -1) : BY_ERROR[code]
}
