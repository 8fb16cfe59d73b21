import type { CoreContext } from '../../core/context.ts'

/** Place in the log for the time of the last complete backup, so that every leader knows it. */
const ROOM = 'backup'
const KEY = 'time'

/** Records a complete backup of everything up to `timeMs`. Rejects as `Store.execute`. */
export async function recordBackup({ store }: CoreContext, timeMs: number): Promise<void> {
  // Store time may be ahead of the time of day.
  const value = String(Math.min(timeMs, store.dates.wallMs()))
  await store.execute({ type: 'putValue', room: ROOM, key: KEY, value })
}

/** Returns the age of the last backup; null if there was none, or if this member does not lead. */
export function backupAgeMs(broker: CoreContext): number | null {
  const { tables, dates } = broker.store
  const timeMs = tables.values(ROOM).get(KEY)
  if (timeMs === undefined || !broker.isLeader()) return null
  return Math.max(0, dates.wallMs() - Number(timeMs))
}
