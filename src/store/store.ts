/**
 * The store as the broker sees it. When an installed snapshot replaces this node's log, the
 * underlying parts are closed and reopened, while the store and its listeners remain. So get a part
 * from the store when you need it, and do not keep it beyond one event loop tick.
 */

import { Mutex, type RecentWarnings } from '../platform/index.ts'
import type { SendId } from '../protocol/index.ts'
import {
  type GroupAdmin,
  type RaftNode,
  type RaftStatus,
  Rank,
  type StopOptions
} from '../raft/index.ts'
import type { AppendRejection, AppendWaiter, BatchAppendWaiter, Copies } from './append/append.ts'
import type { OffsetCommits } from './append/offsetCommits.ts'
import type { WriteGate } from './append/writeGate.ts'
import type { Applied, Interest } from './applied.ts'
import type { StoreCounters } from './counters.ts'
import type { FeatureLevel } from './featureLevel.ts'
import type { FeatureLookups } from './features.ts'
import type { StoreEvents } from './listeners.ts'
import type { MessageInput } from './messageInput.ts'
import type { OpenedStore } from './openedStore.ts'
import type { StoreSettings } from './options.ts'
import type { Meter, Payer } from './payer.ts'
import type { QueueSizes } from './queues/queueSizes.ts'
import type { QueuePositions } from './read/queuePositions.ts'
import type { ReadableQueues } from './read/readableQueues.ts'
import type { Reader } from './read/reader.ts'
import type { StateIntegrity } from './repair/stateIntegrity.ts'
import type { DiskUsageView } from './retention/diskUsage.ts'
import type { Loss, Losses } from './retention/losses.ts'
import type { MovedUsage } from './retention/mover.ts'
import type { Retention } from './retention/retention.ts'
import type { SendThrottle } from './retention/sendThrottle.ts'
import { lossesOfTopic } from './retention/unconsumed.ts'
import type { StoreRuntime, TieredRuntime } from './runtime.ts'
import type { Activity } from './state/activity.ts'
import type { CommandResult } from './state/types.ts'
import type { StoreClock } from './storeClock.ts'
import type { Command } from './tables/commands.ts'
import type { SendPosition } from './tables/sendIdCodec.ts'
import type { StoreTables } from './tables/tables.ts'

export interface StoreHost {
  readonly events: StoreEvents
  readonly gate: WriteGate
  readonly counters: StoreCounters
  readonly throttle: SendThrottle
  readonly warnings: RecentWarnings
  /** Opens all parts from the files on the disk. */
  open(): Promise<OpenedStore>
  configure(settings: StoreSettings): void
  /** Called if the parts could not be reopened: the broker cannot continue. */
  failed(reason: string): void
}

/**
 * A store without the means to write to its log, as the broker's features get it. They write
 * through their `LeaderTerm`, which also tells them whether this member leads.
 */
export interface Store extends Omit<WritableStore, Writes | 'featureLevel' | 'losses' | 'offsets'> {
  readonly featureLevel: Omit<FeatureLevel, 'initialize' | 'upgrade'>
  readonly losses: Omit<Losses, 'execute'>
  readonly offsets: Omit<OffsetCommits, 'commit' | 'commitAndWait'>
}

type Writes = 'ready' | 'execute' | `append${'' | 'Batch' | 'Atomic' | 'Copies'}`

export class WritableStore {
  readonly counters: StoreCounters
  readonly throttle: SendThrottle
  readonly #host: StoreHost
  #current: OpenedStore
  #started = false
  readonly #reopening = new Mutex()
  #stopping: Promise<void> | null = null

  constructor(current: OpenedStore, host: StoreHost) {
    this.#current = current
    this.#host = host
    this.counters = host.counters
    this.throttle = host.throttle
  }

  /** Starts the Raft node. From here on entries are applied and roles change. */
  async start(): Promise<void> {
    this.#started = true
    await this.#current.start()
  }

  /**
   * Blocks all messages and commands from reaching the log while `mayWrite` returns false. Appends
   * then time out and stay pending, as without a quorum; later ones are rejected as busy.
   */
  fenceWrites(mayWrite: () => boolean): void {
    this.#host.gate.isOpen = mayWrite
  }

  /** Changes settings at run time. Omitted ones are unchanged. */
  configure(settings: StoreSettings): void {
    this.#host.configure(settings)
  }

  /**
   * Called when the Raft node has closed itself: its hard state names a snapshot that replaces the
   * log. Also called to discard a damaged state.
   */
  reopen(): void {
    this.#reopening
      .run(() => this.#reopen())
      .catch((error: Error) => {
        this.#host.failed(
          `the store could not be opened with its snapshot or log: ${error.message}`
        )
      })
  }

