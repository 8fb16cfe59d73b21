import type { LeaderTerm, MigrationContext } from '../../broker/index.ts'
import { endOfTick, pause, reasonOf } from '../../platform/index.ts'
import { CLUSTER } from '../../store/index.ts'
import { queuedSnapshot } from '../verify/side.ts'
import { copyUsers } from './accounts.ts'
import { hasController, readReplicas } from './controller.ts'
import { HaLink } from './links/haLink.ts'
import { LedgerLink } from './links/ledgerLink.ts'
import { type LogLink, START_OVER } from './links/logLink.ts'
import { ReplicaLink } from './links/replicaLink.ts'
import { MasterLogCopy } from './masterLogCopy.ts'
import type { Master, Masters } from './masters.ts'
import {
  COPIED_TERM,
  COPIED_TO,
  POPS_FROM,
  RATE_LIMIT,
  TALLIED,
  updateHasPolicies
} from './state.ts'
import { RewindSignal, rewindPosition } from './topicRestarts.ts'

/** A transient problem. */
export const NOT_CONNECTED = 'not connected yet'
const RETRY_MS = 1_000
/** Interval at which slaves of RocketMQ 4.9 copy topics, groups and offsets, ms. */
const SETTINGS_MS = 10_000
const MIB = 1024 * 1024
/** A limited copy writes this share of a second's bytes at once. */
const RATE_STEPS_PER_SECOND = 10
/** A copy with a backlog waits for all of its writes only this often, ms. */
const COMMIT_MS = 1_000

/** A caller of `catchUp`. */
interface Waiter {
  /** Position that the copy must reach. */
  readonly end: number
  resolve(copy: MasterLogCopy): void
  reject(error: Error): void
}

/** Replicates the log of a RocketMQ master during one leader term of this group. */
export class Follower {
  readonly #broker: MigrationContext
  readonly #term: LeaderTerm
  readonly #masters: Masters
  readonly #running: Promise<void>
  #isStopped: boolean = false
  #link: LogLink | null = null
  readonly #waiters = new Set<Waiter>()
  /** Whether the copy has reached the master's end, and was aligned with its queues there. */
  hasCaughtUp = false
  /** Whether the rate limit is lifted, because clients wait for the copy. */
  isUrgent = false
  /** Whether a cutover makes the master reject writes. */
  isFenced = false
  /** The latest copy; null before the first connection. */
  copy: MasterLogCopy | null = null
  /** Time of the last data from the master, ms since 1970. */
  receivedMs = 0
  /** The reason why copying is interrupted; null while it works. */
  problem: string | null = NOT_CONNECTED

  /** `earlier` resolves when the previous follower has stopped: both would end the same timers. */
  constructor(broker: MigrationContext, masters: Masters, earlier: Promise<void>) {
    this.#broker = broker
    this.#term = broker.term
    this.#masters = masters
    this.#running = earlier.then(() => this.#run())
  }

