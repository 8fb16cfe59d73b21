import {
  getPhysicalOffset,
  getQueueOffset,
  hasPriorities,
  retryTopic
} from '../../../protocol/index.ts'
import {
  type Command,
  POP_MESSAGES_MAX,
  type PopQueueRef,
  type PullRequest,
  type PullResult,
  popQueueName,
  type Store
} from '../../../store/index.ts'
import type { FairLimit } from '../../core/limits/index.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { type GroupFilter, hasOtherFilters, otherRecipients } from '../delivery/recipients.ts'
import { MemberFilter } from '../sqlFilter/index.ts'
import { leasedGroups } from '../workers/leasedGroups.ts'
import type { PopResult } from './popResult.ts'

/** Fraction of the limit of batches in flight up to which a group passes messages on. */
const PASSED_FRACTION = 1 / 4

/** The result of a pop's read. */
export interface PopRead extends PullResult {
  /** Commands that pass messages to other members. They must share the entry of the new offset. */
  readonly passes?: readonly Command[]
}

/**
 * Reads queues for pops without skipping a message that another member of the group selects.
 *
 *   a job                     ──▶ waits in its queue, like one that a worker has released
 *   another unordered message ──▶ the POP retry topic, without a failed attempt
 *   an ordered message, one with a priority, a POP retry, or one too many ──▶ the read stops there
 */
export class Passing {
  readonly #store: Store
  readonly #inFlight: FairLimit
  /** The offsets at which reads have stopped, by queue and filter, until the filters change. */
  readonly #stops = new WeakMap<readonly GroupFilter[], Map<string, number>>()

  constructor(store: Store, inFlight: FairLimit) {
    this.#store = store
    this.#inFlight = inFlight
  }

  /** Returns whether the message at the group's offset is known to be for another member. */
  isStopped({ member }: PopRequest, queue: PopQueueRef): boolean {
    const stops = member && this.#stops.get(member.group.filters)
    const offset = stops?.get(`${popQueueName(queue)} ${member!.filter.name}`)
    return offset !== undefined && offset === this.#store.queues.nextOffset(queue)
  }

  /** Like `Reader.pull`, but sets the request's filter. */
  pull(pop: PopRequest, taken: PopResult, request: PullRequest): PopRead | Promise<PopRead> {
    const { reader } = this.#store
    if (pop.tagHashes === null && pop.filter === null) return reader.pull(request)
    const filters = pop.member?.group.filters
    const isGroupRetry = request.topic !== pop.topic && request.topic === retryTopic(pop.group)
    request.tagHashes = isGroupRetry ? null : pop.tagHashes
    request.filter = isGroupRetry ? null : pop.filter
    const finish = hasOtherFilters(pop.member) && this.#share(pop, taken, request, isGroupRetry)
    const onRead = (result: PullResult): PopRead | Promise<PopRead> => {
      if (filters === pop.member?.group.filters) return finish ? finish(result) : result
      // A member has joined or left during the read.
      reader.release(result.chunks)
      pop.memory.prepareRead(taken.bytes)
      return this.pull(pop, taken, request)
    }
    const result = reader.pull(request)
    return result instanceof Promise ? result.then(onRead) : onRead(result)
  }

  /** Makes a read collect the messages of other members. Returns what completes its result. */
  #share(
    pop: PopRequest,
    taken: PopResult,
    request: PullRequest,
    isGroupRetry: boolean
  ): (result: PullResult) => PopRead {
    const { tables, counters } = this.#store
    const member = pop.member!
    const { filters } = member.group
    const queue = { group: pop.group, topic: request.topic, queueId: request.queueId }
    const isJob = pop.leases && leasedGroups.has(tables, pop.topic, pop.group)
    const stops = taken.isOrdered || !(isJob || queue.topic === pop.topic) || !this.#mayPass(pop)
    /** Log positions by offset. */
    const others = new Map<number, number>()
    const filter: MemberFilter = new MemberFilter([member.filter, ...filters], (bytes, at) => {
      const recipients = otherRecipients(member, bytes, at, isGroupRetry)
      if (recipients === null || recipients.length === 0) return recipients === null
      others.set(getQueueOffset(bytes, at), getPhysicalOffset(bytes, at))
      // The reader is about to count it as skipped.
      counters.withheld.filter -= 1
      if (stops || others.size >= POP_MESSAGES_MAX) filter.endRead()
      return false
    })
    request.filter = filter
    request.tagHashes = isGroupRetry ? null : filter.tagHashes
    return result => {
      const read = [...others].filter(
        ([at]) => at >= result.minOffset && at < result.nextBeginOffset
      )
      if (read.length === 0) return result
      if (!stops)
        return { ...result, passes: read.flatMap(each => this.#pass(queue, each, taken, isJob)) }
      const [nextBeginOffset] = read[0]!
      const offsets = this.#stops.get(filters) ?? new Map<string, number>()
      offsets.set(`${popQueueName(queue)} ${member.filter.name}`, nextBeginOffset)
      this.#stops.set(filters, offsets)
      taken.stops += 1
      return { ...result, nextBeginOffset }
    }
  }

  #mayPass({ topic, group, queueId }: PopRequest): boolean {
    const { tables } = this.#store
    // It would overtake higher priorities, or follow a newer value of its key.
    const isSorted = hasPriorities(tables.topics.get(topic)) || tables.compacted.has(topic)
    // The other member may never read a queue that is assigned to this one.
    if (isSorted && queueId < 0) return false
    return tables.pops.usage.of(group) < this.#inFlight.max * PASSED_FRACTION
  }

  /** Returns the commands that lease a message and release it, without moving the offset. */
  #pass(
    queue: PopQueueRef,
    [offset, position]: [number, number],
    { popTime }: PopResult,
    isJob: boolean
  ): Command[] {
    const batch = { ...queue, startOffset: offset, popTime }
    const unmoved = { expectedOffset: offset, nextOffset: offset }
    const newPopTime = popTime + 1
    const due = { newPopTime, newInvisibleMs: this.#store.raft.timeMs() - newPopTime }
    const destination = isJob ? 'queue' : undefined
    return [
      {
        type: 'popTake',
        take: { ...batch, ...unmoved, invisibleMs: 0, offsets: [offset], position }
      },
      { type: 'popChange', change: { ...batch, ...due, offset, failures: 0, destination } }
    ]
  }
}
