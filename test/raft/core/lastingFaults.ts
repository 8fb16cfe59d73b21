import type { Configuration, Member } from '../../../src/raft/core/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import {
  describeSpeed,
  drawSpeeds,
  type ExternalFault,
  electionsMax,
  FULL_SPEED,
  isPhaseOver,
  LARGE_ENTRY_BYTES,
  MTU_BYTES,
  OUTSIDER_FAULTS,
  roundMs,
  type Speed,
  sendBoundMs,
  slowest,
  slownessOf
} from '../../programs/sim/speeds.ts'
import type { Cluster } from './cluster.ts'
import type { TestEntry } from './invariants.ts'
import type { TestNode } from './testNode.ts'
import { SCALE, SCALED_FROM_BYTES, TimedCluster, wireBytes } from './timedCluster.ts'

const SENDS_IN_FLIGHT = 2
/** Two refused connections prove that a process is dead. */
const DEATH_CONFIRM_MS = 25

interface Send {
  readonly sizeBytes: number
  readonly startedMs: number
  readonly boundMs: number
  /** Its latest entry; null until a leader accepts it. */
  entry: TestEntry | null
}

/**
 * Chooses intact nodes that are a majority in every configuration that is or may come into effect.
 * Returns null if there are none.
 */
export function chooseMajority(cluster: Cluster, random: SeededRandom): TestNode[] | null {
  const committed = cluster.invariants.committed.findLast(entry => entry.configuration !== null)
  if (committed === undefined) return null
  const configurations = [...cluster.configurations(), ...cluster.configurationsInFlight()].filter(
    ({ version }) => version >= committed.configuration!.version
  )
  const isMajority = (nodes: readonly TestNode[]): boolean =>
    configurations.every(({ members }: Configuration) => {
      const isChosen = ({ uid }: Member): boolean => nodes.some(node => node.uid === uid)
      const inside = members.filter(m => isChosen(m) && m.role === 'voter')
      // The leader may promote a learner that is no slave, just before its fault begins.
      const outside = members.filter(m => !isChosen(m) && (m.role === 'voter' || m.priority >= 0))
      return inside.length > outside.length
    })
  let chosen = [...cluster.nodes.values()].filter(isIntact)
  if (!isMajority(chosen)) return null
  if (random.chance(0.2)) return chosen
  // Faults of the leader and of the preferred leader matter most, so these are left out first.
  const first = random.pick([
    (n: TestNode) => n.core?.role === 'leader',
    (n: TestNode) => n.id === (n.settings.preferredLeaderId ?? n.core?.leaderId),
    () => false
  ])
  for (const node of [...chosen.filter(first), ...random.shuffled(chosen)]) {
    const rest = chosen.filter(other => other !== node)
    if (isMajority(rest)) chosen = rest
  }
  return chosen
}

function isIntact(node: TestNode): boolean {
  const { core } = node
  if (node.recoverNext || node.bad.size > 0 || node.stateLost) return false
  return core === null || (core.role !== 'stopped' && !core.recovering && !core.damaged)
}

/**
 * Checks liveness under lasting faults: a majority works, however slowly, the faults of all other
 * nodes stay, and every send must be committed within a bound, with few elections.
 */
export class LastingFaults {
  readonly #cluster: Cluster
  readonly #random: SeededRandom
  readonly #majority: readonly TestNode[]
  readonly #speeds: ReadonlyMap<TestNode, Speed>
  readonly #faults = new Map<TestNode, ExternalFault>()
  readonly #slowest: Speed
  readonly #timed: TimedCluster
  /** The outsiders' faults begin at this time, so the group may have adapted to its speeds. */
  readonly #faultsFromMs: number
  #sends: Send[] = []
  #nextSendMs = 0
  #succeeded = 0
  #elections = 0
  /** Highest term that is counted or forgiven. */
  #term = 0
  #termSinceMs = 0

