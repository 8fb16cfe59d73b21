/**
 * The one place that is told when acknowledged messages go before they were consumed, or before
 * their time. It writes the WARN lines, and keeps the numbers in the log, so that every member
 * knows them after a restart or a failover. Conditions and metrics read them from here.
 */
import { type Logger, Mutex, reasonOf } from '../../platform/index.ts'
import type { Command } from '../state/commands.ts'
import type { Tables } from '../state/tables.ts'
import type { CommandResult } from '../state/types.ts'
import { jsonValues, ValueMap } from '../values/valueMap.ts'

/** By cause. */
const ACCOUNTS = new ValueMap('losses', jsonValues<LossAccount>())
/** Topics that are remembered for each cause, and named in the log at a time. */
const TOPICS_MAX = 20
/** Groups that are named for each topic. */
const GROUPS_MAX = 5
/** Most reports that wait for the log. More are written to the broker's log only. */
const WAITING_MAX = 10_000
/** Losses that are further apart than this are not added up in `recent`, ms. */
const APART_MS = 86_400_000

const SAYS = {
  /** Counts all messages, consumed or not. */
  early: 'Deleted messages before fileReservedTime to make room on the disk',
  /** The same for a group with a history. */
  gap: 'Deleted messages that the bucket lacks to make room on the disk',
  disk: 'Deleted unconsumed messages to make room on the disk',
  expired: 'Deleted unconsumed messages after fileReservedTime',
  /** Consumers that broadcast keep their offsets themselves, so these may have been consumed. */
  noGroup: 'Deleted expired messages for which no consumer group has an offset',
  command: 'Deleted unconsumed messages with their topic or group',
  dropped: 'Dropped waiting messages that cannot be delivered',
  transaction: 'A transaction was given up: nobody decided it'
} as const

export type LossCause = keyof typeof SAYS
export const LOSS_CAUSES = Object.keys(SAYS) as readonly LossCause[]

/** Messages of one topic that are gone. */
export interface Loss {
  readonly cause: LossCause
  /** '' if unknown. */
  readonly topic: string
  /** Groups that have not consumed all of them; of transactions, the producers' group. */
  readonly groups: readonly string[]
  readonly messages: number
}

/** Everything that a group of brokers has lost by one cause. */
export interface LossAccount {
  /** Messages since the group was founded. */
  readonly total: number
  /** Log time of the latest loss, ms. */
  readonly lastMs: number
  /** Messages since the last day without any, and the topics that lost most of them. */
  readonly recent: number
  readonly topics: readonly Omit<Loss, 'cause'>[]
}

export interface LossesHost {
  readonly logger: Logger
  readonly tables: Tables
  timeMs(): number
  execute(command: Command): Promise<CommandResult>
}

export class Losses {
  readonly #host: LossesHost
  /** Accounts are read, changed and written, so one change waits for the one before it. */
  readonly #mutex = new Mutex()
  #waiting: Loss[] = []

  constructor(host: LossesHost) {
    this.#host = host
  }

  /** Returns null if nothing was ever lost by this cause. */
  of(cause: LossCause): LossAccount | null {
    return ACCOUNTS.get(this.#host.tables, cause) ?? null
  }

  /**
   * Executes a command that deletes messages, after the entry of its losses: no leader can die
   * between the deletion and its record. Leader only. Rejects as `Store.execute`.
   */
  async execute(command: Command, losses: readonly Loss[]): Promise<CommandResult> {
    const { execute } = this.#host
    if (losses.length === 0) return await execute(command)
    // Proposed in one turn, and so usually in one entry.
    const propose = () => Promise.all([...this.#commands(losses), command].map(execute))
    const results = await this.#mutex.run(propose)
    this.#warn(losses)
    return results.at(-1)!
  }

  /** Records a loss that has happened already. Many in a row become one line. Leader only. */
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
      logger.warn('Lost messages are missing in the metrics', { reason: reasonOf(error) })
    )
  }

  #commands(losses: readonly Loss[]): Command[] {
    const lastMs = this.#host.timeMs()
    return byCause(losses).map(([cause, added]) => {
      const before = this.of(cause)
      const goesOn = before !== null && lastMs - before.lastMs < APART_MS
      const account: LossAccount = {
        total: (before?.total ?? 0) + messagesOf(added),
        lastMs,
        recent: (goesOn ? before.recent : 0) + messagesOf(added),
        topics: byTopic([...(goesOn ? before.topics : []), ...added]).slice(0, TOPICS_MAX)
      }
      return ACCOUNTS.put(cause, account)
    })
  }

  #warn(losses: readonly Loss[]): void {
    const { logger } = this.#host
    for (const [cause, added] of byCause(losses)) {
      const topics = byTopic(added)
      for (const { topic, groups, messages } of topics.slice(0, TOPICS_MAX)) {
        const named =
          cause === 'early' || cause === 'gap' ? {} : { groups: groups.join(',') || 'none' }
        logger.warn(SAYS[cause], { topic, ...named, messages })
      }
      const rest = topics.slice(TOPICS_MAX)
      if (rest.length > 0)
        logger.warn(SAYS[cause], { otherTopics: rest.length, messages: messagesOf(rest) })
    }
  }
}

function byCause(losses: readonly Loss[]): [LossCause, Loss[]][] {
  const all = LOSS_CAUSES.map((cause): [LossCause, Loss[]] => [
    cause,
    losses.filter(loss => loss.cause === cause)
  ])
  return all.filter(([, some]) => some.length > 0)
}

/** Adds up the losses of each topic. The largest comes first. */
function byTopic(losses: LossAccount['topics']): LossAccount['topics'] {
  const sums = new Map<string, LossAccount['topics'][number]>()
  for (const { topic, groups, messages } of losses) {
    const sum = sums.get(topic)
    const names = [...new Set([...(sum?.groups ?? []), ...groups])].slice(0, GROUPS_MAX)
    sums.set(topic, { topic, groups: names, messages: (sum?.messages ?? 0) + messages })
  }
  return [...sums.values()].sort((a, b) => b.messages - a.messages)
}

function messagesOf(losses: LossAccount['topics']): number {
  return losses.reduce((sum, { messages }) => sum + messages, 0)
}
