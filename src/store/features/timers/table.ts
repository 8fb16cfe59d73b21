import { SystemTopic } from '../../../protocol/index.ts'
import { command, Pressure, type Table } from '../../state/table.ts'
import type { WaitingValues } from '../compaction/waitingValues.ts'
import {
  decodeTimers,
  encodeTimers,
  TIMER_RECORD,
  TIMER_REGION_BYTES,
  TIMER_REGION_RECORD,
  type TimerRef,
  TimerTable
} from './timers.ts'

export interface Own {
  readonly timers: TimerTable
}

export interface View {
  /** Timer messages that are not due yet. `Lookups.timers` lists them. */
  readonly timers: { readonly count: number }
}

export interface Needs extends Own {
  readonly waitingValues: WaitingValues
}

export interface Log {
  readonly segments: readonly { readonly firstPosition: number }[]
  readonly lookups: { timersBefore(position: number, max: number): Promise<readonly TimerRef[]> }
}

function done(tables: Needs, { timers }: { timers: readonly TimerRef[] }): boolean {
  for (const timer of timers) {
    tables.timers.remove(timer)
    tables.waitingValues.end(timer.position)
  }
  return true
}

/**
 * The table knows the position only to the MiB. This reads the exact one only if a segment ends in
 * that range.
 */
async function pinned(tables: Needs, { segments, lookups }: Log): Promise<number> {
  const from = tables.timers.oldestPosition
  const end = from + TIMER_REGION_BYTES
  if (segments.every(({ firstPosition: at }) => at <= from || at >= end)) return from
  const timers = await lookups.timersBefore(end, Number.POSITIVE_INFINITY)
  return timers.reduce((first, { position }) => Math.min(first, position), end)
}

export const timerTable = {
  feature: { name: 'timer messages', topic: SystemTopic.TIMER },
  create: (): Own => ({ timers: new TimerTable() }),
  view: ({ timers }): View => ({ timers }),
  messageApplied({ timers, waitingValues }, message) {
    if (timers.addMessage(message) >= 0) waitingValues.begin(message)
  },
  changes: {
    /** The earliest due time of the new timer messages, if there are any. */
    timersDueMs: ({ timers }): readonly number[] => timers.takeEarliestMs()
  },
  commands: {
    /** Removes timer messages that were delivered in the same entry, recalled or lost. */
    timersDone: command({
      number: 30,
      apply: done,
      codec: {
        encode: ({ timers }) => encodeTimers(timers),
        decode: bytes => ({ timers: decodeTimers(bytes) })
      }
    })
  },
  records: {
    [TIMER_REGION_RECORD]: {
      load: ({ timers }, key, value) => timers.load(key, value),
      isCumulative: true
    },
    [TIMER_RECORD]: { compared: () => '' }
  },
  pressure: ({ timers }) =>
    (timers.isUrgent ? Pressure.checkpointNow : 0) + (timers.isBehind ? Pressure.rejectSends : 0),
  tombstones: ({ timers }) => timers.takeTombstones() ?? undefined,
  save: ({ timers }, into) => timers.capture(into),
  saved: ({ timers }) => timers.flushed(),
  pinned,
  invariants: { 'a timer is removed only once': ({ timers }) => timers.count >= 0 }
} satisfies Table<Needs, Log>
