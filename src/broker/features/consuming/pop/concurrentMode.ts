import {
  type BatchAck,
  type PopHandle,
  type RemotingCommand,
  ResponseCode,
  response,
  type StoredMessage
} from '../../../../protocol/index.ts'
import type { PopAck, PopCheckpoint, PopQueueRef, TopicSettings } from '../../../../store/index.ts'
import type { Feature } from '../../../core/feature.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import { mayHaveRun, waysOf } from '../consumption/index.ts'
import { ackOf } from '../delivery/acks.ts'
import { committedQueues } from '../delivery/commits.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import type { DeliveryMode, InvisibleChange } from '../delivery/mode.ts'
import type { PopPolls } from '../delivery/polls.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { remainingRetryTopic, type TakeRetries } from '../delivery/remainingRetries.ts'
import { changedResponse, emptyResponse, notInFlightResponse } from '../delivery/responses.ts'
import { ConcurrentReader } from './concurrentReader.ts'
import { PopReplayer } from './formerPops.ts'
import { InFlight } from './inFlight.ts'
import { OrderedReader } from './orderedReader.ts'
import { PopMode } from './popMode.ts'
import { ReaderParts } from './popReader.ts'
import { PopPositions } from './positions.ts'
import { Revival } from './revival.ts'
import { UnreadRetries } from './unreadRetries.ts'
import { WaitingJobs } from './waitingJobs.ts'
import { Workers } from './workers.ts'

/**
 * A message whose invisible time changes becomes its own batch. Such changes may exceed the batch
 * limit by this factor.
 */
const CHANGES_FACTOR = 2

/**
 * Unordered POP: the consumer offset advances immediately, the log tracks the in-flight messages,
 * and `Revival` moves unacknowledged ones to a retry topic.
 */
export class ConcurrentMode extends PopMode implements DeliveryMode, Feature<DeliveryContext> {
  readonly gatewayLeases = this
  protected readonly Reader = ConcurrentReader
  /** Limits the batches in flight. */
  readonly #limit: FairLimit
  readonly #orders: FairLimit
  #reviveCounter = 0

  constructor(broker: DeliveryContext, polls: PopPolls) {
    super(broker, polls)
    this.#orders = broker.limits.add({
      name: 'memory of ordered batches',
      memory: { unitBytes: 1, isForConsumers: true },
      ownedBy: 'group',
      usage: () => broker.store.tables.orderBytes
    })
    this.#limit = broker.limits.add({
      name: 'popCkMaxBufferSize',
      memory: { unitBytes: 600, isForConsumers: true },
      ownedBy: 'group',
      usage: () => broker.store.tables.pops.usage,
      max: () => broker.config.values.popCkMaxBufferSize
    })
  }

  /** Also creates what the other modes that pop queues share with it. */
  lead(term: LeaderTerm): void {
    const { broker } = this
    const positions = term.hold(new PopPositions(broker.store, broker.platform.clock, term))
    const parts = term.hold(new ReaderParts(broker, positions, this.#limit, this.#orders))
    term.hold(new ConcurrentReader(parts))
    term.hold(new OrderedReader(parts))
    const inFlight = term.hold(new InFlight(broker, term))
    term.hold(new PopReplayer(broker, inFlight))
    const expire = (checkpoint: PopCheckpoint): void => revival.expire(checkpoint)
    const workers = term.hold(new Workers(broker, term, expire))
    const polls = [this.polls.pops, this.polls.notifications]
    const waiting = term.hold(new WaitingJobs(broker, term, inFlight, polls, expire))
    const revival: Revival = term.hold(new Revival(broker, term, { inFlight, workers, waiting }))
    term.hold(new UnreadRetries(broker, term))
  }

  /** A pop commits the offset before it responds, but one that is under way may not have yet. */
  override async hasBegun(
    topic: string,
    group: string,
    messages: readonly StoredMessage[],
    revoke: boolean
  ): Promise<(boolean | null)[]> {
    const known = await super.hasBegun(topic, group, messages, revoke)
    const ways = waysOf(this.broker.store.tables, topic, group)
    // A member that pulls may have begun any message after the stored offset.
    if (revoke || ways.length === 0 || ways.includes('pull')) return known
    const isNew = (at: number): boolean =>
      !mayHaveRun(this.broker.store.tables, group, messages[at]!.physicalOffset)
    return known.map((each, at) => each ?? (isNew(at) ? false : null))
  }

  accepts(pop: PopRequest): boolean {
    return pop.way === 'pop'
  }

  async take(pop: PopRequest, topic: TopicSettings): Promise<RemotingCommand | null> {
    if (!pop.pullsRetries) this.checkPullRetries(pop.group)
    const reviveQueueId = this.nextReviveQueue()
    const replayed = await this.broker.term.get(PopReplayer).replay(pop, reviveQueueId)
    if (replayed !== null && pop.memory.denied !== null) return emptyResponse(pop, replayed)
    if (replayed !== null) return this.found(pop, replayed, replayed.queues)
    return await this.takeFromQueues(pop, topic, reviveQueueId)
  }

  readonly checkPullRetries = (group: string): void =>
    this.broker.term.find(UnreadRetries)?.moveToPop(group)

  /**
   * Serves a pop by key from the group's retry topic, which has the retries left by unordered
   * consumers. Never holds the pop; returns null if there is nothing.
   */
  readonly takeRetries: TakeRetries = pop => {
    if (!pop.pullsRetries) this.checkPullRetries(pop.group)
    const retry = remainingRetryTopic(this.broker, pop.topic, pop.group)
    return retry === undefined ? null : this.#takeRetries(pop, retry)
  }

  async #takeRetries(pop: PopRequest, retry: TopicSettings): Promise<RemotingCommand | null> {
    const reader = this.broker.term.get(ConcurrentReader)
    const taken = await reader.takeRetries(pop, retry, this.nextReviveQueue())
    const delivered = await committedQueues(taken.queues)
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
        return response(
          ResponseCode.SYSTEM_ERROR,
          this.#limit.reason('too many messages are in flight: raise popCkMaxBufferSize')
        )
      if (splits) inFlight.split(checkpoint, offset)
      const isJob = checkpoint.holder !== undefined || checkpoint.failure !== undefined
      const more = change.suspends ? 0 : (change.failures ?? undefined)
      // A job keeps its earlier failures.
      const failures = isJob ? checkpoint.failures - 1 + (more ?? 1) : more
      const returned = { destination: 'queue', failure: change.failure ?? undefined } as const
      const to = { popTime, invisibleMs, failures, gateway, ...(isJob && !keepsHandle && returned) }
      isChanged = await inFlight.change(checkpoint, offset, to)
    }
    if (isChanged) broker.stats.acknowledged(queue.group, queue.topic, 1)
    else if (keepsHandle) return notInFlightResponse()
    return changedResponse(handle, popTime, wallMs + invisibleMs)
  }

  *gateways(): Iterable<number> {
    for (const { gateway } of this.broker.store.tables.pops.all())
      if (gateway !== undefined) yield gateway
  }

  release(gateway: number): void {
    this.broker.term.find(Revival)?.release(gateway)
  }

  /** Returns the revive queue that the handles of the next pop name. */
  nextReviveQueue(): number {
    this.#reviveCounter = (this.#reviveCounter + 1) % this.broker.config.values.reviveQueueNum
    return this.#reviveCounter
  }
}
