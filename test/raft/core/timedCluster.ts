import { DEFAULT_TIMINGS, type NodeId } from '../../../src/raft/core/index.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import { MTU_BYTES, roundMs, type Speed } from '../../programs/sim/speeds.ts'
import type { Cluster, Connection, Packet } from './cluster.ts'
import type { TestEntry } from './invariants.ts'
import type { TestNode } from './testNode.ts'

const { tickMs } = DEFAULT_TIMINGS
/** Ticks that count after a stall, as in src/raft/node/clocks/ticker.ts. */
const TICKS_MAX = 2
/** A connection on which nothing arrives is closed after this time or the election timeout. */
const SILENCE_MS = 3_000
const PING_PERIOD_MS = 1_000
const RECONNECT_MS = 250
const FRAME_HEAD_BYTES = 80
/** A write to the page cache. */
const WRITE_MS = 0.2

/** A segment of the model has 4 KiB, so entries from this size on stand for 1000 times as much. */
export const SCALED_FROM_BYTES = 2_000
export const SCALE = 1_000

export function wireBytes(entries: readonly Pick<TestEntry, 'sizeBytes'>[]): number {
  let bytes = 0
  for (const { sizeBytes } of entries)
    bytes += sizeBytes < SCALED_FROM_BYTES ? sizeBytes : sizeBytes * SCALE
  return bytes
}

/** A node's machine and driver. */
export class Host {
  readonly node: TestNode
  readonly speed: Speed
  hasHungDisk = false
  /** Whether its packets above the MTU are dropped. */
  dropsLarge = false
  stalledUntilMs = 0
  lastTickMs = 0
  /** Start of the running write and of the running save; null if there is none. */
  writingSinceMs: number | null = null
  savingSinceMs: number | null = null
  /** Start of the running background sync of ASYNC_FLUSH; null if there is none. */
  syncingSinceMs: number | null = null
  isCopying = false
  /** Duration of the last sync. */
  lastOperationMs = 0
  /** Last latency reported to the core; null if none. */
  reportedMs: number | null = null
  /** Frames whose bytes arrive over several ticks. */
  arriving: {
    readonly peer: NodeId
    readonly fromMs: number
    readonly toMs: number
    isOpen(): boolean
  }[] = []

  constructor(node: TestNode, speed: Speed) {
    this.node = node
    this.speed = speed
  }
}

/** One direction of a connection. */
interface Stream {
  /** Until then it transmits earlier frames. */
  busyUntilMs: number
  /** Whether a frame was dropped, so that nothing behind it arrives. */
  isStuck: boolean
}

/**
 * Drives a cluster of cores in virtual time, as src/raft/node does: disks take their time, and
 * connections are ordered streams with a delay, a bandwidth and an MTU.
 */
export class TimedCluster {
  nowMs = 0
  readonly hosts = new Map<NodeId, Host>()
  readonly #cluster: Cluster
  readonly #random: SeededRandom
  /** Latest first. */
  readonly #events: { atMs: number; run: () => void }[] = []
  /** By their queues, which a disconnect replaces. */
  readonly #streams = new Map<Packet[], Stream>()
  /** Directions in which nothing arrives, as "from to". */
  readonly #oneWay = new Set<string>()

  constructor(cluster: Cluster, random: SeededRandom, speeds: ReadonlyMap<TestNode, Speed>) {
    this.#cluster = cluster
    this.#random = random
    for (const [node, speed] of speeds) this.hosts.set(node.id, new Host(node, speed))
  }

