import { LOSS_CAUSES, type LossCause } from '../../../store/index.ts'
import type { MetricFamilies } from '../../core/families.ts'
import { backupAgeMs, conditions, findings } from '../conditions/index.ts'
import type { MemberContext } from '../context.ts'

/** Adds the health conditions. The alert `LedgerMQCondition` fires for each active one. */
export async function conditionMetrics(
  broker: MemberContext,
  families: MetricFamilies
): Promise<void> {
  const found = new Set((await findings(broker)).map(({ condition }) => condition))
  families.gauge(
    'ledgermq_condition',
    '1 while the condition is active; docs/operating/monitoring.md has the remedies',
    conditions.map(condition => {
      const { name, severity, says } = condition
      return [{ condition: name, severity, says }, found.has(condition) ? 1 : 0]
    })
  )
  const ageMs = backupAgeMs(broker)
  families.gauge(
    'ledgermq_backup_age_seconds',
    'Age of the last complete backup, if there is one; from the leader',
    ageMs === null ? [] : [[{}, ageMs / 1000]]
  )
  families.gauge(
    'ledgermq_time_seconds',
    'Unix time according to the majority of members',
    broker.store.storeClock.wallMs() / 1000
  )
}

/** Adds the group's lost messages. All members report the same values, even after a restart. */
export function lossMetrics({ store }: MemberContext, families: MetricFamilies): void {
  const total = (cause: LossCause): number => store.losses.of(cause)?.total ?? 0
  families.counter(
    'ledgermq_messages_deleted_early_total',
    'Messages that the group deleted before fileReservedTime to free disk space, consumed or not',
    [[{}, total('early')]]
  )
  families.counter(
    'ledgermq_messages_deleted_unconsumed_total',
    'Acknowledged messages that the group deleted or dropped before they were consumed',
    LOSS_CAUSES.filter(cause => cause !== 'early' && cause !== 'gap').map(cause => [
      { cause },
      total(cause)
    ])
  )
  families.counter(
    'ledgermq_messages_withheld_total',
    "Messages that this member withheld because of a filter, a cancellation, compaction, a reset or a new group's starting point",
    Object.entries(store.counters.withheld).map(([reason, messages]) => [{ reason }, messages])
  )
}
