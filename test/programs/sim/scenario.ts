import type { ReceivedMessage } from '../../../src/client/index.ts'
import { decodeStoredMessage, popRetryTopic } from '../../../src/protocol/index.ts'
import type { Store } from '../../../src/store/index.ts'
import type { QueuePositions } from '../../../src/store/read/queuePositions.ts'
import { type Archived, archived } from './archive.ts'
import { type Copy, copyOf, lostCalls } from './calls.ts'
import {
  checkMessages,
  checkQueues,
  checkRegisters,
  checkTransactions,
  type Losses,
  mayBeLost,
  missingTransactions
} from './clientChecks.ts'
import type { SimCluster } from './cluster.ts'
import type { Faults } from './faults.ts'
import { stateText } from './invariants.ts'
import type { JobClient } from './jobs.ts'
import { KEY_TOPIC, type KeyClients } from './keys.ts'
import type { LastingFaults } from './lastingFaults.ts'
import type { LightQueueWorkload } from './lightMessageQueues.ts'
import type { Machine } from './machine.ts'
import { type FaultKind, TOPIC } from './plan.ts'
import { POP_GROUP, POP_TOPIC, type PopClients } from './pops.ts'
import type { Redundancy } from './redundancy.ts'
import { RESEND_TOPIC, type Resends } from './resends.ts'
import type { Steps } from './steps.ts'
import { TieredChecker } from './tiered.ts'
import { type DelayedMessage, TIMED_TOPIC, type TimedClient } from './timers.ts'
import {
  DELAYED_TOPIC,
  nameOf,
  SHARED_RETRY_TOPIC,
  TRANSACTION_TOPIC,
  type Workload
} from './workload.ts'

const SCHEDULE_TOPIC = 'SCHEDULE_TOPIC_XXXX'
const TIMER_TOPIC = 'rmq_sys_wheel_timer'
const HALF_TOPIC = 'RMQ_SYS_TRANS_HALF_TOPIC'
const OVERTAKING: readonly FaultKind[] = [
  'isolate',
  'split',
  'oneWay',
  'flap',
  'slowLink',
  'stall',
  'stallClient',
  'smallDisk'
]
/** Virtual time for the cluster to start, and for each recovery step after the faults. */
const START_MS = 60_000
const CALM_MS = 90_000
/** Longer than any stall and any request. */
const SETTLE_MS = 15_000
const CHECK_MS = 50
const LATE_MS_MAX = 1_000
/** For two members to become whole, and then to go on without the third; the longest time without an acknowledgement meanwhile. */
const WHOLE_MS = 20_000
const OFFLINE_MS = 5_000
const UNACKNOWLEDGED_MS_MAX = 15_000
/** Longer than two flushes of ASYNC_FLUSH, slow ones too. */
const TOPICS_SYNCED_MS = 2_000

/** Clients that only some runs have. */
interface Others {
  readonly pops: PopClients | null
  readonly steps: Steps | null
  readonly timed: TimedClient | null
  readonly light: LightQueueWorkload | null
  readonly keys: KeyClients | null
  readonly jobs: JobClient | null
  readonly resends: Resends | null
  readonly lasting: LastingFaults | null
  readonly redundancy: Redundancy
}

interface Position {
  readonly queueId: number
  readonly queueOffset: number
}

/** The events of a run, one after the other. */
export class EventSequence {
  duplicates = 0
  trimmed = 0
  /** Messages that were acknowledged, not consumed, and are gone. The operator must know. */
  gone = 0
  readonly #cluster: SimCluster
  readonly #faults: Faults
  readonly #workload: Workload
  /** Other cases that were reached. */
  readonly counts = new Map<string, number>()
  readonly #pops: PopClients | null
  readonly #steps: Steps | null
  readonly #timed: TimedClient | null
  readonly #light: LightQueueWorkload | null
  readonly #keys: KeyClients | null
  readonly #jobs: JobClient | null
  readonly #resends: Resends | null
  readonly #lasting: LastingFaults | null
  readonly #redundancy: Redundancy
  readonly #offline: Machine | null

  /** `aside` is the member that stays down for a while after the faults end. */
  constructor(
    cluster: SimCluster,
    faults: Faults,
    workload: Workload,
    others: Others,
    offline: Machine | null
  ) {
    this.#offline = offline
    this.#cluster = cluster
    this.#faults = faults
    this.#workload = workload
    this.#pops = others.pops
    this.#steps = others.steps
    this.#timed = others.timed
    this.#light = others.light
    this.#keys = others.keys
    this.#jobs = others.jobs
    this.#resends = others.resends
    this.#lasting = others.lasting
    this.#redundancy = others.redundancy
  }