  /** Runs until `isDone`, which is called once per tick. */
  run(isDone: () => boolean): void {
    const cluster = this.#cluster
    cluster.onTransmit = (c, queue, packet) => this.#transmit(c, queue, packet)
    for (const c of cluster.connections)
      for (const queue of [c.requests, c.replies])
        for (const packet of queue) this.#transmit(c, queue, packet)
    for (const host of this.hosts.values()) {
      this.after(this.#random.between(0, tickMs), () => this.#tick(host))
      if (host.speed.stallMs > 0)
        this.after(this.#random.between(0, host.speed.runMs), () => this.#stall(host))
    }
    this.#reconnect()
    const events = this.#events
    for (let untilMs = tickMs; !isDone(); untilMs += tickMs) {
      while (events[events.length - 1]!.atMs <= untilMs) {
        const event = events.pop()!
        this.nowMs = event.atMs
        event.run()
      }
      this.nowMs = untilMs
    }
    cluster.onTransmit = () => {}
  }

  after(delayMs: number, run: () => void): void {
    const events = this.#events
    const event = { atMs: this.nowMs + delayMs, run }
    let at = events.length
    for (; at > 0 && events[at - 1]!.atMs <= event.atMs; at--) events[at] = events[at - 1]!
    events[at] = event
  }

  /** Runs in the host's process, once that is not stalled, and starts the resulting disk work. */
  inProcess(host: Host, delayMs: number, run: () => void): void {
    this.after(delayMs, () => {
      if (host.stalledUntilMs > this.nowMs)
        this.inProcess(host, host.stalledUntilMs - this.nowMs, run)
      else {
        run()
        this.#work(host)
      }
    })
  }

  /** Drops everything in one direction. Connections break later, and no new one is established. */
  dropAll(from: NodeId, to: NodeId): void {
    this.#oneWay.add(`${from} ${to}`)
  }

  #drops(from: NodeId, to: NodeId): boolean {
    return this.#oneWay.size > 0 && this.#oneWay.has(`${from} ${to}`)
  }

  #stall(host: Host): void {
    const { stallMs, runMs } = host.speed
    host.stalledUntilMs = this.nowMs + stallMs
    this.after(stallMs + runMs * this.#random.between(0.8, 1.2), () => this.#stall(host))
  }

  #tick(host: Host): void {
    const { node } = host
    // After a stall, the sockets are read first.
    const waitMs = host.stalledUntilMs + 0.1 - this.nowMs
    if (waitMs > 0.05) {
      this.after(waitMs, () => this.#tick(host))
      return
    }
    const passed = Math.round((this.nowMs - host.lastTickMs) / tickMs)
    host.lastTickMs = this.nowMs
    this.after(tickMs, () => this.#tick(host))
    if (node.core === null) return
    this.#watchDisk(host)
    if (host.arriving.length > 0) this.#reportContacts(host)
    node.step({ kind: 'tick', count: Math.max(1, Math.min(passed, TICKS_MAX)) })
    this.#work(host)
  }

  #watchDisk(host: Host): void {
    const { nowMs } = this
    const ageMs =
      nowMs -
      Math.min(
        host.writingSinceMs ?? nowMs,
        host.savingSinceMs ?? nowMs,
        host.syncingSinceMs ?? nowMs
      )
    const ms = Math.floor(Math.max(ageMs, host.lastOperationMs))
    if (ms !== host.reportedMs) host.node.step({ kind: 'storageLatency', ms })
    host.reportedMs = ms
  }

  #reportContacts(host: Host): void {
    host.arriving = host.arriving.filter(({ toMs, isOpen }) => toMs > this.nowMs && isOpen())
    for (const { peer, fromMs } of host.arriving)
      if (fromMs <= this.nowMs) host.node.step({ kind: 'contact', peer })
  }

