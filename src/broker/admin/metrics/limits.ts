import type { CoreContext } from '../../core/context.ts'
import type { Labels, MetricFamilies, Values } from '../../core/families.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import { memoryUsages } from '../conditions/index.ts'

/** Adds the usage of the shared quotas and their top owners. RocketMQ has no such quotas. */
export function limitMetrics({ limits }: CoreContext, families: MetricFamilies): void {
  const each = (value: (limit: FairLimit) => number): Values =>
    limits.all.map(limit => [{ limit: limit.name }, value(limit)])
  families.gauge(
    'ledgermq_limit_used',
    'Total usage of a limit by all owners',
    each(limit => limit.usage.total)
  )
  families.gauge(
    'ledgermq_limit_max',
    'The limit',
    each(limit => limit.max)
  )
  families.gauge('ledgermq_limit_largest_share', 'Usage by the largest owner', largest(limits.all))
  families.counter(
    'ledgermq_limit_rejections_total',
    'Requests rejected by a limit',
    each(limit => limit.rejections)
  )
}

export function memoryMetrics(
  { platform, memoryReports }: CoreContext,
  families: MetricFamilies
): void {
  const usages = memoryUsages(platform.memory)
  families.gauge(
    'ledgermq_memory_used_bytes',
    'Memory that a share uses; `process` is the whole process',
    usages.map(([share, { usedBytes }]) => [{ share }, usedBytes] as const)
  )
  families.gauge(
    'ledgermq_memory_limit_bytes',
    'Limit of a share of the memory, or of the process',
    usages.map(([share, { limitBytes }]) => [{ share }, limitBytes] as const)
  )
  const reported = (field: 'usedBytes' | 'limitBytes'): Values =>
    memoryReports.all.flatMap(({ server, shares }) =>
      shares.map(usage => [{ server, share: usage.share }, usage[field]] as const)
    )
  families.gauge(
    'ledgermq_server_memory_used_bytes',
    'Memory that a share of a gateway or proxy uses',
    reported('usedBytes')
  )
  families.gauge(
    'ledgermq_server_memory_limit_bytes',
    'Limit of a share of a gateway or proxy',
    reported('limitBytes')
  )
}

function largest(limits: readonly FairLimit[]): Values {
  const values: [Labels, number][] = []
  for (const { name, ownedBy, usage } of limits) {
    const top = usage.largest()
    if (top !== null) values.push([{ limit: name, [ownedBy]: top.owner }, top.count])
  }
  return values
}
