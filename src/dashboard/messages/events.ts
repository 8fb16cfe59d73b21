/** The events of a message's trace. */
import { z } from 'zod'
import type { ClusterTrack, LocatedCopy } from '../../admin/index.ts'
import { dlqTopic, type TrackedEvent } from '../../protocol/index.ts'

export const eventRow = z.object({
  kind: z.enum([
    'accepted',
    'stored',
    'duplicate',
    'cancelled',
    'failed',
    'skipped',
    'dead',
    'resent',
    'corrected',
    'discarded',
    'consumed'
  ]),
  atMs: z.number().describe('ms since 1970; 0 if brokers do not record it'),
  group: z.string(),
  retry: z.int().describe('failed deliveries so far'),
  reason: z.string(),
  id: z.string().describe('the copy that was stored; empty if none was')
})
export type Event = z.output<typeof eventRow>

interface Outcome {
  readonly name: string
  readonly state: string
  readonly retry: number
  readonly reason: string
}

/** Returns the events, oldest first. Those without a time are the last of their groups. */
export function eventsOf({ copies, events }: ClusterTrack, outcomes: readonly Outcome[]): Event[] {
  const timed = [...ofCopies(copies), ...events.map(ofMarker)].sort((a, b) => a.atMs - b.atMs)
  return [...timed, ...outcomes.flatMap(outcome => ofOutcome(outcome, timed))]
}

function ofCopies(copies: readonly LocatedCopy[]): Event[] {
  const original = copies.find(({ state }) => state === 'STORED')
  const events: Event[] = []
  const last = new Map<string, { event: Event; topic: string }>()
  for (const copy of copies) {
    const { group, topic, id, storeTimestamp: atMs } = copy
    // A copy that is retried in place shows its failures since it was resent.
    const [retry, reason] = copy.isResent ? [0, ''] : [copy.retries, copy.reason]
    if (group !== '' && (id === original?.id || copy.isRateLimited)) continue
    const kind = kindOf(copy)
    const before = last.get(group)
    // A retry is stored again when it has waited, or its group has begun to pop.
    const isMoved =
      kind === 'accepted' ||
      kind === 'failed' ||
      (copy.isResent && before?.event.kind === kind && before.topic !== topic)
    if (isMoved && before?.event.retry === retry) continue
    const event = { kind, atMs, group, retry, reason, id }
    last.set(group, { event, topic })
    events.push(event)
  }
  return events
}

function kindOf(copy: LocatedCopy): Event['kind'] {
  if (copy.group === '') return copy.state === 'STORED' ? 'stored' : 'accepted'
  if (copy.topic === dlqTopic(copy.group)) return 'dead'
  if (copy.isResent) return copy.isCorrected ? 'corrected' : 'resent'
  return 'failed'
}

function ofMarker({ kind, group, storeTimestamp: atMs, retries, reason }: TrackedEvent): Event {
  const kinds = {
    CANCELLED: group === '' ? 'cancelled' : 'skipped',
    DUPLICATE: 'duplicate',
    FAILED: 'failed'
  } as const
  return { kind: kinds[kind], atMs, group, retry: retries, reason, id: '' }
}

/** Returns the events that can only be inferred from a group's current state. */
function ofOutcome(
  { name: group, state, retry, reason }: Outcome,
  timed: readonly Event[]
): Event[] {
  const event = { atMs: 0, group, retry, reason: '', id: '' }
  if (state === 'consumed' || state === 'discarded') return [{ ...event, kind: state }]
  // Consumers that are ordered by queue retry in memory.
  const isKnown = timed.some(each => each.group === group && each.kind === 'failed')
  return state === 'retry' && reason !== '' && !isKnown
    ? [{ ...event, kind: 'failed', reason }]
    : []
}
