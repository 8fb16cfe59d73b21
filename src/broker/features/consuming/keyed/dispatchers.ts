import { LogThrottle, MemoryReservation, reasonOf } from '../../../../platform/index.ts'
import {
  boundedFailure,
  decodeStoredMessage,
  type Failure,
  getQueueOffset,
  getStoreTimestamp,
  isOrderedByKey,
  type RemotingCommand,
  ResponseCode,
  response,
  unacknowledgedFailure
} from '../../../../protocol/index.ts'
import { NotLeaderError } from '../../../../raft/index.ts'
import {
  DeliveryPool,
  failureBytes,
  passesFilter,
  QuotaUsage,
  SHORT_REASON,
  StoreError
} from '../../../../store/index.ts'
import type { ConsumeContext } from '../../../consume/context.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { FairLimit } from '../../../core/limits/index.ts'
import { LongPolls } from '../../../core/longPolling/index.ts'
import { flowOf } from '../../../core/metering.ts'
import { shortName } from '../../../core/shortName.ts'
import { storedBytes } from '../../../core/stats/index.ts'
import { ConsumptionRecords } from '../consumption/index.ts'
import { checkRead } from '../delivery/checks.ts'
import { firstOffset } from '../delivery/firstOffset.ts'
import type { PopPolls } from '../delivery/polls.ts'
import { POLL_CHECK_MS, type PopRequest } from '../delivery/popRequest.ts'
import { remainingRetryTopic } from '../delivery/remainingRetries.ts'
import { emptyResponse, orderedHead } from '../delivery/responses.ts'
import { earlierFailures, FailedMessages } from '../failed/index.ts'
import { FormerLeases } from '../formerLeases/formerLeases.ts'
import { blockerOf } from './changeover.ts'
import { KeyDispatcher } from './dispatcher.ts'
import { KEYED_LIMITS, type KeyedHost, limitsWithin } from './host.ts'
import { type Operation, release } from './operations.ts'
import { responseOf } from './response.ts'
import type { KeyedDelivery, KeyedPop } from './serving.ts'
import { topicLog } from './topicLog.ts'

type Needs = Pick<
  ConsumeContext,
  'platform' | 'logger' | 'config' | 'store' | 'topics' | 'groups' | 'stats' | 'quotas' | 'gate'
>

/**
 * Quota for failure details in the records of all groups, in bytes. One group's must fit into a
 * command.
 */
const FAILURE_BYTES_MAX = 4 * 1_048_576
/**
 * A group that uses less than this may exceed the quota fourfold, because nine groups could exhaust
 * it.
 */
const SMALL_GROUP_FAILURE_BYTES = 32_768
/** Fraction of the share `state` for the caches of all dispatchers. */
const CACHE_FRACTION = 1 / 8
/** Idle time after which a dispatcher frees its memory, in ms. */
const UNUSED_MS = 300_000
/** Minimum interval between two log lines about one group and topic, in ms. */
const LOG_INTERVAL_MS = 10_000

interface Entry {
  readonly dispatcher: KeyDispatcher
  isUsed: boolean
  /** Number of its held pops. */
  held: number
}

/** The dispatchers of one leader term, one for each topic and group, and their held pops. */
export class KeyDispatcherPool {
  readonly #broker: Needs
  readonly #term: LeaderTerm
  readonly #limit: FairLimit
  readonly #shared: PopPolls
  readonly #polls: LongPolls<PopRequest>
  /** Callbacks that cancel each held pop. */
  readonly #cancels = new Map<PopRequest, () => void>()
  /** By topic, then by group. */
  readonly #topics = new Map<string, Map<string, Entry>>()
  /** Bytes of failure details that are not committed yet, by group. */
  readonly #pendingFailureBytes = new QuotaUsage()
  /** The limits of each dispatcher, and the number of dispatchers that they allow for. */
  readonly #limits = { ...KEYED_LIMITS }
  #capacity = 0
  #count = 0

