import type { MigrationContext } from '../../broker/index.ts'
import { forEachConcurrently, getOrInsert, groupBy } from '../../platform/index.ts'
import {
  type Balance,
  isSystemTopic,
  RequestCode,
  type RollbackReport,
  SYSTEM_GROUP_PREFIX
} from '../../protocol/index.ts'
import type { ConsumerOffset } from '../../store/index.ts'
import { assertBalanced } from '../balance.ts'
import type { SharedSettings } from '../files/sourceSettings.ts'
import type { Master } from '../live/masters.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import type { CutoverRecord } from '../live/state.ts'
import { namesText } from '../verify/findings.ts'
import { type Snapshot, storeSnapshot } from '../verify/side.ts'
import type { StepProgress } from '../verify/verifyCopy.ts'
import { CLIENT_TOPICS } from './expiredMessages.ts'
import { PendingMessages } from './pendingMessages.ts'
import { QueueReturn, type ReturnContext } from './queueReturn.ts'
import { queueName } from './readBack.ts'
import { Resender } from './resend.ts'
import { SettingsReturn } from './settingsReturn.ts'

/** Pending messages that are due sooner wait for the last round, or both sides deliver them, ms. */
const DUE_SOON_MS = 5_000

/** A queue in one round. `copy` is null if it was never used. */
interface QueuePlan {
  readonly copy: QueueReturn | null
  readonly end: number
  readonly offsets: readonly ConsumerOffset[]
}

/**
 * Sends a RocketMQ broker that accepts writes what the group has stored since the cutover, in
 * rounds: each sends what has changed since the one before. It is unusable after a failure.
 */
export class DataReturn {
  readonly #broker: MigrationContext
  readonly #context: ReturnContext
  readonly #original: SharedSettings
  readonly #settings: SettingsReturn
  readonly #pending: PendingMessages
  /** By topic: the log position at which it was last deleted, and its queues by id. */
  readonly #topics = new Map<string, { start: number; queues: Map<number, QueueReturn> }>()
  readonly #recreated = new Set<string>()
  readonly #cancelledBefore: number
  #plans: readonly QueuePlan[] = []
  #progress: StepProgress = () => {}
  #steps = { done: 0, total: 0 }

