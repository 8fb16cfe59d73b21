import { type Clock, type DiskSpace, pause } from '../../platform/index.ts'
import type { SnapshotFacts } from '../core/index.ts'
import {
  discardBefore,
  finishDiscard,
  type Manifest,
  type RaftLog,
  type SegmentInfo,
  type SwitchOptions,
  switchToCopy,
  switchToState,
  UNITS_PER_INDEX_FILE,
  type VerifiedRange
} from '../log/index.ts'
import {
  type ChangeResult,
  type FetchedChunk,
  type LogReader,
  type MembershipChange,
  type MovedPart,
  NotLeaderError,
  type RaftNode,
  type RaftOptions,
  type RaftPeer,
  type RaftStatus,
  type RaftTimings,
  type Replication,
  type SavedState,
  type StateMachine,
  type StopOptions,
  type TermPosition
} from '../types.ts'
import { encodeConfiguration, type FileRange } from '../wire/index.ts'
import { Driver } from './driver.ts'
import type { DriverHost, DriverParts, TransferEnd } from './driverHost.ts'
import { forceRecoveryRejection } from './forceRecovery.ts'
import { impairmentOf, obstacleOf } from './leaderless.ts'
import { replicationOf, termPositionsOf } from './replication.ts'
import { continuesFrom } from './snapshots/installPlan.ts'
import { countersOf, memberStatuses, peerStatuses } from './statuses.ts'

/** How long a clean shutdown waits for pending entries to be committed (R-T). */
const DRAIN_MS = 500
/**
 * Timeout for closing after a failure, because a failing disk may hang. `onFatal` is called
 * afterwards in any case.
 */
const FATAL_CLOSE_MS = 2_000

const STOPPING: ChangeResult = {
  refusal: 'notLeader',
  text: 'this node is stopping',
  leaderId: null
}

type Phase = 'opened' | 'running' | 'stopping' | 'stopped'

/**
 * The public interface of a node: the driver, and everything that the broker needs from it besides
 * proposing and applying.
 */
export class Node implements RaftNode {
  readonly log: LogReader
  readonly #driver: Driver
  readonly #options: RaftOptions
  readonly #timings: RaftTimings
  readonly #clock: Clock
  readonly #machine: StateMachine
  #phase: Phase = 'opened'
  #stopReason: string | null = null
  #spaceBeforeStart: [space: DiskSpace, trimTo: number] | null = null
  readonly #transferWaiters: ((end: TransferEnd) => void)[] = []
  readonly #changes = new Map<number, (end: ChangeResult) => void>()
  #lastChangeId = 0
  readonly #waiters = new Set<() => void>()
  #closing: Promise<void> | null = null