  constructor(cluster: Cluster, random: SeededRandom, majority: readonly TestNode[]) {
    this.#cluster = cluster
    this.#random = random
    this.#majority = majority
    const nodes = [...cluster.nodes.values()]
    this.#speeds = drawSpeeds(random, nodes)
    for (const node of nodes)
      if (!majority.includes(node)) this.#faults.set(node, random.pick(OUTSIDER_FAULTS))
    // A slow member outside the majority may lead, as long as it commits.
    this.#slowest = slowest([...this.#speeds.values()])
    this.#timed = new TimedCluster(cluster, random, this.#speeds)
    this.#faultsFromMs = random.chance(0.5) ? 0 : random.between(0, 5_000)
  }

  get nowMs(): number {
    return this.#timed.nowMs
  }

  /** Kinds of faults in this run. */
  get kinds(): string[] {
    return [...slownessOf(this.#slowest), ...this.#faults.values()]
  }

  run(): void {
    const cluster = this.#cluster
    for (const node of this.#majority) {
      for (const other of this.#majority) cluster.unblock(node.id, other.id)
      if (node.core === null) cluster.start(node.id)
      node.step({ kind: 'diskPressure', level: 'ok', freePermille: 900 })
    }
    for (const node of cluster.nodes.values()) node.checkpoint()
    this.#term = this.#highestTerm()
    this.#timed.after(this.#faultsFromMs, () => {
      for (const [node, fault] of this.#faults) this.#inject(node, fault)
      this.#succeeded = 0
    })
    this.#timed.run(() => {
      this.#checkSends()
      this.#checkElections()
      const { nowMs } = this
      const stableMs = nowMs - Math.max(this.#termSinceMs, this.#faultsFromMs)
      return isPhaseOver(this.#succeeded, this.#elections, stableMs, nowMs)
    })
  }

  #inject(node: TestNode, fault: ExternalFault): void {
    const timed = this.#timed
    const host = timed.hosts.get(node.id)!
    const others = [...timed.hosts.values()].filter(other => other !== host)
    const cutFrom =
      fault === 'halfConnected'
        ? [this.#random.pick(this.#majority)]
        : others.map(other => other.node)
    for (const { id } of cutFrom) {
      const isBothWays = fault === 'isolated' || fault === 'halfConnected'
      if (isBothWays || fault === 'deaf') timed.dropAll(id, node.id)
      if (isBothWays || fault === 'mute') timed.dropAll(node.id, id)
    }
    host.hasHungDisk = fault === 'hungDisk'
    host.dropsLarge = fault === 'mtu'
    if (fault !== 'dead' || node.core === null) return
    node.kill(0, 0)
    this.#cluster.disconnectAll(node.id)
    for (const other of others)
      timed.inProcess(other, DEATH_CONFIRM_MS + 4 * other.speed.delayMs, () =>
        other.node.step({ kind: 'peerGone', peer: node.id })
      )
  }

  #highestTerm(): number {
    let term = 0
    for (const { core } of this.#cluster.nodes.values()) term = Math.max(term, core?.term ?? 0)
    return term
  }

  /** Whether a majority of the voters still follows a leader from before this term. */
  #hasEarlierLeader(term: number): boolean {
    const coreOf = (id: string) => this.#cluster.nodes.get(id)?.core
    return [...this.#cluster.nodes.values()].some(({ id: leaderId, core }) => {
      if (core?.role !== 'leader' || core.term >= term) return false
      const voters = core.configuration!.members.filter(({ role }) => role === 'voter')
      const following = voters.filter(
        ({ id }) => coreOf(id)?.term === core.term && coreOf(id)?.leaderId === leaderId
      )
      return 2 * following.length > voters.length
    })
  }

  #checkElections(): void {
    const term = this.#highestTerm()
    if (term <= this.#term) return
    // A node that is cut off wins no pre-votes, so its terms always count.
    const isCutOff = [...this.#faults].some(
      ([{ core }, fault]) => core?.term === term && ['isolated', 'deaf', 'mute'].includes(fault)
    )
    if (!isCutOff && this.#hasEarlierLeader(term)) {
      // Campaigns that its voters rejected (R-E4) interrupted nothing. The last one may still count.
      this.#term = term - 1
      return
    }
    this.#elections += term - this.#term
    this.#term = term
    this.#termSinceMs = this.nowMs
    const elections = this.#elections
    if (elections > electionsMax(this.nowMs))
      this.#fail(`too many elections under lasting faults: ${elections} in ${this.nowMs} ms`)
  }

