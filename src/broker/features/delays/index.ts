import type { Feature } from '../../core/feature.ts'
import type { ScheduleContext } from '../../schedule/context.ts'
import { DelayLevels } from './delayLevels.ts'
import { delayedCount, pinnedDelays } from './pinned.ts'

export { DelayLevels, delayedCount }

/** Messages that wait in RocketMQ's delay levels. */
export function delayedMessages(broker: ScheduleContext): Feature {
  return { lead: term => term.hold(new DelayLevels(broker, term)), pinned: pinnedDelays(broker) }
}
