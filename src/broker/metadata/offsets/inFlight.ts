import type { GroupQueue } from '../../../store/index.ts'
import type { InFlightMessages } from '../../core/consumeHooks.ts'
import type { CoreContext } from '../../core/context.ts'

type Needs = Pick<CoreContext, 'store' | 'consumeHooks'>

/** Returns the hook while the offsets of any group depend on it; else null. */
export function inFlightOf({ store, consumeHooks }: Needs): InFlightMessages | null {
  const inFlight = consumeHooks.inFlightMessages
  return inFlight !== undefined && inFlight.groups.size(store.tables) > 0 ? inFlight : null
}

/** Returns a group's offset in the log as tools and clients see it; -1 if it has none. */
export function visibleOffset(broker: Needs, queue: GroupQueue): number {
  return (
    inFlightOf(broker)?.unfinishedOffset(queue) ??
    broker.store.tables.consumerOffset(queue.group, queue.topic, queue.queueId)
  )
}
