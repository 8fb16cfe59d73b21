import {
  type NameProblem,
  type RemotingCommand,
  ResponseCode,
  response,
  topicProblemText
} from '../../../protocol/index.ts'
import { LimitReachedError, PlacementError } from '../../metadata/topics/index.ts'
import { badParameterCode } from '../../produce/send/index.ts'
import { AttributeError } from './attributes.ts'

/**
 * Rejects an invalid parameter: code 29 for clients of 5.0 and later, 1 for older ones, as RocketMQ
 * does.
 */
export function invalidParameter(request: RemotingCommand, remark: string): RemotingCommand {
  return response(badParameterCode(request.version), remark)
}

/** Allowed integer ranges: minimum, maximum, and their meaning if it is not obvious. */
export type Ranges<T> = readonly (readonly [
  field: keyof T & string,
  min: number,
  max: number,
  meaning?: string
])[]

/** Returns an error message for the first number that is out of range, or null if all are valid. */
export function rangeProblem<T extends object>(settings: T, ranges: Ranges<T>): string | null {
  for (const [field, min, max, meaning] of ranges) {
    const value = settings[field]
    if (Number.isInteger(value) && Number(value) >= min && Number(value) <= max) continue
    return `cannot have ${field} ${value}: use ${min} to ${max}${meaning === undefined ? '' : `, ${meaning}`}`
  }
  return null
}

export function systemError(remark: string): RemotingCommand {
  return response(ResponseCode.SYSTEM_ERROR, remark)
}

/** Returns the response for a reached limit, a placement or a bad attribute. Rethrows others. */
export function changeFailed(error: unknown): RemotingCommand {
  if (error instanceof PlacementError) return response(error.responseCode, error.message)
  if (error instanceof LimitReachedError || error instanceof AttributeError)
    return systemError(error.message)
  throw error
}

export function success(body: Buffer | null = null): RemotingCommand {
  return response(ResponseCode.SUCCESS, null, null, body)
}

/** Returns RocketMQ's remark for rejecting a change to a system topic. */
export function systemTopicText(topic: string): string {
  return `The topic[${topic}] is conflict with system topic.`
}

export function topicUnknown(topic: string): RemotingCommand {
  return response(ResponseCode.TOPIC_NOT_EXIST, `topic[${topic}] not exist`)
}

/** Returns the error message for an invalid group name. */
export function groupProblemText(kind: NameProblem): string {
  return topicProblemText(kind).replaceAll('topic', 'group')
}
