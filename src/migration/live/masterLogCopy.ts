import { type Clock, pause } from '../../platform/index.ts'
import { decodeStoredMessage, MessageProperty, SystemTopic } from '../../protocol/index.ts'
import { ENTRY_HEADER_BYTES, entryBytesMax, NotLeaderError } from '../../raft/index.ts'
import {
  type Command,
  type ConsumerOffset,
  findTimers,
  type QueueRef,
  type Store,
  type TimerRef
} from '../../store/index.ts'
import {
  BATCH_BYTES_TARGET,
  type Copies,
  failureOf,
  propertyOf,
  StoredMessageView,
  TIMER_TOPIC
} from '../../store/parts.ts'
import { EntryBuilder, ImportedMessages, NO_PAIR, propertyPair } from '../files/entries.ts'
import { type LightPlacement, LightPlacements } from '../files/lightPlacements.ts'
import { firstOpenHalf, LoggedTransactions } from '../files/loggedTransactions.ts'
import { isQueued, isReviveTopic, isRocketMqStateTopic } from '../files/logScan.ts'
import { ledgerRecordAt, type RecordReader, recordAt } from '../files/records.ts'
import { SourceError } from '../files/sourceLog.ts'
import type { SharedSettings } from '../files/sourceSettings.ts'
import { readTimer, SLOT_MS_MAX } from '../files/sourceTimer.ts'
import { clientGroupOffsets, settingsChanges } from './settingsChanges.ts'

/** Space reserved for a property that is added to a message, bytes. */
const PAIR_BYTES = 64
const TIMERS_PER_COMMAND = 1_000
/** Maximum number of commands in flight. */
const COMMANDS_IN_FLIGHT_MAX = 1_000
/** Pause while the store applies backpressure, ms. */
const BUSY_MS = 20
const FIRST_TIMER: TimerRef = { dueMs: 0, position: 0 }
const uniqueKeyName = Buffer.from(MessageProperty.UNIQ_KEY)
const deliveredName = Buffer.from(MessageProperty.TIMER_DEQUEUE_MS)

/**
 * Copies the log of a running RocketMQ master into this leader's log, as `importStore` does for a
 * stopped one. Each entry records the progress, so that the next leader resumes there. Half
 * messages and POP records are skipped: they are fetched from the master at the end.
 *
 * Writes nothing after the leadership has ended or a write was rejected, because every member would
 * halt at a queue with a gap.
 */
export class MasterLogCopy {
  readonly #store: Store
  readonly #clock: Clock
  readonly #term: number
  readonly #entryBytesMax: number
  readonly #progress: (position: number) => Command
  readonly #settings: () => Promise<SharedSettings>
  readonly #recordAt: RecordReader
  /** Next offsets by topic and queue id, where they differ from the store's. */
  readonly #ends = new Map<string, Map<number, number>>()
  readonly #message = new StoredMessageView()
  #builder = new EntryBuilder(0, 0)
  /** Writes that are not applied yet. */
  #writes: Promise<unknown>[] = []
  #isBroken = false
  /** Bytes of the log that are not copied yet, and the position of the first. */
  #rest: Buffer = Buffer.alloc(0)
  #restPosition: number
  /** Whether the master's topics were fetched since the last bytes arrived. */
  #knowsTopics = false
  /** Next byte of the master's log to copy. */
  position: number
  /** The log before this byte was copied earlier, and is read only for transaction outcomes. */
  readonly #copiedTo: number
  readonly #transactions = new LoggedTransactions()
  readonly #light: LightPlacements
  /** The master has delivered timer messages up to this time, ms since 1970. */
  #timersReadMs = 0
  /**
   * Timer messages that the master has delivered since the last call of `timersRead`, and in the
   * interval before that.
   */
  #delivered = new Set<string>()
  #deliveredBefore = new Set<string>()
  /** Store time of the last of them, ms since 1970. */
  #deliveredMs = 0

  constructor(o: {
    store: Store
    clock: Clock
    /** Term in which this node is the leader and all earlier proposals are applied. */
    term: number
    segmentBytes: number
    /** Start position: the smaller one of `copiedTo` and the oldest open half message. */
    position: number
    /** First byte that has not been copied before. */
    copiedTo: number
    /** Returns the command that records the position. */
    progress: (position: number) => Command
    /** Fetches the master's topics, groups and offsets. */
    settings: () => Promise<SharedSettings>
    /** Whether the log is that of a DLedger member. */
    isLedger: boolean
  }) {
    this.#store = o.store
    this.#clock = o.clock
    this.#term = o.term
    this.#entryBytesMax = entryBytesMax(o.segmentBytes)
    this.position = o.position
    this.#restPosition = o.position
    this.#copiedTo = o.copiedTo
    this.#progress = o.progress
    this.#settings = o.settings
    this.#light = new LightPlacements(name => o.store.tables.light.find(name)?.maxOffset ?? 0)
    this.#recordAt = o.isLedger ? ledgerRecordAt : recordAt
  }

