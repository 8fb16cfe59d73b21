import { handoverName, LockBatchRequestBody, RequestCode } from '../../protocol/index.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { type MessageQueue, queueKey } from '../cluster/queue.ts'
import { asError } from '../errors.ts'

/** Time that an attempt to unlock may take, ms. The broker completes it regardless. */
const UNLOCK_TIMEOUT_MS = 1_000
/** A lock needs a commit, which may be slow. It must leave time to use the lock, ms. */
const LOCK_TIMEOUT_MS = 15_000

interface LockingGroup {
  readonly instance: ClientInstance
  readonly options: { readonly group: string; readonly orderly: boolean }
}

export interface Locked {
  /** Locked queues, by `queueKey`. */
  readonly granted: ReadonlySet<string>
  /**
   * Whether connected members hold some of the other queues. Null if the broker does not report
   * this, as with RocketMQ.
   */
  readonly heldByMember: boolean | null
}

/**
 * LOCK_BATCH_MQ (41): locks queues of one broker group. For a concurrent consumer, LedgerMQ
 * releases the locks of disconnected members. Rejects if the leader is unreachable.
 */
export async function lockQueues(
  { instance, options }: LockingGroup,
  queues: readonly MessageQueue[]
): Promise<Locked> {
  const address = await instance.leaderOf(queues[0]!)
  const response = await instance.caller.request(
    address,
    RequestCode.LOCK_BATCH_MQ,
    { bname: queues[0]!.brokerName },
    { body: lockBody({ instance, options }, queues), timeoutMs: LOCK_TIMEOUT_MS }
  )
  const { lockOKMQSet } = response.decodeBody()

  return {
    granted: new Set(lockOKMQSet.map(queueKey)),
    heldByMember: response.header.heldByMember ?? null
  }
}

/**
 * UNLOCK_BATCH_MQ (42). Retries across a failover for `withinMs`. If the broker stays unreachable,
 * the lock expires after a minute.
 */
export async function unlockQueues(
  { instance, options }: LockingGroup,
  queues: readonly MessageQueue[],
  withinMs: number
): Promise<void> {
  const { topic, brokerName } = queues[0]!
  const body = lockBody({ instance, options }, queues)
  try {
    await withFailoverRetries(instance, topic, withinMs, async () => {
      const address = await instance.leaderOf(queues[0]!)
      const code = RequestCode.UNLOCK_BATCH_MQ
      await instance.caller.request(
        address,
        code,
        { bname: brokerName },
        { body, timeoutMs: UNLOCK_TIMEOUT_MS }
      )
    })
  } catch (error) {
    instance.logger.info('Queues could not be unlocked, their locks will expire', {
      group: options.group,
      brokerName,
      error: asError(error).message
    })
  }
}

function lockBody(
  { instance, options: { group, orderly } }: LockingGroup,
  queues: readonly MessageQueue[]
): Buffer {
  return LockBatchRequestBody.encode({
    clientId: instance.clientId,
    consumerGroup: orderly ? group : handoverName(group),
    mqSet: [...queues],
    onlyThisBroker: false
  })
}
