import type { CoreContext } from '../../core/context.ts'
import { type MetricFamilies, ON_DISK } from '../../core/families.ts'

/** Adds the state of the broker and of its disk. */
export async function stateMetrics(broker: CoreContext, families: MetricFamilies): Promise<void> {
  const { store, config, platform } = broker
  const { tables } = store
  families.gauge('rocketmq_topic_number', 'Topics', tables.topics.size)
  families.gauge('rocketmq_consumer_group_number', 'Consumer groups', tables.groups.size)
  families.gauge(
    'rocketmq_broker_permission',
    'Bits of brokerPermission: 4 read, 2 write',
    config.settings.permission
  )
  const { totalBytes, freeBytes } = await platform.disk.space(config.settings.rootDirectory)
  const ofDisk = (name: string, help: string, value: number): void =>
    families.gauge(`rocketmq_storage_${name}`, help, [[ON_DISK, value]])
  ofDisk('size_bytes', 'Used space of the disk that contains the store', totalBytes - freeBytes)
  families.gauge('ledgermq_disk_bytes', 'Size of the disk that contains the store', totalBytes)
  const { moved, pendingBytes } = store
  families.gauge('ledgermq_moved_bytes', 'Size of the files of moved messages', moved.fileBytes)
  families.counter('ledgermq_moved_written_bytes_total', 'Bytes written to those files', [
    [{ cause: 'move' }, moved.movedBytes],
    [{ cause: 'rewrite' }, moved.rewrittenBytes]
  ])
  ofDisk(
    'flush_behind_bytes',
    'Bytes of the log that are not yet durable on a quorum',
    pendingBytes
  )
  ofDisk(
    'dispatch_behind_bytes',
    'Bytes of the log that are not yet dispatched to their queues',
    pendingBytes
  )
  const earliestMs = await store.lookups.earliestLogTime()
  if (earliestMs > 0)
    ofDisk(
      'message_reserve_time_milliseconds',
      'Age of the oldest message',
      store.storeClock.wallMs() - earliestMs
    )
}
