import type { Feature } from '../../core/feature.ts'
import type { ConsumeContext } from '../context.ts'
import { PullPath } from './pullPath.ts'

export { BodyConverter } from './bodyConverter.ts'
export { PullHolds } from './holds.ts'
export { PullPath }

/** Pulls, and the long polling of those that find nothing. */
export function pulling(
  { store, holds, stats }: ConsumeContext,
  path: PullPath
): Feature<ConsumeContext> {
  return {
    handlers: () => path.handlers(),
    start() {
      holds.start(path.rerun)
      path.lag.start(() => holds.wakeAll())
      store.onApplied({ kinds: ['topics', 'values', 'offsetsBack'] }, ({ tables, offsetsBack }) => {
        // Pulls that wait beyond the deleted queue's end would miss the start of a recreated topic.
        for (const topic of tables.deletedTopics) holds.wake(topic)
        // Their queues may continue on another broker.
        for (const topic of tables.staticTopics) holds.wake(topic)
        for (const { group, topic, queueId } of offsetsBack)
          stats.clearPulled(group, topic, queueId)
      })
    },
    roleChanged: () => path.servingHost.roleChanged(),
    lead: () => path.servingHost.lead(),
    stop() {
      path.lag.stop()
      holds.stop()
      path.end()
    }
  }
}
