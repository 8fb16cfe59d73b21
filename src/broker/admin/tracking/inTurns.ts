import { endOfTurn, KeyedMutex } from '../../../platform/index.ts'
import { ResponseCode, response } from '../../../protocol/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { CoreContext } from '../../core/context.ts'
import type { Handler } from '../../core/handler.ts'
import { hostOf } from '../../core/limits/index.ts'

/** Requests of one user that run or wait. */
const OF_USER_MAX = 64

/**
 * Runs the requests of each user, or of each host without access control, one after the other. A
 * search may read tens of megabytes, and a line for all would let one user keep the others waiting.
 */
export function inTurns<Context extends CoreContext>(handler: Handler<Context>): Handler<Context> {
  const mutex = new KeyedMutex()
  return {
    ...handler,
    handle(request, caller, broker) {
      const user = broker.gate.isOn ? clientOf(request, caller).user : ''
      const line = user === '' ? `host ${hostOf(caller.address)}` : `user ${user}`
      if (mutex.pending(line) >= OF_USER_MAX)
        return response(ResponseCode.SYSTEM_BUSY, `${OF_USER_MAX} searches of yours wait already`)
      return mutex.run(line, async () => {
        // Searches in memory would follow each other without a pause for other requests.
        await endOfTurn(broker.platform.clock)
        return caller.connection.closed ? null : await handler.handle(request, caller, broker)
      })
    }
  }
}
