import { pause, reasonOf } from '../../../platform/index.ts'
import { SystemTopic } from '../../../protocol/index.ts'
import { carriedCopy, type MessageInput, type PopCheckpoint } from '../../../store/index.ts'
import { placeOf } from '../../consume/pop/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { storedBytes } from '../../core/stats/index.ts'
import { compactedBytesSpare } from '../../produce/intake/index.ts'
import { DelayLevels } from '../../schedule/delay/index.ts'
import type { TimerService } from '../../schedule/timer/index.ts'
import { lastCopies } from './lastValues.ts'

type Needs = Pick<CoreContext, 'platform' | 'logger' | 'config' | 'store' | 'term' | 'storeHost'>

/** Pause between two entries, ms, so that sends and deliveries go on. */
const PAUSE_MS = 20
/** Most bytes of one entry. The first message is always taken. */
const ENTRY_BYTES_MAX = 262_144
/** Timed messages that are looked up together. */
const TIMERS_MAX = 16_384
/** Largest share of the log for waiting messages. Above it, copying them would free too little. */
const SHARE_MAX = 0.5
/** Messages of a kind whose sizes are taken as typical. */
const SAMPLES = 16
/** Time for delay levels to release messages before the next pass of the retention, ms. */
const LEVELS_MS = 10_000

/** A message that the tables refer to, as it was first stored or as a pop delivered it. */
type Needed =
  | { readonly position: number }
  | { readonly checkpoint: PopCheckpoint; readonly offset: number }

/**
 * Frees the log of old messages that still wait. If the retention finds such a message in its way,
 * the leader stores all of them up to the end of that segment anew at the end of the log:
 *
 *   half messages, popped messages   a copy, which the tables refer to from then on
 *   last messages of keys            the same (lastValues.ts)
 *   timed messages                   stored anew, in the entry that marks the old one as done
 *   messages of delay levels         the same; they leave their level and wait by time
 *
 * One entry of 256 KiB is written at a time. Nothing is moved while waiting messages take more than
 * half of the log, so the log never writes more old messages than new ones.
 */
export class CarryService {
  readonly #broker: Needs
  readonly #timers: TimerService
  /** Position up to which messages were requested. Requests during a run are served next. */
  #wanted = 0
  #running: boolean = false
  /** Whether the log was told that too many messages wait. */
  #isCrowded: boolean = false

  constructor(broker: Needs, timers: TimerService) {
    this.#broker = broker
    this.#timers = timers
  }

