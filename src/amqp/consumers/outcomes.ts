/** Maps a consumer's delivery state to the outcome for its message (AMQP 1.0 part 3, 3.4). */
import type { Feed, Item } from '../../gateway/index.ts'
import { Descriptor, messages, OtherOutcome, type Typed } from '../library.ts'

/** `failed` is like `released`, but counts as a delivery. */
export type Outcome = 'accepted' | 'dead' | 'released' | 'failed'

interface State {
  readonly constructor: { readonly composite_type?: string }
  readonly undeliverable_here?: boolean
  readonly delivery_failed?: boolean
}

/** Returns the outcome in a decoded state; null for none, `received` or an unknown state. */
export function outcomeOf(decoded: unknown): Outcome | null {
  const state = decoded as State | undefined
  switch (state?.constructor.composite_type) {
    case 'accepted':
      return 'accepted'
    case 'rejected':
      return 'dead'
    case 'released':
      return 'released'
    case 'modified':
      if (state.undeliverable_here === true) return 'dead'
      return state.delivery_failed === true ? 'failed' : 'released'
    default:
      return null
  }
}

/** Like `outcomeOf`, for a field of a source or of a transactional state. */
export function outcomeOfField(field: Typed | null | undefined): Outcome | null {
  return field?.descriptor === undefined ? null : outcomeOf(messages.unwrap_outcome(field))
}

/** Returns the transaction that a state names and the outcome in it; null for any other state. */
export function transactionalOf(state: unknown): { id: string; outcome: Outcome | null } | null {
  if (!(state instanceof OtherOutcome)) return null
  const { descriptor, fields, encodedFields } = state
  if (
    descriptor !== Descriptor.transactionalState &&
    descriptor !== 'amqp:transactional-state:list'
  )
    return null
  return { id: String(fields[0]), outcome: outcomeOfField(encodedFields[1]) }
}

/** Acknowledges, dead-letters or requeues a message. */
export function applyOutcome(outcome: Outcome, item: Item, feed: Feed): void {
  if (outcome === 'accepted') feed.accepted(item)
  else if (outcome === 'dead') feed.dead(item)
  else feed.requeue([item], outcome === 'failed')
}
