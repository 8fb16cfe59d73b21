import { decodeStoredMessage, MessageProperty, type StoredMessage } from '../../protocol/index.ts'
import { findTimers, type Store, type TimerRef } from '../../store/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'
import {
  SLOT_MS_MAX,
  type SourceTimer,
  timerDigest,
  viewedTimerDigest
} from '../files/sourceTimer.ts'
import type { CopyWriter } from './copyWriter.ts'

const TIMERS_PER_COMMAND = 1_000
const FIRST_TIMER: TimerRef = { dueMs: 0, position: 0 }
export const UNIQUE_KEY_NAME: Buffer = Buffer.from(MessageProperty.UNIQ_KEY)
const deliveredName = Buffer.from(MessageProperty.TIMER_DEQUEUE_MS)

/** Marks copied timer messages as done when the master has delivered or recalled them. */
export class CopiedTimers {
  readonly #store: Store
  readonly #writer: CopyWriter
  /** The master has delivered timer messages up to this time, ms since 1970. */
  readMs = 0
  /**
   * Timer messages that the master has delivered since the last call of `read`, and in the interval
   * before that: their number by topic and digest.
   */
  #delivered = new Map<string, number>()
  #deliveredBefore = new Map<string, number>()
  /** Store time of the last of them, ms since 1970. */
  #deliveredMs = 0

  constructor(store: Store, writer: CopyWriter) {
    this.#store = store
    this.#writer = writer
  }

  /** Marks the applied timer messages that a tombstone names as done. */
  async recall({ topic, recalls, slotMs }: SourceTimer): Promise<void> {
    const isInSlot = ({ properties }: StoredMessage): boolean =>
      Number(properties.get(MessageProperty.TIMER_OUT_MS)) === slotMs
    await this.#done(await this.#pending(topic, recalls, isInSlot))
  }

  /** Marks the applied timer message that a rolled record supersedes as done. */
  async supersede({ topic, rolls }: SourceTimer, rolled: StoredMessageView): Promise<void> {
    const digest = viewedTimerDigest(rolled)
    const isEarlier = (message: StoredMessage): boolean =>
      Number(message.properties.get(MessageProperty.TIMER_ROLL_TIMES) ?? 0) < rolls &&
      timerDigest(message) === digest
    const earlier = await this.#pending(topic, propertyOf(rolled, UNIQUE_KEY_NAME) ?? '', isEarlier)
    await this.#done(earlier.slice(0, 1))
  }

  async #pending(
    topic: string,
    key: string,
    isChosen: (message: StoredMessage) => boolean
  ): Promise<TimerRef[]> {
    const { lookups } = this.#store
    const found = await findTimers(lookups, topic, key, isChosen)
    if (found === null) throw new Error(`a timer message of ${topic} cannot be read now`)
    const timers: TimerRef[] = []
    for (const timer of found) {
      const [waiting] = await lookups.timers(timer, timer.dueMs, 1)
      if (waiting?.position === timer.position) timers.push(timer)
    }
    return timers
  }

  /** Records that the master has delivered a timer message, if this message is one. */
  see(topic: string, message: StoredMessageView): void {
    if (this.readMs === 0 || propertyOf(message, deliveredName) === null) return
    const name = `${topic} ${viewedTimerDigest(message)}`
    this.#delivered.set(name, (this.#delivered.get(name) ?? 0) + 1)
    this.#deliveredMs = message.storeTimestamp
  }

  /**
   * Marks the timers that the master has delivered as done. `untilMs` is its `lastReadTimeMs`,
   * which may be a few seconds old.
   */
  async read(untilMs: number): Promise<void> {
    this.readMs = untilMs
    this.#deliveredBefore = this.#delivered
    this.#delivered = new Map()
    for (;;) {
      const timers = await this.#store.lookups.timers(FIRST_TIMER, untilMs, TIMERS_PER_COMMAND)
      if (timers.length === 0) return
      await this.#done(timers)
    }
  }

  /** Marks the timers as done that, according to its log, the master has delivered since `read`. */
  async endDelivered(): Promise<void> {
    const done: TimerRef[] = []
    const untilMs = this.#deliveredMs + SLOT_MS_MAX
    for await (const [timer, bytes] of pendingTimers(this.#store, untilMs)) {
      const message = decodeStoredMessage(bytes)
      const name = `${message.properties.get(MessageProperty.REAL_TOPIC)} ${timerDigest(message)}`
      if (takeOne(this.#deliveredBefore, name) || takeOne(this.#delivered, name)) done.push(timer)
    }
    await this.#done(done)
  }

  #done(timers: TimerRef[]): Promise<void> {
    return this.#writer.execute(timers.length > 0 ? [{ type: 'timersDone', timers }] : [])
  }
}

/** Returns the timer messages that are due until `untilMs`, with their stored bytes. */
export async function* pendingTimers(
  { lookups }: Store,
  untilMs: number
): AsyncGenerator<[TimerRef, Buffer]> {
  for (let from = FIRST_TIMER; ; ) {
    const timers = await lookups.timers(from, untilMs, TIMERS_PER_COMMAND)
    for (const timer of timers) {
      const bytes = await lookups.messageAt(timer.position)
      if (bytes === null) throw new Error('a timer message cannot be read now')
      yield [timer, bytes]
    }
    const last = timers.at(-1)
    if (last === undefined) return
    from = { dueMs: last.dueMs, position: last.position + 1 }
  }
}

/** Decrements a count. Returns false if it is 0. */
function takeOne(counts: Map<string, number>, name: string): boolean {
  const count = counts.get(name) ?? 0
  if (count > 0) counts.set(name, count - 1)
  return count > 0
}
