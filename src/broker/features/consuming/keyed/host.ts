import type { Clock } from '../../../../platform/index.ts'
import { type Failure, retriesOf } from '../../../../protocol/index.ts'
import {
  CACHED_KEY_BYTES,
  CACHED_KEYS_MIN,
  type GroupSettings,
  type KeyedChange,
  type StoreTables
} from '../../../../store/index.ts'
import type { LeaseEnd, RegistryLimits } from './keyRegistry.ts'
import type { TopicLog } from './topicLog.ts'

export interface KeyedLimits extends RegistryLimits {
  /** Maximum number of messages in one slice. */
  readonly slice: number
  /** The topic is read ahead while fewer keys are ready. */
  readonly readyLow: number
}

export const KEYED_LIMITS: KeyedLimits = {
  listMin: 16,
  listed: 131_072,
  idle: 10_000,
  cached: 4_096,
  slice: 256,
  readyLow: 256,
  round: 2_048
}

/** Memory of a dispatcher that has reached these limits. An idle key takes half of another. */
const DISPATCHER_BYTES =
  (2 * KEYED_LIMITS.cached + KEYED_LIMITS.idle / 2) * CACHED_KEY_BYTES + 8 * KEYED_LIMITS.listed

/** Returns the limits for a dispatcher whose caches may take this many bytes. */
export function limitsWithin(bytes: number): KeyedLimits {
  const scaled = (max: number): number => Math.floor(max * Math.min(1, bytes / DISPATCHER_BYTES))
  return {
    ...KEYED_LIMITS,
    listed: scaled(KEYED_LIMITS.listed),
    idle: scaled(KEYED_LIMITS.idle),
    cached: Math.max(CACHED_KEYS_MIN, scaled(KEYED_LIMITS.cached))
  }
}

/**
 * The environment of the dispatcher of one group and topic. The order checker has its own
 * implementation.
 */
export interface KeyedHost {
  readonly topic: string
  readonly group: string
  readonly clock: Pick<Clock, 'after' | 'atTickEnd'>
  readonly log: TopicLog
  readonly limits: KeyedLimits
  tables(): StoreTables
  /** Returns the log time, ms. */
  timeMs(): number
  /** Returns the wall clock time in ms. */
  wallMs(): number
  /** Returns where a group without an offset begins in a queue. */
  firstOffset(queueId: number, fromMax: boolean): Promise<number>
  /** Returns whether the group must first finish deliveries of another mode. */
  isChangingOver(): boolean
  /** Returns the log time at which a stored delivery ends, as `FormerLeases.endOf` does. */
  readonly leaseEndMs?: LeaseEnd
  /** Returns whether the group may have records of more keys. */
  admitsKeys(): boolean
  /** Resolves to whether the change had an effect. Rejects like `LeaderTerm.execute`. */
  commit(change: KeyedChange): Promise<boolean>
  /** Passes the result of `read` to `use`, and reserves its memory until that has settled. */
  withMessage?(
    read: () => Promise<Buffer | null>,
    use: (stored: Buffer | null) => Promise<void>
  ): Promise<void>
  /**
   * Stores a copy of a message in the group's dead letter queue. Rejects unless it is certainly
   * stored.
   */
  deadLetter(stored: Buffer, deliveries: number, failure: Failure | null): Promise<void>
  /** Called after a round that may have freed keys. */
  changed(): void
  /** Logs a failure that will be retried. `text` begins with its log code. */
  warn(text: string, error: unknown): void
}

/** A group's settings for keys. */
export interface KeyPolicy {
  /** Maximum number of a key's messages in one delivery. */
  readonly inFlight: number
  /** How long a key pauses per message because of its rate limit, in ms. */
  readonly restMs: number
  /** Maximum number of redeliveries of a message. */
  readonly retries: number
  /** Whether a key stops at a message whose retries are exhausted. */
  readonly holds: boolean
}

export function policyOf(group: GroupSettings): KeyPolicy {
  const attributes = group.attributes ?? {}
  const holds = attributes['key.on.exhausted'] === 'HOLD'
  const rate = Number(attributes['key.max.rate'] ?? 0) || Number.POSITIVE_INFINITY
  // A client that abandons a message continues with the next one of the same response.
  const inFlight = holds ? 1 : Math.min(rate, Number(attributes['key.max.inflight'] ?? 1))
  return { inFlight, restMs: 1_000 / rate, retries: retriesOf(group), holds }
}
