import { entrySize, findHeader } from '../../../src/raft/log/entry.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { BUCKET_FAULTS } from './bucket.ts'
import { Disks } from './disks.ts'
import type { SimGroup } from './group.ts'
import { type Machine, MOVED_DIRECTORY } from './machine.ts'
import { duringNextMove, movedPaths } from './movedFiles.ts'
import { Operator } from './operator.ts'
import type { FaultKind } from './plan.ts'

/** Lines of a node's log. */
const IN_ELECTION = /^(Started an election|Became leader|Leader is ready)/
const WAS_OPENED = /^Opened the log$/
/** Faults that are triggered by such a line, not by a timer. */
const BY_LINES: readonly FaultKind[] = ['killInElection', 'rotAtStart']
/** Faults that have a phase or a scenario of their own. */
const OWN_PHASES: readonly FaultKind[] = ['nearlyFull', 'scaling', 'backlogs']
/** Faults of what all groups share. */
const SHARED: readonly FaultKind[] = [
  'stallClient',
  'clocksJump',
  'killNameServer',
  'restartNameServers',
  'stallNameServer',
  'slowLookups'
]
const LOOKUP_MS = 1
const HOUR_MS = 3_600_000
const LOG_DATA = '/raft/data/'
/** Share of full disks on which written blocks can be overwritten. */
const IN_POSITION_SHARE = 0.5
const ROT_AT_START_SHARE = 0.6
/** Share of the damage that hits the files of moved messages, if there are any. */
const MOVED_ROT_SHARE = 0.6

/** Injects the plan's faults into one group and its surroundings, until `heal` restores them. */
export class Faults {
  /** By kind and the role of whom it met. */
  readonly counts = new Map<string, number>()
  /** "kind:number", with the group's suffix, of all that had an effect: each can be left out, and the others stay what they are. */
  readonly happened: string[] = []
  readonly disks: Disks
  readonly #group: SimGroup
  readonly #root: SeededRandom
  readonly #only: ReadonlySet<string> | null
  readonly #numbers = new Map<FaultKind, number>()
  /** SeededRandom of the current fault. */
  #random: SeededRandom
  #id = ''
  /** The only one whose disk errs, rots, or loses what was not synced in a mode that does not sync. */
  readonly #victim: Machine
  readonly #operator: Operator
  #wiped = false
  #on = true
  /** Number of calls of `start`. Timers of an earlier period do nothing. */
  #period = 0

  /** `only`: ids of those that happen; null: all. */
  constructor(group: SimGroup, random: SeededRandom, only: ReadonlySet<string> | null) {
    this.#group = group
    this.disks = new Disks(group)
    this.#root = random
    this.#random = random
    this.#only = only
    this.#victim = random.pick(group.brokers)
    this.#operator = new Operator(group, this.#victim, (delayMs, run) => this.#later(delayMs, run))
  }

