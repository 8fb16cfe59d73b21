import { javaHash, type RemotingCommand, ResponseCode, response } from '../../../protocol/index.ts'
import type { ExpressionFilter } from '../../core/consumeHooks.ts'

/** A group's subscription to one topic, parsed once so that a pull only compares numbers. */
export interface Subscription {
  readonly topic: string
  /** Text from the client. */
  readonly expression: string
  /** TAG, SQL92 or a class filter's type. The null of old clients becomes TAG. */
  readonly expressionType: string
  /** The client's version, in ms. A pull with a newer one is rejected with code 25. */
  readonly version: number
  readonly tags: readonly string[]
  /** Hashes of accepted tags; null if all messages pass. The client drops collisions. */
  readonly codes: ReadonlySet<number> | null
  /** An expression other than tags. For such a type, null means that it does not compile. */
  readonly filter: ExpressionFilter | null
  readonly classFilterMode: boolean
}

/** The expression has separators only: SUBSCRIPTION_PARSE_FAILED (23). */
export class SubscriptionSyntaxError extends Error {
  override readonly name = 'SubscriptionSyntaxError'
}

/** Returns whether the type is `TAG`, which is the default. */
export function isTagType(expressionType: string | null | undefined): boolean {
  return !expressionType || expressionType === 'TAG'
}

/** Returns whether two subscriptions have the same expression, apart from the order of tags. */
export function isSameFilter(a: Subscription, b: Subscription): boolean {
  if (a.expressionType !== b.expressionType) return false
  if (a.codes === null || b.codes === null) return a.expression === b.expression
  return a.tags.length === b.tags.length && new Set([...a.tags, ...b.tags]).size === a.tags.length
}

const tagsMax = 1_000
/** Maximum length of a tag expression, in characters. */
const expressionCharactersMax = 65_535

/** Parses a tag expression. Throws SubscriptionSyntaxError. */
export function tagSubscription(
  topic: string,
  expression: string | null | undefined,
  version: number
): Subscription {
  const base = { topic, expressionType: 'TAG', version, filter: null, classFilterMode: false }
  if (expression === null || expression === undefined || expression === '' || expression === '*')
    return { ...base, expression: '*', tags: [], codes: null }
  if (expression.length > expressionCharactersMax)
    throw new SubscriptionSyntaxError(`more than ${expressionCharactersMax} characters`)
  const distinct = new Set<string>()
  for (const part of expression.split('||')) {
    const tag = part.trim()
    if (tag !== '') distinct.add(tag)
    if (distinct.size > tagsMax) throw new SubscriptionSyntaxError(`more than ${tagsMax} tags`)
  }
  if (distinct.size === 0) throw new SubscriptionSyntaxError(expression)
  const tags = [...distinct]
  return { ...base, expression, tags, codes: new Set(tags.map(javaHash)) }
}

export function parseFailed(): RemotingCommand {
  return response(
    ResponseCode.SUBSCRIPTION_PARSE_FAILED,
    "parse the consumer's subscription failed"
  )
}

export function notSupported(expressionType: string): RemotingCommand {
  return response(
    ResponseCode.SYSTEM_ERROR,
    `The broker does not support consumer to filter message by ${expressionType}`
  )
}
