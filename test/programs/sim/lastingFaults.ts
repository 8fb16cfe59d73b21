import { Admin, Producer, PushConsumer } from '../../../src/client/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { Faults } from './faults.ts'
import type { SimGroup } from './group.ts'
import type { Machine, SimProcess } from './machine.ts'
import { UNLIMITED } from './network.ts'
import type { FaultKind } from './plan.ts'
import { SURROUNDING_SEEDS_FROM } from './plan.ts'
import { withRetries } from './retry.ts'
import {
  deliveryBoundMs,
  describeSpeed,
  drawSpeeds,
  type ExternalFault,
  electionsMax,
  FULL_SPEED,
  isPhaseOver,
  LARGE_ENTRY_BYTES,
  MTU_BYTES,
  OUTSIDER_FAULTS,
  type Speed,
  sendBoundMs,
  slowest,
  slownessOf
} from './speeds.ts'

const TOPIC = 'SimLasting'
/** Share of runs whose faults are frozen, with all clients. The others get new faults at their end. */
const FROZEN_SHARE = 0.25
/**
 * With these faults, two of the first three members need not be a majority that can store.
 * `rotAtStart` damages an entry unnoticed, of which only the outsider may have a copy.
 */
const NEVER_FROZEN: readonly FaultKind[] = [
  'members',
  'wipe',
  'smallDisk',
  'foreignFile',
  'rotAtStart'
]
/** Time for the majority to repair its logs, and for the clients to start at full speed. */
const INTACT_MS = 20_000
const START_MS = 90_000
const CHECK_MS = 100
const RETRY_MS = 100
const SENDS_IN_FLIGHT = 2
const LARGE_BYTES_MAX = 200_000
/** Upper bound of what the other clients of a run have in flight. */
const WORKLOAD_BYTES = 2_000_000
/** TCP opens its window as far as a link needs. */
const WINDOW_BYTES = 4_194_304
/** A thin link delivers a frame in pieces of this duration. */
const PIECE_MS = 25
/** Mean delay of a packet, relative to its link's `latencyMs`. */
const MEAN_JITTER = 1.4
/** Above those that the operator sets. */
const PREFERRED_PRIORITY = 5

/**
 * Checks liveness under lasting faults: a majority works, however slowly, and the faults of one
 * other member stay. Each send must be acknowledged and delivered within a bound, with few elections.
 */
export class LastingFaults {
  /** Kinds of faults in this run. */
  readonly counts = new Map<string, number>()
  /** Whether the run's faults are to be frozen before they are healed. */
  readonly freezes: boolean
  readonly #group: SimGroup
  readonly #faults: Faults
  readonly #random: SeededRandom
  readonly #process: SimProcess
  /** Messages that are not acknowledged yet, or not delivered yet, with their deadlines. */
  readonly #unacknowledged = new Map<string, number>()
  readonly #undelivered = new Map<string, number>()
  readonly #delivered = new Set<string>()
  #description = 'before the members are slowed down'

  constructor(group: SimGroup, faults: Faults, random: SeededRandom, process: SimProcess) {
    this.#group = group
    this.#faults = faults
    this.#random = random
    this.#process = process
    const mayFreeze = !NEVER_FROZEN.some(kind => group.plan.faults.has(kind))
    this.freezes = random.chance(FROZEN_SHARE) && mayFreeze
  }

  get hasRun(): boolean {
    return this.counts.size > 0
  }

  /** Keeps the current faults of one member. Does nothing if the others need it for a repair. */
  async runFrozen(): Promise<void> {
    const { brokers, running, scheduler } = this.#group
    const down = brokers.find(machine => machine.process === null)
    const outsider = down ?? this.#pickOutsider(brokers)
    this.#faults.freeze(outsider)
    const isIntact = (machine: Machine): boolean =>
      machine === outsider || running.get(machine)?.store.raft.status().trouble === null
    for (const untilMs = scheduler.nowMs + INTACT_MS; !brokers.every(isIntact); ) {
      if (scheduler.nowMs > untilMs) return
      await scheduler.delay(CHECK_MS)
    }
    await this.#run('frozen', brokers, outsider)
  }

  /** Injects lasting faults into a healthy group. */
  async runHealed(): Promise<void> {
    const { brokers, running } = this.#group
    const { members } = running.get(this.#group.leader()!)!.store.raft.status()
    const voters = brokers.filter(({ name }) =>
      members.some(({ id, role }) => id === name && role === 'voter')
    )
    await this.#run('healed', voters, voters.length < 3 ? null : this.#pickOutsider(voters))
  }

  #pickOutsider(voters: readonly Machine[]): Machine {
    const other = this.#random.pick(voters)
    return this.#random.chance(0.6) ? (this.#group.leader() ?? other) : other
  }

