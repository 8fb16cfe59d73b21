/**
 * Topics with every kind of debt, on disks that turn over several times. The model and the cluster
 * simulation share it. See docs/internals/durability.md, "Owed messages stay".
 */
import type { Broker } from '../../../../src/broker/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import {
  DISK_BYTES,
  type Host,
  mqadmin,
  NEW_TERM_MS,
  PAUSE_FROM,
  QUEUES
} from '../availability/host.ts'
import { CLUSTER } from '../cluster.ts'
import type { Machine } from '../machine.ts'
import { compareKept, movedPaths } from '../movedFiles.ts'
import { CALM_MS, Waits } from '../waits.ts'
import { Clients, leadingStore } from './clients.ts'
import { type Circumstances, HOUR_MS, Ledger, type TopicRules } from './ledger.ts'

export interface Disturber {
  /** Returns the time of day, which includes all skips, ms. */
  nowMs(): number
  /** Injects faults for a while. Resolves when all members are healthy again. */
  disturb(): Promise<void>
  /** Advances the wall clocks, and the log time unless the leader changes meanwhile. */
  skipTime(ms: number): Promise<void>
}

/** Its group keeps up. */
const LOUD = { topic: 'Clicks', reserveHours: null, group: 'analytics' }
/** Its messages are small, and its group is stopped for most of the time. */
const QUIET = { topic: 'Payments', reserveHours: null, group: 'billing' }
const UNREAD = { topic: 'Audit', reserveHours: null, group: null }
const SHORT = { topic: 'Metrics', reserveHours: 1, group: 'dashboards' }
const LONG = { topic: 'Contracts', reserveHours: 720, group: null }
/** Its group never returns. */
const ABANDONED = { topic: 'Exports', reserveHours: null, group: 'legacy' }
/** Its backlog grows until its sends are rejected. */
const FLOODED = { topic: 'Jobs', reserveHours: null, group: 'workers' }
const TOPICS: readonly TopicRules[] = [LOUD, QUIET, UNREAD, SHORT, LONG, ABANDONED, FLOODED]

type Mix = readonly (readonly [weight: number, rules: TopicRules])[]

const SMALL_BYTES = [100, 1_500] as const
const LARGE_BYTES = [10_000, 31_000] as const
/** Time in which the size of the disks is sent, ms. */
const TURN_MS = 15_000
const OBSERVE_MS = 250
const CONSUME_MS = 700
const RETRY_MS = 200
/** Retention starts at 85 % of a disk, and may have freed some of it before an observation. */
const SHORT_FROM = 0.8
/** Sends may be rejected from this fraction of a disk. */
const REJECTED_FROM = 0.9
/** Without faults, retention frees a disk within this time, ms. */
const RETENTION_MS = 10_000
/** Topics expire, and the absence of groups is recorded, once in this time, ms. */
const REVIEW_MS = 65_000

export class Backlogs {
  /** Acknowledged bytes, in sizes of the disks. */
  wraps = 0
  readonly #host: Host
  readonly #disturber: Disturber
  readonly #random: SeededRandom
  readonly #ledger: Ledger
  readonly #clients: Clients
  readonly #wait: Waits
  readonly #unreadWeight: number
  /** The last times of a nearly full disk, of an observation and of a fault, without skips. */
  readonly #lastMs = { short: -Infinity, observed: 0, disturbed: -Infinity }
  #isRejected = false

  /** `host` must have one broker group. */
  constructor(host: Host, disturber: Disturber, random: SeededRandom) {
    const { nowMs } = disturber
    const ledger = new Ledger(TOPICS, nowMs, what => host.availability.count(what))
    this.#host = host
    this.#disturber = disturber
    this.#random = random
    this.#ledger = ledger
    this.#clients = new Clients(host, { ledger, nowMs, circumstances: () => this.#circumstances() })
    this.#wait = new Waits(host.scheduler)
    this.#unreadWeight = random.pick([3, 15, 40])
  }

