import {
  CLUSTER,
  holdCommand,
  holdsOf,
  type LogHold,
  mandatory,
  type Payer,
  type Store
} from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'

/**
 * Holds end at multiples of a step, so that one covers many records. The step delays retention, so
 * it is about this fraction of the hold's duration, within these limits in ms.
 */
const STEP_RATIO = 1 / 64
const STEP_MS_MIN = 8_192
const STEP_MS_MAX = 600_000

/** The last hold that was used, by tables. It saves most sends a search among hundreds. */
const lastUsed = new WeakMap<object, LogHold>()

/** The holds that are being written, by term, then by their end and position. */
const writing = new WeakMap<LeaderTerm, Map<string, Promise<void>>>()

/** Returns whether a hold retains the log from `position` on for at least `forMs`. */
export function isLogHeld(
  store: Store,
  position: number,
  forMs: number,
  isForKeys: boolean
): boolean {
  const { tables } = store
  const untilMs = store.raft.timeMs() + forMs
  const covers = (hold: LogHold): boolean =>
    hold.untilMs >= untilMs && hold.position <= position && (hold.isForKeys === true || !isForKeys)
  const last = lastUsed.get(tables)
  if (last !== undefined && covers(last)) return true
  const found = holdsOf(tables).find(covers)
  if (found !== undefined) lastUsed.set(tables, found)
  return found !== undefined
}

/**
 * Retains the log from `position` on for at least `forMs`. Writes only if no hold covers that yet,
 * and then removes expired holds. Rejects like `LeaderTerm.execute`.
 */
export async function holdLog(
  term: LeaderTerm,
  store: Store,
  payer: Payer,
  position: number,
  forMs: number,
  isForKeys = false
): Promise<void> {
  if (isLogHeld(store, position, forMs, isForKeys)) return
  const nowMs = store.raft.timeMs()
  // A power of two, so that similar durations share their holds.
  const roundMs = 2 ** Math.floor(Math.log2(forMs * STEP_RATIO))
  const stepMs = Math.min(STEP_MS_MAX, Math.max(STEP_MS_MIN, roundMs))
  const untilMs = Math.ceil((nowMs + forMs) / stepMs) * stepMs
  // Segments expire as a whole, so their starts are precise enough.
  const start = position - (position % store.segmentBytes)
  // All sends of a burst need the same hold.
  const open = writing.get(term) ?? new Map<string, Promise<void>>()
  const hold = { untilMs, position: start, isForKeys }
  const keyOf = (forKeys: boolean): string => `${untilMs} ${start} ${forKeys}`
  const key = keyOf(isForKeys || open.has(keyOf(true)))
  const written = open.get(key) ?? write(term, store, payer, hold).finally(() => open.delete(key))
  writing.set(term, open.set(key, written))
  await written
}

async function write(term: LeaderTerm, store: Store, payer: Payer, added: LogHold): Promise<void> {
  const nowMs = store.raft.timeMs()
  await term.execute(holdCommand(added, 'add'), mandatory(payer))
  const ended = holdsOf(store.tables).filter(hold => hold.untilMs <= nowMs)
  await Promise.all(ended.map(hold => term.execute(holdCommand(hold, 'remove'), CLUSTER)))
}