  async #run(
    from: 'frozen' | 'healed',
    voters: readonly Machine[],
    outsider: Machine | null
  ): Promise<void> {
    const { log, plan, scheduler } = this.#group
    const random = this.#random
    const speeds = drawSpeeds(random, voters)
    const fault = outsider === null ? 'none' : random.pick(OUTSIDER_FAULTS)
    const speed = slowest([...speeds.values()])
    // A message of 4 MB does not fit into these segments, so the links are scaled down with it,
    // unless the other clients need them.
    const largeBytes = Math.min(LARGE_BYTES_MAX, 0.75 * plan.segmentBytes)
    const scale = from === 'frozen' ? 1 : largeBytes / LARGE_ENTRY_BYTES
    const waitingBytes = from === 'frozen' ? WORKLOAD_BYTES : SENDS_IN_FLIGHT * LARGE_ENTRY_BYTES
    const sendMs = sendBoundMs(speed, waitingBytes)
    const clients = await this.#inTime('its clients start', this.#startClients(sendMs / 3))
    if (fault === 'mtu') await this.#prefer(outsider!)
    const parts = [...speeds].map(([{ name }, own]) => `${name} ${describeSpeed(own)}`)
    this.#description = `${from}; ${parts.join('; ')}; outside ${outsider?.name} (${fault})`
    log.add('FAULT', 'faults', `lasting: ${this.#description}`)
    this.#slowDown(speeds, scale)
    // Only the other clients fill many segments. Earlier seeds keep their meaning.
    for (const machine of voters)
      machine.rollsQuickly = from === 'frozen' && plan.seed >= SURROUNDING_SEEDS_FROM
    const startedMs = scheduler.nowMs
    const faultMs = startedMs + (random.chance(0.5) ? 0 : random.between(0, 5_000))
    scheduler.after(faultMs - startedMs, null, 'sim', () => {
      if (outsider !== null) this.#inject(outsider, fault, voters)
    })
    const firstTerm = this.#highestTerm()
    let term = firstTerm
    let stableSinceMs = faultMs
    let succeeded = 0
    let sent = 0
    let nextSendMs = startedMs
    const send = async (name: string, bytes: number): Promise<void> => {
      const isCounted = scheduler.nowMs >= faultMs
      this.#unacknowledged.set(name, scheduler.nowMs + sendMs)
      await clients.send(name, bytes)
      this.#unacknowledged.delete(name)
      this.#undelivered.set(name, scheduler.nowMs + deliveryBoundMs(speed, waitingBytes))
      if (isCounted) succeeded += 1
    }
    const largeShare = speed.bytesPerMs < FULL_SPEED.bytesPerMs ? 0.4 : 0.05
    for (let isOver = false; !isOver || this.#unacknowledged.size + this.#undelivered.size > 0; ) {
      const { nowMs } = scheduler
      if (!isOver && nowMs >= nextSendMs && this.#unacknowledged.size < SENDS_IN_FLIGHT) {
        const large = random.between(0.5, 1) * largeBytes
        void send(`m${sent++}`, random.chance(largeShare) ? large : random.pick([20, MTU_BYTES]))
        nextSendMs = nowMs + random.skewed(100, 2_000)
      }
      await scheduler.delay(CHECK_MS)
      this.#checkDeadlines()
      if (this.#highestTerm() > term) {
        term = this.#highestTerm()
        stableSinceMs = Math.max(faultMs, nowMs)
      }
      if (term - firstTerm > electionsMax(nowMs - startedMs))
        this.#fail(
          'too many elections',
          `${term - firstTerm} in ${Math.round(nowMs - startedMs)} ms`
        )
      isOver ||= isPhaseOver(succeeded, term - firstTerm, nowMs - stableSinceMs, nowMs - startedMs)
    }
    for (const kind of [from, fault, ...slownessOf(speed)]) this.counts.set(`lasting ${kind}`, 1)
    this.#restore(voters)
    log.add('CALM', 'faults', 'the lasting faults are over')
    await this.#inTime('its clients close', clients.close())
  }

  /** Starts a producer, and a consumer with default settings; resolves when a message has passed. */
  async #startClients(
    sendTimeoutMs: number
  ): Promise<{ send(name: string, bytes: number): Promise<unknown>; close(): Promise<unknown> }> {
    const { nameServerAddresses: nameServers, log, scheduler } = this.#group
    const options = { nameServers, platform: this.#process.platform, producerGroup: 'sim_lasting' }
    const retried = <T>(run: () => Promise<T>): Promise<T> =>
      withRetries(this.#process, RETRY_MS, run, error =>
        log.add('client', 'lasting', error.message)
      )
    const admin = new Admin(options)
    const producer = new Producer({
      ...options,
      sendTimeoutMs: Math.ceil(sendTimeoutMs),
      retryWithinMs: Math.ceil(sendTimeoutMs),
      compressFromBytes: Number.POSITIVE_INFINITY
    })
    const consumer = new PushConsumer({
      ...options,
      group: 'sim_lasting',
      consumeFrom: 'first',
      listener: messages => {
        for (const { body } of messages) this.#delivered.add(body.toString().trimEnd())
        return 'done'
      }
    })
    consumer.subscribe(TOPIC)
    const send = (name: string, bytes: number): Promise<unknown> =>
      retried(() => producer.send({ topic: TOPIC, body: name.padEnd(bytes) }))
    await retried(() => this.#group.createTopic(admin, TOPIC, { queues: 1 }))
    await retried(() => producer.start())
    await send('first', 0)
    await retried(() => consumer.start())
    while (!this.#delivered.has('first')) await scheduler.delay(CHECK_MS)
    return { send, close: () => Promise.all([admin.close(), producer.close(), consumer.close()]) }
  }

  /** Makes the member the preferred leader, if the leader accepts that now. */
  async #prefer({ name: id }: Machine): Promise<void> {
    const leader = this.#group.leader()
    if (leader === null) return
    const { raft } = this.#group.running.get(leader)!.store
    const change = { op: 'update', id, raftAddress: null, priority: PREFERRED_PRIORITY } as const
    // The promise of a process that exits meanwhile never settles.
    await Promise.race([raft.changeMembership(change), this.#group.scheduler.delay(INTACT_MS)])
  }

  #slowDown(speeds: ReadonlyMap<Machine, Speed>, scale: number): void {
    const { network, scheduler } = this.#group
    for (const [machine, own] of speeds) {
      if (own.syncMs > FULL_SPEED.syncMs) machine.lastingSyncMs = own.syncMs
      for (const [peer, other] of speeds) {
        if (peer === machine) continue
        const { delayMs, bytesPerMs } = slowest([own, other])
        const link = network.link(machine.ip, peer.ip)
        link.windowBytes = WINDOW_BYTES
        link.latencyMs = Math.max(link.latencyMs, delayMs / MEAN_JITTER)
        if (bytesPerMs === FULL_SPEED.bytesPerMs) continue
        link.bytesPerMs = bytesPerMs * scale
        link.packetBytes = Math.min(link.packetBytes, Math.ceil(link.bytesPerMs * PIECE_MS))
      }
      const stall = (): void => {
        if (this.hasRun) return
        if (machine.process !== null) scheduler.stall(machine.process, own.stallMs)
        scheduler.after(
          own.stallMs + own.runMs * this.#random.between(0.8, 1.2),
          null,
          'sim',
          stall
        )
      }
      if (own.stallMs > 0) scheduler.after(this.#random.between(0, own.runMs), null, 'sim', stall)
    }
  }

  #inject(outsider: Machine, fault: ExternalFault, voters: readonly Machine[]): void {
    const { network, heldOff, log } = this.#group
    log.add('FAULT', 'faults', `lasting: ${outsider.name} ${fault}`)
    const others = voters.filter(machine => machine !== outsider)
    for (const { ip } of fault === 'halfConnected' ? [this.#random.pick(others)] : others) {
      const isBothWays = fault === 'isolated' || fault === 'halfConnected'
      if (isBothWays || fault === 'deaf') network.block(ip, outsider.ip)
      if (isBothWays || fault === 'mute') network.block(outsider.ip, ip)
      if (fault === 'mtu') network.link(outsider.ip, ip).mtuBytes = MTU_BYTES
    }
    if (fault === 'hungDisk') outsider.hangSyncs()
    if (fault !== 'dead') return
    heldOff.add(outsider)
    if (outsider.process !== null) this.#group.kill(outsider)
  }

  #restore(voters: readonly Machine[]): void {
    const { network } = this.#group
    for (const machine of voters) {
      machine.lastingSyncMs = null
      machine.resumeSyncs()
      for (const { ip } of voters) Object.assign(network.link(machine.ip, ip), UNLIMITED)
    }
    network.retransmit()
    this.#faults.heal()
  }

  #highestTerm(): number {
    return Math.max(0, ...[...this.#group.running.values()].map(({ store }) => store.raft.term))
  }

  #checkDeadlines(): void {
    const { nowMs } = this.#group.scheduler
    for (const [name, untilMs] of this.#unacknowledged)
      if (nowMs > untilMs) this.#fail('no acknowledgement', `message ${name}`)
    for (const [name, untilMs] of this.#undelivered) {
      if (this.#delivered.has(name)) this.#undelivered.delete(name)
      else if (nowMs > untilMs) this.#fail('no delivery', `message ${name}`)
    }
  }

  async #inTime<T>(what: string, run: Promise<T>): Promise<T> {
    const late = this.#group.scheduler.delay(START_MS)
    return Promise.race([run, late.then(() => this.#fail('no progress', `until ${what}`))])
  }

  #fail(what: string, detail: string): never {
    throw new Error(`${what} under lasting faults: ${detail}: ${this.#description}`)
  }
}
