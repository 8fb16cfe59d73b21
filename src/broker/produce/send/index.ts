import type { Feature } from '../../core/feature.ts'
import type { ProduceContext } from '../context.ts'
import { sendHandlers } from './sendHandler.ts'
import { SendPath } from './sendPath.ts'

export { badParameterCode } from './responses.ts'
export { sendWith } from './sendHandler.ts'
export { type StoredSend, storedSend } from './storedSend.ts'
export { SendPath }

/** Clients' sends. Most of them bypass the handlers, through `SendPath.takeFrame`. */
export function sending(path: SendPath): Feature<ProduceContext> {
  const { open, copies } = path
  return {
    handlers: () => sendHandlers(path),
    start: () => copies?.start(),
    stop() {
      open.stop()
      copies?.stop()
    },
    roleChanged({ role }) {
      if (role !== 'leader') open.lostLeadership()
    },
    closed: () => open.closed()
  }
}
