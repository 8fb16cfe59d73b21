import { hash as digest } from 'node:crypto'
import { GatewayTopic, javaHash, topicProblem, topicProblemText } from '../protocol/index.ts'
import { type Terminus, types } from './library.ts'

/** RocketMQ topic with the messages of temporary destinations; each has a tag of its own. */
export const TEMPORARY_TOPIC = GatewayTopic.JMS
const TEMPORARY = /^temporary-(queue|topic):([\w-]{1,64})$/
/** Other brokers treat these as wildcards; here, such a destination would stay empty. */
const WILDCARDS = /[*#>]/
/** No topic's name is longer. Escaping only lengthens a name, and is slow for a long one. */
const LENGTH_MAX = 255

/** A destination as clients name it. */
export interface Address {
  readonly text: string
  readonly rocketTopic: string
  /** Tag of a temporary destination's messages; null for others. */
  readonly tag: string | null
  readonly isTopic: boolean
}

/** Returns the destination, or an error text if the address is invalid. */
export function addressOf(text: string, capabilities: Terminus['capabilities']): Address | string {
  const temporary = TEMPORARY.exec(text)
  if (temporary !== null) {
    const [, kind, tag] = temporary
    return { text, rocketTopic: TEMPORARY_TOPIC, tag: tag!, isTopic: kind === 'topic' }
  }
  if (text.length > LENGTH_MAX) return topicProblemText('tooLong')
  if (WILDCARDS.test(text)) return `wildcards are not supported in names: ${text}`
  const rocketTopic = rocketTopicOf(text)
  const problem = topicProblem(rocketTopic)
  if (problem !== null) return topicProblemText(problem)
  const isTopic = capabilitiesOf(capabilities).includes('topic')
  return { text, rocketTopic, tag: null, isTopic }
}

/**
 * Returns the RocketMQ topic of a queue or topic. Characters that RocketMQ does not allow are
 * percent-encoded. `%` itself is kept, so that clients can name every topic as RocketMQ does.
 */
function rocketTopicOf(text: string): string {
  if (text.trim() === '') return ''
  return text.replaceAll(/[^\w%|-]+/g, others =>
    Buffer.from(others).toString('hex').toUpperCase().replaceAll(/../g, '%$&')
  )
}

export function temporaryAddress(isTopic: boolean, id: string): string {
  return `temporary-${isTopic ? 'topic' : 'queue'}:${id}`
}

export function capabilitiesOf(value: string | readonly string[] | null): readonly string[] {
  return typeof value === 'string' ? [value] : (value ?? [])
}

/** Returns the consumer group that reads a queue. No two queues share one, nor its messages. */
export function queueGroup(rocketTopic: string): string {
  return `JMS-${rocketTopic}`
}

/**
 * Returns a subscription's key: its link name up to `|`, prefixed with the client id unless the
 * subscription is global (Qpid JMS).
 */
export function subscriptionKey(
  linkName: string,
  clientId: string,
  capabilities: readonly string[]
): string {
  const [name = ''] = linkName.split('|')
  return capabilities.includes('global') ? `|${name}` : `${clientId}|${name}`
}

/** Returns the consumer group of a subscription. Another topic or selector yields a new group. */
export function subscriptionGroup(key: string, topic: string, selector: string, user = ''): string {
  const name = key.replaceAll(/[^\w-]/g, '_').slice(0, 80)
  // Another user could find a name with the same Java hash, and use it to delete the group.
  if (user !== '')
    return `JMS-${name}-${digest('sha256', JSON.stringify([user, key, topic, selector])).slice(0, 24)}`
  const hash = (javaHash(`${topic}\n${selector}`) >>> 0).toString(16)
  return `JMS-${name}-${(javaHash(key) >>> 0).toString(16)}-${hash}`
}

/** Returns the source or target; null if the client named none. */
export function terminusOrNull(terminus: Terminus | null): Terminus | null {
  return terminus !== null && 'encoded' in terminus ? terminus : null
}

/** Returns the value of a filter, whose descriptor is a number or a name; undefined if missing. */
export function filterOf({ filter }: Terminus, code: number, name: string): unknown {
  for (const { descriptor, value } of Object.values(filter ?? {}))
    if (descriptor?.value === name || Number(descriptor?.value) === code) return types.unwrap(value)
  return undefined
}
