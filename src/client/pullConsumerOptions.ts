import { type AllocationStrategy, averageAllocation } from './assignment/allocation.ts'
import type { ConsumeFrom } from './consume/consumerOptions.ts'
import { badArgument } from './errors.ts'
import { type ClientOptions, positive, resolveGroup, whole } from './options.ts'

/** Options of a pull consumer. Invalid values are refused with BAD_ARGUMENT. */
export interface PullConsumerOptions extends ClientOptions {
  /** Consumer group for offsets. Members that subscribe share the queues. */
  group: string
  /**
   * `clustering`: subscribed members share the queues, and brokers store the offsets.
   * `broadcasting`: each member reads all queues and has offsets of its own. Default clustering.
   */
  messageModel?: 'clustering' | 'broadcasting'
  /** Directory for offset files, required for broadcasting. Created if missing. */
  offsetDirectory?: string
  /** Most messages per pull, at least 1; brokers return fewer if they are large. Default 32. */
  messagesPerPull?: number
  /** Time that the broker holds a pull of `poll` while there is no message, ms. Default 20000. */
  pullSuspendMs?: number
  /** Time for which calls are repeated while a broker group has no leader, ms. Default 10000. */
  retryWithinMs?: number
  /** Start position of `poll` without a committed offset. Default first. */
  consumeFrom?: ConsumeFrom
  /**
   * Assignment of queues to subscribed members; must be the same for all of them. Default
   * averageAllocation.
   */
  allocation?: AllocationStrategy
  /**
   * Whether positions are committed every `autoCommitIntervalMs`, when a queue moves to another
   * member, and at `close`. Default false.
   */
  autoCommit?: boolean
  /** Interval between automatic commits, ms. Default 5000. */
  autoCommitIntervalMs?: number
  /** Interval between rebalances, ms. Membership changes rebalance at once. Default 20000. */
  rebalanceIntervalMs?: number
}

export interface ResolvedPullOptions {
  readonly group: string
  readonly clustering: boolean
  readonly offsetDirectory: string | null
  readonly messagesPerPull: number
  readonly pullSuspendMs: number
  readonly retryWithinMs: number
  readonly consumeFrom: ConsumeFrom
  readonly allocation: AllocationStrategy
  readonly autoCommit: boolean
  readonly autoCommitIntervalMs: number
  readonly rebalanceIntervalMs: number
}

export function resolvePullOptions(options: PullConsumerOptions): ResolvedPullOptions {
  const group = resolveGroup(options)
  const clustering = options.messageModel !== 'broadcasting'
  if (!clustering && options.offsetDirectory === undefined) {
    throw badArgument('a broadcasting consumer needs an offsetDirectory for its offsets')
  }
  return {
    group,
    clustering,
    offsetDirectory: options.offsetDirectory ?? null,
    messagesPerPull: whole('messagesPerPull', options.messagesPerPull, 32, 1),
    pullSuspendMs: positive('pullSuspendMs', options.pullSuspendMs, 20_000),
    retryWithinMs: positive('retryWithinMs', options.retryWithinMs, 10_000),
    consumeFrom: options.consumeFrom ?? 'first',
    allocation: options.allocation ?? averageAllocation,
    autoCommit: options.autoCommit ?? false,
    autoCommitIntervalMs: positive('autoCommitIntervalMs', options.autoCommitIntervalMs, 5_000),
    rebalanceIntervalMs: positive('rebalanceIntervalMs', options.rebalanceIntervalMs, 20_000)
  }
}