  /** `original`: RocketMQ's settings before any change. */
  constructor(
    broker: MigrationContext,
    found: Master,
    cutover: CutoverRecord,
    original: SharedSettings
  ) {
    const { store, platform, config } = broker
    const master = found.broker
    this.#broker = broker
    this.#original = original
    this.#cancelledBefore = store.counters.withheld.cancelled
    this.#settings = new SettingsReturn(master, original)
    this.#context = {
      store,
      master,
      cutover,
      resender: new Resender(master, this.#settings, platform.clock, cutover),
      claim: delivered => this.#pending.claim(delivered),
      step: () =>
        this.#progress('sending and comparing messages', ++this.#steps.done, this.#steps.total)
    }
    this.#pending = new PendingMessages(
      this.#context,
      found.settings,
      config.settings.delayLevelsMs
    )
  }

  /** Called whenever RocketMQ has begun to accept writes. */
  async begin(progress: StepProgress): Promise<void> {
    this.#progress = progress
    progress("reading RocketMQ's pending messages")
    await this.#pending.begin(this.#original)
  }

  /** Sends topics, groups and queued messages. Resolves to the number of new messages. */
  async copyQueues(): Promise<number> {
    await this.#pending.find()
    const snapshot = takeSnapshot(this.#broker)
    this.#plans = await this.#plan(snapshot)
    await this.#settings.putGroups(snapshot)
    await this.#settings.putTopics(snapshot)
    await this.#pending.recallTimers()
    const count = this.#plans.reduce((sum, { copy, end }) => sum + end - (copy?.end ?? end), 0)
    // Each message is sent, and read back.
    this.#steps = { done: 0, total: 2 * count }
    await forEachConcurrently(this.#plans, async ({ copy, end }) => copy?.copyTo(end))
    return count
  }

  /** Like `copyQueues`, with consumer offsets, and pending messages unless they are due soon. */
  async copyMost(): Promise<number> {
    const count = await this.copyQueues()
    await this.#putOffsets()
    return count + (await this.#pending.sendDelayed(DUE_SOON_MS))
  }

  /** Returns whether a consumer that keeps its offsets would skip messages of a topic. */
  hasLowerOffsets(topic: string): boolean {
    const queues = [...(this.#topics.get(topic)?.queues.values() ?? [])]
    return queues.some(({ shifts }) => shifts.some(({ shift }) => shift < 0))
  }

  /**
   * Sends the rest, while the group stores nothing. Rejects unless RocketMQ then has everything.
   */
  async finish(): Promise<Omit<RollbackReport, 'timeMs' | 'durationMs'>> {
    const { store, master } = this.#context
    const [pending, settings] = [this.#pending, this.#settings]
    await this.copyQueues()
    // No queue is read after this, so all that RocketMQ delivers lies beyond the consumers'
    // offsets.
    await pending.sendDelayed(Number.NEGATIVE_INFINITY)
    const openTransactions = await pending.sendHalves()
    const queues = this.#plans.flatMap(({ copy }) => copy ?? [])
    const repeated: string[] = []
    await forEachConcurrently(queues, async copy => {
      const count = await copy.repeatUnknown()
      if (count > 0) repeated.push(`${count} in ${queueName(copy.queue)}`)
    })
    await settings.close()
    const consumerOffsets = await this.#putOffsets()
    const balances = [this.#balance(), ...pending.balances()]
    assertBalanced(balances)
    const renumbered = queues.flatMap(({ queue, shifts }) => {
      const first = shifts.find(({ shift }) => shift !== 0)?.first
      if (first === undefined) return []
      return `${queueName(queue)} from offset ${first} (by ${shifts.at(-1)!.shift} at its end)`
    })
    const cancelled = store.counters.withheld.cancelled - this.#cancelledBefore
    const notes = [
      this.#recreated.size > 0 &&
        `RocketMQ keeps the messages from before these topics were recreated; the existing groups skip them: ${namesText([...this.#recreated])}`,
      pending.notRecalled.length > 0 &&
        `RocketMQ did not recall these timer messages, and may deliver them (see its recallMessageEnable): ${namesText(pending.notRecalled)}`,
      cancelled > 0 &&
        `RocketMQ may deliver ${cancelled} messages that were cancelled during the rollback`,
      repeated.length > 0 &&
        `Messages that only RocketMQ had were stored again, so that no consumer skips them: ${namesText(repeated)}`,
      renumbered.length > 0 &&
        `Some offsets have changed: ${namesText(renumbered)}. Reset those that broadcasting consumers or applications store themselves`
    ].filter(note => note !== false)
    return {
      master: master.address,
      messages: queues.reduce((sum, { messages }) => sum + messages, 0),
      renumberedQueues: renumbered.length,
      consumerOffsets,
      topics: settings.changed.topics.size,
      groups: settings.changed.groups.size,
      delayedMessages: pending.sentCount,
      openTransactions,
      balances,
      notes
    }
  }

  /** Compares the group's queues as they are now with what was read back from RocketMQ. */
  #balance(): Balance {
    const { queues } = this.#context.store
    let [accepted, done, found] = [0, 0, 0]
    for (const [topic, { queues: copies }] of this.#topics)
      for (const queueId of queues.queueIds(topic)) {
        const copy = copies.get(queueId)
        accepted += queues.maxOffset(topic, queueId) - (copy?.queue.first ?? 0)
        done += copy?.skipped ?? 0
        found += copy?.found ?? 0
      }
    return {
      kind: 'messages',
      source: { accepted, done, pending: accepted - done },
      target: { accepted: found, done: 0, pending: found }
    }
  }

  async #putOffsets(): Promise<number> {
    const translated = this.#plans.flatMap(({ copy, offsets }) =>
      offsets.map(own => ({ ...own, offset: copy?.translate(own.offset) ?? own.offset }))
    )
    await putOffsets(this.#context.master, translated)
    return translated.length
  }

  async #plan(snapshot: Snapshot): Promise<QueuePlan[]> {
    const { store, cutover } = this.#context
    const { topicEpochs } = store.tables
    const original = this.#original
    const [own, earlier] = [byQueue(snapshot.offsets), byQueue(original.offsets)]
    for (const [topic, { start }] of this.#topics) {
      if (snapshot.topics.has(topic) && start === topicEpochs.startOf(topic)) continue
      this.#topics.delete(topic)
      this.#settings.invalidate(topic)
    }
    // The epochs must be those of the snapshot, so nothing is awaited before this.
    for (const topic of snapshot.ranges.keys())
      if (!isSystemTopic(topic) || (CLIENT_TOPICS.includes(topic) && original.topics.has(topic)))
        getOrInsert(this.#topics, topic, () => ({
          start: topicEpochs.startOf(topic),
          queues: new Map()
        }))
    const plans: QueuePlan[] = []
    for (const [topic, { queues }] of this.#topics) {
      // Deleting it in RocketMQ would leave its old queues on the followers of a DLedger group.
      const isRecreated = topicEpochs.isDeleted(topic, cutover.position - 1)
      if (isRecreated && original.topics.has(topic)) this.#recreated.add(topic)
      for (const [queueId, { first: oldest, end }] of snapshot.ranges.get(topic) ?? []) {
        const first =
          queues.get(queueId)?.queue.first ??
          Math.min(end, await store.lookups.offsetByPosition(topic, queueId, cutover.position))
        const queue = { topic, queueId, first, isContinued: first > oldest }
        const byGroup = new Map(own.get(queueName(queue))?.map(offset => [offset.group, offset]))
        if (isRecreated)
          for (const old of [...(earlier.get(queueName(queue)) ?? []), ...byGroup.values()]) {
            const offset = Math.max(first, byGroup.get(old.group)?.offset ?? 0)
            byGroup.set(old.group, { ...old, offset })
          }
        if (end > 0 || byGroup.size > 0)
          getOrInsert(queues, queueId, () => new QueueReturn(queue, this.#context))
        plans.push({ copy: queues.get(queueId) ?? null, end, offsets: [...byGroup.values()] })
      }
    }
    return plans
  }
}

/** Returns the store's state, with groups rewound to the first message that they have in flight. */
function takeSnapshot({ store, config }: MigrationContext): Snapshot {
  const snapshot = storeSnapshot(store, config.settings.delayLevelsMs.length)
  const offsets = snapshot.offsets.map(own => ({
    ...own,
    offset: Math.min(own.offset, store.tables.pops.oldestOffset(own))
  }))
  return { ...snapshot, offsets }
}

/** Groups the offsets of clients' groups by `topic/queueId`. */
function byQueue(offsets: readonly ConsumerOffset[]): Map<string, ConsumerOffset[]> {
  const ofClients = offsets.filter(({ group }) => !group.startsWith(SYSTEM_GROUP_PREFIX))
  return groupBy(ofClients, queueName)
}

/**
 * Commits offsets, and reads them back. RocketMQ 5.5.0 may lose one of a group's concurrent first
 * commits for a topic (`ConsumerOffsetManager.commitOffset`), so the missing ones are repeated.
 */
async function putOffsets(master: RemoteBroker, offsets: readonly ConsumerOffset[]): Promise<void> {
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