  #checkSends(): void {
    const { nowMs } = this
    const { committed } = this.#cluster.invariants
    const isOpen = ({ entry }: Send): boolean =>
      entry === null || committed[entry.index - 1] !== entry
    if (!this.#sends.every(isOpen)) {
      this.#succeeded += this.#sends.filter(send => !isOpen(send)).length
      this.#sends = this.#sends.filter(isOpen)
    }
    if (nowMs >= this.#nextSendMs && this.#sends.length < SENDS_IN_FLIGHT) this.#beginSend()
    for (const send of this.#sends) {
      if (nowMs - send.startedMs > send.boundMs)
        this.#fail(
          `no commit under lasting faults for ${Math.round(send.boundMs)} ms from ${send.startedMs} ms`
        )
      this.#propose(send)
    }
  }

  #beginSend(): void {
    const random = this.#random
    const speed = this.#slowest
    const isThin = speed.bytesPerMs < FULL_SPEED.bytesPerMs
    const sizeBytes = Math.floor(
      random.chance(isThin ? 0.4 : 0.05)
        ? random.between(SCALED_FROM_BYTES, LARGE_ENTRY_BYTES / SCALE)
        : random.pick([100, MTU_BYTES + 100])
    )
    // A member of the majority may have to catch up first. A window takes up to two rounds, because
    // its frames wait for the sync that is running.
    const backlog = this.#backlog()
    const { windowFrames = 1 } = this.#majority[0]!.settings.limits
    const bytes = wireBytes([...backlog, ...this.#sends, { sizeBytes }])
    const rounds = (2 * backlog.length) / windowFrames
    const boundMs = sendBoundMs(speed, bytes) + rounds * roundMs(speed)
    this.#sends.push({ sizeBytes, startedMs: this.nowMs, boundMs, entry: null })
    this.#nextSendMs = this.nowMs + random.skewed(100, 2_000)
  }

  /** Returns the entries of the longest log that a member of the majority has not committed. */
  #backlog(): TestEntry[] {
    let longest: TestEntry[] = []
    for (const { log } of this.#cluster.nodes.values())
      if (log.length > longest.length) longest = log
    return longest.slice(Math.min(...this.#majority.map(node => node.committed)))
  }

  /** Proposes to the newest leader, unless that has the send's entry already. */
  #propose(send: Send): void {
    let leader: TestNode | null = null
    for (const node of this.#cluster.nodes.values())
      if (node.core?.ready === true && node.core.term > (leader?.core?.term ?? 0)) leader = node
    if (leader === null) return
    const { log } = leader
    if (send.entry !== null && log[send.entry.index - 1] === send.entry) return
    const host = this.#timed.hosts.get(leader.id)!
    if (host.stalledUntilMs > this.nowMs) return
    this.#timed.inProcess(host, 0, () => {
      const { length } = log
      host.node.step({ kind: 'propose', entryKind: 1, sizeBytes: send.sizeBytes, token: 1 })
      send.entry = log[length] ?? send.entry
    })
  }

  describe(): string {
    const nodes = [...this.#speeds].map(([node, speed]) => {
      const { id, core, settings } = node
      const part = this.#faults.has(node) ? `outside (${this.#faults.get(node)})` : 'majority'
      const preferred = settings.preferredLeaderId === id ? ' preferred' : ''
      const state = core === null ? 'down' : `${core.role} t${core.term} last ${core.lastIndex}`
      return `${id}${preferred} ${part}, ${describeSpeed(speed)}: ${state}`
    })
    return `${nodes.join('; ')}; faults from ${Math.round(this.#faultsFromMs)} ms`
  }

  #fail(text: string): never {
    return this.#cluster.invariants.fail(`${text}: ${this.describe()}`)
  }
}
