import {
  type BatchAck,
  hasPriorities,
  type PopHandle,
  type RemotingCommand,
  ResponseCode,
  response,
  type StoredMessage
} from '../../../protocol/index.ts'
import type { PopAck, PopQueueRef, TopicSettings } from '../../../store/index.ts'
import type { Feature } from '../../core/feature.ts'
import type { Yielder } from '../../core/largeResponses.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import { readsByPop } from '../../metadata/assignment/index.ts'
import { leasedGroups, mayHaveRun } from '../../metadata/groups/index.ts'
import type { ConsumeContext } from '../context.ts'
import { ackOf } from '../delivery/acks.ts'
import type {
  DeliveryMode,
  InvisibleChange,
  Lag,
  MessageState,
  QueuePosition,
  Tracked
} from '../delivery/mode.ts'
import type { PopPolls } from '../delivery/polls.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { queuePositionOf } from '../delivery/queueProgress.ts'
import { remainingRetryTopic, type TakeRetries } from '../delivery/remainingRetries.ts'
import { changedResponse, notInFlightResponse } from '../delivery/responses.ts'
import { PopReplayer } from './formerPops.ts'
import { InFlight } from './inFlight.ts'
import { LeaseStart } from './leaseStart.ts'
import { PopMode } from './popMode.ts'
import { PopReader } from './popReader.ts'
import type { PoppedQueue, PopResult } from './popResult.ts'
import { PopPositions } from './positions.ts'
import { PullRetries } from './pullRetries.ts'
import { Revival } from './revival.ts'
import { UnreadRetries } from './unreadRetries.ts'
import { isReleased, Workers } from './workers.ts'

/**
 * A message whose invisible time changes becomes its own batch. Such changes may exceed the batch
 * limit by this factor.
 */
const CHANGES_FACTOR = 2

/**
 * Unordered POP: the consumer offset advances immediately, the log tracks the in-flight messages,
 * and `Revival` moves unacknowledged ones to a retry topic. The workers of `mq.consume` pop with
 * leases: they take only what they start at once, so the log also knows which messages run.
 */
export class ConcurrentMode extends PopMode implements DeliveryMode, Feature<ConsumeContext> {
  readonly gatewayLeases = this
  readonly workerLeases = { leasesIn: (term: LeaderTerm): InFlight => term.get(InFlight) }
  /** Limits the batches in flight. */
  readonly #limit: FairLimit
  readonly #pullRetries: PullRetries
  #reviveCounter = 0