  start(): void {
    this.#broker.store.onPinned(position => {
      this.#wanted = position
      if (!this.#running) void this.#run()
    })
  }

  async #run(): Promise<void> {
    const { store, logger } = this.#broker
    const { diskFull, pendingBytes } = store.runtime()
    // Delayed messages of the last run still wait for space; more would only join them.
    if (diskFull && pendingBytes > ENTRY_BYTES_MAX) return
    this.#running = true
    try {
      for (let done = 0; this.#wanted > done && store.ready; ) {
        done = this.#wanted
        await this.#settleKeys()
        if (!(await this.#isWorthwhile())) return
        await this.#carry(done)
        await this.#settleKeys()
        // Asks again if something else is in the way behind them.
        await store.cleanExpired()
      }
    } catch (error) {
      if (!store.ready) return
      logger.warn('Old messages that are still needed were not carried on, trying again later', {
        reason: reasonOf(error)
      })
    } finally {
      this.#running = false
    }
  }

  /** Brings the table of keys up to date: only a checkpoint changes it. */
  async #settleKeys(): Promise<void> {
    const { store } = this.#broker
    if (store.tables.compacted.topics().length > 0) await store.checkpoint()
  }

  async #carry(before: number): Promise<void> {
    const { store, logger } = this.#broker
    let copies = await this.#appendAll(this.#copiesOf(this.#needed(before)))
    for (const topic of store.tables.compacted.topics()) {
      const spareBytes = compactedBytesSpare(this.#broker, topic)
      copies += await this.#appendAll(lastCopies(this.#broker, topic, before, spareBytes))
    }
    let timed = 0
    for (let left = store.tables.timers.count; left > 0; left -= TIMERS_MAX) {
      const timers = await store.lookups.timersBefore(before, TIMERS_MAX)
      // Sorted as in the log, because they are read in that order.
      timers.sort((a, b) => a.position - b.position)
      for (let at = 0; at < timers.length; await pause(this.#broker.platform.clock, PAUSE_MS))
        at += await this.#timers.carry(timers.slice(at))
      timed += timers.length
      if (timers.length < TIMERS_MAX) break
    }
    this.#broker.term.get(DelayLevels).carry(before)
    for (let ms = 0; ms < LEVELS_MS && (await this.#isDelayedBefore(before)); ms += PAUSE_MS)
      await pause(this.#broker.platform.clock, PAUSE_MS)
    logger.info('Old messages that are still needed were carried on', { before, copies, timed })
  }

  #needed(before: number): Needed[] {
    const { transactions, pops, history, trim } = this.#broker.store.tables
    // Messages in the bucket are in the way of its expiry only.
    const from = history.isOn && before > trim.position ? trim.position : 0
    const needed: Needed[] = []
    for (const { physicalOffset: position, place = position } of transactions.values())
      if (place < before) needed.push({ position })
    for (const checkpoint of pops.all()) {
      if (checkpoint.oldestPosition >= before || checkpoint.oldestPosition < from) continue
      for (const offset of checkpoint.remainingOffsets()) needed.push({ checkpoint, offset })
    }
    return needed
  }

  /** A message that cannot be read now stays where it is. */
  async *#copiesOf(needed: readonly Needed[]): AsyncGenerator<MessageInput> {
    const { store, storeHost } = this.#broker
    for (const one of needed) {
      const isPopped = 'checkpoint' in one
      const place = isPopped ? await placeOf(store, one.checkpoint, one.offset) : one.position
      const stored = place === null ? null : await store.lookups.messageAt(place)
      if (stored !== null) yield carriedCopy(stored, isPopped ? one.checkpoint : null, storeHost)
      else if (isPopped && place === null && store.tables.compacted.has(one.checkpoint.topic)) {
        // A newer message of its key has replaced it, and the group gets that one.
        const { group, topic, queueId, startOffset, popTime } = one.checkpoint
        const ack = { group, topic, queueId, startOffset, popTime, offsets: [one.offset] }
        await store.execute({ type: 'popAcks', acks: [ack] })
      }
    }
  }

  /** Resolves to the number of copies. */
  async #appendAll(copies: AsyncIterable<MessageInput>): Promise<number> {
    const bytesMax = Math.min(ENTRY_BYTES_MAX, this.#broker.store.appendBytesMax)
    let messages: MessageInput[] = []
    let bytes = 0
    let copied = 0
    for await (const copy of copies) {
      if (messages.length > 0 && bytes + storedBytes(copy) > bytesMax) {
        await this.#append(messages)
        messages = []
        bytes = 0
      }
      messages.push(copy)
      bytes += storedBytes(copy)
      copied += 1
    }
    if (messages.length > 0) await this.#append(messages)
    return copied
  }

  /** Appends copies. They may be stored twice, so an entry with an open fate needs no care. */
  async #append(messages: readonly MessageInput[]): Promise<void> {
    const outcome = await this.#broker.term.append(messages, { makesRoom: true })
    if (!outcome.stored) throw new Error(`the log did not take them: ${outcome.reason}`)
    await pause(this.#broker.platform.clock, PAUSE_MS)
  }

  async #isDelayedBefore(before: number): Promise<boolean> {
    for (const { first } of await this.#levels()) if (first < before) return true
    return false
  }

  /** Returns the first position of each delay level, and roughly how many bytes wait there. */
  async #levels(): Promise<{ first: number; bytes: number }[]> {
    const { store } = this.#broker
    const levels = []
    for (const queueId of store.queues.queueIds(SystemTopic.SCHEDULE)) {
      const next = store.tables.delayProgress(queueId + 1)
      const offset = Math.max(next, store.queues.minOffset(SystemTopic.SCHEDULE, queueId))
      const unit = await store.lookups.unit(SystemTopic.SCHEDULE, queueId, offset)
      if (unit === null) continue
      const count = store.queues.maxOffset(SystemTopic.SCHEDULE, queueId) - offset
      levels.push({ first: unit.physicalOffset, bytes: count * unit.size })
    }
    return levels
  }

  async #isWorthwhile(): Promise<boolean> {
    const { store, logger } = this.#broker
    const { timers, transactions, pops, compacted, waitingValues } = store.tables
    let bytes = compacted.shares.total - waitingValues.bytes
    for (const level of await this.#levels()) bytes += level.bytes
    const waiting = await store.lookups.timers(
      { dueMs: 0, position: 0 },
      Number.MAX_SAFE_INTEGER - 1,
      SAMPLES
    )
    bytes += timers.count * (await this.#usualSize(waiting.map(({ position }) => position)))
    const halves = [...transactions.keys()].slice(0, SAMPLES)
    bytes += transactions.size * (await this.#usualSize(halves))
    let popped = 0
    const places: number[] = []
    for (const checkpoint of pops.all()) {
      popped += checkpoint.remaining
      const [offset] = places.length < SAMPLES ? checkpoint.remainingOffsets() : []
      const place = offset === undefined ? null : await placeOf(store, checkpoint, offset)
      if (place !== null) places.push(place)
    }
    bytes += popped * (await this.#usualSize(places))
    const { logStartPosition, logEndPosition } = store.runtime()
    const logBytes = logEndPosition - logStartPosition
    const wasCrowded = this.#isCrowded
    this.#isCrowded = bytes > SHARE_MAX * logBytes
    if (!this.#isCrowded) return true
    if (wasCrowded) return false
    logger.warn('Old segments stay: more than half of the log are messages that wait', {
      waitingBytes: Math.round(bytes),
      ofCompactedTopics: compacted.shares.total,
      logBytes
    })
    return false
  }

  async #usualSize(positions: readonly number[]): Promise<number> {
    const { lookups } = this.#broker.store
    const wait = lookups.bucketWait()
    let bytes = 0
    for (const position of positions)
      bytes += (await lookups.messageAt(position, wait))?.length ?? 0
    return bytes / Math.max(1, positions.length)
  }
}