  async #reopen(): Promise<void> {
    if (this.#stopping !== null) return
    await this.#current.abandon()
    if (this.#stopping !== null) return
    this.#current = await this.#host.open()
    if (this.#started && this.#stopping === null) await this.#current.start()
  }

  /** Finishes accepted writes, transfers the leadership, writes a checkpoint, and closes. */
  stop(options?: StopOptions): Promise<void> {
    this.#stopping ??= this.#reopening.settled().then(() => this.#current.stop(options))
    return this.#stopping
  }

  /**
   * Called once for each apply that `interest` selects. The value is valid during the call only.
   * Returns a function that removes the listener.
   */
  onApplied(interest: Interest, listener: (applied: Applied) => void): () => void {
    return this.#host.events.applied.add(interest, listener)
  }

  onRole(listener: (status: RaftStatus) => void): void {
    this.#host.events.roles.add(listener)
  }

  /** Called when replies of other members were handled, and `raft.copies()` may have changed. */
  onReplies(listener: () => void): void {
    this.#host.events.replies.add(listener)
  }

  /**
   * Called on the leader when messages before `position` prevent trimming because they are still
   * needed: unresolved half messages, delayed and timer messages, POP messages in flight, and last
   * messages of keys. It is called again on each retention pass until they are relocated.
   */
  onPinned(listener: (position: number) => void): void {
    this.#host.events.pinned.add(listener)
  }

  /** Sets the source of the groups' activity. Without one, every group counts as active. */
  setActivity(activity: Activity): void {
    this.#host.events.activity = activity
  }

  /**
   * Reports whether a name server lists this member, so that clients can find it. An unlisted one
   * is unfit to lead (R-E12). null means not known yet.
   */
  setListed(isListed: boolean | null): void {
    this.#current.listing = isListed === null ? Rank.unknown : isListed ? Rank.fit : Rank.unfit
  }

  /** The state of retention. */
  get retention(): Readonly<
    Pick<
      Retention,
      | 'backlogs'
      | 'onRejected'
      | 'setPinnedSpace'
      | 'isPinned'
      | 'absenceMs'
      | 'isProtected'
      | 'canMove'
      | 'mayRejectSends'
      | 'undeletable'
      | 'topics'
    >
  > {
    return this.#current.retention
  }

  /** The messages that are kept before the log's start. */
  get moved(): MovedUsage {
    return this.#current.moved
  }

  /** Whether this member's queues or key index still lack messages from before the log's start. */
  get isIndexing(): boolean {
    return this.#current.isIndexing
  }

  /** Sets the meter of all writes. Returns a function that removes it. */
  setMeter(meter: Meter): () => void {
    const { events } = this.#host
    events.meter = meter
    return () => {
      if (events.meter === meter) events.meter = null
    }
  }

  /** Whether appends are rejected as busy until more of the derived state is written. */
  get isBehind(): boolean {
    return this.#current.validationRejection(true) === 'busy'
  }

  /** Bytes that were accepted for the log and are not applied yet. */
  get pendingBytes(): number {
    return this.#current.appender.pendingBytes
  }

  /** Number of sends that are not committed yet. */
  get pendingSends(): number {
    return this.#current.appender.pendingSends
  }

  /**
   * Appends one message. Returns null if it was accepted; the waiter is then notified when it is
   * committed and applied, or has failed. After a rejection, nothing is stored and the waiter is
   * not notified.
   */
  append(message: MessageInput, waiter: AppendWaiter): AppendRejection | null {
    return this.#current.appender.append(message, waiter)
  }

  /**
   * Appends messages of one topic and queue as one entry: all or nothing, with consecutive offsets.
   */
  appendBatch(
    messages: readonly MessageInput[],
    waiter: BatchAppendWaiter,
    payer?: Payer
  ): AppendRejection | null {
    return this.#current.appender.appendBatch(messages, waiter, payer)
  }

  /**
   * Atomically appends commands and at least one message, for any queues, as one entry (R-A3).
   * `freesSpace` means that old segments can be deleted afterwards, so the entry is accepted even
   * above `diskFullPercent`.
   */
  appendAtomic(
    messages: readonly MessageInput[],
    commands: readonly Command[],
    waiter: BatchAppendWaiter,
    freesSpace?: boolean,
    payer?: Payer
  ): AppendRejection | null {
    return this.#current.appender.appendAtomic(messages, commands, waiter, freesSpace, payer)
  }

  /**
   * Appends messages of another log with their queue offsets and store times, and a command, as one
   * entry. The offsets must continue the queues.
   */
  appendCopies(copies: Copies, command: Command, waiter: AppendWaiter): AppendRejection | null {
    return this.#current.appender.appendCopies(copies, command, waiter)
  }

  /**
   * Proposes a command. Resolves when it is committed and applied here. Rejects with
   * NotLeaderError, or StoreError ('busy', 'timeout', 'stopped', 'tooLarge').
   * `before` precede it in the same entry; then no command may create or delete a topic.
   */
  execute(command: Command, payer?: Payer, before?: readonly Command[]): Promise<CommandResult> {
    return this.#current.appender.execute(command, payer, before)
  }

  get featureLevel(): FeatureLevel {
    return this.#current.featureLevel
  }

  /** Size of a segment of the log, bytes. */
  get segmentBytes(): number {
    return this.#current.segmentBytes
  }

  /** Size limit of the messages and commands of one append, bytes. */
  get appendBytesMax(): number {
    return this.#current.appender.appendBytesMax
  }

  /** Resolves when the state database has all that was applied. Rejects if it cannot be written. */
  checkpoint(): Promise<void> {
    return this.#current.checkpoint()
  }

  /** Whether `execute` would reject a command as busy. */
  get isFullOfCommands(): boolean {
    return this.#current.appender.isFullOfCommands
  }

  /** Whether this node is the leader and accepts writes. */
  get ready(): boolean {
    return this.#current.appender.ready
  }

  /**
   * Returns where a recent send is stored; `pending` if this leader has appended it, even if that
   * has timed out; otherwise null.
   */
  findSend(id: SendId): SendPosition | 'pending' | null {
    return this.#current.sendIds?.find(id) ?? null
  }

  /** Memory of the values, unwritten timers and send ids. */
  get otherStateBytes(): number {
    return this.#current.otherStateBytes
  }

  /** Time after which an append fails with `timeout`, ms: 2.5 s, or more while commits are slow. */
  get appendTimeoutMs(): number {
    return this.#current.appender.timeout.ms
  }

  /** Whether the topic never had a message since its creation, and none is pending. Leader only. */
  isUntouched(topic: string): boolean {
    const { queues, appender } = this.#current
    const isEmpty = (queueId: number): boolean =>
      queues.maxOffset(topic, queueId) === queues.firstOffset(topic, queueId)
    return queues.queueIds(topic).every(isEmpty) && !appender.hasAppended(topic)
  }

  /** Whether the topic's deletion is proposed, and not applied yet. Leader only. */
  isBeingDeleted(topic: string): boolean {
    return this.#current.appender.isBeingDeleted(topic)
  }

  /** Batches consumer offset commits for the log. */
  get offsets(): OffsetCommits {
    return this.#current.offsets
  }

  /** Pulls messages. */
  get reader(): Reader {
    return this.#current.reader
  }

  /** Finds single messages and positions, by offset, time or key. */
  get lookups(): FeatureLookups {
    return this.#current.lookups
  }

  get sizes(): Pick<QueueSizes, 'measure' | 'of'> {
    return this.#current.sizes
  }

  get queues(): Omit<QueuePositions, 'find'> &
    Pick<ReadableQueues, 'countInTopic' | 'queueIds' | 'topics'> {
    return this.#current.queues
  }

  /** Replicated state as of the last applied entry. Read only. */
  get tables(): StoreTables {
    return this.#current.tables
  }

  get raft(): GroupAdmin &
    Pick<
      RaftNode,
      | 'status'
      | 'log'
      | 'segments'
      | 'term'
      | 'leaderId'
      | 'ready'
      | 'commitIndex'
      | 'appliedIndex'
      | 'timeMs'
      | 'readIndex'
      | 'transferLeadership'
      | 'isHandingOver'
      | 'leaderBrokerAddress'
      | 'snapshotForBackup'
      | 'readForBackup'
    > {
    return this.#current.node
  }

  /**
   * Wall-clock times, such as when a message is due, was stored or was popped. For durations, use
   * `raft.timeMs()`.
   */
  get storeClock(): Pick<StoreClock, 'wallMs' | 'storeMs' | 'maxStoreTimeMs' | 'correction'> {
    return this.#current.storeClock
  }

  get integrity(): Readonly<Pick<StateIntegrity, 'damage' | 'hash'>> {
    return this.#current.integrity
  }

  /** The recent WARN and ERROR lines of the store and its Raft node. */
  get warnings(): Pick<RecentWarnings, 'lines'> {
    return this.#host.warnings
  }

  /** How full this member's disk is, and why. */
  get diskUsage(): DiskUsageView {
    return this.#current.retention.diskUsage
  }

  /**
   * The status of tiered storage on this member. `tables.tiered` describes the bucket's content.
   */
  get tiered(): TieredRuntime {
    return this.#current.tiered
  }

  /** All code that deletes or drops acknowledged messages must go through this. */
  get losses(): Losses {
    return this.#current.losses
  }

  get writeOffs(): OpenedStore['writeOffs'] {
    return this.#current.writeOffs
  }

  /** Returns the unconsumed messages that would be deleted with the topic. */
  lossesOfTopic(topic: string): Loss[] {
    return lossesOfTopic({ tables: this.#current.tables, readable: this.#current.queues }, topic)
  }

  /**
   * Resolves to the position from which entries may be younger than `ageMs`, whatever their store
   * times are; infinite if the clocks have been steady long enough to be trusted.
   */
  firstYounger(ageMs: number): Promise<number> {
    return this.#current.retention.ages.firstYounger(ageMs)
  }

  runtime(): StoreRuntime {
    return this.#current.runtime()
  }

  /**
   * Deletes expired segments now, regardless of the hour (DELETE_EXPIRED_COMMITLOG). Returns false
   * if none are expired or this node is not the leader.
   */
  cleanExpired(): Promise<boolean> {
    return this.#current.retention.cleanExpired()
  }
}
