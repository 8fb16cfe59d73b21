import {
  GROUP_CHARACTERS_MAX,
  groupProblem,
  isSystemTopic,
  SYSTEM_GROUP_PREFIX,
  topicProblem
} from '../protocol/index.ts'
import { CallRejection } from './status.ts'
import { Code, type Resource } from './wire/index.ts'

/** Returns the name of a topic that clients may use (`GrpcValidator`). Throws a CallRejection. */
export function topicOf(resource: Resource | undefined): string {
  const name = resource?.name ?? ''
  const problem = topicProblem(name)
  if (problem !== null)
    throw new CallRejection(Code.ILLEGAL_TOPIC, `illegal topic name "${name}": ${problem}`)
  if (isSystemTopic(name)) throw new CallRejection(Code.ILLEGAL_TOPIC, 'cannot access system topic')
  return name
}

/** Returns the name of a consumer group. Throws a CallRejection. */
export function groupOf(resource: Resource | undefined): string {
  const name = resource?.name ?? ''
  if (groupProblem(name) !== null)
    throw new CallRejection(
      Code.ILLEGAL_CONSUMER_GROUP,
      `illegal group name "${name}": use 1 to ${GROUP_CHARACTERS_MAX} characters of [%|a-zA-Z0-9_-]`
    )
  if (name.startsWith(SYSTEM_GROUP_PREFIX))
    throw new CallRejection(Code.ILLEGAL_CONSUMER_GROUP, 'cannot use system consumer group')
  return name
}
