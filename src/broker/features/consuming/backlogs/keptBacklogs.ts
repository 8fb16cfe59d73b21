import { BoundedMap, pushTo } from '../../../../platform/index.ts'
import { isOfTool } from '../../../../protocol/index.ts'
import type { AdminContext } from '../../../admin/context.ts'
import type { Feature } from '../../../core/feature.ts'
import { GroupActivity, preSubscriptions } from '../../../metadata/groups/index.ts'
import { isLiteParent } from '../../../metadata/topics/index.ts'
import { firstUnfiltered } from './readers.ts'

/** Reads of one queue in one pass of retention. The next pass continues after them. */
const READS_MAX = 256
/** Queues for which the filtered range is cached. */
const RANGES_MAX = 4_096

/** Makes retention wait for the messages that a drain would wait for, if their group is active. */
export function keptBacklogs(broker: AdminContext): Feature {
  const { store } = broker
  const filtered = new BoundedMap<string, { from: number; to: number }>(RANGES_MAX)
  // The node still leads, and deletes, after a stopping broker has ended its term.
  store.setActivity({
    isActive: (topic, group, byWallClock) =>
      !isOfTool(group) &&
      (broker.term.find(GroupActivity)?.isActive(topic, group, byWallClock) ?? true),
    subscriptions: () => subscriptionsOf(broker),
    otherReaders: async () => [],
    async firstSelected(queue, group, from) {
      const { topic, queueId } = queue
      // The range is void in another topic of the same name.
      const key = [topic, queueId, group, store.tables.topicEpochs.startOf(topic)].join()
      const known = filtered.get(key)
      const first = known !== undefined && known.from <= from ? Math.max(from, known.to) : from
      let reads = 0
      const hasTime = (): boolean => reads++ < READS_MAX
      const to = await firstUnfiltered(broker, queue, group, first, hasTime).catch(() => first)
      if (to > first) filtered.set(key, { from, to })
      return to
    }
  })
  return { lead: term => term.onEnd(() => filtered.clear()) }
}

/** See `Activity.subscriptions`. */
function subscriptionsOf({ store, consumers, topics }: AdminContext): Map<string, string[]> {
  const groups = new Map<string, string[]>()
  const add = (topic: string, group: string): void => {
    if (!isLiteParent(topics.find(topic))) pushTo(groups, topic, group)
  }
  for (const key of preSubscriptions(store)) add(...(key.split('@') as [string, string]))
  for (const group of consumers.groups()) {
    // A pull consumer that starts at the end commits nothing until it has received a message.
    const hasBacklog =
      group.consumeType === 'CONSUME_PASSIVELY' ||
      group.consumeFromWhere === 'CONSUME_FROM_FIRST_OFFSET'
    if (group.messageModel === 'CLUSTERING' && hasBacklog)
      for (const topic of group.subscriptions.keys()) add(topic, group.name)
  }
  return groups
}
