import {
  type Clock,
  type Disk,
  MemoryBudget,
  type Platform,
  type Timer
} from '../../../src/platform/index.ts'
import { MemoryDisk, type Unsynced } from '../../helpers/memoryDisk.ts'
import { spoiltBlocks } from '../../helpers/poisonedBlocks.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { Owner, Scheduler, SimEvent } from './scheduler.ts'
import { StateDisk } from './stateDisk.ts'

const MEMORY_BYTES = 2 ** 32

/** Shorter timers do not exist in Node.js. */
const TIMER_MIN_MS = 1
/** Far from any threshold: a full disk is unexpected, and nothing is deleted to free space. */
export const SHOWN_DISK_BYTES = 1024 ** 4
const WALL_START_MS = 1_760_000_000_000
export const MOVED_DIRECTORY = '/store/raft/moved/'
const UNFINISHED = '.unfinished'

export interface MachineSettings {
  /** Its clocks run this much faster than time. */
  readonly clockRate: number
  /** Ordinary time of a disk operation, ms. */
  readonly diskMs: number
  readonly syncMs: number
}

/** One computer: an address, a disk, clocks, and at most one process. */
export class Machine {
  readonly name: string
  readonly ip: string
  readonly disk: MemoryDisk
  readonly state: StateDisk
  readonly settings: MachineSettings
  readonly scheduler: Scheduler
  readonly random: SeededRandom
  /** Memory of the processes that start from now on. */
  memoryBytes = MEMORY_BYTES
  powered = true
  /** Changes with each power loss: connections of before are unknown to it. */
  boot = 1
  wallOffsetMs: number
  /** Whether a fault has stepped its wall clock alone. */
  hasClockJumped = false
  /** Number of times that its wall clock alone was set back, by a fault or by its correction. */
  clockSetbacks = 0
  process: SimProcess | null = null
  /** Number of reads of log segments that have reached the disk. */
  logReads = 0
  /** Number of files of moved messages that it has begun to write, and to replace. */
  readonly movedFiles = { moves: 0, rewrites: 0 }
  /** Called when it begins such a file. */
  onMove: (() => void) | null = null
  /** Disk operations take this much longer. */
  diskSlowness = 1
  /** Until then no disk operation ends. */
  diskStalledUntilMs = 0
  /** Time at which the running disk operations end, apart from hung and lasting syncs. */
  diskBusyUntilMs = 0
  /** Duration of a sync under lasting faults; null otherwise. */
  lastingSyncMs: number | null = null
  /**
   * Whether the two syncs that begin a segment are exempt from `lastingSyncMs`. Segments here are
   * thousands of times smaller than real ones, so these would limit the disk to a few KB/s.
   */
  rollsQuickly = false
  #isRolling = false
  /** Syncs that wait for `resumeSyncs`; null unless the disk hangs. */
  #hungSyncs: (() => void)[] | null = null
  #bootedMs = 0
  #skippedMs = 0
  #processes = 0

