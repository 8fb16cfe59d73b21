import type { ReceivedMessage } from '../../../src/client/index.ts'
import { popRetryTopic } from '../../../src/protocol/index.ts'
import type { Seen } from '../chaos/history.ts'
import { type Copy, copyOf, lostCalls } from './calls.ts'
import {
  checkMessages,
  checkQueues,
  checkRegisters,
  checkRereads,
  checkTransactions,
  type Losses,
  mayBeLost,
  missingTransactions
} from './clientChecks.ts'
import type { Faults } from './faults.ts'
import type { SimGroup } from './group.ts'
import type { History } from './history.ts'
import type { Machine } from './machine.ts'
import { compareKept } from './movedFiles.ts'
import { firstPositionOf, isForcible, TOPIC } from './plan.ts'
import { POP_GROUP, POP_TOPIC } from './pops.ts'
import type { Redundancy } from './redundancy.ts'
import { RESEND_TOPIC, type Resends } from './resends.ts'
import { counted, keyOf, positionOf, Stores } from './stores.ts'
import { TieredChecker } from './tiered.ts'
import { TIMED_TOPIC, type TimedClient } from './timers.ts'
import { CALM_MS, CHECK_MS, Waits } from './waits.ts'
import { DELAYED_TOPIC, nameOf, TRANSACTION_TOPIC, type Workload } from './workload.ts'

const SCHEDULE_TOPIC = 'SCHEDULE_TOPIC_XXXX'
const TIMER_TOPIC = 'rmq_sys_wheel_timer'
const HALF_TOPIC = 'RMQ_SYS_TRANS_HALF_TOPIC'
/** For two members to become whole, and then to go on without the third; the longest time without an acknowledgement meanwhile. */
const WHOLE_MS = 20_000
const OFFLINE_MS = 5_000
const UNACKNOWLEDGED_MS_MAX = 15_000

/** The checks that each broker group must pass after the faults. */
export class GroupChecks {
  duplicates = 0
  /** The senders' messages that retention has removed. */
  trimmed: readonly Seen[] = []
  /** Messages that were acknowledged, not consumed, and are gone. The operator must know. */
  gone = 0
  /** Cases that were reached. */
  readonly counts = new Map<string, number>()
  readonly group: SimGroup
  readonly faults: Faults
  readonly redundancy: Redundancy
  readonly stores: Stores
  readonly #workload: Workload
  readonly #history: History
  readonly #tiered: TieredChecker | null
  readonly #wait: Waits
  #readable: readonly Seen[] = []
  readonly #losses: Losses

  constructor(workload: Workload, history: History, faults: Faults, redundancy: Redundancy) {
    const { group } = history
    this.group = group
    this.faults = faults
    this.redundancy = redundancy
    this.stores = new Stores(group)
    this.#workload = workload
    this.#history = history
    this.#tiered = group.bucket === null ? null : new TieredChecker(group, group.bucket)
    this.#wait = new Waits(group.scheduler, group.name)
    this.#losses = { lossesMs: group.checker.lossesMs, mayOvertake: false }
  }

  /** Whether no fault was allowed to take acknowledged entries. */
  get lossless(): boolean {
    return this.#losses.lossesMs.length === 0
  }

  /** The senders' messages that the groups need not receive. By default there are none. */
  get forciblyDeleted(): readonly Seen[] {
    return isForcible(this.group.plan) ? this.trimmed : []
  }

