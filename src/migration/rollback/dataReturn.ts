import type { ClusterContext } from '../../broker/index.ts'
import { forEachConcurrently } from '../../platform/index.ts'
import {
  isSystemTopic,
  RequestCode,
  type RollbackReport,
  SYSTEM_GROUP_PREFIX,
  SystemTopic
} from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'
import type { SharedSettings } from '../files/sourceSettings.ts'
import { hasTimers } from '../live/follower.ts'
import type { Master } from '../live/masters.ts'
import type { CutoverRecord } from '../live/state.ts'
import { queueCount } from '../queueRanges.ts'
import { namesText } from '../verify/findings.ts'
import { type Snapshot, storeSnapshot } from '../verify/side.ts'
import type { StepProgress } from '../verify/verifyCopy.ts'
import { PendingMessages } from './pendingMessages.ts'
import { type NewMessages, returnQueue } from './queueReturn.ts'
import { Resender } from './resend.ts'
import { SettingsReturn } from './settingsReturn.ts'

/** System topics to which clients send. */
const CLIENT_TOPICS: readonly string[] = [SystemTopic.TRACE, SystemTopic.BENCHMARK]

/** A queue with the offsets of its consumer groups. */
interface QueuePlan extends NewMessages {
  readonly offsets: readonly ConsumerOffset[]
}

/**
 * Sends a RocketMQ broker that accepts writes what the group has stored since the cutover. The
 * group must not serve clients meanwhile. It can be repeated.
 */
export async function returnData(
  broker: ClusterContext,
  { broker: master, settings: masterSettings }: Master,
  cutover: CutoverRecord,
  progress: StepProgress
): Promise<RollbackReport> {
  const { store, config, platform } = broker
  const { clock } = platform
  const { delayLevelsMs } = config.settings
  const timeMs = Math.round(clock.wallMs())
  const pending = new PendingMessages(store, master, clock, cutover)
  const snapshot = await pending.find(delayLevelsMs.length, () => takeSnapshot(broker))
  if (pending.timerCount > 0 && !hasTimers(masterSettings))
    throw new Error(
      `${pending.timerCount} timer messages are pending, which this RocketMQ cannot store: wait until they are delivered, or cancel them`
    )
  const original = await master.shared()
  const { plans, recreated } = await planQueues(broker, snapshot, original, cutover.position)

  progress('changing topics and groups')
  const settings = new SettingsReturn(master, original)
  const groups = await settings.putGroups(snapshot)
  // Pending messages need their topics too.
  await settings.putTopics(snapshot)
  const kept = await pending.recallTimers(masterSettings.get('brokerName') ?? '')
  for (const { topic, queueId, first, end } of plans) {
    const known = snapshot.topics.get(topic)!
    if (first < end || recreated.has(topic) || known.order)
      await settings.openTopic(known, Math.max(queueCount(known), queueId + 1))
  }

  const resender = new Resender(master, clock)
  // Each message is sent, and read back.
  const total = 2 * plans.reduce((sum, { first, end }) => sum + end - first, 0)
  let done = 0
  const context = {
    store,
    master,
    resender,
    cutover,
    isPendingHere: pending.has.bind(pending),
    step: () => progress('sending and comparing messages', ++done, total)
  }
  const offsets: ConsumerOffset[] = []
  let [messages, renumberedQueues] = [0, 0]
  await forEachConcurrently(plans, async plan => {
    const { topic, queueId, first, end } = plan
    // A group whose next message has expired here continues at the first one that is left.
    const nextOf = (offset: number): number => (plan.isContinued ? offset : Math.max(offset, first))
    const later = plan.offsets.map(({ offset }) => nextOf(offset)).filter(offset => offset >= first)
    const isNeeded = first < end || (later.length > 0 && settings.isReadable(topic, queueId))
    const queue = isNeeded ? await returnQueue(plan, later, context) : null
    messages += queue?.messages ?? 0
    if (queue?.isRenumbered) renumberedQueues += 1
    for (const own of plan.offsets) {
      const offset = queue?.offsets.get(nextOf(own.offset)) ?? own.offset
      offsets.push({ ...own, offset: own.offset < first ? Math.min(own.offset, offset) : offset })
    }
  })

  progress('sending pending messages and consumer offsets')
  const delayedMessages = await pending.sendDelayed(resender, delayLevelsMs)
  const openTransactions = await pending.sendHalves(resender)
  const topics = await settings.putTopics(snapshot)
  await putOffsets(master, offsets)
  const notes = [
    store.tables.trim.position > cutover.position &&
      'The first messages since the cutover have expired, and were not returned',
    recreated.size > 0 &&
      `RocketMQ keeps the messages from before these topics were recreated; the existing groups skip them: ${namesText([...recreated])}`,
    kept.length > 0 &&
      `RocketMQ did not recall these timer messages, and may deliver them (see its recallMessageEnable): ${namesText(kept)}`,
    renumberedQueues > 0 &&
      'Some offsets have changed: reset those that broadcasting consumers or applications store themselves'
  ].filter(note => note !== false)
  return {
    master: master.address,
    timeMs,
    durationMs: Math.round(clock.wallMs() - timeMs),
    messages,
    renumberedQueues,
    consumerOffsets: offsets.length,
    topics,
    groups,
    delayedMessages,
    openTransactions,
    notes
  }
}