  /**
   * Accepts the next bytes of the log and copies the complete messages. Rejects with SourceError if
   * they cannot be copied, otherwise like `Store.execute`.
   */
  async copy(bytes: Buffer): Promise<void> {
    this.#rest = this.#rest.length === 0 ? bytes : Buffer.concat([this.#rest, bytes])
    this.#knowsTopics = false
    let before: number
    do {
      before = this.position
      // The unused end of a file may reach beyond what has arrived.
      const done = Math.min(this.position - this.#restPosition, this.#rest.length)
      this.#rest = this.#rest.subarray(done)
      this.#restPosition += done
      if (this.#restPosition === this.position) await this.#copyRecords(this.#rest)
    } while (this.position > before)
  }

  /** Copies the complete records in `bytes`, and advances `position` past them. */
  async #copyRecords(bytes: Buffer): Promise<void> {
    const { starts, end } = this.#recordsIn(bytes)
    if (end === 0) return
    const neededBytes = ENTRY_HEADER_BYTES + bytes.length + starts.length * PAIR_BYTES
    const entryBytes = Math.min(BATCH_BYTES_TARGET, this.#entryBytesMax, neededBytes)
    this.#builder = new EntryBuilder(entryBytes, this.#entryBytesMax)
    const message = this.#message
    for (const at of starts) {
      message.read(bytes, at, bytes.length)
      const written = this.#take(bytes.toString('utf8', message.topicStart, message.topicEnd))
      if (written !== null) await written
    }
    const position = this.position + end
    if (position <= this.#copiedTo) {
      this.position = position
      return
    }
    const last = this.#builder.take()
    if (last !== null) await this.#append(last, this.#progress(position))
    else this.#execute(this.#progress(position))
    await this.#awaitApplied()
    this.#light.stored()
    this.position = position
  }

  #recordsIn(bytes: Buffer): { starts: number[]; end: number } {
    const starts: number[] = []
    let at = 0
    for (;;) {
      const record = this.#recordAt(bytes, at, this.position + at)
      if (record === 'end')
        throw new SourceError(`the master's log has no valid message at ${this.position + at}`)
      if (record === null) return { starts, end: at }
      if ('blankEnd' in record) return { starts, end: record.blankEnd }
      if (record.messageAt !== null) starts.push(record.messageAt)
      at = record.next
    }
  }

  /**
   * Copies topics, groups, consumer offsets and the progress of delayed messages. `popped` lists
   * the first messages that groups had in flight.
   */
  async copySettings(
    shared?: SharedSettings,
    popped: readonly ConsumerOffset[] = []
  ): Promise<void> {
    const settings = shared ?? (await this.#settings())
    const offsets = clientGroupOffsets(settings.offsets, popped)
    this.#transactions.evict(firstOpenHalf(settings))
    for (const command of settingsChanges(this.#store, { ...settings, offsets })) {
      this.#execute(command)
      if (command.type === 'deleteTopic') this.#ends.delete(command.topic)
      if (this.#writes.length >= COMMANDS_IN_FLIGHT_MAX) await this.#awaitApplied()
    }
    await this.#awaitApplied()
  }

  /** Returns the half messages that are neither committed nor rolled back. */
  unresolved(halves: readonly Buffer[]): readonly Buffer[] {
    return halves.filter(half => {
      this.#message.read(half, 0, half.length)
      this.#message.scanProperties()
      return this.#transactions.isOpen(this.#message)
    })
  }

  /** Appends the unresolved half messages and a command as one entry. */
  async finish(halves: readonly Buffer[], command: Command): Promise<void> {
    const bytes = halves.reduce((sum, half) => sum + half.length, ENTRY_HEADER_BYTES)
    const entry = new ImportedMessages(bytes)
    let queueOffset = this.#store.queues.maxOffset(SystemTopic.TRANS_HALF, 0)
    for (const half of halves) {
      this.#message.read(half, 0, half.length)
      entry.add(this.#message, queueOffset++, NO_PAIR)
    }
    if (halves.length > 0) await this.#append(entry, command)
    else this.#execute(command)
    await this.#awaitApplied()
  }

  /**
   * Aligns the ends of queues with the master's. Some queues have no message left in its log, and
   * others belong to a topic that was deleted and recreated.
   */
  async alignQueueEnds(ends: readonly (QueueRef & { offset: number })[]): Promise<void> {
    const { queues } = this.#store
    const old = ends.filter(
      ({ topic, queueId, offset }) => offset < queues.maxOffset(topic, queueId)
    )
    for (const topic of new Set(old.map(queue => queue.topic))) await this.#recreateTopic(topic)
    const empty = ends.filter(
      ({ topic, queueId, offset }) => offset > queues.maxOffset(topic, queueId)
    )
    if (empty.length > 0) this.#execute({ type: 'beginQueues', queues: empty })
    await this.#awaitApplied()
  }

  /** Processes the current message. Returns null if there are no writes to await. */
  #take(topic: string): Promise<void> | null {
    const { queueId, queueOffset, physicalOffset, sysFlag } = this.#message
    this.#message.scanProperties()
    this.#transactions.see(topic, this.#message, physicalOffset)
    if (physicalOffset < this.#copiedTo) return null
    if (topic === TIMER_TOPIC) return this.#takeTimer()
    if (isRocketMqStateTopic(topic) || !isQueued(topic, sysFlag)) return null
    if (this.#timersReadMs > 0) this.#recordDelivery(topic)
    if (queueOffset === this.#next(topic, queueId) && this.#store.tables.topics.has(topic))
      return this.#addOrdinary(topic)
    return this.#takeFirst(topic)
  }

  /** Processes the first message of a topic or queue that the store does not know yet. */
  async #takeFirst(topic: string): Promise<void> {
    const { tables } = this.#store
    const { queueId, queueOffset } = this.#message
    if (!tables.topics.has(topic) && !this.#knowsTopics) {
      this.#knowsTopics = true
      await this.#flush()
      await this.copySettings()
    }
    // The topic was deleted later.
    if (!tables.topics.has(topic)) return
    if (queueOffset < this.#next(topic, queueId)) {
      // The topic was deleted and recreated.
      await this.#flush()
      await this.#recreateTopic(topic)
    }
    const next = this.#next(topic, queueId)
    if (next === 0 && queueOffset > 0) {
      await this.#flush()
      this.#execute({ type: 'beginQueues', queues: [{ topic, queueId, offset: queueOffset }] })
      await this.#awaitApplied()
    } else if (queueOffset !== next)
      throw new SourceError(
        `${topic}, queue ${queueId}: the master's log has no messages ${next} to ${queueOffset - 1}`
      )
    await this.#addOrdinary(topic)
  }

  /** Empties all queues of a topic. Their offsets are the master's, so no epoch begins. */
  async #recreateTopic(topic: string): Promise<void> {
    const settings = this.#store.tables.topics.get(topic)
    if (settings === undefined) return
    this.#execute({ type: 'deleteTopic', topic, endOffset: null })
    this.#execute({ type: 'putTopic', topic: settings })
    await this.#awaitApplied()
    this.#ends.delete(topic)
  }

  #next(topic: string, queueId: number): number {
    return this.#ends.get(topic)?.get(queueId) ?? this.#store.queues.maxOffset(topic, queueId)
  }

  /** Adds the message to the ends of its queues. */
  #addOrdinary(topic: string): Promise<void> | null {
    const placement = this.#light.assign(topic, this.#message)
    if (placement === null) return this.#add(topic, NO_PAIR)
    if (this.#store.tables.light.isOn && placement.renewed.length === 0)
      return this.#add(topic, placement.pair)
    return this.#recreateLightQueues(topic, placement)
  }

  async #recreateLightQueues(topic: string, { pair, renewed }: LightPlacement): Promise<void> {
    await this.#flush()
    await this.#store.featureLevel.require('lightQueues')
    const drops = renewed.map(name => ({ name, maxOffset: null }))
    if (drops.length > 0) this.#execute({ type: 'lightDrop', drops })
    await this.#awaitApplied()
    await this.#add(topic, pair)
  }

  /** Adds the message to the end of its queue. */
  #add(topic: string, pair: Buffer): Promise<void> | null {
    const { queueId, physicalOffset } = this.#message
    const next = this.#next(topic, queueId)
    let ends = this.#ends.get(topic)
    if (ends === undefined) {
      ends = new Map()
      this.#ends.set(topic, ends)
    }
    ends.set(queueId, next + 1)
    const full = this.#builder.add(this.#message, next, pair)
    return full === null ? null : this.#append(full, this.#progress(physicalOffset))
  }

  async #takeTimer(): Promise<void> {
    const message = this.#message
    const { topic, recalls, isRolled, slotMs, dueMs } = readTimer(message)
    if (isReviveTopic(topic) || slotMs < this.#timersReadMs) return
    if (recalls !== '') await this.#endTimer(topic, recalls.slice(recalls.lastIndexOf('+') + 1))
    else {
      if (isRolled) await this.#endTimer(topic, propertyOf(message, uniqueKeyName) ?? '')
      await this.#add(TIMER_TOPIC, propertyPair(MessageProperty.TIMER_DELIVER_MS, String(dueMs)))
    }
  }

  /** Marks a timer message that is already in the log as done. */
  async #endTimer(topic: string, key: string): Promise<void> {
    await this.#flush()
    const { lookups } = this.#store
    const found = await findTimers(lookups, topic, key)
    if (found === null) throw new Error(`a timer message of ${topic} cannot be read now`)
    const timers: TimerRef[] = []
    for (const timer of found) {
      const [waiting] = await lookups.timers(timer, timer.dueMs, 1)
      if (waiting?.position === timer.position) timers.push(timer)
    }
    if (timers.length > 0) this.#execute({ type: 'timersDone', timers })
    await this.#awaitApplied()
  }

  /** Records that the master has delivered a timer message, if the current message is one. */
  #recordDelivery(topic: string): void {
    const message = this.#message
    if (propertyOf(message, deliveredName) === null) return
    this.#delivered.add(timerName(topic, propertyOf(message, uniqueKeyName)))
    this.#deliveredMs = message.storeTimestamp
  }