  /** `limit` bounds the keys with open messages. */
  constructor(broker: Needs, term: LeaderTerm, shared: PopPolls, limit: FairLimit) {
    const { store, platform } = broker
    this.#broker = broker
    this.#term = term
    this.#limit = limit
    this.#shared = shared
    this.#polls = new LongPolls(platform.clock, store, shared.quota, {
      checkIntervalMs: POLL_CHECK_MS,
      isOver: (pop, nowMs) => pop.isOver(nowMs),
      onRemoved: pop => this.#cancels.get(pop)?.(),
      rerun: () => {}
    })
    term.onApplied({ needs: [this.#topics] }, ({ arrivals, offsetsBack, tables }) => {
      for (const { topic } of arrivals) this.#wake(topic)
      for (const { topic } of offsetsBack) this.#wake(topic)
      if (tables.topics) this.#drop((_, topic) => !this.#isKeyed(topic))
    })
    term.every(UNUSED_MS, () =>
      this.#drop(entry => {
        const isUnused = !entry.isUsed && entry.dispatcher.isIdle
        entry.isUsed = false
        return isUnused
      })
    )
    term.onEnd(() => {
      this.#drop(() => true)
      this.#polls.wakeAll()
    })
  }

  waitingOf(topic: string, group: string): number {
    return this.#topics.get(topic)?.get(group)?.held ?? 0
  }

  /** Returns the log time from which a pop may find something; infinite if none would. */
  readyMs({ topic, group, member }: PopRequest): number {
    return this.#topics.get(topic)?.get(group)?.dispatcher.readyMs(member) ?? 0
  }

  /**
   * Resolves to whether the operation changed anything. Rejects like the operation or
   * `LeaderTerm.execute`.
   */
  async run(topic: string, group: string, operation: Operation): Promise<boolean> {
    return await this.#getOrCreate(topic, group).dispatcher.run(operation)
  }

  /**
   * Runs an operation that stores a failure. Beyond the group's quota, only a short reason is
   * stored.
   */
  async runWith(
    topic: string,
    group: string,
    failure: Failure,
    operationOf: (kept: Failure | undefined) => Operation
  ): Promise<boolean> {
    const usage = this.#broker.store.tables.keyed.failureUsage
    const pending = this.#pendingFailureBytes
    const bytes = failureBytes(failure)
    const own = usage.of(group) + pending.of(group) + bytes
    const total = usage.total + pending.total + bytes
    if (own + total > (own <= SMALL_GROUP_FAILURE_BYTES ? 4 : 1) * FAILURE_BYTES_MAX) {
      const short = boundedFailure(failure.reason.slice(0, SHORT_REASON))
      return await this.run(topic, group, operationOf(short))
    }
    pending.add(group, bytes)
    try {
      return await this.run(topic, group, operationOf(failure))
    } finally {
      pending.remove(group, bytes)
    }
  }

  /**
   * Releases the keys that a dead gateway holds. If that fails, they are released when their
   * invisible time expires.
   */
  release(gateway: number): void {
    for (const { topic, group, keys } of this.#broker.store.tables.keyed.all())
      for (const { out } of keys.withoutTexts()) {
        if (out?.gateway !== gateway) continue
        void this.#release(topic, group, gateway)
        break
      }
  }

  async #release(topic: string, group: string, gateway: number): Promise<void> {
    try {
      while (await this.run(topic, group, release(gateway)));
    } catch (error) {
      const fields = { topic, group, reason: reasonOf(error) }
      this.#broker.logger.warn(
        'LMQ3039: Failed to release the keys of a dead gateway; they stay blocked for their invisible time',
        fields
      )
    }
  }

  /** Serves a checked POP_MESSAGE. Resolves to null if it is held. */
  pop(pop: PopRequest): Promise<RemotingCommand | null> {
    const { store, platform } = this.#broker
    const { connection } = pop
    const entry = this.#getOrCreate(pop.topic, pop.group)
    let isHeld = false
    let isFull = false
    return new Promise((resolve, reject) => {
      const respond = (response: RemotingCommand): void => {
        if (!isHeld) {
          resolve(response)
          return
        }
        entry.held -= 1
        this.#cancels.delete(pop)
        if (pop.isEndable) this.#shared.endable.delete(pop)
        this.#polls.wake(pop)
        const isDenied = pop.memory.denied !== null && response.body === null
        pop.memory.finish(response)
        if (connection.closed) return
        // The new pass waits for memory.
        if (isDenied) this.#shared.resume(pop)
        else connection.respond(pop, response)
      }
      const request: KeyedPop = {
        worker: shortName(pop.worker ?? connection.remoteAddress),
        maxMessages: pop.maxMessages,
        maxKeys: pop.maxKeys,
        invisibleMs: pop.invisibleMs,
        attempt: pop.attemptId || undefined,
        gateway: pop.gateway,
        fromMax: pop.fromMax,
        mayWait: !pop.isOver(platform.clock.monotonicMs()),
        member: pop.member,
        accepts: stored => {
          const passes = passesFilter(stored, pop)
          if (!passes) this.#broker.store.counters.withheld.filter += 1
          return passes
        },
        tryAdd: stored => {
          const fits = pop.memory.tryAdd(stored)
          if (!fits) entry.dispatcher.cancel(request)
          return fits
        },
        // A pop that requests no messages would starve the others.
        isGone: () =>
          connection.closed ||
          pop.isAbandoned ||
          pop.maxMessages < 1 ||
          'code' in checkRead(pop, this.#broker, ''),
        hold: () => {
          isHeld = this.#polls.add(pop)
          isFull = !isHeld
          if (isFull) return false
          entry.held += 1
          this.#cancels.set(pop, () => entry.dispatcher.cancel(request))
          resolve(null)
          return true
        },
        respond: delivery =>
          respond(
            delivery === null
              ? emptyResponse(pop, orderedHead(store.storeClock.wallMs()), isFull)
              : this.#found(pop, delivery)
          ),
        fail: error => {
          if (!(error instanceof NotLeaderError)) {
            const isBusy = error instanceof StoreError && error.reason === 'busy'
            const code = isBusy ? ResponseCode.SYSTEM_BUSY : ResponseCode.SYSTEM_ERROR
            respond(response(code, `the pop failed, try again: ${reasonOf(error)}`))
          } else if (isHeld) request.respond(null)
          else reject(error)
        }
      }
      entry.dispatcher.pop(request)
    })
  }

  #found(pop: PopRequest, delivery: KeyedDelivery): RemotingCommand {
    const { stats, platform, config, store } = this.#broker
    const tookMs = platform.clock.monotonicMs() - pop.arrivedMs
    for (const { queueId, stored } of delivery.messages) {
      // Cancellations need this in case the topic is later no longer ordered by key.
      store.reader.markDelivered(pop.topic, queueId, getQueueOffset(stored, 0))
      stats.recordGet(pop.group, pop.topic, queueId, {
        messages: 1,
        bytes: stored.length,
        tookMs,
        lastStoreMs: getStoreTimestamp(stored, 0)
      })
    }
    const usage = pop.countsAsRead ? this.#broker.quotas.of(pop.account) : null
    usage?.read(
      flowOf(pop),
      delivery.messages.reduce((sum, { stored }) => sum + stored.length, 0)
    )
    return responseOf(pop, delivery, config.settings.brokerName)
  }

  #isKeyed(topic: string): boolean {
    return isOrderedByKey(this.#broker.store.tables.topics.get(topic)?.attributes)
  }

  #wake(topic: string): void {
    const groups = this.#topics.get(topic)
    if (groups === undefined) return
    for (const { dispatcher } of groups.values()) if (dispatcher.hasPops) dispatcher.wake()
  }

  /** Throws NotLeaderError. */
  #getOrCreate(topic: string, group: string): Entry {
    this.#term.throwIfEnded()
    const groups = this.#topics.get(topic) ?? new Map<string, Entry>()
    if (!groups.has(group)) this.#resize(1)
    const entry = groups.get(group) ?? {
      dispatcher: new KeyDispatcher(this.#hostOf(topic, group)),
      isUsed: true,
      held: 0
    }
    this.#topics.set(topic, groups.set(group, entry))
    entry.isUsed = true
    return entry
  }

  /** Divides the memory anew whenever the number of dispatchers has doubled or halved. */
  #resize(by: 1 | -1): void {
    this.#count += by
    const capacity = 2 ** Math.ceil(Math.log2(Math.max(1, this.#count)))
    if (capacity === this.#capacity) return
    this.#capacity = capacity
    const { limitBytes } = this.#broker.platform.memory.shares.state
    const { idle } = this.#limits
    Object.assign(this.#limits, limitsWithin((limitBytes * CACHE_FRACTION) / capacity))
    if (this.#limits.idle >= idle) return
    // Only a round evicts keys.
    for (const groups of this.#topics.values())
      for (const { dispatcher } of groups.values()) dispatcher.wake()
  }

  #drop(shouldDrop: (entry: Entry, topic: string) => boolean): void {
    const term = this.#term
    for (const [topic, groups] of this.#topics) {
      for (const [group, entry] of groups) {
        if (!shouldDrop(entry, topic)) continue
        groups.delete(group)
        this.#resize(-1)
        entry.dispatcher.stop(
          term.isActive ? new Error(`topic ${topic} is no longer ordered by key`) : term.notLeader()
        )
      }
      if (groups.size === 0) this.#topics.delete(topic)
    }
  }

  #hostOf(topic: string, group: string): KeyedHost {
    const { store, platform, logger } = this.#broker
    const owner = { connection: this, account: '' }
    const throttle = new LogThrottle(platform.clock, LOG_INTERVAL_MS)
    const warn = (text: string, error: unknown): void => {
      if (throttle.isDue()) logger.warn(text, { topic, group, reason: reasonOf(error) })
    }
    return {
      topic,
      group,
      clock: platform.clock,
      log: topicLog(store, topic, group),
      limits: this.#limits,
      tables: () => store.tables,
      timeMs: () => store.raft.timeMs(),
      wallMs: () => store.storeClock.wallMs(),
      // RocketMQ's POP would start with each queue's last message and skip those before it.
      firstOffset: async (queueId, fromMax) => {
        const offset = await firstOffset(this.#broker, { group, topic, queueId }, fromMax, true)
        this.#term.find(ConsumptionRecords)?.recordStart({ group, topic, queueId, offset })
        return offset
      },
      leaseEndMs: (popTime, dueMs) => this.#term.find(FormerLeases)?.endOf(popTime, dueMs) ?? dueMs,
      isChangingOver: () => {
        const blocker = blockerOf(this.#broker, topic, group)
        if (blocker === null) return false
        warn(
          'LMQ3040: A group cannot consume by key until its earlier deliveries have finished',
          blocker
        )
        // Only a new pop reads the retry topics.
        if (remainingRetryTopic(this.#broker, topic, group) !== undefined)
          for (const [pop, cancel] of this.#cancels)
            if (pop.topic === topic && pop.group === group) cancel()
        return true
      },
      // Without a guaranteed minimum, a dozen groups that each use half of the free quota would
      // leave nothing.
      admitsKeys: () =>
        store.tables.keyed.usage.of(group) < KEYED_LIMITS.slice || this.#limit.admits(group),
      commit: async change =>
        (await this.#term.execute({ type: 'keyedChange', change }, { group })).changed,
      withMessage: async (read, use) => {
        const memory = new MemoryReservation(platform.memory.shares.deliveries, owner)
        await memory
          .load(DeliveryPool.deadLetter, read)
          .then(use)
          .finally(() => memory.release())
      },
      deadLetter: (stored, failures, failure) => this.#deadLetter(stored, group, failures, failure),
      changed: () => this.#shared.notifications.wakeAll(topic, group),
      warn
    }
  }

  async #deadLetter(
    stored: Buffer,
    group: string,
    failures: number,
    failure: Failure | null
  ): Promise<void> {
    const { groups, stats, quotas } = this.#broker
    const message = decodeStoredMessage(stored)
    const settings = await groups.ensure(group)
    // An operator may also skip a message that has attempts left.
    if (FailedMessages.isDead({ group: settings, failures }))
      failure ??= unacknowledgedFailure(failures, message.body.length)
    const copy = await this.#term.get(FailedMessages).copyOf({
      ...{ group: settings, message, failure, isAbandoned: true },
      failures: earlierFailures(message) + failures
    })
    if (copy === null) return
    if ('remark' in copy) throw new Error(`the dead letter was rejected: ${copy.remark}`)
    const overQuota = quotas.retryRejection(group, stored.length, 'retry')
    if (overQuota !== null) throw new Error(overQuota.remark)
    const outcome = await this.#term.append([copy.input], { payer: { group } })
    if (!outcome.stored) throw new Error(`the dead letter was not stored: ${outcome.reason}`)
    stats.put(copy.input.topic, copy.input.queueId, 1, storedBytes(copy.input))
    copy.stored()
  }
}
