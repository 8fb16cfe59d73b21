import type { Feature } from '../../core/feature.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { sendHandlers } from './sendHandler.ts'
import { SendPath } from './sendPath.ts'

export { badParameterCode } from './responses.ts'
export { sendWith } from './sendHandler.ts'
export { SendPath }

/** Clients' sends. Most of them bypass the handlers, through `SendPath.takeFrame`. */
export function sending(path: SendPath): Feature<MetadataContext> {
  return {
    handlers: () => sendHandlers(path),
    metrics: families =>
      families.counter(
        'ledgermq_repeated_sends_total',
        'Sends that were not stored again, by send_id or deduplication_key',
        Object.entries(path.repeats).map(([evidence, count]) => [{ evidence }, count])
      )
  }
}
