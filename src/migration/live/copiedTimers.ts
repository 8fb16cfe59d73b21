import { decodeStoredMessage, MessageProperty } from '../../protocol/index.ts'
import { findTimers, type Store, type TimerRef } from '../../store/index.ts'
import { propertyOf, type StoredMessageView } from '../../store/parts.ts'
import { SLOT_MS_MAX } from '../files/sourceTimer.ts'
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
   * before that.
   */
  #delivered = new Set<string>()
  #deliveredBefore = new Set<string>()
  /** Store time of the last of them, ms since 1970. */
  #deliveredMs = 0

  constructor(store: Store, writer: CopyWriter) {
    this.#store = store
    this.#writer = writer
  }

  /** Marks an applied timer message as done. */
  async end(topic: string, key: string): Promise<void> {
    const { lookups } = this.#store
    const found = await findTimers(lookups, topic, key)
    if (found === null) throw new Error(`a timer message of ${topic} cannot be read now`)
    const timers: TimerRef[] = []
    for (const timer of found) {
      const [waiting] = await lookups.timers(timer, timer.dueMs, 1)
      if (waiting?.position === timer.position) timers.push(timer)
    }
    await this.#done(timers)
  }

  /** Records that the master has delivered a timer message, if this message is one. */
  see(topic: string, message: StoredMessageView): void {
    if (this.readMs === 0 || propertyOf(message, deliveredName) === null) return
    this.#delivered.add(timerName(topic, propertyOf(message, UNIQUE_KEY_NAME)))
    this.#deliveredMs = message.storeTimestamp
  }

  /**
   * Marks the timers that the master has delivered as done. `untilMs` is its `lastReadTimeMs`,
   * which may be a few seconds old.
   */
  async read(untilMs: number): Promise<void> {
    this.readMs = untilMs
    this.#deliveredBefore = this.#delivered
    this.#delivered = new Set()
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
      const { properties } = decodeStoredMessage(bytes)
      const topic = properties.get(MessageProperty.REAL_TOPIC) ?? ''
      const name = timerName(topic, properties.get(MessageProperty.UNIQ_KEY) ?? null)
      if (this.#delivered.has(name) || this.#deliveredBefore.has(name)) done.push(timer)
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

function timerName(topic: string, uniqueKey: string | null): string {
  return `${topic}\0${uniqueKey}`
}
