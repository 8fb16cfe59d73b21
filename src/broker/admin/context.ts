import type { ClusterContext } from '../cluster/context.ts'
import type { LargeResponses } from '../core/largeResponses.ts'
import type { DeliveryContext } from '../features/delivery/context.ts'

/**
 * The whole broker. Only code that needs several layers depends on it; other code uses the lowest
 * context that suffices.
 */
export interface AdminContext extends ClusterContext, DeliveryContext {
  readonly gate: ClusterContext['gate']
  readonly audit: ClusterContext['audit']
  readonly admission: ClusterContext['admission']
  readonly largeResponses: LargeResponses
  /** Wall clock time of the start, ms. */
  readonly startedMs: number
}
