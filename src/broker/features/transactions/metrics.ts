import type { CoreContext } from '../../core/context.ts'
import type { MetricFamilies, Values } from '../../core/families.ts'

/** Statistics by topic. RocketMQ has no such items. */
const COMMITS = 'TRANSACTION_COMMIT_NUMS'
const ROLLBACKS = 'TRANSACTION_ROLLBACK_NUMS'

/** Counts a transaction that its producer has ended. */
export function countEnded({ stats }: CoreContext, topic: string, commits: boolean): void {
  stats.item(commits ? COMMITS : ROLLBACKS, topic).add(1, 1)
}

export function transactionMetrics({ store, stats }: CoreContext, families: MetricFamilies): void {
  const byTopic = (name: string): Values =>
    Array.from(stats.items(name), ([topic, { value }]) => [{ topic }, value])
  families.gauge('rocketmq_half_messages', 'Transactions in doubt', store.tables.transactions.size)
  families.counter(
    'rocketmq_commit_messages_total',
    'Transactions committed by producers',
    byTopic(COMMITS)
  )
  families.counter(
    'rocketmq_rollback_messages_total',
    'Transactions rolled back by producers',
    byTopic(ROLLBACKS)
  )
}
