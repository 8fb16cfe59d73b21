import type { SimCluster } from './cluster.ts'
import type { SimGroup } from './group.ts'
import type { GroupChecks } from './groupChecks.ts'
import type { JobClient } from './jobs.ts'
import { KEY_TOPIC, type KeyClients } from './keys.ts'
import type { LastingFaults } from './lastingFaults.ts'
import type { LightQueueWorkload } from './lightMessageQueues.ts'
import type { Machine } from './machine.ts'
import type { FaultKind } from './plan.ts'
import type { PopClients } from './pops.ts'
import { RESEND_TOPIC, type Resends } from './resends.ts'
import type { Steps } from './steps.ts'
import type { TimedClient } from './timers.ts'
import { CALM_MS, Waits } from './waits.ts'
import { nameOf, SHARED_RETRY_TOPIC, type Workload } from './workload.ts'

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
/** Virtual time for the cluster to start. */
const START_MS = 60_000
/** Longer than any stall and any request. */
const SETTLE_MS = 15_000
const LATE_MS_MAX = 1_000
/** Longer than two flushes of ASYNC_FLUSH, slow ones too. */
const TOPICS_SYNCED_MS = 2_000

/** Clients that only some runs have. Each uses one group. */
interface Others {
  readonly pops: PopClients | null
  readonly steps: Steps | null
  readonly timed: TimedClient | null
  readonly light: LightQueueWorkload | null
  readonly keys: KeyClients | null
  readonly jobs: JobClient | null
  readonly resends: Resends | null
  readonly lasting: LastingFaults | null
}

/** The events of a run, one after the other. */
export class EventSequence {
  readonly #cluster: SimCluster
  readonly #groups: readonly GroupChecks[]
  readonly #main: GroupChecks
  readonly #workload: Workload
  readonly #wait: Waits
  readonly #pops: PopClients | null
  readonly #steps: Steps | null
  readonly #timed: TimedClient | null
  readonly #light: LightQueueWorkload | null
  readonly #keys: KeyClients | null
  readonly #jobs: JobClient | null
  readonly #resends: Resends | null
  readonly #lasting: LastingFaults | null
  readonly #offline: Machine | null

  /**
   * `main` is the group with the resending clients, the lasting faults and the last failover.
   * `offline` is its member that stays down for a while after the faults end.
   */
  constructor(
    groups: readonly GroupChecks[],
    main: GroupChecks,
    workload: Workload,
    others: Others,
    offline: Machine | null
  ) {
    this.#offline = offline
    this.#cluster = main.group.cluster
    this.#groups = groups
    this.#main = main
    this.#wait = new Waits(this.#cluster.scheduler)
    this.#workload = workload
    this.#pops = others.pops
    this.#steps = others.steps
    this.#timed = others.timed
    this.#light = others.light
    this.#keys = others.keys
    this.#jobs = others.jobs
    this.#resends = others.resends
    this.#lasting = others.lasting
  }

