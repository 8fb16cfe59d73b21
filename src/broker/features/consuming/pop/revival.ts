import { reasonOf } from '../../../../platform/index.ts'
import {
  boundedFailure,
  decodeStoredMessage,
  retryTopic as groupRetryTopic,
  LEASE_LOST,
  MessageProperty,
  RETRY_PREFIX
} from '../../../../protocol/index.ts'
import {
  type BucketWait,
  CLUSTER,
  type Command,
  type ConsumerOffset,
  dropIfHidden,
  type MessageInput,
  type PopAck,
  type PopCheckpoint,
  subjectOf
} from '../../../../store/index.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { cancelledMarker, isReplacedRetry } from '../../sending/deduplication/markers.ts'
import { recordFailure } from '../../sending/deduplication/traceMarkers.ts'
import { AT_ONCE, type DueJob, DueQueue, DueWork, type Mark } from '../../sending/due/index.ts'
import { ABORTED, abortFailure } from '../consumption/abortedJobs.ts'
import { leasesFrom } from '../consumption/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { fitsFailure } from '../delivery/retryMessage.ts'
import { earlierFailures, type FailedCopy, FailedMessages } from '../failed/index.ts'
import { FormerLeases } from '../formerLeases/formerLeases.ts'
import { type InFlight, positionOf } from './inFlight.ts'
import type { WaitingJobs } from './waitingJobs.ts'
import { isLeased, isReturned, type Workers } from './workers.ts'

/** Maximum number of messages in one round, and in one entry. */
const MESSAGES_MAX = 1_024
/** Backoff for messages that could not be redelivered, in ms. Other messages continue meanwhile. */
const RETRY_MS = 1_000
const SLEEP_MS_MAX = 5_000
/**
 * The due queue is rebuilt when its size exceeds the batches in flight by this factor plus the
 * slack.
 */
const STALE_FACTOR = 2
const STALE_SLACK = 10_000

/** A message in flight, and what its revival has decided. */
interface Popped {
  readonly checkpoint: PopCheckpoint
  readonly offset: number
  /** Whether it is a job that stays in its queue. */
  stays?: boolean
  onStored?: FailedCopy['stored']
}

/**
 * Ends the deliveries that were not acknowledged (RocketMQ's `PopReviveService`) during one leader
 * term, with millisecond precision in log time. Acknowledgements that arrived before the deadline
 * are awaited; later ones are ignored.
 *
 *   a POP consumer's message    ──▶ the POP retry topic, or the dead letter queue
 *   a job whose lease expired   ──▶ waits in its queue. The next worker applies its retry limit
 *   a job that waits there      ──▶ `WaitingJobs`, after its backoff
 *   any other returned job      ──▶ a timer or the dead letter queue, at once
 *
 * A job cannot wait in its queue if its group has stopped leasing, and moves to %RETRY%group.
 */
export class Revival {
  readonly #broker: DeliveryContext
  readonly #term: LeaderTerm
  readonly #inFlight: InFlight
  readonly #workers: Workers
  readonly #waiting: WaitingJobs
  readonly #due = new DueQueue<PopCheckpoint>()
  /** Batches of dead gateways. */
  readonly #released = new WeakSet<PopCheckpoint>()
  /** Waiting jobs that must be read before they wait on. */
  readonly #suspects = new WeakSet<PopCheckpoint>()
  readonly #work: DueWork<Popped>

