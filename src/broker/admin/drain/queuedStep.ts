import { reasonOf } from '../../../platform/index.ts'
import {
  BUILT_IN_GROUPS,
  type Debt,
  DLQ_PREFIX,
  GATEWAY_GROUP,
  isGatewayTopic,
  isHoldingTopic,
  markDrainCopy,
  PRECONDITIONS,
  RETRY_PREFIX,
  RequestCode,
  requestOf,
  SystemTopic,
  TopicReaders
} from '../../../protocol/index.ts'
import {
  type Command,
  NUMBER_VALUES,
  type QueueRef,
  type TopicSettings,
  ValueMap
} from '../../../store/index.ts'
import { liteGroupOf } from '../../consume/lite/index.ts'
import { batchesOf, type Drain, type DrainStep, storedMessages } from '../../core/drain.ts'
import { Yielder } from '../../core/largeResponses.ts'
import { preSubscriptions } from '../../metadata/groups/index.ts'
import type { AdminContext } from '../context.ts'
import { copyToDestinations, isCreatedOnDemand } from './movedMessages.ts'

/** Offsets up to which queues were copied to other groups, by `topic@queueId`. */
export const COPIED = new ValueMap('drainCopied', NUMBER_VALUES)
/** The same, up to which all connected broadcasting consumers had fetched them. */
export const BROADCAST = new ValueMap('drainBroadcast', NUMBER_VALUES)
const UNCONSUMED = 'unconsumed messages'
const TOPICS_PER_REQUEST = 1_000

type Readers = Map<string, Set<string>>

/**
 * The drain's step for messages in queues. It waits for their consumer groups, because a copy would
 * also reach those that have consumed them. It moves dead letters, and topics without consumers.
 */
export class QueuedStep implements DrainStep {
  readonly stage = 'fenced'
  readonly #broker: AdminContext
  readonly #isOwned: (topic: TopicSettings) => boolean

  /** `isOwned` returns whether another step accounts for a topic. */
  constructor(broker: AdminContext, isOwned: (topic: TopicSettings) => boolean) {
    this.#broker = broker
    this.#isOwned = isOwned
  }

  async owed(drain: Drain): Promise<Debt[]> {
    const yielder = new Yielder(this.#broker.platform.clock)
    const debts: Debt[] = []
    const others = drain.state === 'empty' ? [] : drain.targets
    const readers = await this.#readers(drain, others).catch((error: unknown) => {
      const reason = reasonOf(error)
      debts.push({ kind: PRECONDITIONS, subject: '', count: 1, action: 'wait', reason })
      return this.#readers(drain, [])
    })
    for (const [topic, groups] of readers) {
      await yielder.step()
      for (const group of groups) debts.push(...(await this.#lag(topic, group, yielder)))
      const kind = this.#movedKind(topic, groups)
      if (kind !== null) {
        const count = this.#count(topic, queue => this.#firstToMove(queue))
        debts.push({ kind, subject: topic, count, action: 'move', reason: '' })
      }
      for (const group of this.#broadcasting(topic)) {
        // The final count relies on the log, because a consumer may leave at any time.
        const count = this.#count(topic, queue =>
          drain.isFenced ? this.#offset(BROADCAST, queue) : this.#fetchedOffset(queue, group)
        )
        const reason = 'a broadcasting consumer has not fetched the last of these messages'
        debts.push({ kind: 'lag', subject: `${topic}@${group}`, count, action: 'wait', reason })
      }
    }
    return debts
  }

