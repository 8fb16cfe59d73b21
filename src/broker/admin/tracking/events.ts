import { isHoldingTopic, type MessageCopy, type TrackedEvent } from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'
import { markedTimes, recordedFailures } from '../../features/deduplication/traceMarkers.ts'
import type { Copy } from './copies.ts'

/**
 * Resolves to the events of a message that only markers record. Adds the failures of retries in
 * place to the entries that are done.
 */
export async function eventsOf(
  store: Store,
  { topic, uniqueKey }: { readonly topic: string; readonly uniqueKey: string },
  copies: readonly Copy[],
  entries: readonly MessageCopy[]
): Promise<TrackedEvent[]> {
  const events: TrackedEvent[] = []
  const plain = { group: '', retries: 0, reason: '' }
  for (const storeTimestamp of await markedTimes(store, 'duplicate', topic, uniqueKey))
    events.push({ ...plain, kind: 'DUPLICATE', storeTimestamp })
  const pending = copies.filter(copy => isHoldingTopic(copy.topic))
  const groups = new Map([[topic, ''], ...pending.map(copy => [copy.target, copy.group] as const)])
  for (const [target, group] of groups) {
    // The sender may not read the other groups.
    if (group !== '' && !entries.some(entry => entry.group === group)) continue
    for (const storeTimestamp of await markedTimes(store, 'cancelled', target, uniqueKey))
      events.push({ ...plain, kind: 'CANCELLED', group, storeTimestamp })
  }
  for (const entry of entries.filter(({ group }) => group !== ''))
    for (const failure of await recordedFailures(store, entry.group, entry.position)) {
      events.push({ ...failure, kind: 'FAILED', group: entry.group })
      if (entry.state === 'PASSED') entry.retries = Math.max(entry.retries, failure.retries)
    }
  return events
}
