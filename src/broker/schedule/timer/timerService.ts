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
 * Messages that wait for the time they name (`TimerMessageStore` in RocketMQ): the leader delivers
 * them, takes them back, and moves them on in the log.
 */
export class TimerService {
  readonly #broker: Needs
  /** How often waiting messages changed their places. */
  moves = 0

  constructor(broker: Needs) {
    this.#broker = broker
  }

  lead(term: LeaderTerm): void {
    term.hold(new TimedDeliveries(this.#broker, term))
  }

  /**
   * Takes messages back. Resolves to true if none of them waits any more, false if their time came
   * first, null if waiting messages changed places since `moves` was read: find them again. Rejects
   * with NotLeaderError.
   */
  recall(timers: readonly TimerRef[], moves = this.moves): Promise<boolean | null> {
    return this.#alone(async deliveries =>
      moves === this.moves ? await deliveries.recall(timers) : null
    )
  }

  /**
   * Runs a job that ends the wait of messages, while none is delivered. Resolves to false, having
   * done nothing, if waiting messages changed places since `moves` was read. Rejects as `carry`.
   */
  end<T>(job: DueJob<T>, items: readonly T[], moves: number): Promise<boolean> {
    return this.#alone(async deliveries => {
      if (moves !== this.moves) return false
      await deliveries.end(job, items)
      return true
    })
  }

  /**
   * Stores the first of these messages anew at the log's end, where they go on waiting, as many as
   * one entry takes. Resolves to their number, including those that no longer wait. Rejects with
   * NotLeaderError, or Error if the log rejects them.
   */
  carry(timers: readonly TimerRef[]): Promise<number> {
    return this.#alone(async deliveries => {
      try {
        return await deliveries.carry(timers)
      } finally {
        // Counted at the end: a search during the move may have found the old place only.
        this.moves += 1
      }
    })
  }

  async #alone<T>(change: (deliveries: TimedDeliveries) => Promise<T>): Promise<T> {
    return await this.#broker.term.get(TimedDeliveries).alone(change)
  }
}
