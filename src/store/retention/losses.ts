/**
 * Records every deletion of acknowledged messages that were not consumed, or had not expired. It
 * writes the WARN lines and keeps the counts in the log, so that every member knows them after a
 * restart or a failover. Conditions and metrics read them from here.
 */
import { type Logger, Mutex, reasonOf } from '../../platform/index.ts'
import { RETRY_PREFIX } from '../../protocol/index.ts'
import type { CommandResult } from '../state/types.ts'
import {
  type HiddenReason,
  hiddenReason,
  type Subject,
  type VisibilityView
} from '../state/visibility.ts'
import type { Command } from '../tables/commands.ts'
import type { Tables } from '../tables/tables.ts'
import { jsonValues, ValueMap } from '../values/valueMap.ts'

/** By cause. */
const LOSS_STATS = new ValueMap('losses', jsonValues<LossStats>())
/** Maximum number of topics that are kept for each cause, and logged at a time. */
const TOPICS_MAX = 20
/** Groups that are named for each topic. */
const GROUPS_MAX = 5
/** Maximum number of reports that wait to be replicated. Further ones are only logged. */
const WAITING_MAX = 10_000
/** Losses that are further apart than this are not added up in `recent`, ms. */
const RECENT_WINDOW_MS = 86_400_000

const LOG_MESSAGES = {
  /** Counts all messages, consumed or not. */
  early: 'LMQ2040: Deleted messages before fileReservedTime to free disk space',
  /** The same for a group with tiered storage. */
  gap: 'LMQ2041: Deleted messages that were not uploaded, to free disk space',
  disk: 'LMQ2042: Deleted unconsumed messages to free disk space',
  expired: 'LMQ2043: Deleted unconsumed messages after fileReservedTime or reserve.time',
  /** Broadcasting consumers keep their own offsets, so these may have been consumed. */
  noGroup: 'LMQ2044: Deleted expired messages for which no consumer group has an offset',
  command: 'LMQ2045: Deleted unconsumed messages with their topic or group',
  damaged: 'LMQ2070: Wrote off unconsumed messages that no member could read',
  dropped: 'LMQ2046: Dropped pending messages that cannot be delivered',
  transaction: 'LMQ2047: A transaction was discarded: no commit or rollback',
  lateCommit: 'LMQ2049: Messages were committed after their transactions were discarded'
} as const

export type LossCause = keyof typeof LOG_MESSAGES
export const LOSS_CAUSES = Object.keys(LOG_MESSAGES) as readonly LossCause[]

/** Lost messages of one topic. */
export interface Loss {
  readonly cause: LossCause
  /** '' if unknown. */
  readonly topic: string
  /** The groups that have not consumed all of them; for transactions, the producer group. */
  readonly groups: readonly string[]
  readonly messages: number
}

/** A broker group's total losses from one cause. */
export interface LossStats {
  /** Messages lost since the group was bootstrapped. */
  readonly total: number
  /** Log time of the latest loss, ms. */
  readonly lastMs: number
  /** Messages lost since the last day without a loss, and the topics that lost most of them. */
  readonly recent: number
  readonly topics: readonly Omit<Loss, 'cause'>[]
}

/** What a write-off would do. */
export interface WriteOffPlan {
  readonly command: Command
  /** All lost messages by topic, consumed or not. */
  readonly messages: ReadonlyMap<string, number>
  readonly losses: readonly Loss[]
  /** Topics whose counts are incomplete, because their queues have lost files too. */
  readonly uncounted: ReadonlySet<string>
}

export interface LossesHost {
  readonly logger: Logger
  readonly tables: Tables
  timeMs(): number
  execute(command: Command): Promise<CommandResult>
}

export class Losses {
  readonly #host: LossesHost
  /** Serializes the read-modify-write of the statistics. */
  readonly #mutex = new Mutex()
  #waiting: Loss[] = []

  constructor(host: LossesHost) {
    this.#host = host
  }

