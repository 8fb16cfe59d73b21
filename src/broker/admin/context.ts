import type { ClusterContext } from '../cluster/context.ts'
import type { ConsumeContext, LightUse } from '../consume/context.ts'
import type { LargeResponses } from '../core/largeResponses.ts'

/**
 * The whole broker. Only code that needs several layers depends on it; other code uses the lowest
 * context that suffices.
 */
export interface AdminContext extends ClusterContext, ConsumeContext {
  readonly gate: ClusterContext['gate']
  readonly audit: ClusterContext['audit']
  readonly lite: LightUse
  readonly largeResponses: LargeResponses
  /** Wall clock time of the start, ms. */
  readonly startedMs: number
}