  /** Creates the topics, and lets each group commit once. */
  async start(): Promise<void> {
    const host = this.#host
    for (const cause of ['smallDisk', 'backlog', 'shortRetention'] as const)
      host.availability.begin(cause)
    for (const { topic, reserveHours } of TOPICS) {
      const attributes = reserveHours === null ? '' : ` -a +reserve.time=${reserveHours}`
      const line = `updateTopic -c ${CLUSTER} -t ${topic} -r ${QUEUES} -w ${QUEUES}${attributes}`
      await mqadmin(host, line)
    }
    await this.#clients.start()
    for (const rules of TOPICS) if (rules.group !== null) await this.#visit(rules, 0)
    if (this.#random.chance(0.2)) {
      await mqadmin(host, `protectBacklog -g ${ABANDONED.group}`)
      this.#ledger.decided(ABANDONED.topic, 'protected')
    }
    void this.#watch().catch(error => host.fail(error))
  }

  /** Sends to all topics but the flooded one, until `wraps` has reached this number. */
  untilWraps(wraps: number): Promise<void> {
    return this.#flow(this.#usualMix(), () => this.wraps >= wraps)
  }

  /** Runs faults, lets days pass, floods a topic, and at last reads and expires everything. */
  async finish(): Promise<void> {
    await this.untilWraps(1.2)
    const untilWraps = this.wraps + 0.6
    await this.#underFaults(this.#usualMix(), () => this.wraps >= untilWraps)
    await this.#visit(QUIET, this.#random.below(40))
    await this.#expireShortTopic()
    await this.untilWraps(this.wraps + 0.3)
    await this.#skip(80)
    for (const rules of [QUIET, FLOODED, LOUD]) await this.#visit(rules, 0)
    await this.#host.scheduler.delay(REVIEW_MS)
    await this.#flood()
    await compareKept(this.#host.scheduler, this.#host.running())
    await this.#wait.within(2 * CALM_MS, 'all messages are read', this.#readAll())
    await this.#expireAll()
  }

  /** The debts that only grow get a fixed part of the disks, however long a run is. */
  #usualMix(): Mix {
    const weight = this.wraps < 2.5 ? 1 : 0
    return [
      [60, LOUD],
      [25, QUIET],
      [this.#unreadWeight, UNREAD],
      [4 * weight, SHORT],
      [8, LONG],
      [6 * weight, ABANDONED]
    ]
  }

  async #expireShortTopic(): Promise<void> {
    await this.#skip(2)
    await this.#host.scheduler.delay(REVIEW_MS)
    const isGone = (): boolean => this.#ledger.entriesOf(SHORT.topic).length === 0
    await this.#wait.until(`rule 1: the messages of ${SHORT.topic} expire`, isGone)
  }

  /** Lets one backlog grow until it is rejected, while the other topics go on, and then ends it. */
  async #flood(): Promise<void> {
    const others: Mix = [
      [25, LOUD],
      [10, QUIET],
      [this.#unreadWeight / 2, UNREAD]
    ]
    const mix: Mix = [[70, FLOODED], ...others]
    const fromWraps = this.wraps
    const faultsFrom = fromWraps + this.#random.between(0.5, 1.2)
    await this.#flow(mix, () => this.#isRejected || this.wraps >= faultsFrom)
    await this.#underFaults(mix, () => this.#isRejected)
    const untilWraps = this.wraps + 0.2
    await this.#flow([[5, FLOODED], ...others], () => this.wraps >= untilWraps)
    if (this.#random.chance(0.5)) await this.#visit(FLOODED, this.#random.int(25, 50))
    else {
      this.#ledger.decided(FLOODED.topic, 'released')
      await mqadmin(this.#host, `releaseBacklog -g ${FLOODED.group} -t ${FLOODED.topic}`)
    }
    await this.#wait.until(`rule 4: ${FLOODED.topic} is accepted again`, async () => {
      await this.#host.scheduler.delay(RETRY_MS)
      return (await this.#clients.send(FLOODED.topic, 0, SMALL_BYTES[0])) === 'stored'
    })
    await this.#flow(others, () => this.wraps >= untilWraps + 0.3)
  }

  async #readAll(): Promise<void> {
    for (const rules of TOPICS) {
      if (rules.group !== null) await this.#visit(rules, Number.POSITIVE_INFINITY)
      else
        for (let queueId = 0; queueId < QUEUES; queueId++)
          await this.#clients.browse(rules.topic, queueId, 0, Number.POSITIVE_INFINITY)
      const unread = this.#ledger.entriesOf(rules.topic).find(each => !each.finishedMs)
      if (rules.group !== null && unread !== undefined)
        throw new Error(`rule 2: ${rules.group} does not receive ${unread.name}`)
    }
  }

