import type { CoreContext } from '../../core/context.ts'
import type { Families, Values } from '../../core/families.ts'
import { StatName } from '../../core/stats/index.ts'

export function transactionMetrics({ store, stats }: CoreContext, families: Families): void {
  const byTopic = (name: StatName): Values =>
    Array.from(stats.items(name), ([topic, { value }]) => [{ topic }, value])
  families.gauge('rocketmq_half_messages', 'Transactions in doubt', store.tables.transactions.size)
  families.counter(
    'rocketmq_commit_messages_total',
    'Transactions committed by producers',
    byTopic(StatName.TRANSACTION_COMMIT_NUMS)
  )
  families.counter(
    'rocketmq_rollback_messages_total',
    'Transactions rolled back by producers',
    byTopic(StatName.TRANSACTION_ROLLBACK_NUMS)
  )
}
