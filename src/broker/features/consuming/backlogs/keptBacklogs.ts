import { BoundedMap, pushTo } from '../../../../platform/index.ts'
import { isOfTool } from '../../../../protocol/index.ts'
import type { AdminContext } from '../../../admin/context.ts'
import { isDeletedGroup } from '../../../admin/requests/groups.ts'
import type { Feature } from '../../../core/feature.ts'
import { GroupActivity, preSubscriptions } from '../../../metadata/groups/index.ts'
import { isLiteParent } from '../../../metadata/topics/index.ts'
import { consumptionOf, startOf } from '../consumption/index.ts'
import { SubscriberIndex, SubscriberReports } from '../gateways/index.ts'
import { Broadcasters, storedBroadcasters } from './broadcasters.ts'
import { firstUnfiltered } from './readers.ts'
import { readTopicsOf, saveReadTopics } from './readTopics.ts'
import { SubscriberDebts } from './subscriberDebts.ts'

/** Reads of one queue in one pass of retention. The next pass continues after them. */
const READS_MAX = 256
/** Queues for which the filtered range is cached. */
const RANGES_MAX = 4_096
const READ_TOPICS_MS = 60_000

/** Lets retention know who reads each topic, and who has left. */
export function keptBacklogs(broker: AdminContext): Feature {
  const { store, consumers } = broker
  /** Those of the Raft term in which this node has last led. */
  let subscribers: { readonly raftTerm: number; readonly debts: SubscriberDebts } | null = null
  const isDeleted = (group: string): boolean =>
    consumers.find(group) === undefined && isDeletedGroup(broker, group)
  broker.platform.memory.shares.caches.track(
    () =>
      consumers.broadcasts.bytes +
      (subscribers?.debts.bytes ?? 0) +
      (broker.term.find(SubscriberReports)?.bytes ?? 0)
  )
  const filtered = new BoundedMap<string, { from: number; to: number }>(RANGES_MAX)
  // The node still leads, and deletes, after a stopping broker has ended its term.
  store.setActivity({
    isActive: (topic, group, byWallClock) =>
      !isOfTool(group) &&
      !isDeleted(group) &&
      ((broker.term.find(GroupActivity)?.isActive(topic, group, byWallClock) ?? true) ||
        // The record also lists members that only the last leader has seen.
        consumptionOf(store.tables, topic, group).filters.length > 0),
    subscriptions: () => subscriptionsOf(broker),
    readTopics: () => readTopicsOf(broker),
    async otherReaders(byWallClock) {
      const broadcasters = broker.term.find(Broadcasters)?.readers() ?? storedBroadcasters(broker)
      // A follower deletes nothing, and need not read all sessions.
      if (!store.raft.ready) return broadcasters
      const raftTerm = store.raft.term
      if (subscribers?.raftTerm !== raftTerm)
        subscribers = { raftTerm, debts: new SubscriberDebts(broker, new SubscriberIndex(broker)) }
      return [...broadcasters, ...(await subscribers.debts.readers(byWallClock))]
    },
    async firstSelected(queue, group, offset) {
      const { topic, queueId } = queue
      // A new group that has begun at the end is not owed the whole topic until its first commit.
      const isNew = store.tables.consumerOffset(group, topic, queueId) < 0
      const from = Math.max(offset, isNew ? startOf(store.tables, { ...queue, group }) : 0)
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
  return {
    lead(term) {
      const index = term.hold(new SubscriberIndex(broker))
      subscribers = { raftTerm: store.raft.term, debts: new SubscriberDebts(broker, index) }
      term.hold(new SubscriberReports(broker, term, index))
      term.get(GroupActivity).isDeleted = isDeleted
      term.hold(new Broadcasters(broker, term))
      // The next round repeats a write that has failed.
      term.periodic(READ_TOPICS_MS, () => saveReadTopics(broker, term).catch(() => {}))
      term.onEnd(() => {
        filtered.clear()
        subscribers = null
      })
    }
  }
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
      for (const topic of group.subscribers.keys()) add(topic, group.name)
  }
  return groups
}
