import type { Feature } from '../../core/feature.ts'
import type { ClusterContext } from '../context.ts'

/** Notifies the name servers when a topic is deleted or a setting changes this broker's routes. */
export function routeUpdates({ store, config, registration }: ClusterContext): Feature {
  return {
    start() {
      store.onApplied('topics', ({ tables }) => {
        if (tables.deletedTopics.length > 0) registration.tableChanged()
      })
      config.onChange(changed => {
        if (changed.includes('brokerPermission') || changed.includes('leaderAddress'))
          registration.tableChanged()
        if (changed.includes('namesrvAddr')) registration.nameServersChanged()
      })
    }
  }
}
