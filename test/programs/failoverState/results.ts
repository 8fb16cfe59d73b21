/** The recorded trials of the suite `failover-state`. */
import { existsSync, readFileSync, writeFileSync } from 'node:fs'

const FILE = 'test/docs/results/failover.jsonl'

export const SYSTEMS = ['rocketmq', 'rocketmq-options', 'ledgermq'] as const
export type SystemName = (typeof SYSTEMS)[number]

export type Subject =
  | 'messages'
  | 'oldMetadata'
  | 'newMetadata'
  | 'reset'
  | 'lock'
  | 'timersBefore'
  | 'timersAfter'
  | 'popped'

/** Counts the items of a subject, and those that the new master lacks or has more than once. */
export interface Tally {
  readonly count: number
  readonly lost: number
  readonly repeated: number
}

export interface Outcome {
  readonly tallies: Readonly<Record<Subject, Tally>>
  /** Time from the kill to the first acknowledged send. */
  readonly outageMs: number
}

export interface RecordedTrial extends Outcome {
  readonly system: SystemName
  /** RocketMQ's release, or our commit. */
  readonly version: string
}

/** Compares the expected items with those that were found. */
export function tally(expected: readonly string[], found: readonly string[]): Tally {
  const copies = expected.map(item => found.filter(each => each === item).length)
  return {
    count: expected.length,
    lost: copies.filter(count => count === 0).length,
    repeated: copies.filter(count => count > 1).length
  }
}

export function recordedTrials(): RecordedTrial[] {
  const lines = existsSync(FILE) ? readFileSync(FILE, 'utf8').split('\n') : []
  return lines.filter(line => line !== '').map(line => JSON.parse(line))
}

/** Replaces the recorded trials of a system. */
export function recordTrials(system: SystemName, trials: readonly RecordedTrial[]): void {
  const all = [...recordedTrials().filter(each => each.system !== system), ...trials]
  writeFileSync(FILE, all.map(each => `${JSON.stringify(each)}\n`).join(''))
}