  constructor(
    name: string,
    ip: string,
    scheduler: Scheduler,
    random: SeededRandom,
    settings: MachineSettings
  ) {
    this.name = name
    this.ip = ip
    this.scheduler = scheduler
    this.random = random
    this.settings = settings
    this.wallOffsetMs = WALL_START_MS
    const defer = (callback: () => void): void => {
      scheduler.after(this.#diskDelayMs(settings.diskMs), this.process, 'disk', callback)
    }
    this.disk = new MemoryDisk({ seed: random.below(2 ** 32), defer, killedAt: 'page' })
    this.disk.shownBytes = SHOWN_DISK_BYTES
    // Its 384 KiB do not shrink with the simulated disks, and would span both of their watermarks.
    this.disk.uncountedPath = '/store/raft/journal'
    this.disk.hook = ({ kind, path }) => {
      if (kind === 'read' && path.includes('/raft/data/')) this.logReads += 1
      const isUnfinished = path.startsWith(MOVED_DIRECTORY) && path.endsWith(UNFINISHED)
      if (kind === 'open' && isUnfinished && !this.disk.exists(path)) {
        const isRewrite = this.disk.exists(path.slice(0, path.indexOf('.')))
        this.movedFiles[isRewrite ? 'rewrites' : 'moves'] += 1
        this.onMove?.()
      }
      return kind === 'sync' ? this.#sync(settings.syncMs, this.#isOfRoll(path)) : undefined
    }
    this.state = new StateDisk(random.fork('state'), () =>
      this.#sync(settings.diskMs + settings.syncMs)
    )
  }

  get bootId(): string {
    return `${this.name}-boot-${this.boot}`
  }

  monotonicMs(): number {
    return (this.scheduler.nowMs - this.#bootedMs) * this.settings.clockRate + 1000
  }

  wallMs(): number {
    return Math.floor(this.scheduler.nowMs + this.wallOffsetMs)
  }

  /** Steps the wall clock of this machine alone. */
  jumpClock(ms: number): void {
    this.wallOffsetMs += ms
    this.hasClockJumped = true
    if (ms < 0) this.clockSetbacks += 1
  }

  /** As NTP does in the end. */
  setClockRight(): void {
    const rightMs = WALL_START_MS + this.#skippedMs
    if (this.wallOffsetMs > rightMs) this.clockSetbacks += 1
    this.wallOffsetMs = rightMs
  }

  /** Advances the wall clock and the clock of the log at once, without running any timer. */
  skipTime(ms: number): void {
    this.#skippedMs += ms
    this.wallOffsetMs += ms
  }

  /** Returns the platform for a process's Raft node, whose clock follows `skipTime`. */
  logPlatform(platform: Platform): Platform {
    const clock: Clock = {
      wallMs: () => this.wallMs(),
      monotonicMs: () => this.monotonicMs() + this.#skippedMs,
      after: (delayMs, callback) => platform.clock.after(delayMs, callback),
      every: (periodMs, callback) => platform.clock.every(periodMs, callback),
      atTickEnd: callback => platform.clock.atTickEnd(callback)
    }
    return { ...platform, clock }
  }

  /** A new process; there must be none. */
  spawn(network: (process: SimProcess) => Platform['network']): SimProcess {
    if (this.process !== null) throw new Error(`${this.name} has a process already`)
    this.#processes += 1
    this.process = new SimProcess(this, this.#processes, network)
    return this.process
  }

  /** The process dies as by kill -9. The page cache stays. */
  kill(): void {
    const { process } = this
    if (process === null) return
    process.alive = false
    process.backlog.length = 0
    this.process = null
    this.disk.kill()
    this.state.kill()
    process.died()
  }

  /** Without power nothing responds; unsynced data is either kept or lost. */
  powerLoss(unsynced: Unsynced = 'random'): void {
    const { process } = this
    this.powered = false
    if (process !== null) {
      process.alive = false
      process.backlog.length = 0
      this.process = null
    }
    this.disk.powerLoss(unsynced)
    this.state.powerLoss()
  }

  powerOn(): void {
    this.powered = true
    this.boot += 1
    this.#bootedMs = this.scheduler.nowMs
    this.diskStalledUntilMs = 0
  }

  hangSyncs(): void {
    this.#hungSyncs ??= []
  }

  resumeSyncs(): void {
    for (const resume of this.#hungSyncs ?? []) resume()
    this.#hungSyncs = null
  }

  /** Returns whether a sync is that of the log's directory, or the next one of a segment. */
  #isOfRoll(path: string): boolean {
    if (!this.rollsQuickly || !/\/raft\/data(\/\d+)?$/.test(path)) return false
    const wasRolling = this.#isRolling
    this.#isRolling = path.endsWith('/data')
    return wasRolling || this.#isRolling
  }

  #sync(usualMs: number, isExempt = false): Promise<void> {
    return new Promise(resolve => {
      const { process, lastingSyncMs } = this
      const delayMs =
        lastingSyncMs === null || isExempt
          ? this.#diskDelayMs(usualMs)
          : lastingSyncMs * this.random.between(0.9, 1)
      const begin = (): void => void this.scheduler.after(delayMs, process, 'disk', resolve)
      if (this.#hungSyncs === null) begin()
      else this.#hungSyncs.push(begin)
    })
  }

  #diskDelayMs(usualMs: number): number {
    const { nowMs } = this.scheduler
    const ms = usualMs * this.random.between(0.5, 2) * this.diskSlowness
    const delayMs = Math.max(ms, this.diskStalledUntilMs - nowMs)
    this.diskBusyUntilMs = Math.max(this.diskBusyUntilMs, nowMs + delayMs)
    return delayMs
  }
}

/** Returns the moves and rewrites of these machines, for the summary of a run. */
export function moveCounts(machines: readonly Machine[]): Map<string, number> {
  const total = (kind: keyof Machine['movedFiles']): number =>
    machines.reduce((sum, { movedFiles }) => sum + movedFiles[kind], 0)
  return new Map([
    ['moved files written', total('moves')],
    ['moved files rewritten', total('rewrites')]
  ])
}

/** One run of a program. Its platform works until it dies. */
export class SimProcess implements Owner {
  readonly name: string
  readonly machine: Machine
  readonly platform: Platform
  alive = true
  stalledUntilMs = 0
  readonly backlog: SimEvent[] = []
  /** Its connections and ports; set by the network. */
  died: () => void = () => {}

  constructor(
    machine: Machine,
    number: number,
    network: (process: SimProcess) => Platform['network']
  ) {
    this.name = `${machine.name}#${number}`
    this.machine = machine
    const disk: Disk = machine.disk.mount()
    this.platform = {
      clock: new SimClock(this),
      random: machine.random.fork(this.name),
      blocks: spoiltBlocks(),
      memory: new MemoryBudget('broker', MEMORY_BYTES),
      disk,
      network: network(this),
      host: {
        name: () => machine.name,
        bootId: () => Promise.resolve(machine.bootId),
        memoryBytes: () => machine.memoryBytes,
        busyMs: () => 0,
        openFilesMax: () => 2_048
      }
    }
  }
}

class SimClock implements Clock {
  readonly #process: SimProcess
  readonly #machine: Machine
  readonly #scheduler: Scheduler

  constructor(process: SimProcess) {
    this.#process = process
    this.#machine = process.machine
    this.#scheduler = process.machine.scheduler
  }

  wallMs(): number {
    return this.#machine.wallMs()
  }

  monotonicMs(): number {
    return this.#machine.monotonicMs()
  }

  after(delayMs: number, callback: () => void): Timer {
    const event = this.#add(delayMs, callback)
    return {
      cancel: () => {
        event.run = null
      }
    }
  }

  every(periodMs: number, callback: () => void): Timer {
    let event: SimEvent
    const again = (): void => {
      event = this.#add(periodMs, again)
      callback()
    }
    event = this.#add(periodMs, again)
    return {
      cancel: () => {
        event.run = null
      }
    }
  }

  atTickEnd(callback: () => void): void {
    this.#scheduler.after(this.#machine.random.between(0.01, 0.1), this.#process, 'turn', callback)
  }

  #add(delayMs: number, callback: () => void): SimEvent {
    const ms = Math.max(TIMER_MIN_MS, delayMs) / this.#machine.settings.clockRate
    return this.#scheduler.after(ms, this.#process, 'timer', callback)
  }
}
