import type { ConsumeContext } from '../../consume/context.ts'
import type { Handler } from '../../core/handler.ts'
import { findMessages } from './find.ts'
import { openMessages } from './openMessages.ts'
import { serialPerUser } from './serialPerUser.ts'
import { type Pops, trackMessage } from './track.ts'

/** Creates the handlers that find a message and report its state for each group. */
export function trackingHandlers(pops: Pops): Handler<ConsumeContext>[] {
  return [findMessages, trackMessage(pops), openMessages(pops)].map(serialPerUser)
}