  async tell(): Promise<void> {
    const cluster = this.#cluster
    const workload = this.#workload
    const history = cluster.bucket === null ? null : new TieredChecker(cluster, cluster.bucket)
    cluster.startAll()
    await this.#within(START_MS, 'the cluster comes up', workload.start())
    if (this.#pops !== null) await this.#within(START_MS, 'POP clients start', this.#pops.start())
    if (this.#timed !== null)
      await this.#within(START_MS, 'the client of timed messages starts', this.#timed.start())
    if (this.#keys !== null)
      await this.#within(START_MS, 'clients of keys start', this.#keys.start())
    if (this.#jobs !== null)
      await this.#within(START_MS, 'the job client starts', this.#jobs.start())
    if (this.#resends !== null) {
      await this.#within(START_MS, 'a topic is created', workload.createTopic(RESEND_TOPIC))
      await this.#within(START_MS, 'the resending clients start', this.#resends.start())
    }
    this.#steps?.start()
    this.#light?.start()
    // Topics that a power loss of all takes before they are on any disk would be missed by all clients.
    if (!cluster.plan.syncFlush) await cluster.scheduler.delay(TOPICS_SYNCED_MS)
    this.#faults.start()
    await cluster.scheduler.delay(cluster.plan.faultyMs)
    if (this.#lasting?.freezes === true) await this.#lasting.runFrozen()
    if (this.#offline !== null) await this.#goOnWithout(this.#offline)
    this.#faults.heal()
    cluster.log.add('CALM', 'faults', 'everything is whole from here on')
    await this.#until('a leader', () => cluster.leader() !== null)
    await this.#within(CALM_MS, 'every call ends', workload.finish())
    if (this.#resends !== null)
      await this.#within(CALM_MS, 'every resend ends', this.#resends.finish())
    if (this.#pops !== null)
      await this.#within(CALM_MS, 'every call of POP ends', this.#pops.finish())
    if (this.#timed !== null)
      await this.#within(CALM_MS, 'every call for timed messages ends', this.#timed.finish())
    if (this.#timed !== null) await this.#keepsTime(this.#timed)
    if (this.#steps !== null) await this.#within(CALM_MS, 'every commit ends', this.#steps.finish())
    if (this.#keys !== null)
      await this.#within(CALM_MS, 'every call for keys ends', this.#keys.finish())
    if (this.#jobs !== null)
      await this.#within(CALM_MS, 'every call for jobs ends', this.#jobs.finish())
    await this.#light?.finish()
    if (history !== null) await this.#indexed()
    // A request that timed out at the client may still be in flight through a stalled member.
    if (this.#maySleep()) await cluster.scheduler.delay(SETTLE_MS)
    const losses: Losses = { lossesMs: cluster.checker.lossesMs, mayOvertake: this.#mayOvertake() }
    const lossless = losses.lossesMs.length === 0
    const readable = await this.#within(CALM_MS, 'everything can be read', workload.readAll())
    const trimmed = this.#trimmed(TOPIC, readable).map(({ queueId, queueOffset, body }) => ({
      queueId,
      queueOffset,
      body: nameOf(body)
    }))
    const stored = [...trimmed, ...readable]
    // Tiered storage expires data on its own, also between two reads of a queue.
    if (history !== null)
      stored.sort((a, b) => a.queueId - b.queueId || a.queueOffset - b.queueOffset)
    this.trimmed = trimmed.length
    if (lossless) {
      const missing = (): string[] => workload.undelivered(readable)
      await this.#until(
        'everything is delivered',
        () => missing().length === 0,
        () =>
          `${missing().slice(0, 5).join(', ')} (${missing().length}); ${workload.describeConsumers()}`
      )
      await this.#until('what was sent back is delivered again', () => {
        for (const { body } of this.#trimmed(SHARED_RETRY_TOPIC)) {
          workload.owedAgain.delete(nameOf(body))
        }
        // A full disk rejects what is sent back, and the original may be deleted meanwhile.
        const taken = cluster.archive?.messages.filter(m => m.realTopic === SHARED_RETRY_TOPIC)
        const names = new Set(taken?.map(({ body }) => nameOf(body)))
        for (const { body } of trimmed) if (!names.has(body)) workload.owedAgain.delete(body)
        return workload.owedAgain.size === 0
      })
      await this.#delayed()
      if (this.#pops !== null)
        await this.#within(
          CALM_MS,
          'everything is popped',
          this.#pops.settle(() => this.#gone())
        )
      const goneKeys = () => new Set(this.#trimmed(KEY_TOPIC).map(({ body }) => body.toString()))
      if (this.#keys !== null)
        await this.#within(CALM_MS, 'every key is read', this.#keys.settle(goneKeys))
    }
    await this.#pops?.close()
    await this.#keys?.close()
    if (this.#jobs !== null) await this.#checkJobs(this.#jobs, lossless)
    if (this.#steps !== null)
      await this.#within(CALM_MS, 'the offset can be read', this.#steps.settle())
    if (this.#timed !== null) await this.#timedMessages(this.#timed, lossless)
    await this.#transactions(losses)
    if (this.#resends !== null) await this.#checkResends(this.#resends, losses)
    const findings = checkMessages(workload, stored, trimmed, losses)
    this.duplicates = findings.duplicates
    const found = [
      ...findings.violations,
      ...checkQueues(workload, stored, losses),
      ...checkRegisters(workload, losses)
    ]
    for (const violation of found) cluster.violation(violation)
    if (cluster.plan.faults.has('noNameServer')) await this.#leaveUnlisted()
    await this.#until('all members are equal', () => this.#equal())
    if (lossless) this.gone = workload.unconsumed(trimmed)
    await this.#faults.disks.checker(this.gone)
    await this.#compareUnits()
    if (history !== null) await this.#checkTieredStorage(history)
    await this.#redundancy.restored()
    const lasting = this.#lasting?.hasRun === false ? this.#lasting : null
    if (lasting === null && !this.#redundancy.hasPhase) return
    await this.#within(CALM_MS, 'the clients close', workload.close())
    await this.#until('all members are equal', () => this.#equal())
    await lasting?.runHealed()
    await this.#until('all members are equal after lasting faults', () => this.#equal())
    if (!this.#redundancy.hasPhase) return
    await this.#redundancy.run()
    await this.#until('all members are equal after the last failover', () => this.#equal())
    await this.#compareUnits()
  }

  async #checkJobs(jobs: JobClient, lossless: boolean): Promise<void> {
    if (lossless)
      for (const found of await this.#within(CALM_MS, 'jobs and ticks arrive', jobs.check()))
        this.#cluster.violation(found)
    await this.#within(CALM_MS, 'the recurring job is removed', jobs.close())
  }

  async #checkResends(resends: Resends, losses: Losses): Promise<void> {
    const owed = resends.calls.filter(call => !mayBeLost(call, losses))
    const trimmed = (readable: readonly ReceivedMessage[]): Copy[] =>
      this.#trimmed(RESEND_TOPIC, readable.map(positionOf)).map(copyOf)
    const copies = await this.#within(
      2 * CALM_MS,
      'resends are read',
      resends.copies(owed, trimmed)
    )
    for (const found of lostCalls(owed, copies)) this.#cluster.violation(`lost call: ${found}`)
    const failed = resends.calls.filter(({ position }) => position === null).length
    this.counts.set('resends acknowledged', resends.calls.length - failed)
    this.counts.set('resends failed', failed)
    await this.#within(CALM_MS, 'the resending clients close', resends.close())
  }

  /** Waits until all members have the group's state, and have indexed its tiered storage. */
  async #indexed(): Promise<void> {
    await this.#until('the history is indexed everywhere', () => {
      const stores = this.#memberStores()
      return this.#equal() && stores!.every(({ tiered }) => tiered.unindexedBytes === 0)
    })
  }

  async #checkTieredStorage(history: TieredChecker): Promise<void> {
    await this.#indexed()
    const stores = this.#memberStores()!
    await this.#until('the history has a point', () => stores[0]!.tables.tiered.head?.point != null)
    let failure: unknown = null
    await this.#until(
      'the history can be read',
      async () => {
        try {
          const wrong = await history.finish(stores)
          if (wrong !== null) this.#cluster.violation(wrong)
          return true
        } catch (error) {
          // Damaged files are repaired meanwhile.
          failure = error
          await this.#cluster.scheduler.delay(5_000)
          return false
        }
      },
      () => String(failure)
    )
    const { tables } = stores[0]!
    if (tables.trim.position > tables.keptFrom(0)) this.counts.set('history read', 1)
    if (tables.keptFrom(0) > 0) this.counts.set('history expired', 1)
  }

  /** A leader that reaches no name server hands over to a member that does. */
  async #leaveUnlisted(): Promise<void> {
    const cluster = this.#cluster
    const { network, nameServers } = cluster
    await this.#until('a leader', () => cluster.leader() !== null)
    const lost = cluster.leader()!
    for (const { ip } of nameServers) {
      network.block(lost.ip, ip)
      if (network.isConnected(lost.ip, ip)) network.cut(lost.ip, ip)
    }
    await this.#until(
      'a member that name servers list leads',
      () => (cluster.leader() ?? lost) !== lost
    )
    for (const { ip } of nameServers) network.unblock(lost.ip, ip)
  }

  /**
   * One stays down, and nothing else is wrong any more: two whole members go on, whatever they went through. Those that are not
   * whole may have to wait for what only the third has.
   */
  async #goOnWithout(machine: Machine): Promise<void> {
    const { scheduler, brokers, running, log } = this.#cluster
    this.#faults.heal(machine)
    log.add('CALM', 'faults', `everything but ${machine.name} is whole from here on`)
    const others = brokers.filter(other => other !== machine)
    const areWhole = (): boolean =>
      others.every(other => running.get(other)?.store.raft.status().trouble === null)
    const startedMs = scheduler.nowMs
    while (!areWhole()) {
      if (scheduler.nowMs - startedMs > WHOLE_MS) return
      await scheduler.delay(CHECK_MS)
    }
    const { acknowledged, sends } = this.#workload
    if (!sends) return
    const wholeMs = scheduler.nowMs
    let seen = acknowledged.length
    let seenMs = wholeMs
    while (scheduler.nowMs - wholeMs < OFFLINE_MS || seenMs === wholeMs) {
      await scheduler.delay(CHECK_MS)
      if (!areWhole()) return
      if (acknowledged.length > seen) {
        seen = acknowledged.length
        seenMs = scheduler.nowMs
      }
      if (scheduler.nowMs - seenMs < UNACKNOWLEDGED_MS_MAX) continue
      this.#cluster.violation(
        `nothing is acknowledged for ${UNACKNOWLEDGED_MS_MAX} ms, and all but ${machine.name} are whole`
      )
      return
    }
    this.counts.set('went on without one', 1)
  }

  /**
   * A one-way commit delayed in a partitioned or slow connection may arrive after a later one that
   * took another route, and the protocol allows it to rewind the offset. Acknowledged commits are
   * checked in every run (the register).
   */
  #mayOvertake(): boolean {
    const { faults } = this.#cluster.plan
    return OVERTAKING.some(kind => faults.has(kind)) || this.#lasting?.hasRun === true
  }

  /** Something stood still, or was cut off, for longer than a request waits. */
  #maySleep(): boolean {
    return this.#mayOvertake() || this.#cluster.plan.faults.has('diskStall')
  }

  /** Brokers ask about those without an end; then each is there or not, for good. */
  async #transactions(losses: Losses): Promise<void> {
    const workload = this.#workload
    if (workload.transactions.size === 0) return
    let visible: string[] = []
    await this.#until('committed transactions arrive', async () => {
      visible = await this.#everIn(TRANSACTION_TOPIC, () => workload.readTransactions())
      return (
        losses.lossesMs.length > 0 || missingTransactions(workload, new Set(visible)).length === 0
      )
    })
    const halves = await this.#storedFor(TRANSACTION_TOPIC, HALF_TOPIC)
    for (const found of checkTransactions(workload, visible, halves, losses)) {
      this.#cluster.violation(`transaction ${found}`)
    }
  }

  /**
   * The clocks are correct again, so a message delayed by a few seconds must be delivered on time.
   */
  async #keepsTime(timed: TimedClient): Promise<void> {
    let lateMs = 0
    await this.#until(
      'a message comes at its time',
      async () => {
        lateMs = await timed.lateness()
        return Math.abs(lateMs) <= LATE_MS_MAX
      },
      () => `the last one came ${lateMs} ms late`
    )
  }

  async #timedMessages(timed: TimedClient, lossless: boolean): Promise<void> {
    const waited = await this.#waited(TIMED_TOPIC, TIMER_TOPIC)
    // Some were sent while the clocks were ahead.
    const latestMs = Math.max(0, ...waited.map(({ dueMs }) => dueMs))
    this.#cluster.jump(Math.max(0, latestMs - this.#cluster.clients[0]!.wallMs()))
    let delivered = new Map<string, number[]>()
    const missing = (): string[] => timed.missing(waited, new Set(delivered.keys()))
    await this.#until(
      'timed messages arrive',
      async () => {
        delivered = new Map()
        const readable = await timed.read()
        for (const { body, storeTimestamp } of [
          ...this.#trimmed(TIMED_TOPIC, readable.map(positionOf)),
          ...readable
        ]) {
          const times = delivered.get(body.toString())
          if (times === undefined) delivered.set(body.toString(), [storeTimestamp])
          else times.push(storeTimestamp)
        }
        return !lossless || missing().length === 0
      },
      () => missing().slice(0, 5).join(', ')
    )
    for (const found of timed.check(waited, delivered, lossless)) {
      this.#cluster.violation(`timed message ${found}`)
    }
    this.counts.set('timed delivered', delivered.size)
    this.counts.set('timed recalled', timed.recalled)
    await timed.close()
  }

  /** Each that waited is delivered, exactly once (a repeated send makes it wait twice). */
  async #delayed(): Promise<void> {
    const { delayedAcknowledged } = this.#workload
    if (delayedAcknowledged.length === 0) return
    const waited = await this.#storedFor(DELAYED_TOPIC, SCHEDULE_TOPIC)
    const missing = delayedAcknowledged.filter(body => !waited.has(body))
    if (missing.length > 0) {
      this.#cluster.violation(`${missing.length} delayed messages are lost: ${missing.slice(0, 5)}`)
    }
    let delivered = new Map<string, number>()
    await this.#until('delayed messages arrive', async () => {
      const bodies = await this.#everIn(DELAYED_TOPIC, () => this.#workload.readDelayed())
      delivered = counted(bodies)
      return [...waited].every(([body, count]) => (delivered.get(body) ?? 0) >= count)
    })
    for (const [body, count] of delivered) {
      const expected = waited.get(body) ?? 0
      if (count !== expected) {
        this.#cluster.violation(
          `delayed ${body} waited ${expected} times, was delivered ${count} times`
        )
      }
    }
  }

  /**
   * Returns the messages of a topic that were applied and then trimmed from a member's log, except
   * those that were read: members trim at times of their own, and any of them may have been asked.
   */
  #trimmed(topic: string, readable: readonly Position[] = []): Archived[] {
    const { archive, running } = this.#cluster
    if (archive === null) return []
    const stores = [...running.values()].map(({ store }) => store)
    const minOffset = (queueId: number): number =>
      Math.max(0, ...stores.map(store => store.queues.minOffset(topic, queueId)))
    const wasRead = new Set(readable.map(keyOf))
    return archive.messages.filter(
      m => m.topic === topic && m.queueOffset < minOffset(m.queueId) && !wasRead.has(keyOf(m))
    )
  }

  /** Bodies of what POP clients will not get any more. */
  #gone(): Set<string> {
    const retry = popRetryTopic(POP_TOPIC, POP_GROUP, false)
    const all = [...this.#trimmed(POP_TOPIC), ...this.#trimmed(retry)]
    return new Set(all.map(({ body }) => body.toString()))
  }

  /** Bodies of all that was ever stored in a topic. */
  async #everIn(topic: string, read: () => Promise<ReceivedMessage[]>): Promise<string[]> {
    const readable = await read()
    return [...this.#trimmed(topic, readable.map(positionOf)), ...readable].map(({ body }) =>
      body.toString()
    )
  }

  /** Bodies that lie in one of the broker's own topics on behalf of `topic`, each as often as it was stored. */
  async #storedFor(topic: string, within: string): Promise<Map<string, number>> {
    return counted((await this.#waited(topic, within)).map(({ body }) => body))
  }

  async #waited(topic: string, within: string): Promise<DelayedMessage[]> {
    const { archive } = this.#cluster
    const isMeant = (m: Archived): boolean => m.topic === within && m.realTopic === topic
    if (archive !== null) return archive.messages.filter(isMeant).map(asWaited)
    const { store } = this.#cluster.running.get(this.#cluster.leader()!)!
    const all: DelayedMessage[] = []
    for (const queueId of store.queues.queueIds(within)) {
      for (let i = 0; i < store.queues.count(within, queueId, 0); i++) {
        const at = store.queues.advance(within, queueId, 0, i)
        const unit = await this.#undamaged(() => store.lookups.unit(within, queueId, at))
        const bytes = unit === null ? null : await store.lookups.messageAt(unit.physicalOffset)
        if (bytes === null) continue
        const message = archived(decodeStoredMessage(bytes))
        // Messages that a consumer sent back wait here too.
        if (isMeant(message)) all.push(asWaited(message))
      }
    }
    return all
  }

  #equal(): boolean {
    const { checker } = this.#cluster
    const stores = this.#memberStores()
    if (stores === null) return false
    const statuses = stores.map(store => store.raft.status())
    if (statuses.some(status => status.appliedIndex !== checker.committedCount)) return false
    if (statuses.some(status => status.trouble !== null)) return false
    const [first, ...others] = stores.map(stateText)
    for (const [at, other] of others.entries()) {
      if (other !== first) {
        this.#cluster.violation(
          `the state of ${statuses[0]!.selfId} and ${statuses[at + 1]!.selfId} differs: ${first} against ${other}`
        )
      }
    }
    return true
  }

  /** Returns the stores of all members of the group, or null if one is not up. */
  #memberStores(): Store[] | null {
    const { running, brokers } = this.#cluster
    const leader = this.#cluster.leader()
    if (leader === null) return null
    const { members } = running.get(leader)!.store.raft.status()
    const stores: Store[] = []
    for (const id of new Set(members.map(member => member.id))) {
      const store = running.get(brokers.find(({ name }) => name === id)!)?.store
      if (store === undefined) return null
      stores.push(store)
    }
    return stores
  }

  async #compareUnits(): Promise<void> {
    const stores = this.#memberStores() ?? []
    const first = stores[0]!
    const light = Array.from(first.tables.light.all(), ({ name }) => name)
    for (const topic of [...first.queues.topics(), ...light]) {
      for (const queueId of light.includes(topic) ? [0] : first.queues.queueIds(topic)) {
        // One that got a snapshot begins where its log does.
        // A compacted queue reports 0, also if its first units are trimmed.
        const starts = stores.flatMap(({ queues }) => [
          queues.minOffset(topic, queueId),
          (queues as unknown as QueuePositions).find(topic, queueId)?.minOffset ?? 0
        ])
        const from = Math.max(...starts)
        const lists = await Promise.all(
          stores.map(async store => {
            const count = first.queues.count(topic, queueId, from)
            const all: unknown[] = []
            while (all.length < count) {
              const units = await this.#undamaged(() =>
                store.lookups.units(
                  topic,
                  queueId,
                  store.queues.advance(topic, queueId, from, all.length),
                  count - all.length
                )
              )
              if (units.length === 0) break
              all.push(...units)
            }
            return all.map(unit => JSON.stringify(unit))
          })
        )
        for (const [member, list] of lists.entries()) {
          const at = list.findIndex((unit, i) => unit !== lists[0]![i])
          if (at < 0 && list.length === lists[0]!.length) continue
          this.#cluster.violation(
            `the units of ${topic}/${queueId} are not the same everywhere: at ${at} ${list[at]} on member ${member}, else ${lists[0]![at]}; ${list.length} of ${lists[0]!.length}`
          )
        }
      }
    }
  }

  /** Repeats the read while data on a member's disk is damaged: the member repairs it. */
  async #undamaged<T>(read: () => Promise<T>): Promise<T> {
    let value: { readonly read: T } | null = null
    await this.#until('what was damaged is whole again', async () => {
      value = await read().then(
        found => ({ read: found }),
        () => null
      )
      return value !== null
    })
    return value!.read
  }

  async #until(
    what: string,
    holds: () => boolean | Promise<boolean>,
    lacks: () => string = () => ''
  ): Promise<void> {
    const { scheduler } = this.#cluster
    const deadlineMs = scheduler.nowMs + CALM_MS
    while (!(await holds())) {
      if (scheduler.nowMs > deadlineMs) {
        throw new Error(`in vain for ${CALM_MS} ms: ${what} ${lacks()}`)
      }
      await scheduler.delay(CHECK_MS)
    }
  }

  async #within<T>(ms: number, what: string, run: Promise<T>): Promise<T> {
    const late = new Error(`in vain for ${ms} ms: ${what}`)
    return Promise.race([run, this.#cluster.scheduler.delay(ms).then(() => Promise.reject(late))])
  }
}

function positionOf({ queue: { queueId }, queueOffset }: ReceivedMessage): Position {
  return { queueId, queueOffset }
}

function keyOf({ queueId, queueOffset }: Position): string {
  return `${queueId}@${queueOffset}`
}

function asWaited({ body, dueMs }: Archived): DelayedMessage {
  return { body: body.toString(), dueMs }
}

function counted(bodies: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>()
  for (const body of bodies) counts.set(body, (counts.get(body) ?? 0) + 1)
  return counts
}