  constructor(parts: Omit<DriverParts, 'host'>) {
    const { options, timings, log, machine } = parts
    this.#options = options
    this.#timings = timings
    this.#clock = options.platform.clock
    this.#machine = machine
    this.log = log
    const host: DriverHost = {
      roleChanged: () => {
        machine.roleChanged(this.status())
        this.#checkWaiters()
      },
      committed: () => this.#checkWaiters(),
      // `isHandingOver` has changed. A node that no longer leads reports its new role next.
      transferBegan: () => {
        if (this.ready) machine.roleChanged(this.status())
      },
      transferEnded: end => {
        this.#transferEnded(end)
        if (this.ready) machine.roleChanged(this.status())
      },
      peerAddressChanged: peerId => {
        if (this.#phase === 'running' && peerId === this.leaderId) {
          machine.roleChanged(this.status())
        }
      },
      membershipEnded: end => {
        this.#changes.get(end.requestId)?.(end)
        this.#changes.delete(end.requestId)
      },
      configurationChanged: () => {
        if (this.#phase === 'running') machine.roleChanged(this.status())
      },
      switchLog: snapshot => this.#switchLog(snapshot),
      discard: manifest => {
        // An offer may be outdated by now. A member that could lead keeps its state.
        if (this.#driver.core.needsSnapshot(manifest))
          this.#reopenAfter(this.#discardBefore(manifest), manifest)
        else this.#driver.snapshots.receiver.drop(manifest.snapshotId)
      },
      fatal: reason => this.#fatal(reason)
    }
    this.#driver = new Driver({ ...parts, host })
  }

  async start(): Promise<void> {
    if (this.#phase !== 'opened') throw new Error(`the raft node is ${this.#phase} already`)
    await this.#listen()
    this.#phase = 'running'
    this.#driver.start()
    // The first appends may come before the watch's own reading, and would use the reserve (R-S4).
    if (this.#spaceBeforeStart !== null) this.spaceSeen(...this.#spaceBeforeStart)
  }

  async #listen(): Promise<void> {
    try {
      await this.#driver.transport.listen()
    } catch (error) {
      if (this.#options.part !== 'master' || this.#voters() > 1) throw error
      this.#options.logger.warn(
        `LMQ1051: No slave can join this master: ${(error as Error).message}. Free the port, or choose another haListenPort`
      )
    }
  }

  copies(): readonly number[] | null {
    const peers = this.#driver.core.peerStatuses()
    if (peers.some(({ voter }) => voter)) return null
    return peers
      .filter(({ state }) => state !== 'down')
      .map(({ matchIndex }) => matchIndex)
      .sort((a, b) => b - a)
  }

  addPeer(peer: RaftPeer): void {
    const { peers } = this.#options
    const known = peers.find(({ id }) => id === peer.id)
    if (known?.host === peer.host && known.port === peer.port) return
    this.#options.peers = [...peers.filter(other => other !== known), peer]
    if (this.#phase === 'running') this.#driver.connectPeers()
  }

  wake(): void {
    this.#driver.wake()
  }

  get ready(): boolean {
    return this.#phase !== 'stopped' && this.#driver.core.ready
  }

  get isHandingOver(): boolean {
    return this.#driver.core.isHandingOver
  }

  get term(): number {
    return this.#driver.core.term
  }

  get leaderId(): string | null {
    return this.#phase === 'stopped' ? null : this.#driver.core.leaderId
  }

  get leaderBrokerAddress(): string | null {
    const { leaderId } = this
    return leaderId === null ? null : this.#driver.handshakes.addressOf(leaderId)
  }

  get hasDiskSpace(): boolean {
    return this.#driver.watch.hasSpace
  }

  spaceSeen(space: DiskSpace, trimTo: number): void {
    this.#driver.handshakes.diskBytes = space.totalBytes
    if (this.#phase === 'running') this.#driver.watch.updateSpace(space, trimTo)
    else this.#spaceBeforeStart = [space, trimTo]
  }

  get leaderUnfit(): boolean {
    return this.#driver.core.leaderUnfit
  }

  timeMs(): number {
    return this.#driver.entryClock.now()
  }

  wallMs(): number {
    return this.#driver.entryClock.wallMs()
  }

  get commitIndex(): number {
    return this.#driver.core.commitIndex
  }

  get appliedIndex(): number {
    return this.#driver.applier.appliedIndex
  }

  get durableIndex(): number {
    return this.#driver.log.syncedIndex
  }

  status(): RaftStatus {
    const { core, log, handshakes } = this.#driver
    const stopped = this.#phase === 'stopped'
    const { leaderId } = this
    const members = memberStatuses(this.#driver, this.#options)
    const peers = peerStatuses(this.#driver, this.#options)
    return {
      group: this.#options.group,
      logId: core.configuration?.clusterId ?? '',
      selfId: this.#options.selfId,
      term: core.term,
      role: stopped ? 'stopped' : core.role,
      ready: this.ready,
      leaderId,
      electionTimeoutMs: core.electionTimeoutMs,
      sustainedSyncMs: log.sustainedLatencyMs(),
      leaderless: leaderId === null ? obstacleOf(core, this.#options.selfId, members, peers) : null,
      leaderBrokerAddress: this.leaderBrokerAddress,
      commitIndex: core.commitIndex,
      behind: Math.max(0, core.leaderCommit - core.lastIndex),
      leaderCommit: core.leaderCommit,
      lastIndex: core.lastIndex,
      appliedIndex: this.appliedIndex,
      durableIndex: log.syncedIndex,
      trouble: impairmentOf(core),
      lacksState: core.lacksState,
      strangers: handshakes.foreignNodes,
      stopReason: this.#stopReason,
      peers,
      membership: core.membership,
      configurationVersion: core.configuration?.version ?? 0,
      configurationCommitted:
        core.configuration !== null && core.configuration === core.committedConfiguration,
      members,
      snapshots: this.#driver.snapshots.progress,
      counters: countersOf(this.#driver)
    }
  }

  readIndex(): Promise<number> {
    if (!this.ready) {
      const isLeader = this.#phase !== 'stopped' && this.#driver.core.role === 'leader'
      if (!isLeader) return Promise.reject(new NotLeaderError(this.leaderId))
    }
    return this.#driver.reads.readIndex()
  }

  async transferLeadership(targetId?: string): Promise<boolean> {
    return (await this.handOver(targetId ?? null)).ok
  }

  async handOver(targetId: string | null): Promise<{ ok: boolean; reason: string }> {
    if (this.#phase !== 'running' || this.#driver.core.role !== 'leader')
      return { ok: false, reason: 'this node is not the leader' }
    // The successor and its voters save their votes first.
    const syncsMs = this.status().members.map(({ syncMs }) => syncMs ?? 0)
    const timeoutMs = this.#timings.transferTimeoutMs + 2 * Math.max(0, ...syncsMs)
    return this.#transferLeadershipTo(targetId, timeoutMs)
  }

  expediteCommitNotices(): void {
    this.#driver.outgoing.deferred.expedite()
  }

  changeMembership(change: MembershipChange): Promise<ChangeResult> {
    if (this.#phase !== 'running') return Promise.resolve(STOPPING)
    const requestId = ++this.#lastChangeId
    return new Promise(resolve => {
      this.#changes.set(requestId, resolve)
      const { id, op } = change
      this.#options.logger.info(`An operator requests to ${op} ${id}`, { ...change })
      this.#driver.flushProposals()
      this.#driver.deliver({ kind: 'changeMembership', requestId, change })
    })
  }

  forceRecover(withoutIds: readonly string[]): ChangeResult {
    if (this.#phase !== 'running') return STOPPING
    const { leaderId } = this
    const { selfId } = this.#options
    const rejection = forceRecoveryRejection(this.#driver.core, { selfId, leaderId }, withoutIds)
    if (rejection !== null) return rejection
    this.#driver.deliver({ kind: 'forceRecover', without: withoutIds })
    return {
      refusal: null,
      text: `this node does not wait for ${withoutIds.join(', ')} any more until a leader is elected: ACKNOWLEDGED MESSAGES THAT ONLY THEY HAVE WILL BE MISSING. Send this command to every remaining node that is recovering`,
      leaderId
    }
  }

  replication(): Promise<Replication> {
    const { core, log, transport } = this.#driver
    return replicationOf(core, log, transport, memberStatuses(this.#driver, this.#options))
  }

  termPositions(): Promise<readonly TermPosition[]> {
    return termPositionsOf(this.#driver.log)
  }

  async trimPrefix(index: number, position: number): Promise<void> {
    if (index > this.appliedIndex) {
      throw new Error(`entry ${index} is not applied and cannot be trimmed up to`)
    }
    await this.#driver.log.trimPrefix(index, position)
  }

  get isFreeing(): boolean {
    return this.#driver.log.isFreeing
  }

  segments(): readonly SegmentInfo[] {
    return this.#driver.log.segments()
  }

  get snapshotFloor(): number {
    return this.#driver.snapshots.sender.floor
  }

  snapshotForBackup(): Promise<Buffer> {
    return this.#driver.snapshots.sender.forBackup()
  }

  readForBackup(range: FileRange): Promise<Buffer | null> {
    return this.#driver.snapshots.sender.readForBackup(range)
  }

  fetchMoved(peerId: string, part: Omit<MovedPart, 'crc'>): Promise<FetchedChunk> {
    return this.#driver.snapshots.fetcher.fetch(peerId, part)
  }

  manifestOf(snapshotId: string, state: SavedState): Promise<Manifest> {
    return this.#driver.snapshots.sender.describe(snapshotId, state)
  }

  verify(fromIndex: number, maxBytes: number): Promise<VerifiedRange> {
    return this.#driver.log.verify(fromIndex, maxBytes)
  }

  async stop(options: StopOptions = {}): Promise<void> {
    if (this.#phase === 'running') {
      this.#phase = 'stopping'
      const graceMs = options.graceMs ?? DRAIN_MS + this.#timings.transferTimeoutMs
      if (options.transfer !== false) await this.#drainAndTransfer(graceMs)
      if (this.#phase === 'stopping') this.#driver.deliver({ kind: 'stop' })
    }
    await this.#close('stopped', true)
  }

  /**
   * R-T: waits until pending entries are committed, then transfers leadership to the best follower.
   * Times out after `graceMs`.
   */
  async #drainAndTransfer(graceMs: number): Promise<void> {
    const { core } = this.#driver
    if (core.role !== 'leader' || this.#voters() === 1) return
    const startedMs = this.#clock.monotonicMs()
    const { lastIndex } = core
    await this.#until(() => this.commitIndex >= lastIndex, Math.min(DRAIN_MS, graceMs))
    // A halted core keeps its role, and would never end the transfer.
    if (this.#phase === 'stopped' || core.role !== 'leader') return
    await this.#transferLeadershipTo(null, graceMs - (this.#clock.monotonicMs() - startedMs))
  }

  #voters(): number {
    const members = this.#driver.core.configuration?.members ?? []
    return members.filter(({ role }) => role === 'voter').length
  }

  /** `ok` once another node leads; until then this node's vote may be needed. */
  async #transferLeadershipTo(
    target: string | null,
    timeoutMs: number
  ): Promise<{ ok: boolean; reason: string }> {
    const ended = new Promise<TransferEnd>(resolve => this.#transferWaiters.push(resolve))
    this.#driver.flushProposals()
    this.#driver.deliver({ kind: 'transfer', target })
    const { ok, reason } = await ended
    if (ok) await this.#until(() => this.leaderId !== null, timeoutMs)
    return { ok, reason }
  }

  /**
   * Resolves once `condition` holds, which is checked with every commit and role change, or after
   * the timeout.
   */
  #until(condition: () => boolean, timeoutMs: number): Promise<void> {
    if (condition()) return Promise.resolve()
    return new Promise(resolve => {
      const timer = this.#clock.after(Math.max(0, timeoutMs), () => {
        this.#waiters.delete(waiter)
        resolve()
      })
      const waiter = (): void => {
        if (!condition()) return
        timer.cancel()
        this.#waiters.delete(waiter)
        resolve()
      }
      this.#waiters.add(waiter)
    })
  }

  #checkWaiters(): void {
    if (this.#waiters.size > 0) for (const waiter of [...this.#waiters]) waiter()
  }

  #transferEnded(end: TransferEnd): void {
    for (const waiter of this.#transferWaiters.splice(0)) waiter(end)
  }

  #fatal(reason: string): void {
    this.#stopReason = reason
    const closed = this.#close(reason, false).catch(() => {})
    const late = pause(this.#clock, FATAL_CLOSE_MS)
    void Promise.race([closed, late]).then(() => this.#options.onFatal?.(reason))
  }

  /**
   * R-S: closes the log cleanly, then makes the hard state name the copy, which replaces the log.
   */
  #switchLog({ snapshotId }: SnapshotFacts): void {
    const { snapshots, log } = this.#driver
    const manifest = snapshots.receiver.manifest
    if (manifest?.snapshotId !== snapshotId) {
      this.#fatal(`the copy of snapshot ${snapshotId} is missing`)
      return
    }
    this.#reopenAfter(this.#switchTo(manifest, log), manifest)
  }

  #reopenAfter(change: Promise<void>, { snapshotId }: Manifest): void {
    change.then(
      () => this.#options.onInstall?.(),
      (error: Error) => this.#fatal(`switching to snapshot ${snapshotId} failed: ${error.message}`)
    )
  }

  async #switchTo(manifest: Manifest, log: RaftLog): Promise<void> {
    const { logger } = this.#options
    const { isStateOnly } = this.#driver.snapshots.receiver
    const { index, headerCrc, snapshotId, endPosition } = manifest
    logger.info(`Switching to snapshot ${snapshotId}`, { index, position: endPosition })
    const hasMore = log.lastIndex > index
    const ownCrc = hasMore || isStateOnly ? await log.headerCrcAt(index) : null
    // The entry has lost its header, so it is unknown whether later ones are the group's.
    const mayLose = hasMore && ownCrc === null
    if ((this.commitIndex > index || isStateOnly) && ownCrc !== headerCrc)
      throw new Error(`it does not contain the entry ${index} that is committed here`)
    await this.#close(`a snapshot up to entry ${index} replaces the log`, true)
    if (isStateOnly) return await switchToState(this.#switchOptions(manifest), manifest)
    const tail =
      hasMore && ownCrc === headerCrc
        ? { lastIndex: log.lastIndex, endPosition: log.endPosition }
        : null
    await switchToCopy(this.#switchOptions(manifest), manifest, tail, mayLose)
  }

  /** R-S2: closes the log, then moves its start to that of the snapshot. */
  async #discardBefore(manifest: Manifest): Promise<void> {
    const { log } = this.#driver
    const { snapshotId, start } = manifest
    // No entry may be acknowledged between the comparison and the deletion.
    this.#driver.deliver({ kind: 'stop' })
    const continues = await continuesFrom(log, manifest)
    await this.#close(`snapshot ${snapshotId} needs the space of the log`, true)
    if (continues === null || start.index < log.firstIndex) return
    this.#options.logger.warn(
      'LMQ1060: No space for a snapshot; deleting the state, and the entries that the leader has trimmed',
      { snapshotId, firstIndex: start.index + 1, lastIndex: log.lastIndex }
    )
    // Entries that found no space were never acknowledged.
    const keepsRest = continues && log.writtenIndex >= start.index
    const options = this.#switchOptions(manifest)
    await this.#options.movedSource?.freeze()
    await discardBefore(options, manifest, keepsRest)
    // The store needs free space to lock its directory again, so this cannot wait for its opening.
    await finishDiscard(options.disk, options.clock, options.directory)
  }

  #switchOptions({ configuration }: Manifest): SwitchOptions {
    const { platform, directory } = this.#options
    return {
      disk: platform.disk,
      clock: platform.clock,
      directory,
      unitsPerIndexFile: UNITS_PER_INDEX_FILE,
      configurationBody: Buffer.from(encodeConfiguration(configuration))
    }
  }

  /**
   * Closes the listener last, because peers treat a refused connection as proof that the process is
   * dead.
   */
  #close(reason: string, orderly: boolean): Promise<void> {
    this.#closing ??= this.#closeOnce(reason, orderly)
    return this.#closing
  }

  async #closeOnce(reason: string, orderly: boolean): Promise<void> {
    const mustNotify = this.#phase !== 'opened' && this.#driver.core.role !== 'stopped'
    this.#phase = 'stopped'
    this.#stopReason ??= reason
    this.#driver.halt()
    for (const resolve of this.#changes.values()) resolve(STOPPING)
    this.#changes.clear()
    this.#transferEnded({ kind: 'transferEnded', target: null, ok: false, reason })
    this.#driver.transport.disconnect()
    await this.#driver.snapshots.stop()
    if (mustNotify) this.#machine.roleChanged(this.status())
    try {
      await this.#driver.log.close({ orderly })
    } finally {
      await this.#driver.transport.close()
    }
  }
}
