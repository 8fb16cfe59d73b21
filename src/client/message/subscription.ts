import { javaHash, type SubscriptionData } from '../../protocol/index.ts'
import { badArgument } from '../errors.ts'

/** Subscription of a group to one topic, for heartbeats and pulls. */
export interface Subscription {
  readonly topic: string
  readonly expression: string
  readonly expressionType: 'TAG' | 'SQL92'
  /** Empty for all tags and for SQL92. */
  readonly tags: ReadonlySet<string>
  /** Time of the subscription, ms since 1970. Brokers replace a subscription by a newer one. */
  readonly version: number
}

/**
 * Parses a tag expression: `*` or empty for all, else tags between `||`. Throws if it has
 * separators only.
 */
export function tagSubscription(topic: string, expression: string, version: number): Subscription {
  if (typeof expression !== 'string') throw badArgument('a tag expression must be a string')
  const text = expression.trim()
  const isAll = text === '' || text === '*'
  const tags = new Set(isAll ? [] : text.split('||').flatMap(part => part.trim() || []))
  if (!isAll && tags.size === 0)
    throw badArgument(`the tag expression "${expression}" names no tag`)
  return { topic, expression: isAll ? '*' : text, expressionType: 'TAG', tags, version }
}

/** Creates a subscription by SQL92, which only the broker evaluates. */
export function sqlSubscription(topic: string, expression: string, version: number): Subscription {
  if (typeof expression !== 'string' || expression.trim() === '')
    throw badArgument('an SQL92 expression must not be empty')
  return { topic, expression, expressionType: 'SQL92', tags: new Set(), version }
}

/** Compares tags as text, because the broker compares only their hashes. */
export function accepts(subscription: Subscription, tags: string | null): boolean {
  return subscription.tags.size === 0 || (tags !== null && subscription.tags.has(tags))
}

/** Encodes the subscription for heartbeats and for the responses to 203 and 307. */
export function subscriptionBody(subscription: Subscription): SubscriptionData {
  const tags = [...subscription.tags]
  return {
    classFilterMode: false,
    codeSet: tags.map(javaHash),
    expressionType: subscription.expressionType,
    subString: subscription.expression,
    subVersion: subscription.version,
    tagsSet: tags,
    topic: subscription.topic
  }
}
