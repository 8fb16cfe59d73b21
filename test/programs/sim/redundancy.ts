import { Admin, Producer } from '../../../src/client/index.ts'
import type { RaftNode } from '../../../src/raft/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { BROKER_PORT } from './cluster.ts'
import type { SimGroup } from './group.ts'
import { type Machine, SHOWN_DISK_BYTES, type SimProcess } from './machine.ts'
import { SURROUNDING_SEEDS_FROM } from './plan.ts'
import { withRetries } from './retry.ts'

const TOPIC = 'SimRedundancy'
const STEP_MS = 120_000
const CHECK_MS = 100
/** As with a dead first DNS server. */
const SLOW_LOOKUP_MS = 5_000
/** A disk holds at least this many segments, so that its watermarks are segments apart. */
const DISK_SEGMENTS = 48
const BODY_BYTES = 15_000
/** Fractions of the disk that are written per second: until it is nearly full, and from then on. */
const FILL_RATE = 0.2
const LOAD_RATE = 0.015
/**
 * How a member returns.
 * - overtaken: the others have trimmed all that it has.
 * - behind: they have trimmed a part of it.
 * - stateless: likewise, and its state database is lost.
 * - wiped: with an empty disk.
 */
const RETURNS = ['overtaken', 'overtaken', 'behind', 'stateless', 'wiped'] as const

/** Checks that the group can lose a member again, not only that it has a leader. */
export class Redundancy {
  readonly counts = new Map<string, number>()
  /** Whether `run` is part of this run. */
  readonly hasPhase: boolean
  readonly #group: SimGroup
  readonly #random: SeededRandom
  readonly #process: SimProcess
  #acknowledged = 0
  /** Time between two sends; null ends them. */
  #pauseMs: number | null = 200

  constructor(group: SimGroup, random: SeededRandom, process: SimProcess) {
    const { seed, faults } = group.plan
    this.#group = group
    this.#random = random
    this.#process = process
    this.hasPhase =
      seed >= SURROUNDING_SEEDS_FROM || faults.has('nearlyFull') || faults.has('slowLookups')
  }