  /** Reads the senders' messages, and waits until the consumers have all of them. */
  async readMessages(): Promise<void> {
    const [workload, history] = [this.#workload, this.#history]
    const readable = await this.#wait.within(
      CALM_MS,
      'everything can be read',
      workload.readAll(history)
    )
    this.#readable = readable
    this.trimmed = this.stores
      .trimmed(TOPIC, readable)
      .map(({ queueId, queueOffset, body }) => ({ queueId, queueOffset, body: nameOf(body) }))
    if (!this.lossless) return
    this.counts.set('lossless', 1)
    // A member that offers a snapshot trims up to a minute after the others. It may have served
    // the reader messages that retention had already deleted for the consumers.
    // A later trim excuses nothing.
    const expired = new Set(this.stores.forciblyDeleted(TOPIC).map(keyOf))
    const owed = isForcible(this.group.plan) ? [] : this.trimmed
    const missing = (): string[] => {
      this.#readable = readable.filter(m => !expired.has(keyOf(m)) || this.stores.retains(TOPIC, m))
      return workload.undelivered(history, [...owed, ...this.#readable])
    }
    await this.#wait.until(
      'everything is delivered',
      () => missing().length === 0,
      () =>
        `${missing().slice(0, 5).join(', ')} (${missing().length}); ${workload.describeConsumers(history)}`
    )
    const retained = new Set(this.#readable)
    const deleted = readable.filter(message => !retained.has(message))
    if (deleted.length > 0) this.counts.set('trimmed after the read', 1)
    // Those that were not consumed must be reported to the operator, as all trimmed ones.
    this.trimmed = [...this.trimmed, ...deleted]
  }

  /** Compares the clients' history with the result of `readMessages`. */
  checkHistory(mayOvertake: boolean): void {
    const history = this.#history
    const losses = { ...this.#losses, mayOvertake }
    const stored = [...this.trimmed, ...this.#readable]
    // Tiered storage expires data on its own, also between two reads of a queue.
    if (this.#tiered !== null)
      stored.sort((a, b) => a.queueId - b.queueId || a.queueOffset - b.queueOffset)
    const findings = checkMessages(history, stored, this.forciblyDeleted, losses)
    this.duplicates = findings.duplicates
    const found = [
      ...findings.violations,
      ...checkQueues(history, stored, losses),
      ...checkRegisters(history, losses),
      ...checkRereads(history, stored, losses)
    ]
    for (const violation of found) this.group.violation(violation)
  }

  /** Checks that the members agree, have reported their losses, and could lose one of them again. */
  async checkMembers(): Promise<void> {
    if (this.group.plan.faults.has('noNameServer')) await this.#leaveUnlisted()
    await this.stores.untilEqual()
    if (this.lossless) this.gone = this.#workload.unconsumed(this.#history, this.trimmed)
    await this.faults.disks.checker(this.gone)
    await this.stores.compareUnits()
    await this.stores.compareHashes()
    await compareKept(this.group.scheduler, this.group.running)
    await this.#checkTieredStorage()
    await this.redundancy.restored()
  }

  async checkResends(resends: Resends): Promise<void> {
    const losses = this.#losses
    const owed = resends.calls.filter(call => !mayBeLost(call, losses))
    const trimmed = (readable: readonly ReceivedMessage[]): Copy[] =>
      this.stores.trimmed(RESEND_TOPIC, readable.map(positionOf)).map(copyOf)
    const copies = await this.#wait.within(
      2 * CALM_MS,
      'resends are read',
      resends.copies(owed, trimmed)
    )
    for (const found of lostCalls(owed, copies)) this.group.violation(`lost call: ${found}`)
    const failed = resends.calls.filter(({ position }) => position === null).length
    this.counts.set('resends acknowledged', resends.calls.length - failed)
    this.counts.set('resends failed', failed)
    await this.#wait.within(CALM_MS, 'the resending clients close', resends.close())
  }

  /** Waits until all members have the group's state, and have indexed its tiered storage. */
  async indexed(): Promise<void> {
    if (this.#tiered === null) return
    await this.#wait.until('the history is indexed everywhere', () => {
      const stores = this.stores.memberStores()
      return this.stores.equal() && stores!.every(({ tiered }) => tiered.unindexedBytes === 0)
    })
  }

  async #checkTieredStorage(): Promise<void> {
    const history = this.#tiered
    if (history === null) return
    await this.indexed()
    const stores = this.stores.memberStores()!
    await this.#wait.until(
      'the history has a point',
      () => stores[0]!.tables.tiered.head?.point != null
    )
    let failure: unknown = null
    await this.#wait.until(
      'the history can be read',
      async () => {
        try {
          const wrong = await history.finish(stores)
          if (wrong !== null) this.group.violation(wrong)
          return true
        } catch (error) {
          // Damaged files are repaired meanwhile.
          failure = error
          await this.group.scheduler.delay(5_000)
          return false
        }
      },
      () => String(failure)
    )
    const { tables } = stores[0]!
    if (tables.trim.position > tables.keptFrom(0)) this.counts.set('history read', 1)
    if (tables.keptFrom(0) > firstPositionOf(this.group.plan)) this.counts.set('history expired', 1)
  }