  /** Next byte of the master's log to copy. */
  get position(): number {
    return this.copy?.position ?? COPIED_TO.get(this.#broker.store) ?? 0
  }

  /** Limit of the copy, MiB per second; 0 if there is none. */
  get rateLimit(): number {
    const { store, config } = this.#broker
    return RATE_LIMIT.get(store) ?? config.values.rocketmqCopyRate
  }

  /**
   * Resolves when the store has everything that the master has now: its log, settings and users.
   * Rejects if the copy is interrupted.
   */
  async catchUp(): Promise<MasterLogCopy> {
    const { end } = await this.#masters.current.log()
    if (this.#isStopped) throw new Error('the copy has stopped')
    return new Promise((resolve, reject) => {
      this.#waiters.add({ end, resolve, reject })
      this.#link?.wake()
    })
  }

  /** Resolves when copying has stopped. */
  stop(): Promise<void> {
    this.#isStopped = true
    this.#link?.close()
    return this.#running
  }

  /** Resolves when everything before `position` is copied, and nothing follows. */
  async awaitCopiedTo(position: number, deadlineMs: number): Promise<MasterLogCopy> {
    const { clock } = this.#broker.platform
    while (!(await this.#endsAt(position))) {
      if (clock.monotonicMs() > deadlineMs)
        throw new Error(
          `the end of the master's log did not arrive: ${this.problem ?? 'the master does not send it'}`
        )
      await pause(clock, 5)
    }
    const copy = this.copy!
    await this.stop()
    if (rewindPosition(this.#broker.store) < position)
      throw new Error('a topic was recreated just now, and must be copied again: try again')
    return copy
  }

  /** Whether everything is copied and the log reaches at least `position`. */
  async #endsAt(position: number): Promise<boolean> {
    const { copy } = this
    if (copy === null || this.#link === null || copy.position < position) return false
    return this.#link.endsAt(copy.position).catch(() => false)
  }

  async #run(): Promise<void> {
    const { logger, platform } = this.#broker
    while (!this.#isStopped) {
      try {
        await this.#session()
      } catch (error) {
        if (error instanceof RewindSignal) {
          this.#link?.close()
          this.copy = null
          continue
        }
        const problem = reasonOf(error)
        this.#rejectWaiters(`the copy is interrupted: ${problem}`)
        if (!this.#isStopped && problem !== this.problem)
          logger.warn('LMQ8001: Could not replicate the RocketMQ master; retrying', {
            master: this.#masters.current.address,
            reason: problem
          })
        this.problem = problem
      }
      this.#link?.close()
      if (!this.#isStopped) await pause(platform.clock, RETRY_MS)
    }
    this.#rejectWaiters('the copy has stopped')
  }

  #rejectWaiters(reason: string): void {
    for (const waiter of this.#waiters) waiter.reject(new Error(reason))
    this.#waiters.clear()
  }

  async #session(): Promise<void> {
    const { store, config, platform, logger } = this.#broker
    const { clock } = platform
    const master = await this.#masters.find()
    const { broker, settings } = master
    const term = this.#term
    // Writes of an earlier session may still be pending.
    await term.barrier(CLUSTER)
    const log = await broker.log()
    const copiedTo = await this.#begin(log)
    await updateHasPolicies(term, store, settings)
    await copyUsers(this.#broker, broker, settings)
    const pops = hasTimers(settings) ? (POPS_FROM.get(store) ?? 0) : Number.POSITIVE_INFINITY
    const earliest = Math.min(TALLIED.get(store)?.halvesFrom ?? 0, rewindPosition(store), pops)
    const link = await this.#open(
      master,
      Math.min(copiedTo, Math.max(earliest, log.start)),
      copiedTo
    )
    this.#link = link
    const copy = new MasterLogCopy({
      store,
      clock,
      logger,
      master: broker,
      term,
      segmentBytes: config.settings.segmentBytes,
      position: link.start,
      copiedTo,
      isLedger: master.member !== null
    })
    this.copy = copy
    logger.info('Copying a RocketMQ master', { master: broker.address, from: link.start })
    this.problem = null
    this.hasCaughtUp = false
    link.wake()
    let settingsMs = Number.NEGATIVE_INFINITY
    while (!this.#isStopped) {
      if (clock.monotonicMs() - settingsMs >= SETTINGS_MS) {
        await copy.copySettings()
        await copy.pending.settle(copy.position)
        if (hasTimers(settings)) await copy.copyPopProgress()
        settingsMs = clock.monotonicMs()
      }
      await this.#copyNext(link, copy)
      const waiters = [...this.#waiters].filter(({ end }) => end <= copy.position)
      const isDue = waiters.length > 0 || (!this.hasCaughtUp && copy.position >= log.end)
      if (!isDue || copy.position < copiedTo) continue
      await this.#align(master, copy)
      this.hasCaughtUp = true
      for (const waiter of waiters) {
        this.#waiters.delete(waiter)
        waiter.resolve(copy)
      }
    }
  }

  /** Copies the next bytes of the log, within the rate limit. */
  async #copyNext(link: LogLink, copy: MasterLogCopy): Promise<void> {
    const { store, platform } = this.#broker
    const { clock } = platform
    const bytesPerSecond = (this.isUrgent ? 0 : this.rateLimit * MIB) || Number.POSITIVE_INFINITY
    const bytesMax = Math.ceil(bytesPerSecond / RATE_STEPS_PER_SECOND)
    let bytes = await link.read(bytesMax)
    const startMs = clock.monotonicMs()
    let count = 0
    for (;;) {
      this.receivedMs = clock.wallMs()
      if (link.term > (COPIED_TERM.get(store) ?? 0))
        await this.#term.execute(COPIED_TERM.put(link.term), CLUSTER)
      await copy.copy(bytes, link.waitingBytes)
      count += bytes.length
      const isLate = clock.monotonicMs() - startMs >= COMMIT_MS
      if (link.waitingBytes === 0 || count >= bytesMax || isLate) break
      // Lets the entries so far, and heartbeats, go out to the followers.
      await endOfTick(clock)
      bytes = await link.read(bytesMax - count)
    }
    await copy.commit()
    if (count > 0) link.report(copy.position)
    const aheadMs = startMs + (1000 * count) / bytesPerSecond - clock.monotonicMs()
    if (aheadMs >= 1) await pause(clock, aheadMs)
  }

  /** Copies what the master's log does not show. */
  async #align({ broker, settings }: Master, copy: MasterLogCopy): Promise<void> {
    await broker.awaitDispatched(copy.position, this.#broker.platform.clock)
    const snapshot = await queuedSnapshot(broker, this.#broker, settings)
    await copy.align(snapshot, false)
    await copyUsers(this.#broker, broker, settings)
  }

  /** Follows the log from `position` on. */
  #open(
    { broker, settings, member }: Master,
    position: number,
    copiedTo: number
  ): LogLink | Promise<LogLink> {
    const { platform, store } = this.#broker
    const { clock, network } = platform
    const copied = { position: copiedTo, term: COPIED_TERM.get(store) ?? 0 }
    if (member !== null) return LedgerLink.open({ clock, broker, member, position, copied })
    const port = Number(settings.get('haListenPort'))
    const options = { clock, network, host: broker.host, port, position }
    if (!hasController(settings)) return new HaLink({ ...options, isLearner: false })
    return ReplicaLink.open({
      ...options,
      broker,
      copied,
      slaves: this.#masters.brokers.length - 1,
      replicas: () => readReplicas(settings, address => this.#masters.at(address)),
      isFenced: () => this.isFenced
    })
  }

  /** Returns the position in the master's log at which the copy continues. */
  async #begin(log: { start: number; end: number }): Promise<number> {
    const { store } = this.#broker
    const position = COPIED_TO.get(store)
    if (position === null) {
      if (store.queues.topics().length > 0)
        throw new Error(`this group has messages of its own: ${START_OVER}`)
      const start = Math.max(0, log.start)
      await this.#term.execute(COPIED_TO.put(start), CLUSTER)
      return start
    }
    if (position < log.start)
      throw new Error(
        `the master has deleted its log before ${log.start}, and the copy ends at ${position}: ${START_OVER}`
      )
    if (position > log.end)
      throw new Error(
        `the master's log ends at ${log.end}, before the copy's end at ${position}: ${START_OVER}`
      )
    return position
  }
}

export function hasTimers(settings: ReadonlyMap<string, string>): boolean {
  return settings.get('timerWheelEnable') === 'true'
}