  /** Begins a period of faults. One group at a time `injectsShared`, which keeps their rates. */
  start(injectsShared = this.#group.suffix === ''): void {
    const { plan, log, brokers } = this.#group
    this.#on = true
    this.#period += 1
    for (const [kind, meanMs] of plan.faults) {
      if (!injectsShared && SHARED.includes(kind)) continue
      if (!BY_LINES.includes(kind) && !OWN_PHASES.includes(kind)) this.#plan(kind, meanMs)
    }
    if (this.#period > 1 || !BY_LINES.some(kind => plan.faults.has(kind))) return
    const rots = plan.faults.has('rotAtStart')
    const kills = plan.faults.has('killInElection')
    log.listeners.push((name, message) => {
      if (!this.#on || !brokers.some(({ process }) => process?.name === name)) return
      if (kills && IN_ELECTION.test(message)) this.#happen('killInElection')
      const isTarget = name.startsWith(`${this.#victim.name}#`)
      if (rots && isTarget && WAS_OPENED.test(message)) this.#happen('rotAtStart')
    })
  }

  /** The next one of its kind, with chance of its own. */
  #happen(kind: FaultKind): void {
    const number = (this.#numbers.get(kind) ?? 0) + 1
    this.#numbers.set(kind, number)
    this.#id = `${kind}${this.#group.suffix}:${number}`
    if (this.#only?.has(this.#id) === false) return
    this.#random = this.#root.fork(this.#id)
    this.#do(kind)
  }

  /** Everything runs and is connected from here on; nothing more is done to it. `except`: this one is kept down, until the next call. */
  heal(except: Machine | null = null): void {
    this.#repair(null)
    if (except !== null) this.#group.heldOff.add(except)
    if (except !== null && except.process !== null) this.#group.kill(except)
    this.#startAllBut(except)
  }

  /** Heals everything but the process and disk of `outsider`, and its links to other members. */
  freeze(outsider: Machine): void {
    this.#repair(outsider)
    this.#startAllBut(outsider)
  }

  #repair(outsider: Machine | null): void {
    this.#on = false
    const { network, brokers } = this.#group
    const { nameServers, clients } = this.#group.cluster
    const all = [...brokers, ...nameServers, ...clients]
    const isFrozen = (a: Machine, b: Machine): boolean => a === outsider && brokers.includes(b)
    for (const a of all) {
      for (const b of all) {
        if (isFrozen(a, b) || isFrozen(b, a)) continue
        network.unblock(a.ip, b.ip)
        network.link(a.ip, b.ip).latencyMs = a === b ? 0.02 : this.#group.plan.latencyMs
      }
      a.setClockRight()
      if (a === outsider) continue
      a.diskSlowness = 1
      a.diskStalledUntilMs = 0
      a.disk.capacityBytes = Number.MAX_SAFE_INTEGER
      a.disk.failNoMore()
    }
    network.lookupMs = LOOKUP_MS
    network.lookupsFail = false
    this.disks.heal()
    this.#group.bucket?.faults.clear()
  }

  #startAllBut(except: Machine | null): void {
    const { cluster, brokers, heldOff } = this.#group
    for (const machine of [...cluster.nameServers, ...brokers]) {
      if (machine === except) continue
      // A running process may still end of an earlier fault, and must then be restarted.
      heldOff.delete(machine)
      this.#group.start(machine)
    }
  }

  /** Some moments after somebody asked for votes or won, and back before the election is over. */
  #killInElection(): void {
    const random = this.#random
    if (!random.chance(0.4)) return
    const id = this.#id
    const broker = random.pick(this.#group.brokers)
    const loses = this.#group.plan.syncFlush && random.chance(0.3)
    this.#later(random.skewed(0.1, 30), () => {
      if (broker.process === null) return
      this.#id = id
      this.#count('killInElection', broker)
      this.#group.heldOff.add(broker)
      if (loses) this.#group.powerLoss(broker)
      else this.#group.kill(broker)
      this.#later(random.skewed(0.1, 100), () => this.#group.start(broker))
    })
  }

  #plan(kind: FaultKind, meanMs: number): void {
    // All groups lose power at the same times, as in one data center.
    const name = kind === 'powerLossAll' ? kind : kind + this.#group.suffix
    const waits = this.#root.fork(this.#period === 1 ? name : `${name} ${this.#period}`)
    const next = (): void =>
      this.#later(waits.waitMs(meanMs), () => {
        this.#happen(kind)
        next()
      })
    next()
  }

  #later(delayMs: number, run: () => void): void {
    const period = this.#period
    this.#group.scheduler.after(delayMs, null, 'sim', () => {
      if (this.#on && period === this.#period) run()
    })
  }

  /** Before it takes effect: `machine` has its role still. */
  #count(kind: string, machine: Machine | null, text = ''): void {
    const role = machine === null ? 'all' : this.#group.roleOf(machine)
    const name = `${kind} ${role}`
    this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
    this.happened.push(this.#id)
    this.#group.log.add('FAULT', 'faults', `${this.#id} ${machine?.name ?? ''} (${role}) ${text}`)
  }

  /** For what takes effect later. */
  #noting(): (kind: string, machine: Machine, text: string) => void {
    const id = this.#id
    return (kind, machine, text) => {
      if (!this.#on || machine.process === null) return
      this.#id = id
      this.#count(kind, machine, text)
    }
  }

  /** Often short, now and then long. */
  #spanMs(): number {
    return this.#random.skewed(20, this.#group.plan.spanMaxMs)
  }

  #startLater(machine: Machine): void {
    this.#group.heldOff.add(machine)
    this.#later(this.#spanMs(), () => this.#group.start(machine))
  }

  #kill(machine: Machine): void {
    if (machine.process === null) return
    this.#group.kill(machine)
    this.#startLater(machine)
  }

  #powerLoss(machine: Machine): void {
    if (!machine.powered) return
    if (!this.#group.plan.syncFlush) this.#group.checker.damaged(machine)
    this.#group.powerLoss(machine)
    this.#startLater(machine)
  }

  #powerLossInMove(broker: Machine): void {
    const machine = this.#group.plan.syncFlush ? broker : this.#victim
    const count = this.#noting()
    duringNextMove(machine, this.#random, () => {
      if (!this.#on || machine.process === null) return
      count('powerLossInMove', machine, '')
      this.#powerLoss(machine)
    })
  }

  #do(kind: FaultKind): void {
    const group = this.#group
    const random = this.#random
    const broker = random.pick(group.brokers)
    switch (kind) {
      case 'kill':
        this.#count(kind, broker)
        this.#kill(broker)
        break
      case 'killLeader': {
        const leader = group.leader()
        if (leader === null) break
        this.#count(kind, leader)
        this.#kill(leader)
        break
      }
      case 'killAll':
        this.#count(kind, null)
        for (const machine of group.brokers) this.#kill(machine)
        break
      case 'powerLoss': {
        const machine = group.plan.syncFlush ? broker : this.#victim
        this.#count(kind, machine)
        this.#powerLoss(machine)
        break
      }
      case 'powerLossInMove':
        this.#powerLossInMove(broker)
        break
      case 'powerLossAll':
        this.#count(kind, null)
        if (!group.plan.syncFlush) group.checker.allLosePower()
        for (const machine of group.brokers) this.#powerLoss(machine)
        break
      case 'isolate':
        this.#count(kind, broker)
        this.#partition(
          [broker],
          group.brokers.filter(machine => machine !== broker),
          true
        )
        break
      case 'split': {
        const all = random.shuffled([
          ...group.brokers,
          ...group.cluster.nameServers,
          ...group.cluster.clients
        ])
        const at = 1 + random.below(all.length - 1)
        const side = all.slice(0, at).map(machine => machine.name)
        this.#count(kind, null, side.join(' '))
        this.#partition(all.slice(0, at), all.slice(at), random.chance(0.7))
        break
      }
      case 'flap': {
        const other = random.pick(group.brokers.filter(machine => machine !== broker))
        this.#count(kind, broker, `to ${other.name}`)
        for (let atMs = 0, i = 0; i < 6; i++) {
          atMs += random.skewed(20, 1_500)
          this.#later(atMs, () => {
            if (i % 2 === 0) group.network.block(broker.ip, other.ip)
            else group.network.unblock(broker.ip, other.ip)
          })
        }
        break
      }
      case 'oneWay': {
        const others = [...group.brokers, ...group.cluster.clients].filter(m => m !== broker)
        const other = random.pick(others)
        this.#count(kind, broker, `to ${other.name}`)
        this.#partition([broker], [other], false)
        break
      }
      case 'cut': {
        const all = [...group.brokers, ...group.cluster.nameServers, ...group.cluster.clients]
        const other = random.pick(all)
        if (group.network.isConnected(broker.ip, other.ip)) {
          this.#count(kind, broker, `to ${other.name}`)
          group.network.cut(broker.ip, other.ip)
        }
        break
      }
      case 'slowLink':
        this.#slowLink(broker)
        break
      case 'slowDisk':
        this.#count(kind, broker)
        broker.diskSlowness = random.skewed(5, 500)
        this.#later(this.#spanMs(), () => {
          broker.diskSlowness = 1
        })
        break
      case 'diskStall':
        this.#count(kind, broker)
        broker.diskStalledUntilMs = group.scheduler.nowMs + random.skewed(50, 10_000)
        break
      case 'stall':
      case 'stallClient': {
        const machine = kind === 'stall' ? broker : random.pick(group.cluster.clients)
        if (machine.process === null) break
        this.#count(kind, machine)
        group.scheduler.stall(machine.process, random.skewed(50, 5_000))
        break
      }
      case 'clockJump': {
        const machine = random.pick([...group.brokers, ...group.cluster.clients])
        this.#count(kind, machine)
        const jumpMs = random.skewed(100, 2 * HOUR_MS) * (random.chance(0.5) ? 1 : -1)
        machine.jumpClock(Math.round(jumpMs))
        group.checker.countClockJumps()
        break
      }
      case 'clocksJump':
        this.#count(kind, null)
        group.cluster.jump(random.skewed(100, 100 * HOUR_MS) * (random.chance(0.5) ? 1 : -1))
        break
      case 'restart':
        if (!group.running.has(broker)) break
        this.#count(kind, broker)
        group.heldOff.add(broker)
        void group.stopInOrder(broker).then(() => {
          if (this.#on) this.#startLater(broker)
          else group.start(broker)
        })
        break
      case 'failWrite':
      case 'failSync':
      case 'failRead': {
        const operations = { failWrite: 'write', failSync: 'sync', failRead: 'read' } as const
        this.#count(kind, this.#victim)
        group.mayEnd.add(this.#victim)
        group.checker.damaged(this.#victim)
        const paths = ['', '/raft/data/', '/raft/index', '/consumequeue/']
        if (this.#victim.movedFiles.moves > 0) paths.push(MOVED_DIRECTORY)
        const path = random.pick(paths)
        this.#victim.disk.failNext(operations[kind], 'EIO', { path })
        break
      }
      case 'failState':
        this.#count(kind, this.#victim)
        this.#victim.state.failWrites = 1 + random.below(3)
        // A snapshot whose state cannot be loaded is loaded by the next process.
        if (group.archive !== null || group.plan.faults.has('wipe')) group.mayEnd.add(this.#victim)
        break
      case 'diskFull': {
        const { disk } = this.#victim
        this.#count(kind, this.#victim)
        group.mayEnd.add(this.#victim)
        disk.capacityBytes = disk.usedBytes() + random.below(100_000)
        const spanMs = this.#spanMs()
        // On a copy-on-write file system, preallocated zeros reserve no space.
        const unfill = random.chance(IN_POSITION_SHARE) ? () => {} : this.#fillLog()
        this.#later(spanMs, () => {
          disk.capacityBytes = Number.MAX_SAFE_INTEGER
          unfill()
        })
        break
      }
      case 'smallDisk': {
        for (const machine of this.disks.shrink(random)) this.#count(kind, machine)
        // Consumers are away meanwhile.
        const { process } = group.cluster.clients[1]!
        if (process !== null && random.chance(0.7))
          group.scheduler.stall(process, random.between(2_000, 8_000))
        break
      }
      case 'foreignFile':
        for (const machine of random.shuffled([...group.brokers]).slice(0, 1 + random.below(3))) {
          if (!this.disks.fill(machine, random)) continue
          this.#count(kind, machine)
          this.#later(random.between(1_000, group.plan.spanMaxMs), () => {
            machine.disk.foreignBytes = 0
          })
        }
        break
      case 'noNameServer':
        this.#count(kind, broker)
        this.#partition([broker], group.cluster.nameServers, true)
        for (const { ip } of group.cluster.nameServers)
          if (group.network.isConnected(broker.ip, ip)) group.network.cut(broker.ip, ip)
        break
      case 'bitRot':
        if (this.#victim.process === null) break
        this.#count(kind, this.#victim)
        this.#kill(this.#victim)
        this.#rot()
        break
      case 'rotAtStart':
        this.#rotAtStart()
        break
      case 'hardCase':
        this.#hardCase()
        break
      case 'wipe':
        this.#wipe()
        break
      case 'killNameServer': {
        const machine = random.pick(group.cluster.nameServers)
        this.#count(kind, machine)
        this.#kill(machine)
        break
      }
      case 'restartNameServers':
        this.#count(kind, null)
        for (const machine of group.cluster.nameServers) {
          if (random.chance(0.3)) group.powerLoss(machine)
          else group.kill(machine)
          this.#later(random.skewed(20, 2_000), () => group.start(machine))
        }
        break
      case 'stallNameServer': {
        const machine = random.pick(group.cluster.nameServers)
        if (machine.process === null) break
        this.#count(kind, machine)
        group.scheduler.stall(machine.process, random.skewed(500, 10_000))
        break
      }
      case 'isolateNameServer': {
        const machine = random.pick(group.cluster.nameServers)
        const { brokers } = group
        const { clients } = group.cluster
        const others = random.pick([[group.leader() ?? broker], brokers, [...brokers, ...clients]])
        this.#count(kind, machine, `from ${others.map(({ name }) => name)}`)
        this.#partition([machine], others, true)
        break
      }
      case 'slowLookups':
        this.#count(kind, null)
        group.network.lookupMs = random.skewed(500, 10_000)
        group.network.lookupsFail = random.chance(0.3)
        this.#later(random.between(1_000, 15_000), () => {
          group.network.lookupMs = LOOKUP_MS
          group.network.lookupsFail = false
        })
        break
      case 'killInElection':
        this.#killInElection()
        break
      case 'members':
        this.#operator.changeMembers(random, this.#noting())
        break
      case 'bucket': {
        const { faults } = this.#group.bucket!
        const fault = this.#random.pick(BUCKET_FAULTS)
        this.#count(`bucket ${fault}`, null)
        faults.add(fault)
        this.#later(this.#spanMs(), () => faults.delete(fault))
        return
      }
      case 'trim':
        this.#operator.trim(random, this.#noting())
        break
      case 'transfer': {
        const leader = group.leader()
        if (leader === null) break
        this.#count(kind, leader)
        void group.running
          .get(leader)!
          .store.raft.transferLeadership()
          .catch(() => {})
        break
      }
    }
  }

  #partition(some: readonly Machine[], others: readonly Machine[], bothWays: boolean): void {
    const { network } = this.#group
    for (const a of some) {
      for (const b of others) {
        network.block(a.ip, b.ip)
        if (bothWays) network.block(b.ip, a.ip)
      }
    }
    this.#later(this.#spanMs(), () => {
      for (const a of some) {
        for (const b of others) {
          network.unblock(a.ip, b.ip)
          if (bothWays) network.unblock(b.ip, a.ip)
        }
      }
    })
  }

  #slowLink(broker: Machine): void {
    const { network, brokers } = this.#group
    const { clients } = this.#group.cluster
    const other = this.#random.pick([...brokers, ...clients].filter(machine => machine !== broker))
    this.#count('slowLink', broker, `to ${other.name}`)
    const link = network.link(broker.ip, other.ip)
    link.latencyMs = this.#random.skewed(5, 800)
    this.#later(this.#spanMs(), () => {
      link.latencyMs = this.#group.plan.latencyMs
    })
  }

  /**
   * The victim loses its disk permanently, once, and returns with an empty one under the same name.
   */
  #wipe(): void {
    const group = this.#group
    const victim = this.#victim
    if (this.#wiped || group.checker.committedCount === 0) return
    if (group.brokers.some(machine => !group.running.has(machine))) return
    this.#wiped = true
    this.#count('wipe', victim)
    group.mayEnd.add(victim)
    this.#kill(victim)
    group.checker.wiped(victim)
    victim.disk.wipe()
    victim.disk.foreignBytes = 0
    victim.state.wipe()
  }

  /**
   * One slept through acknowledged sends, one is damaged at the end of its log, and these two start first, without the one
   * that has everything. Right is to wait for it.
   */
  #hardCase(): void {
    const group = this.#group
    const damaged = this.#victim
    const [sleeper, whole] = this.#random.shuffled(group.brokers.filter(m => m !== damaged))
    if (sleeper === undefined || whole === undefined) return
    if (group.brokers.some(machine => machine.process === null)) return
    this.#count('hardCase', damaged, `${sleeper.name} sleeps, ${whole.name} is whole`)
    const random = this.#random
    const hold = (machine: Machine): void => {
      group.heldOff.add(machine)
      group.kill(machine)
    }
    hold(sleeper)
    const backMs = random.between(2_000, 8_000)
    this.#later(random.between(500, 4_000), () => {
      this.#random = random
      hold(damaged)
      hold(whole)
      this.#rot()
      this.#later(random.between(20, 500), () => {
        group.start(sleeper)
        group.start(damaged)
      })
      this.#later(backMs, () => group.start(whole))
    })
  }

  /** Returns a function that frees the space again. */
  #fillLog(): () => void {
    const { disk } = this.#victim
    return disk.failNext('write', 'ENOSPC', { times: Number.MAX_SAFE_INTEGER, path: LOG_DATA })
  }

  /**
   * Its log was just found whole. A bit near the end goes that nothing in memory covers: when it leads, it finds out by what a
   * follower lacks, and that may be what nobody else has.
   */
  #rotAtStart(): void {
    const { checker, log, mayEnd } = this.#group
    const victim = this.#victim
    const random = this.#random
    const last = newestSegment(victim)
    if (last === undefined || !random.chance(ROT_AT_START_SHARE)) return
    const at = Math.max(0, last.end - 1 - random.below(2048))
    if (victim.disk.contents(last.path)[at] === 0) return
    this.#count('rotAtStart', victim, `${last.path} at ${at}`)
    checker.damaged(victim)
    mayEnd.add(victim)
    log.add('FAULT', 'faults', `${last.path}, bit at ${at}`)
    victim.disk.corrupt(last.path, at, 1 << random.below(8))
  }

  /**
   * While it is down, one of its files: a bit, a block of zeros or of elsewhere, its end gone, or all of it; often where
   * the log was written last.
   */
  #rot(): void {
    const { checker, log, mayEnd } = this.#group
    const victim = this.#victim
    const random = this.#random
    const { disk } = victim
    const moved = movedPaths(disk)
    const ofMoved = moved.length > 0 && random.chance(MOVED_ROT_SHARE)
    const paths = (ofMoved ? moved : disk.paths().filter(isRotten)).filter(
      path => disk.contents(path).length > 0
    )
    if (paths.length === 0) return
    checker.damaged(victim)
    mayEnd.add(victim)
    if (ofMoved)
      this.counts.set('moved files damaged', (this.counts.get('moved files damaged') ?? 0) + 1)
    const last = ofMoved ? undefined : newestSegment(victim)
    const atEnd = last !== undefined && random.chance(0.4)
    const ofHardState = !atEnd && random.chance(0.1) && disk.paths().includes(HARD_STATE)
    const path = atEnd ? last.path : ofHardState ? HARD_STATE : random.pick(paths)
    const contents = disk.contents(path)
    const end = atEnd ? last.end : contents.length
    // The last entries may have no index units yet.
    const ofEnd = random.chance(0.5) ? 512 : 8192
    const at = atEnd ? Math.max(0, end - 1 - random.below(ofEnd)) : random.below(end)
    const hows = ['bit', 'bit', 'bit', 'zeros', 'misplaced', 'cut', 'gone'] as const
    const how = random.pick(hows)
    log.add('FAULT', 'faults', `${path} of ${contents.length} bytes, ${how} at ${at}`)
    const bytes = Math.min(4096, contents.length - at)
    if (ofHardState && random.chance(0.5)) disk.overwrite(path, 0, Buffer.alloc(contents.length))
    else if (how === 'bit') disk.corrupt(path, at, 1 << random.below(8))
    else if (how === 'zeros') disk.overwrite(path, at, Buffer.alloc(bytes))
    else if (how === 'misplaced') {
      const other = disk.contents(random.pick(paths))
      const from = random.below(other.length)
      disk.overwrite(path, at, Buffer.from(other.subarray(from, from + bytes)))
    } else if (how === 'cut') disk.shorten(path, at)
    else disk.delete(path)
  }
}

/** The last of the log's segments that has entries, and where they end in it; what is prepared for later is none. */
function newestSegment({ disk }: Machine): { path: string; end: number } | undefined {
  for (const path of disk.paths().filter(isSegment).reverse()) {
    const end = endOfEntries(disk.contents(path), Number(path.slice(path.lastIndexOf('/') + 1)))
    if (end > 0) return { path, end }
  }
  return undefined
}

/** Content of a trimmed segment may follow: those entries name another position. */
function endOfEntries(contents: Buffer, position: number): number {
  let end = 0
  for (let at = findHeader(contents, position); at !== -1; at = findHeader(contents, position, end))
    end = at + entrySize(contents, at)
  return Math.min(end, contents.length)
}

function isSegment(path: string): boolean {
  return /\/raft\/data\/\d+$/.test(path)
}

/** The log with its index, consume queues, key index. */
function isRotten(path: string): boolean {
  return /\/raft\/(data|index)\/|\/raft\/(acknowledged|journal)$|\/consumequeue\/|\/index\//.test(
    path
  )
}

/** One of the two files of the hard state: without both a node cannot start, as intended. */
const HARD_STATE = '/store/raft/hardstate'