  /** A leader that reaches no name server hands over to a member that does. */
  async #leaveUnlisted(): Promise<void> {
    const group = this.group
    const { network, nameServers } = group.cluster
    await this.#wait.until('a leader', () => group.leader() !== null)
    const lost = group.leader()!
    for (const { ip } of nameServers) {
      network.block(lost.ip, ip)
      if (network.isConnected(lost.ip, ip)) network.cut(lost.ip, ip)
    }
    await this.#wait.until(
      'a member that name servers list leads',
      () => (group.leader() ?? lost) !== lost
    )
    for (const { ip } of nameServers) network.unblock(lost.ip, ip)
  }

  /**
   * One stays down, and nothing else is wrong any more: two whole members go on, whatever they went through. Those that are not
   * whole may have to wait for what only the third has.
   */
  async goOnWithout(machine: Machine): Promise<void> {
    const { scheduler, brokers, running, log } = this.group
    this.faults.heal(machine)
    log.add('CALM', 'faults', `everything but ${machine.name} is whole from here on`)
    const others = brokers.filter(other => other !== machine)
    const areWhole = (): boolean =>
      others.every(other => running.get(other)?.store.raft.status().trouble === null)
    const startedMs = scheduler.nowMs
    while (!areWhole()) {
      if (scheduler.nowMs - startedMs > WHOLE_MS) return
      await scheduler.delay(CHECK_MS)
    }
    const { acknowledged, sends } = this.#history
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
      if (this.#needEntryFrom(machine, others)) {
        this.counts.set('only intact copy offline', 1)
        return
      }
      this.group.violation(
        `nothing is acknowledged for ${UNACKNOWLEDGED_MS_MAX} ms, and all but ${machine.name} are whole`
      )
      return
    }
    this.counts.set('went on without one', 1)
  }

  /**
   * Returns whether an entry is damaged on the leader, intact only on `offline`, and the next one
   * that all other `members` need. `trouble` omits such damage if the entry is applied (R-D13).
   */
  #needEntryFrom(offline: Machine, members: readonly Machine[]): boolean {
    const nodes = members.map(member => this.group.running.get(member)!.store.raft)
    const leader = nodes.find(node => node.status().role === 'leader')
    return (leader?.log.lost.faults ?? []).some(
      ({ index }) =>
        this.group.checker.hasOnlyCopy(offline, index) &&
        nodes.every(node => node === leader || node.status().lastIndex === index - 1)
    )
  }

  /** Brokers ask about those without an end; then each is there or not, for good. */
  async checkTransactions(): Promise<void> {
    const losses = this.#losses
    const workload = this.#workload
    if (workload.transactions.size === 0) return
    let visible: string[] = []
    await this.#wait.until('committed transactions arrive', async () => {
      visible = await this.stores.everIn(TRANSACTION_TOPIC, () =>
        workload.readTopic(this.group, TRANSACTION_TOPIC)
      )
      return (
        losses.lossesMs.length > 0 ||
        missingTransactions(workload, this.#history, new Set(visible)).length === 0
      )
    })
    const halves = await this.stores.storedFor(TRANSACTION_TOPIC, HALF_TOPIC)
    for (const found of checkTransactions(workload, this.#history, visible, halves, losses)) {
      this.group.violation(`transaction ${found}`)
    }
  }

  async checkTimed(timed: TimedClient): Promise<void> {
    const { lossless } = this
    const waited = await this.stores.waited(TIMED_TOPIC, TIMER_TOPIC)
    // Some were sent while the clocks were ahead.
    const latestMs = Math.max(0, ...waited.map(({ dueMs }) => dueMs))
    this.group.cluster.jump(Math.max(0, latestMs - this.group.cluster.clients[0]!.wallMs()))
    let delivered = new Map<string, number[]>()
    const missing = (): string[] => timed.missing(waited, new Set(delivered.keys()))
    await this.#wait.until(
      'timed messages arrive',
      async () => {
        delivered = new Map()
        const readable = await timed.read()
        for (const { body, storeTimestamp } of [
          ...this.stores.trimmed(TIMED_TOPIC, readable.map(positionOf)),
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
      this.group.violation(`timed message ${found}`)
    }
    this.counts.set('timed delivered', delivered.size)
    this.counts.set('timed recalled', timed.recalled)
    await timed.close()
  }

  /** Each that waited is delivered, exactly once (a repeated send makes it wait twice). */
  async checkDelayed(): Promise<void> {
    const { delayedAcknowledged } = this.#history
    if (delayedAcknowledged.length === 0) return
    const waited = await this.stores.storedFor(DELAYED_TOPIC, SCHEDULE_TOPIC)
    const missing = delayedAcknowledged.filter(body => !waited.has(body))
    if (missing.length > 0) {
      this.group.violation(`${missing.length} delayed messages are lost: ${missing.slice(0, 5)}`)
    }
    let delivered = new Map<string, number>()
    await this.#wait.until('delayed messages arrive', async () => {
      const bodies = await this.stores.everIn(DELAYED_TOPIC, () =>
        this.#workload.readTopic(this.group, DELAYED_TOPIC)
      )
      delivered = counted(bodies)
      return [...waited].every(([body, count]) => (delivered.get(body) ?? 0) >= count)
    })
    for (const [body, count] of delivered) {
      const expected = waited.get(body) ?? 0
      if (count !== expected) {
        this.group.violation(
          `delayed ${body} waited ${expected} times, was delivered ${count} times`
        )
      }
    }
  }

  /** Bodies of what POP clients will not get any more. */
  trimmedPops(): Set<string> {
    const retry = popRetryTopic(POP_TOPIC, POP_GROUP, false)
    const all = [POP_TOPIC, retry].flatMap(topic => this.stores.forciblyDeleted(topic))
    return new Set(all.map(({ body }) => body.toString()))
  }
}
