import {
  getStoreTimestamp,
  MessageProperty,
  PROPERTIES_BYTES_MAX
} from '../../../protocol/index.ts'
import type { MessageInput, TimerRef } from '../../../store/index.ts'
import { AT_ONCE, type DueJob, DueWork, RETRY_MS } from '../../core/due/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { relocatedMarker } from '../../produce/jobs/markers.ts'
import {
  deliveryAt,
  relocatedTimerMessage,
  withoutLevelTime
} from '../../produce/validation/delivery.ts'
import { pairText } from '../../produce/validation/propertyScan.ts'
import type { ScheduleContext } from '../context.ts'
import { judgeDelayLevel, judgeTimerDelay, MisdatedTimers } from './misdatedTimers.ts'
import { TimerCursor } from './timerCursor.ts'

type Needs = Pick<
  ScheduleContext,
  'platform' | 'logger' | 'config' | 'store' | 'topics' | 'stats' | 'otherGroups' | 'storeHost'
>

const IN_FLIGHT_ENTRIES_MAX = 8
const READS_MAX = 64
/** Maximum number of relocated messages in one entry. */
const MOVES_MAX = 256
const SLEEP_MS_MAX = 500

/**
 * Delivers timer messages during one leader term, with millisecond precision and in order of their
 * due times. It uses the wall clock of the majority (`Store.storeClock`), not the log time, which
 * may be hours off.
 */
export class TimedDeliveries {
  readonly #broker: Needs
  readonly #work: DueWork<TimerRef>
  readonly #cursor: TimerCursor
  /** Each has its own cursor, so that a long delay level holds up no other delay. */
  readonly #misdated: readonly MisdatedTimers[]

