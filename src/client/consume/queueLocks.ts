import { endOfTick, groupBy, type Timer } from '../../platform/index.ts'
import { type Locked, lockQueues, unlockQueues } from '../assignment/locks.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { type MessageQueue, queueKey } from '../cluster/queue.ts'
import { ClientError } from '../errors.ts'
import type { ConsumerGroup } from './group.ts'
import type { ProcessQueue } from './processQueue.ts'

/** Interval at which locks are renewed, ms. Brokers expire them after 60 s. */
const LOCK_RENEWAL_MS = 20_000
/** Delay after a failed renewal, ms. The next regular one is too late for an orderly queue. */
const RENEWAL_RETRY_MS = 1_000
/** How long the requests that a queue's next owner waits for are retried across a failover, ms. */
export const HANDOVER_WITHIN_MS = 5_000
/** Maximum number of queues in one lock request. */
const LOCK_BATCH_MAX = 1_000

/**
 * Manages the queue locks of a clustering consumer. An orderly consumer processes nothing without
 * them. A concurrent one waits for them before its first pull, because the previous owner holds the
 * lock until it has committed its offset.
 */
export class QueueLocks {
  readonly #group: ConsumerGroup
  readonly #lost: (process: ProcessQueue) => void
  /** Start of the wait for a queue that another member holds, monotonic ms. */
  readonly #waitingSinceMs = new WeakMap<ProcessQueue, number>()
  /** Requests to send at the end of this event loop tick, by broker group. */
  readonly #pendingBatches = new Map<string, { queues: MessageQueue[]; locked: Promise<Locked> }>()
  #renewals: Timer | null = null
  #retry: Timer | null = null

  /** `lost` is called with a queue that another member may have worked on. */
  constructor(group: ConsumerGroup, lost: (process: ProcessQueue) => void) {
    this.#group = group
    this.#lost = lost
  }

  /** Renews the locks until `stop`. */
  start(): void {
    const { clock } = this.#group.instance.platform
    this.#renewals = clock.every(LOCK_RENEWAL_MS, () => void this.#renew())
  }

  stop(): void {
    this.#renewals?.cancel()
    this.#renewals = null
    this.#retry?.cancel()
  }

  /** Returns whether the queue may be pulled now. Locks it if necessary. */
  async mayPull(process: ProcessQueue): Promise<boolean> {
    const { instance, options } = this.#group
    if (!options.clustering) return true
    if (!options.orderly) return process.nextPullOffset !== null || this.#isReleased(process)
    const nowMs = instance.platform.clock.monotonicMs()
    if (process.isLocked(nowMs)) return true
    const { granted } = await this.#lock(process.queue)
    if (!granted.has(queueKey(process.queue))) return false
    // Another member may have worked on the queue meanwhile: continue at the committed offset.
    if (process.count > 0) {
      this.#lost(process)
      return false
    }
    process.nextPullOffset = null
    process.lockedAtMs = nowMs
    return this.#isStillOurs(process)
  }

  /** Batches the locks of one rebalance, because each request is an entry in the brokers' log. */
  #lock(queue: MessageQueue): Promise<Locked> {
    const { routes, platform } = this.#group.instance
    const brokerName = routes.groupOf(queue)
    const open = this.#pendingBatches.get(brokerName)
    if (open !== undefined && open.queues.length < LOCK_BATCH_MAX) {
      open.queues.push(queue)
      return open.locked
    }
    const queues = [queue]
    const locked = endOfTick(platform.clock).then(() => {
      this.#pendingBatches.delete(brokerName)
      return lockQueues(this.#group, queues)
    })
    this.#pendingBatches.set(brokerName, { queues, locked })
    return locked
  }

  /** Returns whether no other member is processing the queue, as far as the broker knows. */
  async #isReleased(process: ProcessQueue): Promise<boolean> {
    const { instance, options } = this.#group
    const nowMs = instance.platform.clock.monotonicMs()
    const sinceMs = this.#waitingSinceMs.get(process) ?? nowMs
    this.#waitingSinceMs.set(process, sinceMs)
    const hasTimedOut = nowMs - sinceMs >= options.closeTimeoutMs
    try {
      const { granted, heldByMember } = await this.#lock(process.queue)
      if (granted.has(queueKey(process.queue))) return this.#isStillOurs(process)
      // RocketMQ brokers do not report this, and keep the locks of crashed members for a minute.
      return heldByMember === null ? hasTimedOut : !heldByMember
    } catch (error) {
      // Without locks, messages may be delivered twice, which is better than not at all.
      const isTransient =
        error instanceof ClientError && error.retryable && error.code !== 'NO_LEADER'
      return !isTransient || hasTimedOut
    }
  }

  /** Releases the lock if the queue was revoked while the request was in flight. */
  async #isStillOurs(process: ProcessQueue): Promise<boolean> {
    if (!process.leaving || this.#group.queues.has(queueKey(process.queue))) return true
    await unlockQueues(this.#group, [process.queue], HANDOVER_WITHIN_MS)
    return false
  }

  async #renew(): Promise<void> {
    const { instance, options, queues } = this.#group
    for (const held of byBroker(instance, queues.values())) {
      const nowMs = instance.platform.clock.monotonicMs()
      const locked = held.filter(process =>
        options.orderly ? process.isLocked(nowMs) : process.nextPullOffset !== null
      )
      if (locked.length === 0) continue
      try {
        const { granted } = await lockQueues(
          this.#group,
          locked.map(process => process.queue)
        )
        instance.outages.ended(locked[0])
        if (!options.orderly) continue
        for (const process of locked) {
          if (granted.has(queueKey(process.queue))) process.lockedAtMs = nowMs
          else this.#lost(process)
        }
      } catch (error) {
        instance.outages.failed(locked[0], 'LMQ5004: Queue locks could not be renewed', error)
        if (!options.orderly || this.#renewals === null) continue
        this.#retry?.cancel()
        this.#retry = instance.platform.clock.after(RENEWAL_RETRY_MS, () => void this.#renew())
      }
    }
  }

  /** Releases the locks of queues whose offsets are committed. Tries for `withinMs`. */
  async unlock(processes: readonly ProcessQueue[], withinMs: number): Promise<void> {
    if (!this.#group.options.clustering) return
    const unlock = (together: ProcessQueue[]): Promise<void> =>
      unlockQueues(
        this.#group,
        together.map(({ queue }) => queue),
        withinMs
      )
    await Promise.all(byBroker(this.#group.instance, processes).map(unlock))
  }
}

/** Groups items by broker group: locks are requested from one at a time. */
function byBroker({ routes }: ClientInstance, items: Iterable<ProcessQueue>): ProcessQueue[][] {
  return [...groupBy(items, ({ queue }) => routes.groupOf(queue)).values()]
}
