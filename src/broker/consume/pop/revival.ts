import { reasonOf } from '../../../platform/index.ts'
import {
  boundedFailure,
  decodeStoredMessage,
  getReconsumeTimes,
  retryTopic as groupRetryTopic,
  LEASE_LOST,
  MessageProperty,
  poppedTopicOf,
  RETRY_PREFIX,
  retriesOf
} from '../../../protocol/index.ts'
import {
  type BucketWait,
  type Command,
  type ConsumerOffset,
  dropIfHidden,
  type MessageInput,
  type PopAck,
  type PopCheckpoint,
  subjectIn
} from '../../../store/index.ts'
import { AT_ONCE, type DueJob, DueQueue, DueWork, type Mark } from '../../core/due/index.ts'
import { EarlierDeadLetters } from '../../core/earlierDeadLetters.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { abortFailure } from '../../metadata/groups/index.ts'
import { newTopic, retryTopicsOfPop } from '../../metadata/topics/index.ts'
import { cancelledMarker, isReplacedRetry } from '../../produce/jobs/markers.ts'
import type { ConsumeContext } from '../context.ts'
import {
  deadMessage,
  earlierFailures,
  requeuedMessage,
  revivedMessage
} from '../delivery/retryMessage.ts'
import { type InFlight, positionOf } from './inFlight.ts'
import { isLeased, isReleased, type Workers } from './workers.ts'

type Needs = Pick<
  ConsumeContext,
  | 'platform'
  | 'logger'
  | 'config'
  | 'store'
  | 'topics'
  | 'groups'
  | 'stats'
  | 'gate'
  | 'quotas'
  | 'storeHost'
>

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

/** A message in flight. */
interface Popped {
  readonly checkpoint: PopCheckpoint
  readonly offset: number
}

/**
 * Redelivers messages that were not acknowledged in time (RocketMQ's `PopReviveService`) during one
 * leader term, with millisecond precision in log time. A message moves to the retry topic of its
 * group and topic, or to the dead letter queue once its retries are exhausted. Acknowledgements
 * that arrived before the deadline are awaited; later ones are ignored. A worker's message moves to
 * %RETRY%group instead, and the next worker applies its own retry limit.
 */
export class Revival {
  readonly #broker: Needs
  readonly #term: LeaderTerm
  readonly #inFlight: InFlight
  readonly #workers: Workers
  readonly #due = new DueQueue<PopCheckpoint>()
  /** Batches of dead gateways. */
  readonly #released = new WeakSet<PopCheckpoint>()
  readonly #work: DueWork<Popped>

  constructor(broker: Needs, term: LeaderTerm, inFlight: InFlight, workers: Workers) {
    this.#workers = workers
    this.#broker = broker
    this.#term = term
    this.#inFlight = inFlight
    term.onApplied(({ pops }) => {
      if (pops.length > 0) this.#added(pops)
    })
    this.#fill()
    this.#work = new DueWork(broker, term, {
      name: 'messages in flight',
      timeMs: () => this.#broker.store.raft.timeMs(),
      sleepMsMax: SLEEP_MS_MAX,
      flightsMax: 1,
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

  /** Immediately redelivers the batches of a dead worker. */
  expire(checkpoints: readonly PopCheckpoint[]): void {
    const nowMs = this.#broker.store.raft.timeMs()
    for (const checkpoint of checkpoints) this.#due.add(nowMs, checkpoint)
    this.#work.wake()
  }

  #fill(): void {
    this.#due.clear()
    for (const checkpoint of this.#broker.store.tables.pops.all())
      this.#due.add(checkpoint.dueMs, checkpoint)
  }

  #added(added: readonly PopCheckpoint[]): void {
    for (const checkpoint of added) this.#due.add(checkpoint.dueMs, checkpoint)
    const { count } = this.#broker.store.tables.pops
    if (this.#due.size > STALE_FACTOR * count + STALE_SLACK) this.#fill()
    this.#work.wakeAt(this.#due.nextDueMs)
  }

  async #round(): Promise<number> {
    const work = this.#work
    const queue = this.#due
    const nowMs = this.#broker.store.raft.timeMs()
    // A batch that was expired early is in the queue twice.
    const taken = new Set<PopCheckpoint>()
    for (let messages = 0; messages < MESSAGES_MAX && queue.nextDueMs <= nowMs; ) {
      const checkpoint = queue.take()!
      if (checkpoint.remaining === 0) continue
      const remainingMs = this.#workers.remainingMs(checkpoint)
      if (remainingMs > 0) queue.add(nowMs + Math.ceil(remainingMs), checkpoint)
      else taken.add(checkpoint)
      messages += remainingMs > 0 ? 0 : checkpoint.remaining
    }
    const due = [...taken]
    if (due.length === 0) return queue.nextDueMs
    this.#inFlight.close(due)
    try {
      await this.#inFlight.awaitApplied()
      work.signal.throwIfAborted()
      await work.deliverAll(
        this.#delivery(),
        due
          .sort(inLogOrder)
          .flatMap(checkpoint =>
            checkpoint.remainingOffsets().map(offset => ({ checkpoint, offset }))
          )
      )
    } finally {
      if (!work.signal.aborted) {
        this.#inFlight.open(due)
        for (const checkpoint of due)
          if (checkpoint.remaining > 0) queue.add(nowMs + RETRY_MS, checkpoint)
      }
    }
    return AT_ONCE
  }

