import type { CoreContext } from '../../core/context.ts'
import type { MetricFamilies } from '../../core/families.ts'
import { pendingUploadBytes } from '../conditions/index.ts'

/** Adds the state of tiered storage, if the group uses it. */
export function tieredMetrics({ store }: CoreContext, families: MetricFamilies): void {
  const { head, segments } = store.tables.tiered
  if (head === null) return
  const { status, unindexedBytes } = store.tiered
  const gauge = (name: string, help: string, value: number): void =>
    families.gauge(`ledgermq_tiered_${name}`, help, value)
  gauge('bytes', 'Sealed segments in the bucket', segments.length * head.segmentBytes)
  gauge('upload_lag_bytes', 'Bytes of the log that are not uploaded yet', pendingUploadBytes(store))
  gauge(
    'unindexed_bytes',
    'Bytes in tiered storage that this member has not indexed yet',
    unindexedBytes
  )
  if (head.point !== null) {
    const ageMs = Math.max(0, store.raft.timeMs() - head.point.timeMs)
    gauge('restore_point_age_seconds', 'Age of the latest restore point', ageMs / 1000)
  }
  const requests = [...(status?.requests ?? [])]
  families.counter(
    'ledgermq_tiered_requests_total',
    'Requests to the bucket',
    requests.flatMap(([kind, { done, failed }]) => [
      [{ kind, result: 'done' }, done] as const,
      [{ kind, result: 'failed' }, failed] as const
    ])
  )
  families.counter(
    'ledgermq_tiered_transferred_bytes_total',
    'Bytes of objects that were written or read',
    requests.map(([kind, { bytes }]) => [{ kind }, bytes])
  )
  families.counter(
    'ledgermq_tiered_gap_messages_total',
    'Messages that the group deleted before they were uploaded, consumed or not',
    [[{}, store.losses.of('gap')?.total ?? 0]]
  )
}
