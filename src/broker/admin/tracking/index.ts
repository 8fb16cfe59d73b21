import { type Handlers, wrapped } from '../../core/handler.ts'
import type { DeliveryContext } from '../../features/delivery/context.ts'
import { CancelledIndex } from './cancelledIndex.ts'
import { findMessages } from './find.ts'
import { jobSummary } from './jobSummary.ts'
import { openMessages } from './openMessages.ts'
import { PendingIndex } from './pendingIndex.ts'
import { queuedJobs, type Reports } from './queuedJobs.ts'
import { serialPerUser } from './serialPerUser.ts'
import { type Pops, trackMessage } from './track.ts'

export { Aborts } from './abortJob.ts'

/** Creates the handlers that find a message and report its state for each group. */
export function trackingHandlers(pops: Pops, reports: Reports): Handlers<DeliveryContext> {
  const index = new PendingIndex()
  return wrapped(
    {
      ...findMessages,
      ...trackMessage(pops),
      ...openMessages(pops, index),
      ...queuedJobs(index, reports),
      ...jobSummary(index, new CancelledIndex())
    },
    serialPerUser
  )
}