  /** Waits until every member votes, has what was committed, and is reported as up. */
  async restored(): Promise<void> {
    const { checker } = this.#group
    const { committedCount } = checker
    await this.#until('all members are up', () => {
      const members = this.#leader()?.status().members ?? []
      return (
        members.length > 0 &&
        members.every(({ id, role, connected, active, paused, diskFull, catchUp }) => {
          const own = this.#raftOf(this.#machineOf(id))?.status()
          const isUp =
            role === 'voter' && connected && active && !paused && !diskFull && catchUp === null
          return isUp && own?.trouble === null && own.appliedIndex >= committedCount
        })
      )
    })
  }

  /** Lets a member catch up under load if disks are to be nearly full, then stops a minority. */
  async run(): Promise<void> {
    const group = this.#group
    const { plan, network, nameServerAddresses: nameServers } = group
    const options = {
      nameServers,
      platform: this.#process.platform,
      producerGroup: 'sim_redundancy'
    }
    const admin = new Admin(options)
    const producer = new Producer({ ...options, compressFromBytes: Number.POSITIVE_INFINITY })
    const sending = this.#send(admin, producer)
    await this.#sendsSucceed()
    await this.restored()
    const voters = this.#leader()!
      .status()
      .members.map(({ id }) => this.#machineOf(id))
    const returned = this.#random.pick(voters)
    if (plan.faults.has('slowLookups')) network.lookupMs = SLOW_LOOKUP_MS
    if (plan.faults.has('nearlyFull') && voters.length > 2) await this.#returnTo(voters, returned)
    // Every commit now needs each of the remaining members.
    const others = this.#random.shuffled(voters.filter(machine => machine !== returned))
    const stopped = others.slice(0, (voters.length - 1) >> 1)
    for (const machine of stopped) this.#stop(machine)
    await this.#sendsSucceed()
    for (const address of nameServers.split(';')) {
      await this.#until(`${address} lists the leader`, async () => {
        const known = await admin.nameServers.clusters(address).catch(() => null)
        return (
          known?.brokers.get(group.name)?.addresses.get(0) ===
          `${group.leader()?.ip}:${BROKER_PORT}`
        )
      })
    }
    for (const machine of stopped) group.start(machine)
    await this.restored()
    this.#pauseMs = null
    for (const { disk } of voters) disk.capacityBytes = disk.shownBytes = SHOWN_DISK_BYTES
    await sending
    await Promise.all([admin.close(), producer.close()])
    this.counts.set('redundancy proven', 1)
  }

  /** Fills equal disks until the leader trims, and keeps `away` down for a while. */
  async #returnTo(voters: readonly Machine[], away: Machine): Promise<void> {
    const group = this.#group
    const random = this.#random
    const usedBytes = Math.max(...voters.map(({ disk }) => disk.usedBytes()))
    const diskBytes = Math.max(DISK_SEGMENTS * group.plan.segmentBytes, 2 * usedBytes)
    for (const { disk } of voters) disk.capacityBytes = disk.shownBytes = diskBytes
    const trimmedBeyond = (position: number): Promise<void> =>
      this.#until('the leader trims', () => (this.#leader()?.log.startPosition ?? 0) > position)
    const { startPosition } = this.#leader()!.log
    this.#pauseMs = (1000 * BODY_BYTES) / (FILL_RATE * diskBytes)
    await this.#until('the disks fill', () => away.disk.usedBytes() > 0.74 * diskBytes)
    this.#pauseMs = (1000 * BODY_BYTES) / (LOAD_RATE * diskBytes)
    await trimmedBeyond(startPosition)
    await this.restored()
    const how = random.pick(RETURNS)
    const { startPosition: from, committedPosition: to } = this.#leader()!.log
    this.#stop(away)
    await trimmedBeyond(from + (to - from) * (how === 'overtaken' ? 1 : random.between(0, 0.8)))
    if (how === 'stateless' || how === 'wiped') away.state.wipe()
    if (how === 'wiped') {
      group.checker.wiped(away)
      away.disk.wipe()
    }
    group.log.add('FAULT', 'faults', `nearlyFull: ${away.name} returns, ${how}`)
    group.start(away)
    while (random.chance(0.5)) {
      await group.scheduler.delay(random.skewed(20, 3_000))
      if (group.plan.syncFlush && random.chance(0.5)) group.powerLoss(away)
      else group.kill(away)
      group.start(away)
    }
    await this.restored()
    this.counts.set(`nearlyFull ${how}`, 1)
  }

  async #send(admin: Admin, producer: Producer): Promise<void> {
    const { log, scheduler } = this.#group
    const note = (error: Error): void => log.add('client', 'redundancy', error.message)
    const retried = (run: () => Promise<unknown>) => withRetries(this.#process, CHECK_MS, run, note)
    await retried(() => this.#group.createTopic(admin, TOPIC, { queues: 1 }))
    await retried(() => producer.start())
    while (this.#pauseMs !== null) {
      const paused = scheduler.delay(this.#pauseMs)
      await producer
        .send({ topic: TOPIC, body: 'x'.repeat(BODY_BYTES) })
        .then(() => this.#acknowledged++, note)
      await paused
    }
  }

  #sendsSucceed(): Promise<void> {
    // The first may have been committed already.
    const count = this.#acknowledged + 2
    return this.#until('sends succeed', () => this.#acknowledged >= count)
  }

  #stop(machine: Machine): void {
    this.#group.log.add('FAULT', 'faults', `redundancy: ${machine.name} stops`)
    this.#group.heldOff.add(machine)
    this.#group.kill(machine)
  }

  #machineOf(id: string): Machine {
    return this.#group.brokers.find(({ name }) => name === id)!
  }

  #raftOf(machine: Machine | null): Pick<RaftNode, 'status' | 'log'> | undefined {
    return machine === null ? undefined : this.#group.running.get(machine)?.store.raft
  }

  #leader(): Pick<RaftNode, 'status' | 'log'> | undefined {
    return this.#raftOf(this.#group.leader())
  }

  async #until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const { scheduler } = this.#group
    for (const untilMs = scheduler.nowMs + STEP_MS; !(await holds()); ) {
      if (scheduler.nowMs > untilMs) {
        const members = JSON.stringify(this.#leader()?.status().members)
        throw new Error(`no redundancy: in vain for ${STEP_MS} ms: ${what}; ${members}`)
      }
      await scheduler.delay(CHECK_MS)
    }
  }
}
