import {
  failedMessageOf,
  orderUnblockAtMs,
  type PopOrder,
  type PopQueueRef,
  popQueueName
} from '../../../../store/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import { wallMsOf } from '../delivery/queueProgress.ts'

type Needs = Pick<DeliveryContext, 'store'>

/** Time in which a holder finds a new leader, ms. A proxy repeats a failed renewal within 5 s. */
const GRACE_MS = 10_000
/**
 * Shortest lease that gets the grace period, ms. A proxy renews no shorter one. Those are mostly
 * the backoffs of failed messages, which a failover must not multiply.
 */
const LEASE_MS_MIN = 9_000

/**
 * Keeps the leases of earlier terms from expiring at the start of this one. Log time continues
 * while a group has no leader, but nobody can renew or acknowledge then. Without this, the new
 * leader would deliver a running job again before its consumer could reach it.
 */
export class FormerLeases {
  readonly #broker: Needs
  /** Log time at which the grace period ends, ms. */
  readonly #untilMs: number
  /** The queues whose ordered batch was renewed or released during the grace period. */
  readonly #changed = new Set<string>()

  constructor(broker: Needs) {
    this.#broker = broker
    this.#untilMs = broker.store.raft.timeMs() + GRACE_MS
  }

  /**
   * Returns the log time at which a lease ends, ms. `popTime` is the wall clock time at which it
   * began, and `dueMs` its end according to the log.
   */
  endOf(popTime: number, dueMs: number): number {
    if (dueMs >= this.#untilMs || !this.#isInGrace()) return dueMs
    return wallMsOf(dueMs, this.#broker) - popTime >= LEASE_MS_MIN ? this.#untilMs : dueMs
  }

  /** Like `endOf`, for the ordered batch of a queue. */
  endOfBatch(queue: PopQueueRef, order: PopOrder): number {
    const dueMs = orderUnblockAtMs(order)
    const isHeld = failedMessageOf(order) === undefined && !this.#changed.has(popQueueName(queue))
    return isHeld ? this.endOf(order.popTime, dueMs) : dueMs
  }

  /**
   * Records that the holder of an ordered batch has reached this leader. The batch keeps its pop
   * time when it is released, so it would otherwise pass for a former lease.
   */
  batchChanged(queue: PopQueueRef): void {
    if (this.#isInGrace()) this.#changed.add(popQueueName(queue))
    else this.#changed.clear()
  }

  #isInGrace(): boolean {
    return this.#broker.store.raft.timeMs() < this.#untilMs
  }
}

/** Returns the log time until which an expired ordered batch still blocks its queue, ms. */
export function expiredBatchEndMs(
  { term }: Pick<DeliveryContext, 'term'>,
  queue: PopQueueRef,
  order: PopOrder
): number {
  return term.find(FormerLeases)?.endOfBatch(queue, order) ?? 0
}