  constructor(broker: ConsumeContext, polls: PopPolls) {
    super(broker, polls)
    this.#pullRetries = new PullRetries(broker)
    this.#limit = broker.limits.add({
      name: 'popCkMaxBufferSize',
      ownedBy: 'group',
      usage: () => broker.store.tables.pops.usage,
      max: () => broker.config.values.popCkMaxBufferSize
    })
  }

  /** Its `PopReader` serves every `PopMode`, because they advance the same consumer offsets. */
  lead(term: LeaderTerm): void {
    const { broker } = this
    const positions = new PopPositions(broker.store, broker.platform.clock, term)
    const reader = term.hold(new PopReader(broker, positions, this.#limit))
    term.hold(new LeaseStart(broker, term, reader))
    const inFlight = term.hold(new InFlight(broker, term))
    term.hold(new PopReplayer(broker, inFlight))
    const workers = term.hold(new Workers(broker, term, lost => revival.expire(lost)))
    const revival: Revival = term.hold(new Revival(broker, term, inFlight, workers))
    term.hold(new UnreadRetries(broker, term, this.polls))
  }

  /**
   * Our client and the proxies pop without declaring it in their heartbeats, so any evidence
   * counts. A false positive is harmless: lag and states are the same, and a reset also reaches
   * pulling members.
   */
  serves(topic: string, group: string): boolean {
    const { broker } = this
    return (
      this.polls.polledUntil(group) !== undefined ||
      broker.store.tables.pops.usage.of(group) > 0 ||
      leasedGroups.has(broker.store.tables, topic, group) ||
      hasPriorities(broker.topics.find(topic)) ||
      readsByPop(broker, topic, group)
    )
  }

  /** A pop commits the offset before it responds, but one that is under way may not have yet. */
  override async hasBegun(
    topic: string,
    group: string,
    messages: readonly StoredMessage[],
    revoke: boolean
  ): Promise<(boolean | null)[]> {
    if (leasedGroups.reads(this.broker.store.tables, topic, group)) {
      const reader = this.broker.term.get(PopReader)
      return await Promise.all(messages.map(each => reader.hasRead(queuePositionOf(each, group))))
    }
    const known = await super.hasBegun(topic, group, messages, revoke)
    const { pops } = this.broker.store.tables
    const isPopping = this.polls.polledUntil(group) !== undefined || pops.usage.of(group) > 0
    if (revoke || !isPopping) return known
    const isNew = (at: number): boolean =>
      !mayHaveRun(this.broker.store.tables, group, messages[at]!.physicalOffset)
    return known.map((each, at) => each ?? (isNew(at) ? false : null))
  }

  override async running(topic: string, group: string, lag: Lag, yielder: Yielder) {
    const { tables, queues } = this.broker.store
    if (!leasedGroups.reads(tables, topic, group))
      return await super.running(topic, group, lag, yielder)
    let count = 0
    for (const queueId of queues.queueIds(topic))
      for (const checkpoint of tables.pops.of({ group, topic, queueId }))
        if (!isReleased(checkpoint)) count += checkpoint.remaining
    return count
  }

  override async stateOf(message: Tracked, at: QueuePosition): Promise<MessageState> {
    const { tables } = this.broker.store
    const state = await super.stateOf(message, at)
    if (!leasedGroups.reads(tables, at.topic, at.group)) return state
    // Statistics of reads would show a rewound message as fetched.
    if (state.state === 'FETCHED') return { state: 'QUEUED' }
    for (const checkpoint of tables.pops.of(at))
      if (checkpoint.has(at.offset))
        return isReleased(checkpoint)
          ? { state: 'QUEUED' }
          : { ...state, clientId: checkpoint.holder?.clientId ?? '' }
    return state
  }

  accepts(pop: PopRequest): boolean {
    return !pop.order
  }

  async take(pop: PopRequest, topic: TopicSettings): Promise<RemotingCommand | null> {
    if (pop.leaves) for (const holds of [this.polls.pops, this.polls.notifications]) holds.end(pop)
    if (!pop.pullsRetries && !pop.leases) this.#pullRetries.check(pop.group)
    const preparing = this.broker.term.get(LeaseStart).prepare(pop, topic)
    if (preparing !== null) await preparing
    const reviveQueueId = this.#nextReviveQueue()
    const replayed = await this.broker.term.get(PopReplayer).replay(pop, reviveQueueId)
    if (replayed !== null) return this.found(pop, replayed, replayed.queues)
    return await this.takeFromQueues(pop, topic, reviveQueueId)
  }

  protected override found(
    pop: PopRequest,
    taken: PopResult,
    queues: readonly PoppedQueue[]
  ): RemotingCommand {
    const { term, store } = this.broker
    const holder = pop.leases && term.find(Workers)?.holder(pop.worker ?? '', pop.invisibleMs)
    const { popTime } = taken
    if (holder)
      for (const { group, topic, queueId, startOffset } of queues) {
        const checkpoint = store.tables.pops.find({ group, topic, queueId, startOffset, popTime })
        if (checkpoint !== undefined) checkpoint.holder = holder
      }
    return super.found(pop, taken, queues)
  }

  readonly checkPullRetries = (group: string): void => this.#pullRetries.check(group)

  /**
   * Serves a pop by key from the group's retry topic, which has the retries left by unordered
   * consumers. Never holds the pop; returns null if there is nothing.
   */
  readonly takeRetries: TakeRetries = pop => {
    if (!pop.pullsRetries) this.#pullRetries.check(pop.group)
    const retry = remainingRetryTopic(this.broker, pop.topic, pop.group)
    return retry === undefined ? null : this.#takeRetries(pop, retry)
  }

  async #takeRetries(pop: PopRequest, retry: TopicSettings): Promise<RemotingCommand | null> {
    const reader = this.broker.term.get(PopReader)
    const taken = await reader.takeRetries(pop, retry, this.#nextReviveQueue())
    const delivered = await this.polls.commits.wait(pop.account, taken)
    return delivered.length === 0 ? null : this.found(pop, taken, delivered)
  }

  owns(_queue: PopQueueRef, isOrdered: boolean): boolean {
    return !isOrdered
  }

  /** Messages in flight are kept separately. */
  outlivesLog(queue: PopQueueRef, offset: number, handle: PopHandle): boolean {
    return this.broker.store.tables.pops.findByHandle({ ...handle, ...queue }, offset) !== undefined
  }

  inFlight(ack: PopAck): number[] {
    const { pops } = this.broker.store.tables
    const named = pops.find(ack)
    return ack.offsets.filter(
      offset => named?.has(offset) === true || pops.findByHandle(ack, offset) !== undefined
    )
  }

  async ack(ack: PopAck): Promise<null> {
    await this.broker.term.get(InFlight).acknowledge(ack)
    return null
  }

  /**
   * Returns the acknowledgements for an entry that also has other contents; null if a message is no
   * longer in flight.
   */
  readonly acknowledgements = (records: readonly BatchAck[]): readonly PopAck[] | null => {
    const located: PopAck[] = []
    for (const ack of records.map(ackOf)) {
      const parts = this.broker.term.get(InFlight).located(ack)
      const found = parts.reduce((count, { offsets }) => count + offsets.length, 0)
      if (found !== ack.offsets.length) return null
      located.push(...parts)
    }
    return located
  }

  async extend(change: InvisibleChange): Promise<RemotingCommand> {
    const { queue, offset, handle, invisibleMs, keepsHandle, gateway } = change
    const failures = change.suspends ? 0 : change.failures
    const { broker } = this
    const inFlight = broker.term.get(InFlight)
    const wallMs = broker.store.storeClock.wallMs()
    const popTime = keepsHandle ? handle.popTime : wallMs
    const ref = { ...queue, startOffset: handle.startOffset, popTime: handle.popTime }
    let isChanged = false
    // A renewal that precedes this change in the log moves the message to another batch.
    while (!isChanged) {
      const checkpoint = inFlight.holding(ref, offset)
      if (checkpoint === undefined) break
      // The worker is alive, however long this renewal takes to commit.
      if (keepsHandle && change.worker !== null)
        checkpoint.holder = broker.term.find(Workers)?.holder(change.worker, invisibleMs)
      const splits = keepsHandle && offset === checkpoint.startOffset
      const added = splits ? checkpoint.remaining - 1 : Math.min(1, checkpoint.remaining - 1)
      if (added > 0 && !this.#limit.admits(queue.group, added, CHANGES_FACTOR))
        return response(ResponseCode.SYSTEM_ERROR, 'too many messages are in flight')
      if (splits) inFlight.split(checkpoint, offset)
      isChanged = await inFlight.change(checkpoint, offset, {
        popTime,
        invisibleMs,
        failures: failures ?? undefined,
        gateway
      })
    }
    if (isChanged) this.#setHolder(change, popTime)
    if (isChanged) broker.stats.acknowledged(queue.group, queue.topic, 1)
    else if (keepsHandle) return notInFlightResponse()
    return changedResponse(handle, popTime, wallMs + invisibleMs)
  }

  /** Records who has renewed a lease, or that it was released. */
  #setHolder(change: InvisibleChange, popTime: number): void {
    const { queue, offset, keepsHandle, worker, invisibleMs } = change
    const { store, term } = this.broker
    const checkpoint = store.tables.pops.find({ ...queue, startOffset: offset, popTime })
    if (checkpoint === undefined || (worker === null && checkpoint.holder === undefined)) return
    checkpoint.holder = keepsHandle ? term.find(Workers)?.holder(worker ?? '', invisibleMs) : null
    if (change.failure !== null) term.find(Workers)?.failures.set(checkpoint, change.failure)
  }

  *gateways(): Iterable<number> {
    for (const { gateway } of this.broker.store.tables.pops.all())
      if (gateway !== undefined) yield gateway
  }

  release(gateway: number): void {
    this.broker.term.find(Revival)?.release(gateway)
  }

  #nextReviveQueue(): number {
    this.#reviveCounter = (this.#reviveCounter + 1) % this.broker.config.values.reviveQueueNum
    return this.#reviveCounter
  }
}