  /**
   * Marks the timers that the master has delivered as done. `untilMs` is its `lastReadTimeMs`,
   * which may be a few seconds old.
   */
  async timersRead(untilMs: number): Promise<void> {
    this.#timersReadMs = untilMs
    this.#deliveredBefore = this.#delivered
    this.#delivered = new Set()
    for (;;) {
      const timers = await this.#store.lookups.timers(FIRST_TIMER, untilMs, TIMERS_PER_COMMAND)
      if (timers.length === 0) return
      this.#execute({ type: 'timersDone', timers })
      await this.#awaitApplied()
    }
  }

  /**
   * Marks the timers as done that, according to its log, the master has delivered since
   * `timersRead`.
   */
  async endDelivered(): Promise<void> {
    const { lookups } = this.#store
    const untilMs = this.#deliveredMs + SLOT_MS_MAX
    const done: TimerRef[] = []
    for (let from = FIRST_TIMER; ; ) {
      const timers = await lookups.timers(from, untilMs, TIMERS_PER_COMMAND)
      for (const timer of timers) {
        const bytes = await lookups.messageAt(timer.position)
        if (bytes === null) throw new Error('a timer message cannot be read now')
        const { properties } = decodeStoredMessage(bytes)
        const topic = properties.get(MessageProperty.REAL_TOPIC) ?? ''
        const name = timerName(topic, properties.get(MessageProperty.UNIQ_KEY) ?? null)
        if (this.#delivered.has(name) || this.#deliveredBefore.has(name)) done.push(timer)
      }
      const last = timers.at(-1)
      if (last === undefined) break
      from = { dueMs: last.dueMs, position: last.position + 1 }
    }
    if (done.length > 0) this.#execute({ type: 'timersDone', timers: done })
    await this.#awaitApplied()
  }

  /** Resolves when the messages before the current one are applied. */
  async #flush(): Promise<void> {
    const gathered = this.#builder.take()
    if (gathered !== null)
      await this.#append(gathered, this.#progress(this.#message.physicalOffset))
    await this.#awaitApplied()
  }