  constructor(
    broker: DeliveryContext,
    term: LeaderTerm,
    { inFlight, workers, waiting }: { inFlight: InFlight; workers: Workers; waiting: WaitingJobs }
  ) {
    this.#workers = workers
    this.#waiting = waiting
    this.#broker = broker
    this.#term = term
    this.#inFlight = inFlight
    term.onApplied('pops', ({ pops }) => this.#added(pops))
    this.#fill()
    this.#work = new DueWork(broker, term, {
      name: 'messages in flight',
      sleepMsMax: SLEEP_MS_MAX,
      round: () => this.#round()
    })
    this.#work.wake()
  }

  /** Immediately redelivers the messages that a gateway has popped. */
  release(gateway: number): void {
    const nowMs = this.#broker.store.raft.timeMs()
    const held = [...this.#broker.store.tables.pops.all()]
      .filter(checkpoint => checkpoint.gateway === gateway && checkpoint.dueMs > nowMs)
      .sort(inLogOrder)
    for (const [at, checkpoint] of held.entries()) {
      this.#released.add(checkpoint)
      // Times in the past keep their order in the queue.
      this.#due.add(nowMs - held.length + at, checkpoint)
    }
    this.#work.wake()
  }

  /** Immediately revives the batch of a dead worker, or a waiting job that cannot be leased. */
  expire(checkpoint: PopCheckpoint): void {
    this.#suspects.add(checkpoint)
    this.#due.add(0, checkpoint)
    this.#work.wakeAt(0)
  }

  /**
   * Stores copies of returned jobs now, even of those that could wait in their queue. Rejects with
   * NotLeaderError, or if the log rejects them.
   */
  async store(checkpoints: readonly PopCheckpoint[]): Promise<void> {
    if (checkpoints.length > 0) await this.#work.exclusively(() => this.#revive(checkpoints, false))
  }

  #fill(): void {
    this.#due.clear()
    for (const checkpoint of this.#broker.store.tables.pops.all()) this.#add(checkpoint)
  }

  #add(checkpoint: PopCheckpoint): void {
    const { destination, group } = checkpoint
    // Its worker may not have learned of an abort.
    if (destination === 'queue' && this.#broker.store.tables.valueUsage(ABORTED).of(group) > 0)
      this.#suspects.add(checkpoint)
    const waits = (destination ?? 'queue') === 'queue' && !this.#suspects.has(checkpoint)
    this.#due.add(waits ? checkpoint.dueMs : 0, checkpoint)
  }

  #added(added: readonly PopCheckpoint[]): void {
    for (const checkpoint of added) this.#add(checkpoint)
    const { count } = this.#broker.store.tables.pops
    if (this.#due.size > STALE_FACTOR * count + STALE_SLACK) this.#fill()
    this.#work.wakeAt(this.#due.nextDueMs)
  }

  async #round(): Promise<number> {
    const queue = this.#due
    const nowMs = this.#broker.store.raft.timeMs()
    // A batch that was expired early is in the queue twice.
    const taken = new Set<PopCheckpoint>()
    for (let messages = 0; messages < MESSAGES_MAX && queue.nextDueMs <= nowMs; ) {
      const checkpoint = queue.take()!
      if (checkpoint.remaining === 0) continue
      const remainingMs = this.#workers.remainingMs(checkpoint) || this.#graceMs(checkpoint, nowMs)
      if (remainingMs > 0) queue.add(nowMs + Math.ceil(remainingMs), checkpoint)
      else if (checkpoint.destination === 'queue' && !this.#suspects.has(checkpoint))
        this.#wait(checkpoint)
      else {
        taken.add(checkpoint)
        messages += checkpoint.remaining
      }
    }
    if (taken.size === 0) return queue.nextDueMs
    await this.#revive([...taken], true)
    return AT_ONCE
  }

  /** Returns how much longer a due batch of a POP consumer waits for a renewal, ms. */
  #graceMs(checkpoint: PopCheckpoint, nowMs: number): number {
    const { holder, popTime, dueMs } = checkpoint
    // `Workers` decides for jobs, and nobody renews the others.
    if (holder !== undefined || isReturned(checkpoint) || this.#released.has(checkpoint)) return 0
    const endMs = this.#term.find(FormerLeases)?.endOf(popTime, dueMs) ?? dueMs
    return endMs > dueMs ? endMs - nowMs : 0
  }

  #wait(checkpoint: PopCheckpoint): void {
    this.#suspects.delete(checkpoint)
    if (checkpoint.dueMs <= this.#broker.store.raft.timeMs()) this.#waiting.add(checkpoint)
    else this.#due.add(checkpoint.dueMs, checkpoint)
  }

  async #revive(due: readonly PopCheckpoint[], mayStay: boolean): Promise<void> {
    const { raft } = this.#broker.store
    const { signal } = this.#work
    const waiting = new Set<PopCheckpoint>()
    let popped: Popped[] = []
    this.#inFlight.close(due)
    try {
      // No request can change a job that is on its way to a copy.
      if (due.some(({ destination = 'queue' }) => destination === 'queue'))
        await this.#inFlight.awaitApplied(CLUSTER)
      signal.throwIfAborted()
      popped = due
        .toSorted(inLogOrder)
        .flatMap(checkpoint =>
          checkpoint.remainingOffsets().map(offset => ({ checkpoint, offset }))
        )
      await this.#work.deliverAll(this.#delivery(mayStay), popped)
      const staying = popped.filter(({ stays }) => stays === true)
      await Promise.all(
        staying.map(({ checkpoint, offset }) => {
          if (checkpoint.destination === 'queue' && checkpoint.remaining === 1)
            return waiting.add(checkpoint)
          const delayMs = isReturned(checkpoint) ? checkpoint.dueMs - raft.timeMs() : 0
          const failure = isReturned(checkpoint) ? undefined : boundedFailure(LEASE_LOST)
          return this.#inFlight.returnJob(checkpoint, offset, {
            destination: 'queue',
            delayMs,
            failure
          })
        })
      )
    } finally {
      if (!signal.aborted) {
        this.#inFlight.open(due)
        for (const { checkpoint, offset, onStored } of popped)
          if (!checkpoint.has(offset)) onStored?.()
        for (const checkpoint of due)
          if (waiting.has(checkpoint)) this.#wait(checkpoint)
          else if (checkpoint.remaining > 0) this.#due.add(raft.timeMs() + RETRY_MS, checkpoint)
      }
    }
  }

  #delivery(mayStay: boolean): DueJob<Popped> {
    const failed = new Set<PopCheckpoint>()
    const wait = this.#broker.store.lookups.bucketWait()
    return {
      messageOf: async popped => {
        const { checkpoint, offset } = popped
        if (failed.has(checkpoint)) return 'skip'
        try {
          return await this.#messageOf(popped, wait, mayStay)
        } catch (error) {
          // The message is unreadable, or its retry topic cannot be created. Other messages
          // continue.
          failed.add(checkpoint)
          const { group, topic, queueId } = checkpoint
          const reason = reasonOf(error)
          const fields = { group, topic, queueId, offset, reason }
          this.#broker.logger.warn(
            'LMQ3046: Failed to redeliver an in-flight message; retrying later',
            fields
          )
          return 'skip'
        }
      },
      markOf: (popped, messages) => this.#markOf(popped, messages)
    }
  }

  #markOf(popped: readonly Popped[], messages: readonly (MessageInput | null)[]): Mark {
    const { tables } = this.#broker.store
    const acks: PopAck[] = []
    // First offsets, for retry topics that a group has not read yet.
    const offsets: ConsumerOffset[] = []
    for (const [i, { checkpoint, offset }] of popped.entries()) {
      const { group, topic, queueId, startOffset, popTime } = checkpoint
      acks.push({ group, topic, queueId, startOffset, popTime, offsets: [offset] })
      const target = messages[i]?.topic
      if (target?.startsWith(RETRY_PREFIX) && tables.consumerOffset(group, target, 0) < 0)
        offsets.push({ group, topic: target, queueId: 0, offset: 0 })
    }
    const commands: Command[] = offsets.length > 0 ? [{ type: 'commitOffsets', offsets }] : []
    const { checkpoint, offset } = popped[0]!
    return {
      payer: acks,
      commands: [...commands, { type: 'popAcks', acks }],
      isSet: () => tables.pops.find(checkpoint)?.has(offset) !== true
    }
  }

  /**
   * Resolves to null if the message, its group or its topic was deleted, or if it is hidden
   * from the group. A replaced one becomes the marker of its cancellation. Rejects if it
   * cannot be read now.
   */
  async #messageOf(
    popped: Popped,
    wait: BucketWait,
    mayStay: boolean
  ): Promise<MessageInput | null | 'skip'> {
    const { store, topics, groups, storeHost, logger, quotas } = this.#broker
    const { checkpoint, offset } = popped
    const { group, topic, queueId, destination } = checkpoint
    const settings = groups.find(group)
    if (settings === undefined || topics.find(topic) === undefined) return null
    const position = await positionOf(store, checkpoint, offset)
    // Compaction has replaced it with a newer message of its key, which the group receives instead.
    if (position === null && store.tables.compacted.has(topic)) return null
    const stored = position === null ? null : await store.lookups.messageAt(position, wait)
    if (stored === null) {
      // The message is damaged, or was just relocated.
      const exists = position !== null && !store.lookups.isDeleted(position)
      if (exists || position !== (await positionOf(store, checkpoint, offset)))
        throw new Error(`no message can be read at ${position}`)
      logger.warn('LMQ3047: In-flight message dropped: it was deleted from the log', {
        group,
        topic,
        queueId,
        offset
      })
      store.losses.report({ cause: 'dropped', topic, groups: [group], messages: 1 })
      return null
    }
    const message = decodeStoredMessage(stored)
    const abort = abortFailure(store.tables, group, message.physicalOffset)
    if (destination !== 'deadLetter' && dropIfHidden(store, subjectOf(message, group)) !== null)
      return null
    const isAbandoned = destination === 'deadLetter' || abort !== null
    if (!isAbandoned && (await isReplacedRetry(store, stored, group))) {
      const messageId = message.properties.get(MessageProperty.UNIQ_KEY)!
      store.counters.withheld.cancelled += 1
      return cancelledMarker({ topic: groupRetryTopic(group), messageId }, storeHost)
    }
    const isJob = isLeased(store, checkpoint)
    const canStay = isJob && !isAbandoned && mayStay && leasesFrom(store.tables, topic, group)
    const waits = (destination ?? 'queue') === 'queue'
    popped.stays = canStay && waits && fitsFailure(stored)
    // Messages of an account that may store no more stay in flight until it may again.
    const overdraft = isAbandoned || destination === 'retry' ? 'retry' : undefined
    const earlier = earlierFailures(message)
    const isLost = isJob && !isReturned(checkpoint)
    const lost = { retries: earlier + checkpoint.failures, reason: LEASE_LOST }
    if (isLost && canStay) recordFailure(this.#broker, group, [message.physicalOffset], lost)
    if (popped.stays || quotas.retryRejection(group, 0, overdraft) !== null) {
      popped.stays = canStay && fitsFailure(stored)
      return 'skip'
    }
    // A gateway's crash is not the message's fault. It counts only once, to mark the message as
    // redelivered.
    const failures = this.#released.has(checkpoint)
      ? Math.max(1, earlier)
      : earlier + checkpoint.failures
    const ms = isReturned(checkpoint) ? Math.ceil(checkpoint.dueMs - store.raft.timeMs()) : 0
    const { popTime, gateway } = checkpoint
    const failure = isLost ? boundedFailure(LEASE_LOST) : checkpoint.failure
    const copy = await this.#term.get(FailedMessages).copyOf({
      ...{ group: settings, message, failures, isAbandoned, failure: abort ?? failure },
      // The worker has applied its own limit, or the next one will.
      retries: isJob ? failures : null,
      popRetry: isJob ? undefined : { popTime, isOfGateway: gateway !== undefined },
      delay: ms > 0 ? { ms } : undefined,
      isDeferred: destination === 'deferral' && !isAbandoned
    })
    if (copy === null) return null
    if ('input' in copy) {
      popped.onStored = copy.stored
      return Object.assign(copy.input, { original: stored })
    }
    // Timers may be congested, or switched off.
    popped.stays = canStay
    if (!canStay) throw new Error(copy.remark)
    return 'skip'
  }
}

function inLogOrder(a: PopCheckpoint, b: PopCheckpoint): number {
  return a.position - b.position || a.startOffset - b.startOffset
}
