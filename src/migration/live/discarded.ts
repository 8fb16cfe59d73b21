/** The timer messages and POP retries that RocketMQ discards while a cutover fences it. */
import type { MigrationContext } from '../../broker/index.ts'
import {
  decodeStoredMessage,
  encodePopHandle,
  MessageProperty,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  retryMarkOf
} from '../../protocol/index.ts'
import type { Batch } from '../files/popsInFlight.ts'
import { SLOT_MS_MAX } from '../files/sourceTimer.ts'
import { isBusy, sendFields } from '../rollback/resend.ts'
import { pendingTimers } from './copiedTimers.ts'
import { type Follower, hasTimers } from './follower.ts'
import { BrokerRejection, type RemoteBroker } from './remoteBroker.ts'

/** Invisible time of a message whose retry RocketMQ has to store, ms. */
const RETRY_AFTER_MS = 1_000

/** Makes up for what a master has discarded. It must accept writes again. */
export async function restoreDiscarded(
  broker: MigrationContext,
  follower: Follower,
  current: () => RemoteBroker
): Promise<void> {
  const settings = await current().settings()
  if (!hasTimers(settings)) return
  // Its checkpoint follows its own clock, and it may discard a message at the start of its slot.
  const passedMs = Math.max(broker.platform.clock.wallMs(), await current().timersReadMs())
  const dueMs = Math.ceil(passedMs) + SLOT_MS_MAX
  const { pops } = await follower.catchUp()
  await retryPops(current(), settings.get('brokerName') ?? '', await pops.due(dueMs))
  if (discardsTimers(settings)) await deliverTimers(broker, current(), dueMs)
}

/** Returns whether a master lacks `timerEnableRetryUntilSuccess`, or ignores it (RocksDB). */
function discardsTimers(settings: ReadonlyMap<string, string>): boolean {
  return (
    !settings.has('timerEnableRetryUntilSuccess') || settings.get('timerRocksDBEnable') === 'true'
  )
}

/**
 * Gives popped messages new checkpoints. `PopReviveService` passes a checkpoint even if it could
 * store neither the retry nor the checkpoint again.
 */
async function retryPops(
  master: RemoteBroker,
  brokerName: string,
  batches: readonly Batch[]
): Promise<void> {
  const code = RequestCode.CHANGE_MESSAGE_INVISIBLETIME
  for (const { group, topic, queueId, startOffset, popTime, dueMs, left } of batches)
    for (const offset of [...left]) {
      const extraInfo = encodePopHandle({
        startOffset,
        popTime,
        invisibleMs: dueMs - popTime,
        reviveQueueId: 0,
        mark: retryMarkOf(topic),
        brokerName,
        queueId,
        offset
      })
      const fields = { consumerGroup: group, topic, queueId, offset, extraInfo }
      const response = await master.call(code, { ...fields, invisibleTime: RETRY_AFTER_MS })
      // Other codes say that the topic, the queue or the message is gone.
      if (isTransient(response) || response.code === ResponseCode.SYSTEM_ERROR)
        throw new BrokerRejection(master.address, code, response)
    }
}

/**
 * Puts the timer messages that are due, and whose delivery is not in the master's log, into its
 * queues. They keep their TIMER_OUT_MS, so the copy takes them for the deliveries. One that its
 * topic rejects stays pending in the copy.
 */
async function deliverTimers(
  { store }: MigrationContext,
  master: RemoteBroker,
  dueMs: number
): Promise<void> {
  for await (const [, bytes] of pendingTimers(store, dueMs)) {
    const message = decodeStoredMessage(bytes)
    const topic = message.properties.get(MessageProperty.REAL_TOPIC) ?? ''
    // RocketMQ could create a deleted topic again.
    if (!store.tables.topics.has(topic)) continue
    const queueId = Number(message.properties.get(MessageProperty.REAL_QID) ?? 0)
    const code = RequestCode.SEND_MESSAGE
    const response = await master.call(code, sendFields(message, topic, queueId, {}), message.body)
    if (isTransient(response)) throw new BrokerRejection(master.address, code, response)
  }
}

function isTransient(response: RemotingCommand): boolean {
  return isBusy(response) || response.code === ResponseCode.SERVICE_NOT_AVAILABLE
}