  #reconnect(): void {
    this.after(RECONNECT_MS, () => this.#reconnect())
    for (const c of this.#cluster.connections) {
      if (this.#drops(c.dialer, c.acceptor) || this.#drops(c.acceptor, c.dialer)) continue
      const ends = [this.hosts.get(c.dialer)!, this.hosts.get(c.acceptor)!]
      if (ends.some(host => host.stalledUntilMs > this.nowMs)) continue
      if (this.#cluster.connect(c)) for (const host of ends) this.#work(host)
    }
  }

  #transmit(c: Connection, queue: Packet[], packet: Packet): void {
    const from = this.hosts.get(packet.from)!
    const to = this.hosts.get(packet.to)!
    let stream = this.#streams.get(queue)
    if (stream === undefined) {
      stream = { busyUntilMs: 0, isStuck: false }
      this.#streams.set(queue, stream)
    }
    if (stream.isStuck) return
    const isOpen = (): boolean => c.requests === queue || c.replies === queue
    const bytes = FRAME_HEAD_BYTES + wireBytes(packet.entries)
    const isLarge = bytes > MTU_BYTES || (packet.message.type === 'vote' && packet.message.padded)
    if (this.#drops(packet.from, packet.to) || (from.dropsLarge && isLarge)) {
      stream.isStuck = true
      const dialer = this.hosts.get(c.dialer)!
      const silenceMs = Math.max(SILENCE_MS, dialer.node.core?.electionTimeoutMs ?? 0)
      this.inProcess(dialer, silenceMs + this.#random.between(0, PING_PERIOD_MS), () => {
        if (isOpen()) this.#cluster.disconnect(c)
      })
      return
    }
    const delayMs = Math.max(from.speed.delayMs, to.speed.delayMs)
    const startMs = Math.max(this.nowMs, stream.busyUntilMs)
    stream.busyUntilMs = startMs + bytes / Math.min(from.speed.bytesPerMs, to.speed.bytesPerMs)
    if (stream.busyUntilMs - startMs > 1)
      to.arriving.push({
        peer: packet.from,
        fromMs: startMs + delayMs,
        toMs: stream.busyUntilMs + delayMs,
        isOpen
      })
    this.inProcess(to, stream.busyUntilMs + delayMs - this.nowMs, () => {
      if (isOpen()) this.#cluster.deliver(queue.shift()!)
    })
  }

  /** Starts what the core has requested of its driver. */
  #work(host: Host): void {
    const { node } = host
    if (node.core === null) return
    while (node.finishApply() || node.finishRead() || node.finishSnapshot());
    if (host.savingSinceMs === null && node.saves.length > 0) {
      host.savingSinceMs = this.nowMs
      const count = node.saves.length
      this.#sync(host, () => {
        for (let i = 0; i < count; i++) node.finishSave()
        host.savingSinceMs = null
      })
    }
    if (host.writingSinceMs === null && node.writes.length > 0) {
      host.writingSinceMs = this.nowMs
      const count = node.writes.length
      const syncs = node.settings.flush === 'sync' || node.writes.some(w => w.kind !== 'append')
      const done = (): void => {
        for (let i = 0; i < count; i++) node.finishWrite()
        host.writingSinceMs = null
        if (syncs) node.checkpoint()
        else this.#syncInBackground(host)
      }
      if (syncs) this.#sync(host, done)
      else this.inProcess(host, WRITE_MS, done)
    }
    if (!host.isCopying && node.copying !== null) this.#copy(host)
  }

  #syncInBackground(host: Host): void {
    if (host.syncingSinceMs !== null) return
    host.syncingSinceMs = this.nowMs
    this.#sync(host, () => {
      host.syncingSinceMs = null
      host.node.checkpoint()
    })
  }

  #sync(host: Host, done: () => void): void {
    if (host.hasHungDisk) return
    const startedMs = this.nowMs
    this.inProcess(host, host.speed.syncMs * this.#random.between(0.9, 1), () => {
      // A stall of the process counts, because the driver cannot tell it from a slow disk.
      host.lastOperationMs = this.nowMs - startedMs
      done()
    })
  }

  /** Copies a snapshot, and reopens the node with it. */
  #copy(host: Host): void {
    const { node } = host
    host.isCopying = true
    if (host.hasHungDisk) return
    this.inProcess(host, roundMs(host.speed), () => {
      host.isCopying = false
      node.finishCopy()
      if (this.#cluster.switchLog(node)) host.reportedMs = null
    })
  }
}
