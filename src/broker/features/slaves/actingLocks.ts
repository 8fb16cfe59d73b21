import { ResponseCode, response, responseTo } from '../../../protocol/index.ts'
import { LockTable, type QueueRef, type Store } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import type { Handlers } from '../../core/handler.ts'
import { idRejection } from '../../metadata/clients/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { keyOf, queuesOf, requestedOf } from '../../metadata/locks/lockQueues.ts'
import { lockKey } from '../../metadata/locks/pendingUnlocks.ts'

/**
 * Queue locks that a slave grants while it acts as master. A lock of the master stays valid here
 * until it expires or its owner releases it. When the master returns, it knows only its own locks:
 * a new owner then waits until the previous lock has expired there.
 */
export class ActingLocks {
  readonly #store: Store
  readonly #locks = new LockTable()
  /** Locks of the master that were released here, as `group@topic@queueId`. */
  readonly #released = new Set<string>()

  constructor(store: Store) {
    this.#store = store
  }

  /** They replace the leader's. */
  readonly handlers: Handlers<MetadataContext> = {
    LOCK_BATCH_MQ: (request, caller, broker) => {
      const body = request.decodeBody()
      const rejection = idRejection(body.clientId, clientOf(request, caller), broker)
      if (rejection !== null) return rejection
      const granted = this.#lock(body.consumerGroup, body.clientId, queuesOf(body, broker))
      const keys = new Set(granted.map(keyOf))
      const locked = requestedOf(body, broker).filter(({ queue }) => keys.has(keyOf(queue)))
      return responseTo(request, {}, { lockOKMQSet: locked.map(({ named }) => named) })
    },
    UNLOCK_BATCH_MQ: (request, caller, broker) => {
      const body = request.decodeBody()
      const rejection = idRejection(body.clientId, clientOf(request, caller), broker)
      if (rejection === null)
        this.#unlock(body.consumerGroup, body.clientId, queuesOf(body, broker))
      return rejection ?? response(ResponseCode.SUCCESS)
    }
  }

  /** Locks or renews the queues that no other client holds, and returns them. */
  #lock(group: string, clientId: string, queues: readonly QueueRef[]): readonly QueueRef[] {
    const nowMs = this.#store.raft.timeMs()
    const free = queues.filter(queue => {
      const owner = this.#store.tables.lockOwner(group, queue, nowMs)
      return owner === null || owner === clientId || this.#released.has(lockKey(group, queue))
    })
    return this.#locks.lock(group, clientId, free, nowMs)
  }

  #unlock(group: string, clientId: string, queues: readonly QueueRef[]): void {
    const nowMs = this.#store.raft.timeMs()
    this.#locks.unlock(group, clientId, queues)
    for (const queue of queues)
      if (this.#store.tables.lockOwner(group, queue, nowMs) === clientId)
        this.#released.add(lockKey(group, queue))
  }
}
