/**
 * Holds keep the log from a position on until a time, whatever `fileReservedTime` and
 * `historyReservedTime` say. They give records that live in the log, such as deduplication keys, a
 * lifetime of their own. A full disk overrides them.
 */
import type { StoreTables } from '../state/tables.ts'
import type { Store } from '../store.ts'

/** Values with the key `untilMs position`. The time is log time. */
const HOLDS = 'logHolds'
/** Holds end at multiples of this time, so that one serves many records, ms. */
const STEP_MS = 600_000

interface Hold {
  readonly key: string
  readonly untilMs: number
  readonly position: number
}

/** The hold that served last, by store. It spares most sends the search among hundreds. */
const lastUsed = new WeakMap<StoreTables, Hold>()

function holdsOf(tables: StoreTables): Hold[] {
  return Array.from(tables.values(HOLDS).keys(), key => {
    const [untilMs, position] = key.split(' ').map(Number)
    return { key, untilMs: untilMs!, position: position! }
  })
}

/** Returns the first position that must not expire at this log time; infinite if there is none. */
export function firstHeld(tables: StoreTables, nowMs: number): number {
  return holdsOf(tables).reduce(
    (first, { untilMs, position }) => (untilMs > nowMs ? Math.min(first, position) : first),
    Number.POSITIVE_INFINITY
  )
}

/**
 * Keeps the log from `position` on for at least `forMs`. Writes only if no hold covers that yet, and
 * then removes those that have ended. Leader only. Rejects as `Store.execute`.
 */
export async function holdLog(store: Store, position: number, forMs: number): Promise<void> {
  const { tables } = store
  const nowMs = store.raft.timeMs()
  const covers = (hold: Hold): boolean => hold.untilMs >= nowMs + forMs && hold.position <= position
  const last = lastUsed.get(tables)
  if (last !== undefined && covers(last)) return
  const holds = holdsOf(tables)
  const found = holds.find(covers)
  if (found !== undefined) {
    lastUsed.set(tables, found)
    return
  }
  const put = (key: string, value: string | null): Promise<unknown> =>
    store.execute({ type: 'putValue', room: HOLDS, key, value })
  const untilMs = Math.ceil((nowMs + forMs) / STEP_MS) * STEP_MS
  // Segments expire whole, so their starts are precise enough.
  await put(`${untilMs} ${position - (position % store.segmentBytes)}`, '')
  const ended = holdsOf(tables).filter(hold => hold.untilMs <= nowMs)
  await Promise.all(ended.map(({ key }) => put(key, null)))
}
