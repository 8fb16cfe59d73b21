import type { Feature } from '../../core/feature.ts'
import type { ProduceContext } from '../context.ts'
import { type KeyedSend, sendHandlers } from './sendHandler.ts'
import { SendPath } from './sendPath.ts'

export { type StoredSend, storedSend } from '../../features/sendIds/storedSend.ts'
export { badParameterCode } from './responses.ts'
export { sendWith } from './sendHandler.ts'
export { SendPath }

/** Clients' sends. Most of them bypass the handlers, through `SendPath.takeFrame`. */
export function sending(path: SendPath, sendWithKey: KeyedSend): Feature<ProduceContext> {
  const { repeats, copies } = path
  return {
    handlers: () => sendHandlers(path, sendWithKey),
    start: () => copies?.start(),
    stop: () => copies?.stop(),
    lead: term => repeats.lead(term),
    metrics: families =>
      families.counter(
        'ledgermq_repeated_sends_total',
        'Sends that were not stored again, by send_id or deduplication_key',
        Object.entries(repeats.counts).map(([evidence, count]) => [{ evidence }, count])
      )
  }
}
