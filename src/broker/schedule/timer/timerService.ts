import type { TimerRef } from '../../../store/index.ts'
import type { DueJob } from '../../core/due/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { ScheduleContext } from '../context.ts'
import { TimedDeliveries } from './timedDeliveries.ts'

type Needs = Pick<
  ScheduleContext,
  | 'platform'
  | 'logger'
  | 'config'
  | 'store'
  | 'term'
  | 'topics'
  | 'stats'
  | 'otherGroups'
  | 'storeHost'
>

/**
 * Timer messages (`TimerMessageStore` in RocketMQ): the leader delivers, cancels and relocates
 * them.
 */
export class TimerService {
  readonly #broker: Needs
  /** Number of relocations so far. */
  moves = 0

  constructor(broker: Needs) {
    this.#broker = broker
  }

  lead(term: LeaderTerm): void {
    term.hold(new TimedDeliveries(this.#broker, term))
  }

  /**
   * Cancels messages. Resolves to true if none of them is pending any more, false if they may have
   * been delivered, and null if messages were relocated since `moves` was read; look them up again
   * then. Rejects with NotLeaderError.
   */
  recall(timers: readonly TimerRef[], moves = this.moves): Promise<boolean | null> {
    return this.#exclusively(async deliveries =>
      moves === this.moves ? await deliveries.recall(timers) : null
    )
  }

  /**
   * Runs a job that cancels or delivers pending messages, while regular delivery is paused.
   * Resolves to false, having done nothing, if messages were relocated since `moves` was read.
   * Rejects like `relocate`.
   */
  end<T>(job: DueJob<T>, items: readonly T[], moves: number): Promise<boolean> {
    return this.#exclusively(async deliveries => {
      if (moves !== this.moves) return false
      await deliveries.end(job, items)
      return true
    })
  }

  /**
   * Like `end`, for a change that appends its own entry, and resolves when its outcome is known.
   */
  replace(change: () => Promise<void>, moves: number): Promise<boolean> {
    return this.#exclusively(async deliveries => {
      if (moves !== this.moves) return false
      await deliveries.replace(change)
      return true
    })
  }

  /**
   * Relocates as many of the first messages as fit into one entry to the end of the log, where they
   * stay pending. Resolves to their number, including those that are no longer pending. Rejects
   * with NotLeaderError, or Error if the log rejects them.
   */
  relocate(timers: readonly TimerRef[]): Promise<number> {
    return this.#exclusively(async deliveries => {
      try {
        return await deliveries.relocate(timers)
      } finally {
        // Counted at the end: a search during the relocation may have found only the old position.
        this.moves += 1
      }
    })
  }

  async #exclusively<T>(change: (deliveries: TimedDeliveries) => Promise<T>): Promise<T> {
    return await this.#broker.term.get(TimedDeliveries).exclusively(change)
  }
}
