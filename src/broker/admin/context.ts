import type { ClusterContext } from '../cluster/context.ts'
import type { ConsumeContext, LightUse } from '../consume/context.ts'
import type { LargeAnswers } from '../core/largeAnswers.ts'
import type { RuntimeRates } from '../core/stats/index.ts'

/**
 * The whole broker. Only code that needs parts of several layers names it; everything else names
 * the lowest context that suffices.
 */
export interface AdminContext extends ClusterContext, ConsumeContext {
  readonly lite: LightUse
  /** Messages stored and pulled per second. */
  readonly rates: RuntimeRates
  readonly largeAnswers: LargeAnswers
  /** Wall clock time of the start, ms. */
  readonly startedMs: number
}
