import {
  decodePopHandle,
  failureIn,
  isLightQueue,
  optionalInt,
  POP_ORDER_REVIVE_QUEUE,
  type PopHandle,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requiredLong,
  requiredText,
  response
} from '../../../protocol/index.ts'
import type { PopQueueRef } from '../../../store/index.ts'
import type { Handler } from '../../core/handler.ts'
import type { ConsumeContext } from '../context.ts'
import { type KeyedService, pause, renew } from '../keyed/index.ts'
import { checkOffset, checkQueue } from './acks.ts'
import { checkInvisible } from './checks.ts'
import type { PopHolds } from './holds.ts'
import type { InFlight } from '../pop/inFlight.ts'
import type { PopPath } from '../pop/popMode.ts'
import { gatewayOf } from './popRequest.ts'
import { queueInFlight } from '../lite/queueInFlight.ts'

/** A changed message is a batch of its own. Groups may have this many times the batches of pops. */
const CHANGES_FACTOR = 2
/** Most failed deliveries that a client may count at once. */
const FAILURES_MAX = 10_000

/**
 * CHANGE_MESSAGE_INVISIBLETIME (200053): delivers a message in flight at another time, under a new
 * handle. A message that is no longer in flight stays as it is; the answer is the same, as in
 * RocketMQ.
 *
 * With `keepHandle=true`, which RocketMQ does not know, the handle from before stays valid as well,
 * and the answer is NO_MESSAGE if the message is no longer in flight. Proxies renew messages so:
 * their consumers acknowledge with the first handle, at any proxy.
 *
 * `failures`, which RocketMQ does not know either, is the number of failed deliveries that the
 * message counts when it comes again, instead of one: gateways give back what no client has seen.
 * `gateway` names the gateway that keeps the message, as in POP_MESSAGE. A key keeps the `reason`
 * and `stack` of its failure.
 */
export function changeInvisibleTime(
  inFlight: InFlight,
  { holds, inFlight: limit }: Pick<PopPath, 'holds' | 'inFlight'>,
  keyed: KeyedService
): Handler<ConsumeContext> {
  return {
    code: RequestCode.CHANGE_MESSAGE_INVISIBLETIME,
    needsLeader: true,
    repeatable: true,
    async handle(request, caller, broker) {
      const fields = request.extFields
      const queue = await queueInFlight(request, broker)
      const offset = requiredLong(fields, 'offset')
      const invisibleMs = requiredLong(fields, 'invisibleTime')
      const extraInfo = requiredText(fields, 'extraInfo')
      const keepsHandle = fields?.['keepHandle'] === 'true'
      const failures = optionalInt(fields, 'failures')
      const gateway = gatewayOf(fields)
      if (failures !== null && (failures < 0 || failures > FAILURES_MAX))
        return response(
          ResponseCode.INVALID_PARAMETER,
          `failures is ${failures}, allowed are 0 to ${FAILURES_MAX}`
        )
      const maxOffset = broker.store.queues.maxOffset(queue.topic, queue.queueId)
      const refused =
        checkQueue(queue, broker, caller.connection.remoteAddress) ??
        checkOffset(queue, offset, extraInfo, maxOffset, broker) ??
        checkInvisible(invisibleMs, broker)
      if (refused !== null) return refused
      const handle = decodePopHandle(extraInfo)
      if (
        handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE &&
        keyed.serves(queue.topic, queue.group)
      ) {
        const { popTime } = handle
        const message = { queueId: queue.queueId, offset, popTime }
        const counts = fields?.['suspend'] === 'true' ? 0 : (failures ?? 1)
        const isFound = await keyed.runWith(queue.topic, queue.group, failureIn(fields), failure =>
          keepsHandle
            ? renew(message, invisibleMs)
            : pause(message, invisibleMs, counts, gateway, failure)
        )
        if (!isFound && keepsHandle) return notInFlight()
        return changed(popTime, broker.store.dates.wallMs() + invisibleMs - popTime, handle)
      }
      if (handle.reviveQueueId === POP_ORDER_REVIVE_QUEUE) {
        if (keepsHandle && !isHeldInOrder(broker, queue, offset, handle)) return notInFlight()
        const suspends = fields?.['suspend'] === 'true' && isLightQueue(queue.topic)
        const how = suspends ? { suspends, isUntried: failures === 0 } : {}
        return await changeInOrder(broker, holds, queue, offset, handle, invisibleMs, how)
      }
      const wallMs = broker.store.dates.wallMs()
      const popTime = keepsHandle ? handle.popTime : wallMs
      const ref = { ...queue, startOffset: handle.startOffset, popTime: handle.popTime }
      let isChanged = false
      // A renewal that precedes this change in the log moves the message to another batch.
      while (!isChanged) {
        const checkpoint = inFlight.holding(ref, offset)
        if (checkpoint === undefined) break
        const splits = keepsHandle && offset === checkpoint.startOffset
        const added = splits ? checkpoint.remaining - 1 : Math.min(1, checkpoint.remaining - 1)
        if (added > 0 && !limit.admits(queue.group, added, CHANGES_FACTOR))
          return response(ResponseCode.SYSTEM_ERROR, 'too many messages are in flight')
        if (splits) inFlight.split(checkpoint, offset)
        isChanged = await inFlight.change(checkpoint, offset, {
          popTime,
          invisibleMs,
          failures: failures ?? undefined,
          gateway
        })
      }
      if (isChanged) broker.stats.acknowledged(queue.group, queue.topic, 1)
      else if (keepsHandle) return notInFlight()
      return changed(popTime, wallMs + invisibleMs - popTime, handle)
    }
  }
}

function notInFlight(): RemotingCommand {
  return response(
    ResponseCode.NO_MESSAGE,
    'the message is no longer in flight: it was acknowledged, or its time was over'
  )
}

function isHeldInOrder(
  { store }: ConsumeContext,
  queue: PopQueueRef,
  offset: number,
  { popTime }: PopHandle
): boolean {
  const order = store.tables.popOrder(queue)
  const message = order?.messages.find(each => each.offset === offset)
  return order?.popTime === popTime && message?.acknowledged === false
}

async function changeInOrder(
  broker: ConsumeContext,
  holds: PopHolds,
  queue: PopQueueRef,
  offset: number,
  handle: PopHandle,
  invisibleMs: number,
  how: { suspends?: boolean; isUntried?: boolean }
): Promise<RemotingCommand> {
  const { group, topic, queueId } = queue
  const { store } = broker
  // RocketMQ's answer for a message behind the offset has no fields.
  if (offset < store.tables.consumerOffset(group, topic, queueId))
    return response(ResponseCode.SUCCESS)
  const { popTime } = handle
  const visibleMs = store.raft.timeMs() + invisibleMs
  const change = { group, topic, queueId, popTime, offset, visibleMs, ...how }
  await store.execute({ type: 'popOrderChange', change })
  // The queue may be free earlier than waiting pops know.
  holds.wakeQueue(topic, group, queueId)
  return changed(popTime, store.dates.wallMs() + invisibleMs - popTime, handle)
}

function changed(popTime: number, invisibleMs: number, handle: PopHandle): RemotingCommand {
  return response(ResponseCode.SUCCESS, null, {
    popTime: String(popTime),
    invisibleTime: String(invisibleMs),
    reviveQid: String(handle.reviveQueueId)
  })
}