  #delivery(): DueJob<Popped> {
    const failed = new Set<PopCheckpoint>()
    const wait = this.#broker.store.lookups.bucketWait()
    return {
      messageOf: async ({ checkpoint, offset }) => {
        // Messages of an account that may store no more stay in flight until it may again.
        if (this.#broker.quotas.retryRejection(checkpoint.group, 0) !== null) return 'skip'
        if (failed.has(checkpoint)) return 'skip'
        try {
          return await this.#messageOf(checkpoint, offset, wait)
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
    checkpoint: PopCheckpoint,
    offset: number,
    wait: BucketWait
  ): Promise<MessageInput | null> {
    const { store, topics, groups, storeHost, logger } = this.#broker
    const { group, topic, queueId } = checkpoint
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
    if (dropIfHidden(store, subjectIn(stored, group)) !== null) return null
    const abort = abortFailure(store.tables, group, position!)
    if (abort !== null) {
      await topics.ensureDeadLetter(group)
      const origin = poppedTopicOf(topic, group)
      return deadMessage(stored, { group, topic: origin, failures: 1 }, storeHost, abort)
    }
    if (await isReplacedRetry(store, stored, group)) {
      const messageId = decodeStoredMessage(stored).properties.get(MessageProperty.UNIQ_KEY)!
      store.counters.withheld.cancelled += 1
      return cancelledMarker({ topic: groupRetryTopic(group), messageId }, storeHost)
    }
    if (isLeased(store, checkpoint)) {
      await topics.ensureRetry(group, Math.max(1, settings.retryQueueNums), false)
      const failure = isReleased(checkpoint)
        ? (this.#workers.failures.get(checkpoint) ?? null)
        : boundedFailure(LEASE_LOST)
      return requeuedMessage(stored, checkpoint, failure, this.#broker)
    }
    const before = earlierFailures({ topic, reconsumeTimes: getReconsumeTimes(stored, 0) })
    // A gateway's crash is not the message's fault. It counts only once, to mark the message as
    // redelivered.
    const failures = this.#released.has(checkpoint) ? Math.max(0, 1 - before) : checkpoint.failures
    if (before + failures > retriesOf(settings)) {
      const earlier = this.#term.find(EarlierDeadLetters)
      if (await earlier?.has(group, decodeStoredMessage(stored))) return null
      await topics.ensureDeadLetter(group)
      return deadMessage(stored, { group, topic, failures }, storeHost)
    }
    const retryTopic = topic.startsWith(RETRY_PREFIX)
      ? topic
      : retryTopicsOfPop(topic, group, this.#broker)[0]
    await topics.ensure(newTopic(retryTopic, 1))
    const { popTime, gateway } = checkpoint
    return revivedMessage(stored, { group, popTime, gateway, failures }, retryTopic, this.#broker)
  }
}

function inLogOrder(a: PopCheckpoint, b: PopCheckpoint): number {
  return a.position - b.position || a.startOffset - b.startOffset
}
