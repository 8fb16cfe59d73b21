import { type Logger, withTls } from '../../platform/index.ts'
import { type Event, type Raft, Rank } from '../core/index.ts'
import type { Entry, RaftLog } from '../log/index.ts'
import type { RaftOptions, StateMachine } from '../types.ts'
import {
  decodeMessage,
  type Frame,
  type HandshakeRejection,
  type Hello,
  type HelloReply,
  type PeerReport,
  WireRejectCode
} from '../wire/index.ts'
import { Applier } from './applier.ts'
import { CatchUp } from './catchUp.ts'
import { EntryClock } from './clocks/entryClock.ts'
import { Ticker } from './clocks/ticker.ts'
import { CommitLatencyTracker } from './commitWatch.ts'
import type { DriverHost, DriverParts } from './driverHost.ts'
import { Effects } from './effects.ts'
import { entriesOf } from './entries.ts'
import { Lags } from './lags.ts'
import { Outgoing } from './outgoing.ts'
import { Proposer } from './proposer.ts'
import { Reads } from './reads.ts'
import { Snapshots } from './snapshots/snapshots.ts'
import { Handshakes } from './transport/handshakes.ts'
import { groupClock } from './transport/peers.ts'
import { PING_PERIOD_MS } from './transport/pings.ts'
import { SharedSecret } from './transport/sharedSecret.ts'
import { Transport } from './transport/transport.ts'
import { DiskWatch } from './watch.ts'

/** A connection is closed after this many silent election timeouts or ping periods. */
const PEER_TIMEOUT_FACTOR = 3
const NO_ENTRIES: readonly Entry[] = []

/**
 * Runs the core. Everything that happens becomes an event in one queue. The effects of each event
 * are executed in order before the next, and messages are sent when the queue is empty.
 */
export class Driver {
  readonly core: Raft
  readonly log: RaftLog
  readonly transport: Transport
  readonly applier: Applier
  readonly proposer: Proposer
  readonly reads: Reads
  readonly commits: CommitLatencyTracker
  readonly handshakes: Handshakes
  readonly snapshots: Snapshots
  readonly lags: Lags
  readonly outgoing: Outgoing
  readonly options: RaftOptions
  readonly host: DriverHost
  readonly catchUp: CatchUp
  readonly #machine: StateMachine
  readonly #effects: Effects
  readonly #logger: Logger
  readonly #ticker: Ticker
  readonly watch: DiskWatch
  readonly entryClock: EntryClock
  /** Waiting events, and at the same positions the entries that came with each. */
  readonly #queue: Event[] = []
  readonly #queueEntries: (readonly Entry[])[] = []
  readonly #peerTimeoutMinMs: number
  #running = false
  #ended = false

