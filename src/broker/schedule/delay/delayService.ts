import { SystemTopic } from '../../../protocol/index.ts'
import { NotLeaderError } from '../../../raft/index.ts'
import type { DueJob } from '../../core/due/index.ts'
import type { ScheduleContext } from '../context.ts'
import { DelayLevel } from './delayLevel.ts'
import { PostponedDelays } from './postponed.ts'

type Needs = Pick<
  ScheduleContext,
  'platform' | 'logger' | 'config' | 'store' | 'topics' | 'stats' | 'otherGroups' | 'storeHost'
>

/** Delivers messages of RocketMQ's delay levels (`ScheduleMessageService`) on the leader. */
export class DelayService {
  readonly #broker: Needs
  /** Empty while another node leads. */
  #levels: DelayLevel[] = []
  #postponed: PostponedDelays | null = null

  constructor(broker: Needs) {
    this.#broker = broker
    broker.store.onApplied(({ arrivals }) => {
      for (const { topic, queueId } of arrivals)
        if (topic === SystemTopic.SCHEDULE) this.#levels[queueId]?.arrived()
    })
  }

  /** Begins its work. Call it when this node leads and has applied all earlier entries. */
  start(): void {
    if (this.#postponed !== null) return
    const { store, config } = this.#broker
    const delaysMs = config.settings.delayLevelsMs
    // Messages wait on in levels that messageDelayLevel no longer has, until the time they were
    // given.
    const highest = Math.max(-1, ...store.queues.queueIds(SystemTopic.SCHEDULE))
    const count = Math.max(delaysMs.length, highest + 1)
    const postponed = new PostponedDelays(this.#broker)
    this.#postponed = postponed
    this.#levels = Array.from({ length: count }, (_, i) => {
      const delayMs = delaysMs[i] ?? Number.POSITIVE_INFINITY
      return new DelayLevel(this.#broker, i + 1, delayMs, postponed)
    })
  }

  stop(): void {
    this.#postponed?.stop()
    this.#postponed = null
    for (const level of this.#levels) level.stop()
    this.#levels = []
  }

  /**
   * Runs a job that ends the wait of messages in a level (from 1), while the level delivers none.
   * Rejects with NotLeaderError, or Error if the log refuses it.
   */
  async end<T>(level: number, job: DueJob<T>, items: readonly T[]): Promise<void> {
    const found = this.#levels[level - 1]
    if (found === undefined) throw new NotLeaderError(this.#broker.store.raft.status().leaderId)
    await found.end(job, items)
  }

  /**
   * Makes messages before this position of the log leave their levels: they go on waiting further
   * on, among those that name a time (`TimerService`).
   */
  carry(before: number): void {
    for (const level of this.#levels) level.carry(before)
  }
}
