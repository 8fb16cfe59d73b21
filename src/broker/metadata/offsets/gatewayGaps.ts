/**
 * Offsets for gateways (R-F12). They share one group and keep many positions in memory, so they
 * cannot be moved back. Instead, they see a gap at each fork at which a queue stayed dense.
 */
import { type Gap, NO_GAPS, QueueGaps } from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'

/** Returns the gaps that gateways see. Their units are the queue's own offsets. */
export function gatewayGaps({ tables }: Store, topic: string, queueId: number): QueueGaps {
  if (tables.denseForks.isEmpty) return NO_GAPS
  const gaps: Gap[] = []
  let skipped = 0
  for (const { end, epoch } of tables.denseForks.of(topic, queueId)) {
    gaps.push([end + skipped, end + skipped + epoch])
    skipped += epoch
  }
  return gaps.length === 0 ? NO_GAPS : new QueueGaps(gaps)
}
