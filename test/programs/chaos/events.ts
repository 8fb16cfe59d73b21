import { readFileSync } from 'node:fs'
import process from 'node:process'
import type { Call, Copy } from '../sim/calls.ts'

/**
 * One line of a history (NDJSON). `at` is ms of the machine's monotonic clock, the same for all processes of a run.
 * A send or a commit is an `invoke` line and one with its outcome; `unknown` may have happened or not.
 */
export type HistoryEvent =
  SendEvent | PositionEvent | OffsetEvent | FaultEvent | LeaderEvent | CallEvent | CopyEvent

interface Head {
  at: number
  /** Client that did or saw it. A sender's name is also the first half of its values. */
  client: string
}

/** `value` is the message's body, `sender:sequence`, never used twice by intent: a repeated send has the same. */
export interface SendEvent extends Head {
  op: 'send'
  kind: 'invoke' | 'ok' | 'unknown'
  topic: string
  value: string
  /** Where it was stored; of `ok` only. */
  queue?: number
  offset?: number
  /** Why the outcome is not known; of `unknown` only. */
  error?: string
}

/** A call of the resending clients, whose messages have no unique values. */
export interface CallEvent extends Head, Call {
  op: 'call'
  kind: 'ok' | 'unknown'
}

/** A message in their topic at the end. */
export interface CopyEvent extends Head, Copy {
  op: 'copy'
  kind: 'ok'
}

/** A message where it lies. */
interface Placed extends Head {
  kind: 'ok'
  topic: string
  value: string
  queue: number
  offset: number
}

/** As a consumer got it. */
export interface DeliverEvent extends Placed {
  op: 'deliver'
}

/** As it lies in a queue at the end. */
export interface StoredEvent extends Placed {
  op: 'stored'
  /**
   * Stored after the consumers finished: a duplicate delayed in a partitioned connection. It need
   * not be delivered, and is not the acknowledged copy.
   */
  late?: boolean
}

export type PositionEvent = DeliverEvent | StoredEvent

/**
 * A group's committed offset: `commit` writes it, `read` queries it; `sample` is what a broker
 * reported for a push consumer's group.
 */
export interface OffsetEvent extends Head {
  op: 'commit' | 'read' | 'sample'
  kind: 'invoke' | 'ok' | 'unknown'
  group: string
  topic: string
  queue: number
  /** Missing while a read is pending. */
  offset?: number
}

export interface FaultEvent extends Head {
  op: 'fault'
  /** `healed`: the fault is over; `end`: the cluster is whole again. */
  kind: 'start' | 'healed' | 'end'
  fault: string
  /** Numbers the faults of a run. */
  number: number
  nodes: readonly string[]
  /** Description for people. */
  note?: string
}

export interface LeaderEvent extends Head {
  op: 'leader'
  kind: 'ok'
  term: number
}

/** CLOCK_MONOTONIC in ms: comparable between processes of one machine. */
export function sharedNowMs(): number {
  return Number(process.hrtime.bigint() / 1000n) / 1000
}

/** @throws Error that names the line that is not an event. */
export function readHistory(file: string): HistoryEvent[] {
  const events: HistoryEvent[] = []
  // An hour's history is longer than a string can be.
  const bytes = readFileSync(file)
  for (let start = 0, number = 1; start < bytes.length; number += 1) {
    const newline = bytes.indexOf('\n', start)
    const end = newline < 0 ? bytes.length : newline
    const line = bytes.toString('utf8', start, end)
    start = end + 1
    if (line === '') continue
    try {
      events.push(JSON.parse(line) as HistoryEvent)
    } catch (error) {
      throw new Error(`${file}:${number} is not JSON`, { cause: error })
    }
  }
  return events
}
