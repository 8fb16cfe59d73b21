/**
 * Progress of the delay levels in the queues of SCHEDULE_TOPIC_XXXX.
 *
 *   command   u32 level · i64 offset
 *   record    D u32 level → i64 offset
 */
import { getInt64, getUint32, putInt32, putInt64 } from '../../../protocol/index.ts'
import { command, type Table } from '../../state/table.ts'
import { SCHEDULE_TOPIC } from '../../tagsCode.ts'
import type { WaitingValues } from '../compaction/waitingValues.ts'

const RECORD = 'D'

export interface DelaysView {
  /** Returns the next queue offset to deliver for the level (from 1); 0 at the start. */
  delayProgress(level: number): number
}

export interface Own {
  readonly delays: Map<number, number>
  /** Levels that the next checkpoint writes. */
  readonly dirtyDelays: Set<number>
}

export interface Needs extends Own {
  readonly waitingValues: WaitingValues
}

export interface Log {
  queueIds(topic: string): Iterable<number>
  positionFrom(topic: string, queueId: number, offset: number): Promise<number>
}

export interface Progress {
  level: number
  offset: number
}

function encode({ level, offset }: Progress): Buffer {
  const bytes = Buffer.alloc(12)
  putInt32(bytes, 0, level)
  putInt64(bytes, 4, offset)
  return bytes
}

function decode(bytes: Buffer): Progress {
  return { level: getUint32(bytes, 0), offset: getInt64(bytes, 4) }
}

function apply(
  { delays, dirtyDelays, waitingValues }: Needs,
  { level, offset }: Progress
): boolean {
  if (delays.get(level) === offset) return false
  waitingValues.passed(level, delays.get(level) ?? 0, offset)
  delays.set(level, offset)
  dirtyDelays.add(level)
  return true
}

export const delayTable = {
  feature: { name: 'delay levels', topic: SCHEDULE_TOPIC },
  create: (): Own => ({ delays: new Map(), dirtyDelays: new Set() }),
  view: ({ delays }): DelaysView => ({ delayProgress: level => delays.get(level) ?? 0 }),
  commands: {
    /** Sets the next queue offset to deliver for a level, from 1. */
    delayProgress: command({ number: 8, codec: { encode, decode }, apply })
  },
  records: {
    [RECORD]: {
      load: ({ delays }, key, value) => delays.set(getUint32(key, 1), getInt64(value, 0))
    }
  },
  save({ delays, dirtyDelays }, into) {
    for (const level of dirtyDelays) {
      const key = Buffer.from(`${RECORD}....`)
      putInt32(key, 1, level)
      const value = Buffer.alloc(8)
      putInt64(value, 0, delays.get(level)!)
      into.push({ key, value })
    }
    dirtyDelays.clear()
  },
  async pinned({ delays }, log) {
    let first = Number.POSITIVE_INFINITY
    for (const queueId of log.queueIds(SCHEDULE_TOPIC)) {
      const next = delays.get(queueId + 1) ?? 0
      first = Math.min(first, await log.positionFrom(SCHEDULE_TOPIC, queueId, next))
    }
    return first
  },
  invariants: { 'waiting values are counted': ({ waitingValues }) => waitingValues.bytes >= 0 }
} satisfies Table<Needs, Log>
