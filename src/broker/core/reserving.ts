import { MemoryReservation } from '../../platform/index.ts'
import type { RemotingCommand } from '../../protocol/index.ts'
import type { Caller } from './caller.ts'
import type { CoreContext } from './context.ts'

/**
 * Handles a request that reads messages, with a reservation in the share `deliveries`. That lasts
 * until `handle` has settled, and the body of its response is written.
 */
export async function withReservation(
  { platform }: Pick<CoreContext, 'platform'>,
  caller: Caller,
  handle: (memory: MemoryReservation) => Promise<RemotingCommand>
): Promise<RemotingCommand> {
  const memory = new MemoryReservation(platform.memory.shares.deliveries, caller)
  let response: RemotingCommand | undefined
  try {
    response = await handle(memory)
    return response
  } finally {
    if (response?.body) caller.connection.releaseWhenWritten(memory)
    else memory.release()
  }
}
