import type { CoreContext } from '../../core/context.ts'
import type { Families, Labels, Values } from '../../core/families.ts'
import type { FairLimit } from '../../core/limits/index.ts'

/** Adds how full the shared limits are, and who fills them. RocketMQ has no such limits. */
export function limitMetrics({ limits }: CoreContext, families: Families): void {
  const each = (value: (limit: FairLimit) => number): Values =>
    limits.all.map(limit => [{ limit: limit.name }, value(limit)])
  families.gauge(
    'ledgermq_limit_used',
    'What all owners together have of a limit',
    each(limit => limit.shares.total)
  )
  families.gauge(
    'ledgermq_limit_max',
    'The limit',
    each(limit => limit.max)
  )
  families.gauge('ledgermq_limit_largest_share', 'What the largest owner has', largest(limits.all))
  families.counter(
    'ledgermq_limit_refusals_total',
    'Requests rejected by a limit',
    each(limit => limit.refusals)
  )
}

function largest(limits: readonly FairLimit[]): Values {
  const values: [Labels, number][] = []
  for (const { name, ownedBy, shares } of limits) {
    const share = shares.largest()
    if (share !== null) values.push([{ limit: name, [ownedBy]: share.owner }, share.count])
  }
  return values
}