  constructor(parts: DriverParts) {
    const { options, timings, core, log, machine, host } = parts
    const { platform, logger, selfId, peers, tls } = options
    const { port } = peers.find(peer => peer.id === selfId)!
    this.core = core
    this.log = log
    this.options = options
    this.#logger = logger
    this.host = host
    this.#machine = machine
    this.#peerTimeoutMinMs =
      PEER_TIMEOUT_FACTOR * Math.max(PING_PERIOD_MS, timings.electionTimeoutMs)
    this.handshakes = new Handshakes(
      options,
      core,
      event => this.#submitHello(event),
      peerId => host.peerAddressChanged(peerId)
    )
    this.transport = new Transport({
      platform:
        tls === undefined ? platform : { ...platform, network: withTls(platform.network, tls) },
      logger,
      host: options.listenHost,
      port,
      timings,
      secret: new SharedSecret(options, platform.random),
      events: this
    })
    const wall = groupClock(core, options, this.transport)
    this.entryClock = new EntryClock(platform.clock, wall, log.lastTimeMs)
    this.applier = new Applier(log, platform.clock, options.appliedIndex, {
      apply: entries => this.#apply(entries),
      applied: (index, lagBytes) => this.#applied(index, lagBytes),
      mustWait: () => machine.mustWait?.() === true,
      stateIndex: options.stateIndex,
      failed: error => this.end(`reading committed entries failed: ${error.message}`)
    })
    this.proposer = new Proposer(parts, this.entryClock, () => this.run())
    this.reads = new Reads(platform.clock, id => this.deliver({ kind: 'readIndex', id }))
    this.commits = new CommitLatencyTracker(platform.clock)
    this.catchUp = new CatchUp(log, platform.clock, {
      entriesRead: ({ peer, requestId, firstIndex }, entries) => {
        const sizesBytes = entries.map(entry => entry.bytes.length)
        this.deliver({ kind: 'entriesRead', peer, requestId, firstIndex, sizesBytes })
      },
      readFailed: (request, error) =>
        this.end(
          `reading entry ${request.firstIndex} for ${request.peer} failed: ${error.message}`
        ),
      commitsAreSlow: () => this.commits.slow
    })
    this.snapshots = new Snapshots(options, core, log, {
      deliver: event => this.deliver(event),
      transport: this.transport,
      commitsAreSlow: () => this.commits.slow,
      discard: host.discard,
      machine
    })
    this.lags = new Lags(platform.clock, core, log, this.snapshots.sender)
    this.outgoing = new Outgoing(
      platform.clock,
      log,
      this.transport,
      this.catchUp,
      () => (this.#ended ? -1 : core.term),
      snapshotId => this.snapshots.sender.manifestOf(snapshotId)
    )
    this.#ticker = new Ticker(platform.clock, timings.tickMs, count => {
      const statuses = core.peerStatuses()
      this.watch.tick(statuses)
      this.handshakes.recordAcknowledged(statuses, log)
      this.lags.tick()
      if (core.maySkipNext) this.applier.skipNext()
      const rank = machine.rank?.() ?? Rank.unknown
      if (rank !== core.rank) this.deliver({ kind: 'rank', rank })
      for (const peer of this.transport.takePartialSenders(core.role === 'leader'))
        this.push({ kind: 'contact', peer })
      if (core.mayHandOverIn(count)) this.flushProposals()
      // Followers need not wait for this node's slow disk.
      else if (core.ready && this.#effects.hasQueueSpace()) this.proposer.resume()
      this.deliver({ kind: 'tick', count })
    })
    this.watch = new DiskWatch(options, log, {
      mayFreeSpace: () => this.#mayFreeSpace(),
      awaitsState: () => core.lacksState && this.#isBehind(),
      isBehind: () => this.#isBehind(),
      storageLatency: ms => this.deliver({ kind: 'storageLatency', ms }),
      diskPressure: (level, freePermille, trimTo) => {
        if (level === 'reject') this.flushProposals()
        this.deliver({ kind: 'diskPressure', level, freePermille, trimTo })
      }
    })
    this.#effects = new Effects(this)
    log.listen({
      written: done => this.#effects.written(done.writeSeq),
      failed: (operation, error) =>
        this.deliver({ kind: 'storageFailed', reason: `${operation}: ${error.message}` }),
      diskFull: full => this.watch.full(full),
      damaged: fault => this.deliver({ kind: 'damaged', faults: [fault] }),
      repaired: index => {
        this.deliver({ kind: 'repaired', index })
        this.applier.pump()
      },
      trimmed: firstIndex => this.deliver({ kind: 'trimmed', firstIndex })
    })
  }

  get ended(): boolean {
    return this.#ended
  }

  start(): void {
    this.deliver({ kind: 'start' })
    this.#effects.connectPeers()
    this.#ticker.start()
  }

  /** Connects to the current peers. */
  connectPeers(): void {
    this.#effects.connectPeers()
    this.run()
  }