/** Returns the store's state, with groups rewound to the first message that they have in flight. */
function takeSnapshot({ store, config }: ClusterContext): Snapshot {
  const snapshot = storeSnapshot(store, config.settings.delayLevelsMs.length)
  const offsets = snapshot.offsets.map(own => {
    let { offset } = own
    for (const popped of store.tables.pops.of(own))
      offset = Math.min(offset, ...popped.remainingOffsets())
    return { ...own, offset }
  })
  return { ...snapshot, offsets }
}

async function planQueues(
  { store }: ClusterContext,
  snapshot: Snapshot,
  original: SharedSettings,
  cutoverPosition: number
): Promise<{ plans: QueuePlan[]; recreated: Set<string> }> {
  const [own, earlier] = [byQueue(snapshot.offsets), byQueue(original.offsets)]
  const plans: QueuePlan[] = []
  const recreated = new Set<string>()
  for (const [topic, ranges] of snapshot.ranges) {
    if (isSystemTopic(topic) && !(CLIENT_TOPICS.includes(topic) && original.topics.has(topic)))
      continue
    // Deleting it in RocketMQ would leave its old queues on the followers of a DLedger group.
    const isRecreated = store.tables.topicEpochs.isDeleted(topic, cutoverPosition - 1)
    if (isRecreated && original.topics.has(topic)) recreated.add(topic)
    for (const [queueId, range] of ranges) {
      const found = await store.lookups.offsetByPosition(topic, queueId, cutoverPosition)
      const first = Math.min(found, range.end)
      const name = `${topic}/${queueId}`
      const offsets = new Map(own.get(name)?.map(offset => [offset.group, offset]))
      if (isRecreated)
        for (const old of [...(earlier.get(name) ?? []), ...offsets.values()]) {
          const offset = Math.max(first, offsets.get(old.group)?.offset ?? 0)
          offsets.set(old.group, { ...old, offset })
        }
      const isContinued = first > range.first
      plans.push({
        topic,
        queueId,
        first,
        end: range.end,
        isContinued,
        offsets: [...offsets.values()]
      })
    }
  }
  return { plans, recreated }
}

/** Groups the offsets of clients' groups by `topic/queueId`. */
function byQueue(offsets: readonly ConsumerOffset[]): Map<string, ConsumerOffset[]> {
  const found = new Map<string, ConsumerOffset[]>()
  for (const offset of offsets) {
    if (offset.group.startsWith(SYSTEM_GROUP_PREFIX)) continue
    const name = `${offset.topic}/${offset.queueId}`
    if (!found.has(name)) found.set(name, [])
    found.get(name)!.push(offset)
  }
  return found
}

/**
 * Commits offsets, and reads them back. RocketMQ 5.5.0 may lose one of a group's concurrent first
 * commits for a topic (`ConsumerOffsetManager.commitOffset`), so the missing ones are repeated.
 */
async function putOffsets(
  master: Master['broker'],
  offsets: readonly ConsumerOffset[]
): Promise<void> {
  const missing = async (): Promise<ConsumerOffset[]> => {
    const { offsets: stored, groups } = await master.shared()
    const key = (o: ConsumerOffset): string => `${o.group} ${o.topic}/${o.queueId} ${o.offset}`
    const known = new Set(stored.map(key))
    const names = new Set(groups.map(({ groupName }) => groupName))
    // RocketMQ 5 rejects the offsets of a deleted group.
    return offsets.filter(offset => names.has(offset.group) && !known.has(key(offset)))
  }
  for (let left = await missing(); left.length > 0; ) {
    await forEachConcurrently(left, async ({ group, topic, queueId, offset }) => {
      const fields = { consumerGroup: group, topic, queueId, commitOffset: offset }
      await master.request(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
    })
    const before = left.length
    left = await missing()
    if (left.length >= before)
      throw new Error(`RocketMQ has not kept the offset of ${left[0]!.group} in ${left[0]!.topic}`)
  }
}
