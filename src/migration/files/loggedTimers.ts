/**
 * Judges timer messages by RocketMQ's log alone. Its checkpoint proves no delivery: it also passes
 * the messages that a broker discards while it rejects writes, and those that are in RocksDB.
 */
import { MessageProperty, SystemTopic, type Tally } from '../../protocol/index.ts'
import type { StoredMessageView } from '../../store/parts.ts'
import { stateIn } from './recordKinds.ts'
import { decodeView, readTimer, type SourceTimer, slotOf, timerDigest } from './sourceTimer.ts'

/** Number of outcomes that are gathered before they are matched with their timers. */
export const OUTCOMES_PER_BATCH = 20_000
/** Maximum number of recalls that are kept after their batch. */
const RECALLS_MAX = 200_000

export interface LoggedTimer extends SourceTimer {
  /** Its UNIQ_KEY, or the one that it recalls. */
  readonly key: string
  readonly digest: string
  readonly storedMs: number
}

/** Reads a record of the timer topic. */
export function loggedTimer(view: StoredMessageView): LoggedTimer {
  const [timer, message] = [readTimer(view), decodeView(view)]
  const key = timer.recalls || (message.properties.get(MessageProperty.UNIQ_KEY) ?? '')
  return { ...timer, key, digest: timerDigest(message), storedMs: view.storeTimestamp }
}

/** Returns what a recall names. */
function nameOf({ topic, slotMs, key }: LoggedTimer): string {
  return `${topic} ${slotMs} ${key}`
}

/** A batch of deliveries, recalls and rolls. */
export class TimerOutcomes {
  size = 0
  /** Recalls and rolls, by name. */
  readonly named = new Map<string, LoggedTimer>()
  /** Slots of the deliveries. */
  readonly slots = new Set<number>()
  /** Numbers of the deliveries that have not ended a timer yet, by digest. */
  readonly deliveries = new Map<string, number>()
  /** `rolls` of the rolled records, by digest. */
  readonly #rolls = new Map<string, number[]>()
  /** Store times by name. They outlive the batch, because RocketMQ rolls recalled messages too. */
  readonly #recalls = new Map<string, number>()

  /** Takes note of a record. Returns the timer message that it holds; null if it holds none. */
  see(topic: string, view: StoredMessageView): LoggedTimer | null {
    if (topic !== SystemTopic.TIMER) {
      const slotMs = slotOf(view)
      if (slotMs <= 0 || !Number.isSafeInteger(slotMs) || stateIn(topic) !== null) return null
      const digest = timerDigest(decodeView(view))
      this.deliveries.set(digest, (this.deliveries.get(digest) ?? 0) + 1)
      this.slots.add(slotMs)
      this.size += 1
      return null
    }
    if (stateIn(readTimer(view).topic) === 'pops') return null
    const timer = loggedTimer(view)
    const { recalls, rolls, digest, storedMs } = timer
    if (recalls === '' && rolls === 0) return timer
    this.size += 1
    this.named.set(nameOf(timer), timer)
    if (recalls !== '') this.#recalls.set(nameOf(timer), storedMs)
    else this.#rolls.set(digest, [...(this.#rolls.get(digest) ?? []), rolls])
    return recalls === '' ? timer : null
  }

  /** Returns what ends a pending timer; null if nothing does. A delivery or roll ends only one. */
  take(timer: LoggedTimer): 'done' | 'rolled' | null {
    const { digest, rolls, storedMs } = timer
    const later = this.#rolls.get(digest) ?? []
    const at = later.findIndex(each => each > rolls)
    if (at >= 0) {
      later.splice(at, 1)
      return 'rolled'
    }
    const recalledMs = this.#recalls.get(nameOf(timer))
    if (recalledMs !== undefined && (rolls > 0 || storedMs <= recalledMs)) return 'done'
    const count = this.deliveries.get(digest)
    if (count === undefined) return null
    if (count > 1) this.deliveries.set(digest, count - 1)
    else this.deliveries.delete(digest)
    return 'done'
  }

  /** Begins the next batch. */
  clear(): void {
    this.size = 0
    for (const each of [this.named, this.slots, this.deliveries, this.#rolls]) each.clear()
    for (const name of this.#recalls.keys()) {
      if (this.#recalls.size <= RECALLS_MAX) break
      this.#recalls.delete(name)
    }
  }
}

/** Tracks the timer messages of a log in memory. */
export class LoggedTimers {
  readonly #outcomes = new TimerOutcomes()
  readonly #pending = new Map<number, LoggedTimer>()
  readonly #counts = { stored: 0, rolled: 0, done: 0 }

  /** Takes note of a record. `ref` identifies it in the result of `pending`. */
  see(topic: string, view: StoredMessageView, ref: number): void {
    const timer = this.#outcomes.see(topic, view)
    if (timer !== null) {
      this.#pending.set(ref, timer)
      this.#counts.stored += 1
    }
    if (this.#outcomes.size > OUTCOMES_PER_BATCH + this.#pending.size / 4) this.pending()
  }

  pending(): ReadonlyMap<number, LoggedTimer> {
    for (const [ref, timer] of this.#outcomes.size > 0 ? this.#pending : []) {
      const outcome = this.#outcomes.take(timer)
      if (outcome === null) continue
      this.#pending.delete(ref)
      this.#counts[outcome] += 1
    }
    this.#outcomes.clear()
    return this.#pending
  }

  tally(): Tally {
    const pending = this.pending().size
    const { stored, rolled, done } = this.#counts
    return { accepted: stored - rolled, done, pending }
  }
}