  constructor(broker: Needs, term: LeaderTerm) {
    const { store } = broker
    this.#broker = broker
    this.#misdated = [judgeTimerDelay, judgeDelayLevel(broker.config.settings.delayLevelsMs)].map(
      judge => new MisdatedTimers(store, judge)
    )
    this.#work = new DueWork(broker, term, {
      name: 'timer messages',
      timeMs: () => store.storeClock.wallMs(),
      sleepMsMax: SLEEP_MS_MAX,
      flightsMax: IN_FLIGHT_ENTRIES_MAX,
      round: () => this.#round(),
      rewind: () => this.#cursor.rewind()
    })
    this.#cursor = new TimerCursor(store, this.#work.signal, this.#work.flights)
    term.onApplied(({ timersDueMs: [earliestTimerMs] }) => {
      if (earliestTimerMs === undefined) return
      this.#cursor.arrived(earliestTimerMs)
      this.#work.wakeAt(earliestTimerMs)
    })
    this.#work.wake()
  }

  /** Runs `change` while no delivery is in flight. Rejects with NotLeaderError. */
  exclusively<R>(change: (deliveries: this) => Promise<R>): Promise<R> {
    return this.#work.exclusively(() => change(this))
  }

  /**
   * Cancels messages; call it within `exclusively`. Resolves to false if they may have been
   * delivered.
   */
  async recall(timers: readonly TimerRef[]): Promise<boolean> {
    const waiting: TimerRef[] = []
    for (const timer of timers) if (await this.#isPending(timer)) waiting.push(timer)
    this.#work.signal.throwIfAborted()
    // They were recalled before, or else delivered.
    const { storeClock } = this.#broker.store
    if (waiting.length === 0) return !timers.some(({ dueMs }) => mayHaveBeenDue(storeClock, dueMs))
    await this.#change(this.#recalled, waiting)
    return true
  }

  /** Runs a job that cancels or delivers pending messages; call it within `exclusively`. */
  end<T>(job: DueJob<T>, items: readonly T[]): Promise<void> {
    return this.replace(() => this.#work.deliverOthers(job, items))
  }

  /** Runs any change that cancels or delivers pending messages; call it within `exclusively`. */
  async replace(change: () => Promise<void>): Promise<void> {
    try {
      await change()
    } finally {
      this.#cursor.reread()
    }
  }

  /**
   * Relocates the first of these messages; call it within `exclusively`. Resolves to the number
   * processed.
   */
  relocate(timers: readonly TimerRef[]): Promise<number> {
    return this.#change(this.#relocated, timers.slice(0, MOVES_MAX))
  }

  async #change(job: DueJob<TimerRef>, timers: readonly TimerRef[]): Promise<number> {
    const taken = await this.#work.deliver(job, timers)
    if (typeof taken === 'string') throw new Error(`the log rejected the messages: ${taken}`)
    await this.#work.drained()
    this.#cursor.reread()
    return taken
  }

  async #round(): Promise<number> {
    const isCorrected = this.#broker.store.storeClock.correction() !== null
    let hasMore = false
    if (isCorrected)
      for (const misdated of this.#misdated)
        if (await misdated.deliverDue(this.#deliverMisdated)) hasMore = true
    const due = await this.#cursor.due()
    if (due.length === 0) return hasMore ? AT_ONCE : this.#cursor.nextMs
    const taken = await this.#work.deliver(this.#delivery, due)
    if (typeof taken === 'string') return this.#broker.store.storeClock.wallMs() + RETRY_MS
    this.#cursor.pass(taken)
    return AT_ONCE
  }

  readonly #deliverMisdated = async (timers: readonly TimerRef[]): Promise<void> => {
    await this.#work.drained()
    const waiting: TimerRef[] = []
    for (const timer of timers) if (await this.#isPending(timer)) waiting.push(timer)
    await this.end(this.#delivery, waiting)
  }

  async #isPending(timer: TimerRef): Promise<boolean> {
    const [found] = await this.#broker.store.lookups.timers(timer, timer.dueMs, 1)
    return found?.position === timer.position
  }

  readonly #markOf: DueJob<TimerRef>['markOf'] = timers => ({
    commands: [{ type: 'timersDone', timers }],
    isSet: async () => !(await this.#isPending(timers[0]!).catch(() => true))
  })

  readonly #delivery: DueJob<TimerRef> = {
    readsMax: READS_MAX,
    markOf: this.#markOf,
    messageOf: async timer => {
      const message = await deliveryAt(this.#broker, timer.position, (delivery, stored) =>
        addTimerStamps(delivery, stored, this.#broker.store.storeClock.wallMs())
      )
      if (message !== 'unreadable') return message
      this.#broker.logger.warn('LMQ3076: Timer message cannot be read; retrying later', {
        ...timer
      })
      this.#cursor.defer(timer)
      return 'skip'
    }
  }

  readonly #recalled: DueJob<TimerRef> = { markOf: this.#markOf, messageOf: async () => null }

  readonly #relocated: DueJob<TimerRef> = {
    moves: true,
    markerOf: message => relocatedMarker(this.#broker, message),
    readsMax: READS_MAX,
    markOf: this.#markOf,
    messageOf: async timer => {
      const { store, storeHost } = this.#broker
      const stored = (await this.#isPending(timer))
        ? await store.lookups.messageAt(timer.position)
        : null
      // An unreadable message stays where it is, and keeps pinning the log.
      return stored === null ? 'skip' : relocatedTimerMessage(stored, storeHost)
    }
  }
}

/**
 * Returns whether a message with this due time may have been delivered. The wall clock cannot show
 * that, because it may have been set back since the delivery; store times never decrease.
 */
export function mayHaveBeenDue(storeClock: Needs['store']['storeClock'], dueMs: number): boolean {
  return dueMs <= storeClock.maxStoreTimeMs()
}

/** The last stamps: messages that were stored together are usually due together. */
let stamps = { storedMs: 0, nowMs: 0, pairs: Buffer.alloc(0) }

/** Adds RocketMQ's properties for when a message was enqueued and dequeued, if they fit. */
function addTimerStamps(message: MessageInput, stored: Buffer, nowMs: number): MessageInput {
  const plain = withoutLevelTime(message.properties)
  if (plain !== null) return Object.assign(message, { properties: plain })
  const storedMs = getStoreTimestamp(stored, 0)
  if (stamps.storedMs !== storedMs || stamps.nowMs !== nowMs) {
    const text =
      pairText(MessageProperty.TIMER_ENQUEUE_MS, storedMs) +
      pairText(MessageProperty.TIMER_DEQUEUE_MS, nowMs)
    stamps = { storedMs, nowMs, pairs: Buffer.from(text) }
  }
  const { length } = message.properties
  if (length + stamps.pairs.length > PROPERTIES_BYTES_MAX) return message
  const properties = Buffer.allocUnsafe(length + stamps.pairs.length)
  properties.set(message.properties)
  properties.set(stamps.pairs, length)
  message.properties = properties
  return message
}
