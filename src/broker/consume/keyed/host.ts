import type { Clock } from '../../../platform/index.ts'
import { type Failure, retriesOf } from '../../../protocol/index.ts'
import type { GroupSettings, KeyedChange, StoreTables } from '../../../store/index.ts'
import type { BookLimits } from './keyBook.ts'
import type { TopicLog } from './topicLog.ts'

export interface KeyedLimits extends BookLimits {
  /** Messages of one slice. */
  readonly slice: number
  /** The topic is read ahead while fewer keys are ready. */
  readonly readyLow: number
}

export const KEYED_LIMITS: KeyedLimits = {
  listMin: 16,
  listed: 131_072,
  idle: 10_000,
  slice: 256,
  readyLow: 256,
  round: 2_048
}

/** Surroundings of the dispatcher of one group and topic. The order checker has its own. */
export interface KeyedHost {
  readonly topic: string
  readonly group: string
  readonly clock: Pick<Clock, 'after' | 'turnEnd'>
  readonly log: TopicLog
  readonly limits: KeyedLimits
  tables(): StoreTables
  /** Returns the log time, ms. */
  timeMs(): number
  /** Returns the time of day, ms. */
  wallMs(): number
  /** Returns where a group without an offset begins in a queue. */
  firstOffset(queueId: number, fromMax: boolean): Promise<number>
  /** Returns whether the group must finish what it read in another way before it begins. */
  isChangingOver(): boolean
  /** Returns whether the group may have records of more keys. */
  admitsKeys(): boolean
  /** Resolves to whether the change had an effect. Rejects as `Store.execute`. */
  commit(change: KeyedChange): Promise<boolean>
  /** Stores a copy of a message among the group's dead letters. Rejects if that is not certain. */
  bury(stored: Buffer, deliveries: number, failure: Failure | null): Promise<void>
  /** Called after a round that may have freed keys. */
  changed(): void
  /** Reports a failure that is tried again. */
  warn(text: string, error: unknown): void
}

/** A group's settings for keys. */
export interface KeyPolicy {
  /** Messages of a key in one delivery. */
  readonly inFlight: number
  /** Time that a key rests for each message, ms. */
  readonly restMs: number
  /** Deliveries of a message after the first. */
  readonly retries: number
  /** Whether a key stops at a message that used up its deliveries. */
  readonly holds: boolean
}

export function policyOf(group: GroupSettings): KeyPolicy {
  const attributes = (group['attributes'] ?? {}) as Record<string, string | undefined>
  const holds = attributes['key.on.exhausted'] === 'HOLD'
  const rate = Number(attributes['key.max.rate'] ?? 0) || Number.POSITIVE_INFINITY
  // A client that gives up on a message continues with the next one of the same answer.
  const inFlight = holds ? 1 : Math.min(rate, Number(attributes['key.max.inflight'] ?? 1))
  return { inFlight, restMs: 1_000 / rate, retries: retriesOf(group), holds }
}