  async move(drain: Drain): Promise<void> {
    const { queues } = this.#broker.store
    const yielder = new Yielder(this.#broker.platform.clock)
    for (const [topic, groups] of await this.#readers(drain, drain.targets)) {
      await yielder.step()
      const kind = this.#movedKind(topic, groups)
      const broadcasting = this.#broadcasting(topic)
      for (const queueId of queues.queueIds(topic)) {
        const queue = { topic, queueId }
        if (kind !== null) await this.#moveQueue(drain, kind, queue)
        const fetched = Math.min(...broadcasting.map(group => this.#fetchedOffset(queue, group)))
        if (broadcasting.length > 0 && fetched > this.#offset(BROADCAST, queue))
          await drain.term.execute(BROADCAST.put(keyOf(queue), fetched))
      }
    }
  }

  /** Counts the messages that no other group has, by topic. */
  history(): [topic: string, count: number][] {
    return this.#broker.store.queues
      .topics()
      .filter(topic => !isHoldingTopic(topic) && this.#broker.topics.find(topic) !== undefined)
      .map(topic => [topic, this.#count(topic, queue => this.#offset(COPIED, queue))])
  }

  /** Resolves to the consumer groups of the topics with messages, here and at the `others`. */
  async #readers(drain: Drain, others: readonly string[]): Promise<Readers> {
    const { store, topics } = this.#broker
    const names = store.queues.topics().filter(topic => {
      const settings = topics.find(topic)
      if (isHoldingTopic(topic)) return topic === SystemTopic.TRANS_CHECK_MAX_TIME
      return settings !== undefined && !this.#isOwned(settings)
    })
    const readers = readersOf(this.#broker, names)
    // A group that has been offline since this one got the topic is known only to the others.
    for (const target of others)
      for (let at = 0; at < names.length; at += TOPICS_PER_REQUEST) {
        const page = names.slice(at, at + TOPICS_PER_REQUEST)
        const groups = new Map(page.map((topic): [string, string[]] => [topic, []]))
        const command = requestOf(RequestCode.GET_TOPIC_READERS, {}, { groups })
        const { body } = await drain.request(target, command)
        for (const [topic, known] of TopicReaders.decode(body).groups)
          for (const group of known)
            if (!isBroadcasting(this.#broker, group)) readers.get(topic)?.add(group)
      }
    return readers
  }

  async #lag(topic: string, group: string, yielder: Yielder): Promise<Debt[]> {
    const { store, modes, consumers } = this.#broker
    const mode = modes.forGroup(topic, group)
    const isRetry = topic.startsWith(RETRY_PREFIX)
    const next = (queue: QueueRef): number =>
      Math.max(store.queues.nextOffset({ ...queue, group }), this.#offset(COPIED, queue))
    const count =
      (mode.keyOrder ?? mode.subQueues) === undefined || isRetry
        ? this.#count(topic, next)
        : ((await mode.keyOrder?.backlog(topic, group, yielder)) ??
          (await mode.lag(topic, group, yielder)).messages)
    // A pop moves messages from one count to the other, so both are taken in the same tick.
    let leased = 0
    for (const queueId of store.queues.queueIds(topic))
      leased += store.tables.pops.inFlight({ group, topic, queueId })
    const reason =
      consumers.find(group) === undefined
        ? 'no consumer is registered: start one, or use skipAccumulatedMessage or deleteSubGroup'
        : ''
    const debt = { subject: `${topic}@${group}`, action: 'wait' } as const
    return [
      { ...debt, kind: isRetry ? 'due retries' : 'lag', count, reason },
      { ...debt, kind: 'leases', count: leased, reason: 'until they are acknowledged or expire' }
    ]
  }

  /** Returns the kind of the topic's messages if they move; otherwise null. */
  #movedKind(topic: string, groups: ReadonlySet<string>): string | null {
    const broker = this.#broker
    if (topic.startsWith(DLQ_PREFIX)) return 'dead letters'
    if (groups.size > 0 || isGatewayTopic(topic) || this.#broadcasting(topic).length > 0)
      return null
    if (topic === SystemTopic.TRANS_CHECK_MAX_TIME) return 'abandoned transactions'
    if (topic === broker.config.values.msgTraceTopicName) return 'traces'
    const isKept = !broker.topics.isSystem(topic) || isCreatedOnDemand(broker, topic)
    return isKept ? UNCONSUMED : null
  }

  #firstToMove(queue: QueueRef): number {
    const { tables, queues } = this.#broker.store
    const owner = deadLetterGroup(queue.topic)
    const next = (group: string): number => queues.nextOffset({ ...queue, group })
    const copied = this.#offset(COPIED, queue)
    if (owner !== null) return Math.max(copied, next(owner))
    const formerGroups = tables.groupsOf(queue.topic).filter(group => !isOfTool(group))
    return Math.max(copied, this.#offset(BROADCAST, queue), ...formerGroups.map(next))
  }

  async #moveQueue(drain: Drain, kind: string, queue: QueueRef): Promise<void> {
    const { store } = this.#broker
    const group = deadLetterGroup(queue.topic)
    const end = store.queues.maxOffset(queue.topic, queue.queueId)
    for (let offset = this.#firstToMove(queue); offset < end && drain.hasTime(); ) {
      const { value: batch = [] } = await batchesOf(
        storedMessages(store, queue, offset, end)
      ).next()
      if (kind === UNCONSUMED) batch.forEach(markDrainCopy)
      await copyToDestinations(this.#broker, drain, kind, batch)
      offset = batch.length === 0 ? end : batch.at(-1)!.queueOffset + 1
      const commands: Command[] = [
        COPIED.put(keyOf(queue), offset),
        drain.moved(kind, batch.length)
      ]
      // Resolves the dead letters here, so that they are listed once.
      if (group !== null)
        commands.unshift({ type: 'commitOffsets', offsets: [{ ...queue, group, offset }] })
      await Promise.all(commands.map(command => drain.term.execute(command)))
    }
  }

  #broadcasting(topic: string): string[] {
    const broker = this.#broker
    return broker.consumers.groupsOfTopic(topic).filter(group => isBroadcasting(broker, group))
  }

  /** Broadcasting consumers commit no offsets, but a held pull shows that one has everything. */
  #fetchedOffset(queue: QueueRef, group: string): number {
    const { store, consumers, holds } = this.#broker
    const end = store.queues.maxOffset(queue.topic, queue.queueId)
    const isFetched =
      holds.connectionsAt(queue, group) >= (consumers.find(group)?.members.size ?? 1)
    return isFetched ? end : this.#offset(BROADCAST, queue)
  }

  #offset(offsets: ValueMap<number>, queue: QueueRef): number {
    const { tables, queues } = this.#broker.store
    const first = queues.minOffset(queue.topic, queue.queueId)
    return Math.max(first, offsets.get(tables, keyOf(queue)) ?? 0)
  }

  #count(topic: string, from: (queue: QueueRef) => number): number {
    const { queues } = this.#broker.store
    let count = 0
    for (const queueId of queues.queueIds(topic))
      count += Math.max(0, queues.count(topic, queueId, from({ topic, queueId })))
    return count
  }
}

/** Returns the clustering groups that this broker knows as consumers of each topic. */
export function readersOf(broker: AdminContext, topics: Iterable<string>): Readers {
  const { store, consumers, groups } = broker
  const readers: Readers = new Map(Array.from(topics, topic => [topic, new Set<string>()]))
  const add = (topic: string, group: string): void => {
    // A deleted group may keep its offsets.
    if (groups.find(group) === undefined || group === deadLetterGroup(topic)) return
    if (!isOfTool(group) && !isBroadcasting(broker, group)) readers.get(topic)?.add(group)
  }
  for (const key of [...store.tables.offsets.keys(), ...preSubscriptions(store)])
    add(...(key.split('@') as [string, string]))
  // A lite group has no offsets in its parent.
  for (const [name, settings] of store.tables.groups) add(liteGroupOf(settings)?.parent ?? '', name)
  for (const { name, subscriptions } of consumers.groups())
    for (const topic of subscriptions.keys()) add(topic, name)
  return readers
}

function isBroadcasting({ consumers }: AdminContext, group: string): boolean {
  return consumers.find(group)?.messageModel === 'BROADCASTING'
}

function deadLetterGroup(topic: string): string | null {
  return topic.startsWith(DLQ_PREFIX) ? topic.slice(DLQ_PREFIX.length) : null
}

function keyOf({ topic, queueId }: QueueRef): string {
  return `${topic}@${queueId}`
}

function isOfTool(group: string): boolean {
  return group === GATEWAY_GROUP || BUILT_IN_GROUPS.includes(group)
}