  /** Returns null if nothing was ever lost by this cause. */
  of(cause: LossCause): LossStats | null {
    return LOSS_STATS.get(this.#host.tables, cause) ?? null
  }

  /**
   * Executes a command that deletes messages, after the record of its losses, so that no leader can
   * fail between the deletion and its record. Leader only. Rejects like `execute`.
   */
  async execute(
    command: Command,
    losses: readonly Loss[],
    execute = this.#host.execute
  ): Promise<CommandResult> {
    if (losses.length === 0) return await execute(command)
    // Proposed in one event loop tick, and therefore usually in one entry.
    const propose = () => Promise.all([...this.#commands(losses), command].map(execute))
    const results = await this.#mutex.run(propose)
    this.#warn(losses)
    return results.at(-1)!
  }

  /**
   * Records a loss that has already happened. Consecutive reports are combined into one line.
   * Leader only.
   */
  report(loss: Loss): void {
    if (this.#waiting.length >= WAITING_MAX) this.#warn([loss])
    else if (this.#waiting.push(loss) === 1) void this.#mutex.run(() => this.#recordWaiting())
  }

  async #recordWaiting(): Promise<void> {
    const { execute, logger } = this.#host
    const losses = this.#waiting
    this.#waiting = []
    this.#warn(losses)
    await Promise.all(this.#commands(losses).map(execute)).catch((error: unknown) =>
      logger.warn('LMQ2048: Could not record lost messages in the metrics', {
        reason: reasonOf(error)
      })
    )
  }

  #commands(losses: readonly Loss[]): Command[] {
    const lastMs = this.#host.timeMs()
    return byCause(losses).map(([cause, added]) => {
      const before = this.of(cause)
      const continues = before !== null && lastMs - before.lastMs < RECENT_WINDOW_MS
      const stats: LossStats = {
        total: (before?.total ?? 0) + messagesOf(added),
        lastMs,
        recent: (continues ? before.recent : 0) + messagesOf(added),
        topics: byTopic([...(continues ? before.topics : []), ...added]).slice(0, TOPICS_MAX)
      }
      return LOSS_STATS.put(cause, stats)
    })
  }

  #warn(losses: readonly Loss[]): void {
    const { logger } = this.#host
    for (const [cause, added] of byCause(losses)) {
      const topics = byTopic(added)
      for (const { topic, groups, messages } of topics.slice(0, TOPICS_MAX)) {
        const named =
          cause === 'early' || cause === 'gap' ? {} : { groups: groups.join(',') || 'none' }
        logger.warn(LOG_MESSAGES[cause], { topic, ...named, messages })
      }
      const rest = topics.slice(TOPICS_MAX)
      if (rest.length > 0)
        logger.warn(LOG_MESSAGES[cause], { otherTopics: rest.length, messages: messagesOf(rest) })
    }
  }
}

/**
 * Like `hiddenReason`, for the leader's work that drops a hidden message instead of passing it on.
 * Reports the loss if it has expired.
 */
export function dropIfHidden(
  store: { readonly tables: VisibilityView; readonly losses: Pick<Losses, 'report'> },
  subject: Subject
): HiddenReason | null {
  const reason = hiddenReason(store.tables, subject)
  if (reason !== 'expired') return reason
  const groups = [subject.group || subject.target.slice(RETRY_PREFIX.length)]
  store.losses.report({ cause: 'expired', topic: subject.origin, groups, messages: 1 })
  return reason
}

function byCause(losses: readonly Loss[]): [LossCause, Loss[]][] {
  const all = LOSS_CAUSES.map((cause): [LossCause, Loss[]] => [
    cause,
    losses.filter(loss => loss.cause === cause)
  ])
  return all.filter(([, some]) => some.length > 0)
}

/** Adds up the losses of each topic. The largest comes first. */
function byTopic(losses: LossStats['topics']): LossStats['topics'] {
  const sums = new Map<string, LossStats['topics'][number]>()
  for (const { topic, groups, messages } of losses) {
    const sum = sums.get(topic)
    const names = [...new Set([...(sum?.groups ?? []), ...groups])].slice(0, GROUPS_MAX)
    sums.set(topic, { topic, groups: names, messages: (sum?.messages ?? 0) + messages })
  }
  return [...sums.values()].sort((a, b) => b.messages - a.messages)
}

function messagesOf(losses: LossStats['topics']): number {
  return losses.reduce((sum, { messages }) => sum + messages, 0)
}