  wake(): void {
    this.proposer.wake(this.core.ready && this.#effects.hasQueueSpace())
  }

  get elections(): number {
    return this.#effects.elections
  }

  deliver(event: Event): void {
    this.push(event)
    this.run()
  }

  /** Appends the pending proposals. Call it before a transfer may begin, which would drop them. */
  flushProposals(): void {
    if (!this.core.ready) return
    this.outgoing.deferred.releaseAll()
    this.proposer.flush()
    this.run()
  }

  /** Stops accepting events, and stops timers and reads. */
  halt(): void {
    this.#ended = true
    this.#ticker.stop()
    this.applier.stop()
    this.catchUp.stop()
    this.outgoing.deferred.stop()
    this.reads.failAll(null)
  }

  /** Stops the node because it cannot continue safely. */
  end(reason: string): void {
    if (this.#ended) return
    this.halt()
    this.#logger.error(`LMQ1038: Raft node stopped: ${reason}`)
    this.host.fatal(reason)
  }

  push(event: Event, entries: readonly Entry[] = NO_ENTRIES): void {
    for (const { bytes } of entries) this.options.platform.blocks.hold(bytes)
    this.#queue.push(event)
    this.#queueEntries.push(entries)
  }

  run(): void {
    if (this.#running || this.#ended) return
    this.#running = true
    try {
      do {
        for (let at = 0; at < this.#queue.length; at += 1) {
          const received = this.#queueEntries[at]!
          const effects = this.core.step(this.#queue[at]!)
          for (const effect of effects) {
            this.#effects.execute(effect, received)
            if (this.#ended) break
          }
          if (this.#ended) break
          for (const { bytes } of received) this.options.platform.blocks.release(bytes)
        }
        this.#queue.length = 0
        this.#queueEntries.length = 0
      } while (!this.#ended && this.#queueNextProposal())
    } catch (error) {
      this.#logger.error('LMQ1039: Invariant broken', { stack: (error as Error).stack })
      this.end((error as Error).message)
    } finally {
      this.#running = false
    }
    if (!this.#ended) this.transport.flush()
  }

  /** Queues the next proposal that is due. Returns false if there is none. */
  #queueNextProposal(): boolean {
    if (!this.core.ready) return false
    const offer = this.proposer.next()
    if (offer === null) return false
    this.push({ kind: 'propose', ...offer })
    return true
  }

  #mayFreeSpace(): boolean {
    const { core, applier, log } = this
    if (core.role !== 'follower' || core.leaderId === null) return false
    // Such a node applies nothing until it gets more from the leader.
    if (core.lacksState || core.damaged) return false
    if (applier.appliedIndex < core.commitIndex) return true
    return (
      core.leaderCommit > core.lastIndex && (log.isFreeing || this.#machine.isTrimming?.() === true)
    )
  }

  #isBehind(): boolean {
    const { leaderCommit, lastIndex, lacksState, commitIndex, leaderId, term } = this.core
    if (leaderCommit > lastIndex || !lacksState) return leaderCommit > lastIndex
    // A new leader may need this node for its first commit, before it can offer a state.
    if (this.core.lastTerm !== term) return false
    const [fetch] = this.snapshots.receiver.progress
    return fetch?.peerId === leaderId && fetch.index <= commitIndex
  }

  #apply(entries: readonly Entry[]): void {
    try {
      this.#machine.apply(entries)
    } catch (error) {
      const { message, stack } = error as Error
      this.#logger.error('LMQ1040: Applying committed entries failed', { stack })
      this.end(`applying entry ${entries[0]?.index} and later failed: ${message}`)
    }
  }

  #applied(index: number, lagBytes: number): void {
    this.reads.applied(index)
    this.deliver({ kind: 'applied', index, lagBytes })
  }

  // Transport events

  peerTimeoutMs(): number {
    return Math.max(this.#peerTimeoutMinMs, this.core.electionTimeoutMs)
  }

  hello(): Hello {
    return this.handshakes.hello()
  }

  report(): PeerReport {
    return this.handshakes.report()
  }

  reported(peerId: string, report: PeerReport): void {
    this.handshakes.recordReport(peerId, report)
  }

  checkHello(hello: Hello): HandshakeRejection | null {
    const rejection = this.#checkOrigin(hello) ?? this.handshakes.checkHello(hello)
    if (rejection === null) this.transport.reconnectNow(hello.nodeId)
    return rejection
  }

  streamUp(peerId: string, reply: HelloReply): HandshakeRejection | null {
    return this.#checkOrigin(reply) ?? this.handshakes.checkReply(peerId, reply)
  }

  /** Another group may have a member with the same id, which is not a copy of this group's. */
  #checkOrigin(hello: Hello): HandshakeRejection | null {
    const { clusterId } = this.core.hello()
    // The core rejects a node of another cluster.
    const isForeign = clusterId !== '' && hello.clusterId !== '' && hello.clusterId !== clusterId
    return (
      this.handshakes.checkGroup(hello) ?? (isForeign ? null : this.transport.checkProcess(hello))
    )
  }

  streamDown(peer: string): void {
    this.handshakes.recordAcknowledged(this.core.peerStatuses(), this.log)
    this.outgoing.deferred.releaseAll()
    this.catchUp.evict(peer)
    this.deliver({ kind: 'linkDown', peer })
  }

  peerGone(peer: string): void {
    this.deliver({ kind: 'peerGone', peer })
  }

  inboundDown(peer: string): void {
    this.transport.reconnectNow(peer)
  }

  rejectedBy(peer: string, { code, remark }: HandshakeRejection): void {
    if (code < WireRejectCode.group) this.deliver({ kind: 'helloRejected', peer, code, remark })
  }

  frame(from: string, frame: Frame): void {
    const { blocks } = this.options.platform
    if (this.snapshots.frame(from, frame)) {
      blocks.keep(frame.payload)
      return
    }
    const message = decodeMessage(frame)
    if (message === null) return
    // Other messages are rare, and some of their fields are views of the header.
    if (message.type !== 'append' && message.type !== 'appendReply') blocks.keep(frame.header)
    if (message.type === 'snapshotOffer') this.snapshots.offered(message.snapshotId, frame.payload)
    if (message.type === 'append' && message.count > 0)
      this.watch.beforeAppend(message.payloadBytes)
    const { entries, summaries } = entriesOf(message, frame.payload)
    this.push({ kind: 'receive', from, message, entries: summaries }, entries)
  }

  chunkDone(): void {
    this.run()
    this.#machine.repliesHandled?.()
  }

  /** Passes a Hello to the core and returns its rejection; null if it is accepted. */
  #submitHello(event: Event): HandshakeRejection | null {
    if (this.#ended) return { code: WireRejectCode.protocol, remark: 'the node is stopping' }
    this.#effects.rejection = null
    this.deliver(event)
    return this.#effects.rejection
  }
}