  async tell(): Promise<void> {
    const cluster = this.#cluster
    const workload = this.#workload
    const [groups, main] = [this.#groups, this.#main]
    for (const { group } of groups) group.startAll()
    await this.#wait.within(START_MS, 'the cluster comes up', workload.start())
    if (this.#pops !== null)
      await this.#wait.within(START_MS, 'POP clients start', this.#pops.start())
    if (this.#timed !== null)
      await this.#wait.within(START_MS, 'the client of timed messages starts', this.#timed.start())
    if (this.#keys !== null)
      await this.#wait.within(START_MS, 'clients of keys start', this.#keys.start())
    if (this.#jobs !== null)
      await this.#wait.within(START_MS, 'the job client starts', this.#jobs.start())
    if (this.#resends !== null) {
      await this.#wait.within(
        START_MS,
        'a topic is created',
        workload.createTopic(main.group, RESEND_TOPIC)
      )
      await this.#wait.within(START_MS, 'the resending clients start', this.#resends.start())
    }
    this.#steps?.start()
    this.#light?.start()
    // Topics that a power loss of all takes before they are on any disk would be missed by all clients.
    if (!cluster.plan.syncFlush) await cluster.scheduler.delay(TOPICS_SYNCED_MS)
    for (const { faults } of groups) faults.start()
    await cluster.scheduler.delay(cluster.plan.faultyMs)
    for (const other of groups) if (other !== main) other.faults.heal()
    if (this.#lasting?.freezes === true) await this.#lasting.runFrozen()
    if (this.#offline !== null) await main.goOnWithout(this.#offline)
    main.faults.heal()
    cluster.log.add('CALM', 'faults', 'everything is whole from here on')
    await this.#wait.until('a leader', () => groups.every(({ group }) => group.leader() !== null))
    await this.#wait.within(CALM_MS, 'every call ends', workload.finish())
    if (this.#resends !== null)
      await this.#wait.within(CALM_MS, 'every resend ends', this.#resends.finish())
    if (this.#pops !== null)
      await this.#wait.within(CALM_MS, 'every call of POP ends', this.#pops.finish())
    if (this.#timed !== null)
      await this.#wait.within(CALM_MS, 'every call for timed messages ends', this.#timed.finish())
    if (this.#timed !== null) await this.#keepsTime(this.#timed)
    if (this.#steps !== null)
      await this.#wait.within(CALM_MS, 'every commit ends', this.#steps.finish())
    if (this.#keys !== null)
      await this.#wait.within(CALM_MS, 'every call for keys ends', this.#keys.finish())
    if (this.#jobs !== null)
      await this.#wait.within(CALM_MS, 'every call for jobs ends', this.#jobs.finish())
    await this.#light?.finish()
    await this.#inEachGroup(each => each.indexed())
    // A request that timed out at the client may still be in flight through a stalled member.
    if (this.#maySleep()) await cluster.scheduler.delay(SETTLE_MS)
    await this.#checkClients()
    await this.#inEachGroup(each => each.checkMembers())
    const { stores, redundancy } = main
    const lasting = this.#lasting?.hasRun === false ? this.#lasting : null
    if (lasting === null && !redundancy.hasPhase) return
    await this.#wait.within(CALM_MS, 'the clients close', workload.close())
    // One group must work without the others, whose heartbeats would also be most of the cost.
    for (const { group } of groups.filter(each => each !== main))
      for (const machine of group.brokers) group.kill(machine)
    await stores.untilEqual()
    await lasting?.runHealed()
    await stores.untilEqual('after lasting faults')
    if (!redundancy.hasPhase) return
    await redundancy.run()
    await stores.untilEqual('after the last failover')
    await stores.compareUnits()
  }

  async #checkClients(): Promise<void> {
    const [pops, keys, jobs, timed] = [this.#pops, this.#keys, this.#jobs, this.#timed]
    await this.#inEachGroup(each => each.readMessages())
    if (this.#groups.every(({ lossless }) => lossless)) await this.#redelivered()
    for (const each of this.#groups) if (each.lossless) await each.checkDelayed()
    if (pops !== null && this.#checksOf(pops).lossless) {
      const gone = () => this.#checksOf(pops).trimmedPops()
      await this.#wait.within(CALM_MS, 'everything is popped', pops.settle(gone))
    }
    if (keys !== null && this.#checksOf(keys).lossless) {
      const { stores } = this.#checksOf(keys)
      const gone = () =>
        new Set(stores.forciblyDeleted(KEY_TOPIC).map(({ body }) => body.toString()))
      await this.#wait.within(CALM_MS, 'every key is read', keys.settle(gone))
    }
    await pops?.close()
    await keys?.close()
    if (jobs !== null) await this.#checkJobs(jobs, this.#checksOf(jobs).lossless)
    if (this.#steps !== null)
      await this.#wait.within(CALM_MS, 'the offset can be read', this.#steps.settle())
    if (timed !== null) await this.#checksOf(timed).checkTimed(timed)
    await this.#inEachGroup(each => each.checkTransactions())
    if (this.#resends !== null) await this.#main.checkResends(this.#resends)
    for (const each of this.#groups) each.checkHistory(this.#mayOvertake())
  }

  /** Waits for the messages that were sent back. Any group may have stored the retry. */
  #redelivered(): Promise<void> {
    const { owedAgain } = this.#workload
    return this.#wait.until('what was sent back is delivered again', () => {
      const taken = this.#groups.flatMap(
        ({ group }) => group.archive?.messages.filter(m => m.realTopic === SHARED_RETRY_TOPIC) ?? []
      )
      const names = new Set(taken.map(({ body }) => nameOf(body)))
      for (const { stores, forciblyDeleted } of this.#groups) {
        for (const { body } of stores.forciblyDeleted(SHARED_RETRY_TOPIC))
          owedAgain.delete(nameOf(body))
        // A full disk rejects what is sent back, and the original may be deleted meanwhile.
        for (const { body } of forciblyDeleted) if (!names.has(body)) owedAgain.delete(body)
      }
      return owedAgain.size === 0
    })
  }

  async #inEachGroup(run: (checks: GroupChecks) => Promise<void>): Promise<void> {
    await Promise.all(this.#groups.map(run))
  }

  #checksOf(client: { readonly group: SimGroup }): GroupChecks {
    return this.#groups.find(({ group }) => group === client.group)!
  }

  async #checkJobs(jobs: JobClient, lossless: boolean): Promise<void> {
    if (lossless)
      for (const found of await this.#wait.within(CALM_MS, 'jobs and ticks arrive', jobs.check()))
        this.#cluster.violation(found)
    await this.#wait.within(CALM_MS, 'the recurring job is removed', jobs.close())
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

  /**
   * The clocks are correct again, so a message delayed by a few seconds must be delivered on time.
   */
  async #keepsTime(timed: TimedClient): Promise<void> {
    let lateMs = 0
    await this.#wait.until(
      'a message comes at its time',
      async () => {
        lateMs = await timed.lateness()
        return Math.abs(lateMs) <= LATE_MS_MAX
      },
      () => `the last one came ${lateMs} ms late`
    )
  }
}
