import type { MetricFamily } from '../../../platform/index.ts'
import type { ClusterContext } from '../../cluster/context.ts'
import { Families } from '../../core/families.ts'
import { clientMetrics } from './clients.ts'
import { conditionMetrics, lossMetrics } from './conditions.ts'
import { historyMetrics } from './history.ts'
import { lagMetrics } from './lag.ts'
import { limitMetrics } from './limits.ts'
import { messageMetrics } from './messages.ts'
import { raftMetrics } from './raft.ts'
import { requestMetrics } from './requests.ts'
import { stateMetrics, transactionMetrics } from './state.ts'

/**
 * Returns the metrics that 5.3 exports with `metricsExporterType`, by their Prometheus names;
 * docs/compatibility.md lists those that are missing. Own ones begin with `ledgermq_`.
 */
export async function collectMetrics(broker: ClusterContext): Promise<readonly MetricFamily[]> {
  const families = new Families(broker.config)
  messageMetrics(broker, families)
  requestMetrics(broker, families)
  clientMetrics(broker, families)
  transactionMetrics(broker, families)
  limitMetrics(broker, families)
  lossMetrics(broker, families)
  historyMetrics(broker, families)
  await conditionMetrics(broker, families)
  await raftMetrics(broker, families)
  await stateMetrics(broker, families)
  await lagMetrics(broker, families)
  return families.list
}
