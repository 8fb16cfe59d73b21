/** Derives a message's state from its stored copies, for the client and the console. */
import {
  type ClusterTrack,
  currentCopy,
  type HandlerReport,
  type LocatedCopy,
  SystemTopic
} from '../../protocol/index.ts'

/** States that need an operator come first. */
export const DETAILED_STATES = [
  'dead',
  'held',
  'retry',
  'behind',
  'inFlight',
  'running',
  'waiting',
  'rateLimited',
  'delayed',
  'uncommitted',
  'skipped',
  'discarded',
  'cancelled',
  'expired',
  'rolledBack',
  'consumedOrExpired',
  'passed',
  'unknown',
  'broadcast',
  'consumed',
  'filtered'
] as const
/** The state of a message for a group, as the console shows it. */
export type DetailedState = (typeof DETAILED_STATES)[number]

export interface TrackedState {
  readonly state: DetailedState
  /** The copy that the state is about. */
  readonly copy: LocatedCopy
  /** Number of the retry; 0 for the first delivery. */
  readonly retry: number
  /** Next delivery, or since when it is a dead letter, ms since 1970; else 0. */
  readonly atMs: number
  readonly reason: string
  readonly stack: string
  /** JSON that the handler reported last; empty if there is none. */
  readonly progress: string
  readonly client: string
}

/** Returns null if the group never received the message, or its copies have expired. */
export function trackedStateOf(
  found: ClusterTrack,
  group: string,
  report: HandlerReport | undefined
): TrackedState | null {
  const copy = currentCopy(found, group) ?? currentCopy(found, '')
  if (copy === undefined || copy.state === 'STORED') return null
  const state = stateOf(copy, found.isComplete)
  const tracked: TrackedState = {
    state,
    copy,
    retry: copy.retries,
    atMs: state === 'dead' ? copy.storeTimestamp : copy.dueTimestamp,
    reason: state === 'consumed' ? '' : copy.reason,
    stack: state === 'consumed' ? '' : copy.stack,
    progress: '',
    client: copy.clientId
  }
  // An older report refers to a previous copy.
  const isCurrent = report !== undefined && report.updatedTimestamp >= copy.storeTimestamp
  // The log has only the beginning of a lite topic's reason.
  if (isCurrent && state === 'retry' && copy.stack === '' && report.attempt === tracked.retry)
    return { ...tracked, reason: report.reason || tracked.reason, stack: report.stack }
  return isCurrent && (state === 'running' || state === 'inFlight')
    ? withReport(tracked, report)
    : tracked
}

function stateOf(copy: LocatedCopy, isComplete: boolean): DetailedState {
  if (copy.isExpired) return copy.state === 'PASSED' ? 'consumedOrExpired' : 'expired'
  switch (copy.state) {
    case 'DELAYED':
      if (copy.group === '') return 'delayed'
      return copy.isRateLimited ? 'rateLimited' : 'retry'
    case 'ENDED':
      if (!isComplete) return 'unknown'
      if (copy.group !== '') return 'skipped'
      return copy.topic === SystemTopic.SCHEDULE || copy.topic === SystemTopic.TIMER
        ? 'cancelled'
        : 'rolledBack'
    case 'PASSED':
      return isComplete ? 'consumed' : 'passed'
    default:
      return PLAIN[copy.state]
  }
}

const PLAIN = {
  STORED: 'unknown',
  UNCOMMITTED: 'uncommitted',
  QUEUED: 'waiting',
  BEHIND: 'behind',
  FETCHED: 'running',
  IN_FLIGHT: 'inFlight',
  PAUSED: 'retry',
  HELD: 'held',
  FILTERED: 'filtered',
  WITHDRAWN: 'cancelled',
  BROADCAST: 'broadcast',
  DEAD: 'dead',
  SETTLED: 'discarded',
  UNKNOWN: 'unknown'
} as const

/** Adds what only the consumer knows, while it has the message. */
function withReport(groupState: TrackedState, report: HandlerReport): TrackedState {
  const { state, attempt, progress, clientId: client, nextDeliveryTimestamp: atMs } = report
  // A key's delivery may have begun since the report.
  if (attempt <= groupState.retry) return groupState
  const failure = report.reason === '' ? {} : { reason: report.reason, stack: report.stack }
  const known = { ...groupState, ...failure, progress, client }
  if (state === 'RUNNING') return { ...known, state: 'running', retry: attempt - 1, atMs: 0 }
  return state === 'FAILED' && atMs > 0 ? { ...known, state: 'retry', retry: attempt, atMs } : known
}