  async #append(copies: Copies, command: Command): Promise<void> {
    for (;;) {
      this.#assertLeader()
      const rejection = this.#offer(copies, command)
      if (rejection === null) return
      if (rejection !== 'busy') {
        this.#isBroken = true
        throw rejection === 'diskFull'
          ? new Error('the disk is full')
          : failureOf(rejection, this.#store.raft.leaderId)
      }
      await this.#awaitApplied()
      await pause(this.#clock, BUSY_MS)
    }
  }

  #offer(copies: Copies, command: Command): ReturnType<Store['appendCopies']> {
    let rejection: ReturnType<Store['appendCopies']> = null
    const written = new Promise<void>((resolve, reject) => {
      const failed = (reason: string): void => reject(failureOf(reason, this.#store.raft.leaderId))
      const waiter = {
        queueOffset: 0,
        physicalOffset: 0,
        storeTimestamp: 0,
        stored: resolve,
        failed
      }
      rejection = this.#store.appendCopies(copies, command, waiter)
    })
    if (rejection === null) this.#trackWrite(written)
    return rejection
  }

  /** Proposes a command. Call `#awaitApplied` before messages that depend on it. */
  #execute(command: Command): void {
    this.#assertLeader()
    this.#trackWrite(this.#store.execute(command))
  }

  #trackWrite(written: Promise<unknown>): void {
    // Reported by `#awaitApplied`, which may run later.
    written.catch(() => {
      this.#isBroken = true
    })
    this.#writes.push(written)
  }

  #assertLeader(): void {
    const { leaderId, term } = this.#store.raft
    if (this.#isBroken || term !== this.#term) throw new NotLeaderError(leaderId)
  }

  /** Resolves when everything written is applied. */
  async #awaitApplied(): Promise<void> {
    const writes = this.#writes
    this.#writes = []
    await Promise.all(writes)
  }
}

function timerName(topic: string, uniqueKey: string | null): string {
  return `${topic}\0${uniqueKey}`
}
