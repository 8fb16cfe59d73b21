/**
 * A group's retry policy, in the form that each client understands. Unordered push consumers leave
 * the wait to the brokers, and the proxy corrects their delays. Ordered and lite ones wait
 * themselves, so only the policy that they are sent can make them wait long enough.
 */
import { grpcDialectOf, retriesOf, type SubscriptionGroupConfig } from '../../protocol/index.ts'
import { liteParentOf } from '../lite/liteGroups.ts'
import { timeOf } from '../times.ts'
import { type Draft, LANGUAGE_NAMES, type RetryPolicy, type Settings } from '../wire/index.ts'

export type PolicyDraft = Draft<typeof RetryPolicy>

export const INT_MAX = 2_147_483_647
/** 1 s to 2 h, as the delay levels. */
const DEFAULT_DELAYS_MS = [
  1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200
].map(seconds => seconds * 1000)
const DEFAULT_FORMULA: Formula = { initial: 5000, max: 7_200_000, multiplier: 2 }
/** Longest list of delays that is calculated. Clients repeat its last one. */
const DELAYS_MAX = 256

/** Exponential delays, ms. */
interface Formula {
  readonly initial: number
  readonly max: number
  readonly multiplier: number
}

/** Returns the number of deliveries until a message is a dead letter; int32 in the protocol. */
export function attemptsOf(group: SubscriptionGroupConfig): number {
  return Math.min(retriesOf(group) + 1, INT_MAX)
}

/** Returns the delay after the failure of delivery number `attempt` (from 1), ms. */
export function retryDelayMs(group: SubscriptionGroupConfig, attempt: number): number {
  const retries = Math.max(0, attempt - 1)
  const formula = formulaOf(group)
  if (formula === null) return listOf(group)[retries] ?? listOf(group).at(-1)!
  const { initial, max, multiplier } = formula
  return Math.round(Math.min(initial * multiplier ** retries, max)) || 0
}

/** Returns the policy to send to a consumer with these settings. */
export function retryPolicyFor(
  { userAgent }: Settings,
  group: SubscriptionGroupConfig
): PolicyDraft {
  const maxAttempts = attemptsOf(group)
  const waitsItself = group.consumeMessageOrderly || liteParentOf(group) !== null
  const formula = formulaOf(group)
  const exponential = ({ initial, max, multiplier }: Formula, scale = 1): PolicyDraft => ({
    maxAttempts,
    exponentialBackoff: { initial: timeOf(initial * scale), max: timeOf(max * scale), multiplier }
  })
  const customized = (delaysMs: readonly number[]): PolicyDraft => ({
    maxAttempts,
    customizedBackoff: { next: delaysMs.map(timeOf) }
  })
  const language = LANGUAGE_NAMES[userAgent?.language ?? 0] ?? ''
  const dialect = grpcDialectOf({ language, version: userAgent?.version ?? '' })
  switch (dialect.retryPolicy) {
    // It ignores a list, and then dead-letters an ordered message at its first failure.
    case 'formula': {
      const delaysMs = delaysOf(group)
      const shortest = Math.min(...delaysMs)
      if (!waitsItself) return exponential({ initial: shortest, max: shortest, multiplier: 1 })
      const scale = dialect.misreadsSeconds ? 1000 : 1
      return exponential(formula ?? formulaAbove(delaysMs), scale)
    }
    // It ignores a formula together with its attempts, and fractions of a second.
    case 'list':
      return customized(delaysOf(group).map(ms => (waitsItself ? Math.ceil(ms / 1000) * 1000 : ms)))
    default:
      return formula === null ? customized(listOf(group)) : exponential(formula)
  }
}

function formulaOf({ groupRetryPolicy: policy }: SubscriptionGroupConfig): Formula | null {
  return policy.type === 'EXPONENTIAL' ? (policy.exponentialRetryPolicy ?? DEFAULT_FORMULA) : null
}

/** Never returns an empty list, which clients reject. */
function listOf({ groupRetryPolicy }: SubscriptionGroupConfig): readonly number[] {
  const next = groupRetryPolicy.customizedRetryPolicy?.next
  return next === undefined || next.length === 0 ? DEFAULT_DELAYS_MS : next
}

/** Returns the delays before each of the group's retries, ms; at least one. */
function delaysOf(group: SubscriptionGroupConfig): number[] {
  const length = Math.max(1, Math.min(retriesOf(group), DELAYS_MAX))
  return Array.from({ length }, (_, retries) => retryDelayMs(group, retries + 1))
}

/** Returns the shortest doubling delays of which none is below its counterpart in the list. */
function formulaAbove(delaysMs: readonly number[]): Formula {
  const initial = Math.ceil(Math.max(...delaysMs.map((ms, retries) => ms / 2 ** retries)))
  return { initial, max: Math.max(...delaysMs), multiplier: 2 }
}