  /** Checks that expired messages free their space. */
  async #expireAll(): Promise<void> {
    const host = this.#host
    await this.#skip(LONG.reserveHours + 1)
    const bodies = /m\d+ [a-z]{64}/
    // A member that was removed learns of no decision, although it may still be running.
    const isMember = ([, { store }]: readonly [Machine, Broker]): boolean =>
      leadingStore(host)
        ?.raft.status()
        .members.some(({ id }) => id === store.raft.status().selfId) !== false
    const left = (): string[] =>
      [...host.running()].filter(isMember).flatMap(([{ name, disk }]) =>
        movedPaths(disk)
          .filter(path => bodies.test(disk.contents(path).toString('latin1')))
          .map(path => `${name}:${path}`)
      )
    const isFree = async (): Promise<boolean> => {
      await mqadmin(host, `deleteExpiredCommitLog -c ${CLUSTER}`)
      await host.scheduler.delay(2_000)
      return left().length === 0
    }
    await this.#wait.until('rule 1: expired messages free their space', isFree, () => `${left()}`)
  }

  /** Connects a group, lets it consume up to `limit` messages of each queue, and stops it. */
  async #visit(rules: TopicRules, limit: number): Promise<void> {
    this.#host.log.add('STEP', rules.topic, `its group consumes up to ${limit}`)
    await this.#clients.consume(rules, limit)
    await this.#clients.disconnect(rules)
  }

  async #skip(hours: number): Promise<void> {
    const host = this.#host
    const logMs = async (): Promise<number> => {
      await this.#wait.until('a leader', () => leadingStore(host) !== undefined)
      return leadingStore(host)!.raft.timeMs()
    }
    host.log.add('STEP', 'time', `${hours} hours pass`)
    for (const endMs = (await logMs()) + hours * HOUR_MS; (await logMs()) < endMs; ) {
      await this.#disturber.skipTime(hours * HOUR_MS)
      // An entry passes the new log time on to the next leader.
      while ((await this.#clients.send(LOUD.topic, 0, SMALL_BYTES[0])) !== 'stored')
        await host.scheduler.delay(RETRY_MS)
    }
  }

  async #underFaults(mix: Mix, isDone: () => boolean): Promise<void> {
    const lastMs = this.#lastMs
    lastMs.disturbed = Number.POSITIVE_INFINITY
    const faults = this.#disturber.disturb().then(() => {
      lastMs.disturbed = this.#host.scheduler.nowMs
    })
    await Promise.all([faults, this.#flow(mix, () => isDone() && lastMs.disturbed < Infinity)])
  }

  /** Sends, consumes the loud topic, and reads old messages, until `isDone`. */
  async #flow(mix: Mix, isDone: () => boolean): Promise<void> {
    const { scheduler } = this.#host
    const random = this.#random.fork(`reads ${this.wraps}`)
    const repeat = async (step: () => Promise<void>): Promise<void> => {
      while (!isDone()) await Promise.all([step(), scheduler.delay(CONSUME_MS)])
    }
    const browse = async (): Promise<void> => {
      const { topic } = random.pick(TOPICS)
      const entries = this.#ledger.entriesOf(topic)
      if (entries.length === 0) return
      const { queueId, queueOffset } = random.pick(entries)
      await this.#clients.browse(topic, queueId, queueOffset, random.pick([1, 4]))
    }
    const loops = [
      this.#send(mix, isDone),
      repeat(() => this.#clients.consume(LOUD)),
      repeat(browse)
    ]
    await this.#wait.within(10 * CALM_MS, 'the disks turn over', Promise.all(loops))
  }

  async #send(mix: Mix, isDone: () => boolean): Promise<void> {
    const { scheduler } = this.#host
    const random = this.#random
    while (!isDone()) {
      await this.#untilSpace()
      const rules = random.weighted(mix)
      const [min, max] = rules === QUIET || rules === LONG ? SMALL_BYTES : LARGE_BYTES
      const bytes = random.int(min, max)
      const paused = scheduler.delay((TURN_MS * bytes) / DISK_BYTES)
      const outcome = await this.#clients.send(rules.topic, random.below(QUEUES), bytes)
      if (outcome === 'stored') this.wraps += bytes / DISK_BYTES
      else await scheduler.delay(RETRY_MS)
      this.#isRejected ||= outcome === 'rejected' && rules === FLOODED
      await paused
    }
  }

  /**
   * See `PAUSE_FROM`. Faults may stop retention for as long as they last. Without them, the leader
   * must slow the sender itself.
   */
  async #untilSpace(): Promise<void> {
    const { scheduler } = this.#host
    const mayWait = (): boolean =>
      scheduler.nowMs < this.#lastMs.disturbed + NEW_TERM_MS + RETENTION_MS
    while (this.#usedFraction() >= PAUSE_FROM && mayWait()) await scheduler.delay(RETRY_MS / 4)
    if (this.#usedFraction() >= REJECTED_FROM) await this.#logUsage()
  }

  /** Logs what fills the disks, for the report of a failure that may follow. */
  async #logUsage(): Promise<void> {
    const host = this.#host
    for (const [{ name, disk }, { store }] of host.running()) {
      const { fileBytes, keptBytes } = store.moved
      const { storedBytes, logCapacityBytes, neededBytes } = store.diskUsage
      const sizes = { fileBytes, keptBytes, storedBytes, logCapacityBytes, neededBytes }
      host.log.add('DISK', name, `${disk.usedBytes()} bytes stay used`, sizes)
    }
    const topics =
      (await leadingStore(host)
        ?.retention.topics()
        .catch(() => [])) ?? []
    for (const { topic, expired, idle, departed, owed } of topics)
      host.log.add('DISK', topic, '', { expired, idle, departed, owed })
  }

  /** Returns how full the fullest disk of a running member is. */
  #usedFraction(): number {
    const used = Array.from(this.#host.running(), ([{ disk }]) => disk.usedBytes() / DISK_BYTES)
    const fraction = Math.max(0, ...used)
    if (fraction >= SHORT_FROM) this.#lastMs.short = this.#host.scheduler.nowMs
    return fraction
  }

  #circumstances(): Circumstances {
    const { short, observed, disturbed } = this.#lastMs
    const isCalm = observed > disturbed + RETENTION_MS
    return { isCalm, wasShort: !isCalm || short > observed - RETENTION_MS }
  }

  async #watch(): Promise<void> {
    const host = this.#host
    for (;;) {
      this.#usedFraction()
      const queues = leadingStore(host)?.queues
      if (queues !== undefined) {
        this.#ledger.observe((topic, id) => queues.minOffset(topic, id), this.#circumstances())
        this.#lastMs.observed = host.scheduler.nowMs
      }
      await host.scheduler.delay(OBSERVE_MS)
    }
  }
}
