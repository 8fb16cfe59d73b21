import {
  msgOffsetInfo,
  POP_ORDER_REVIVE_QUEUE,
  type RemotingCommand,
  ResponseCode,
  RetryMark,
  response,
  startOffsetInfo
} from '../../../protocol/index.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { underOwnTopic } from '../delivery/retryMessage.ts'
import type { Given } from './serving.ts'

/**
 * Largest distance of a message from its queue's first one in the answer. Clients acknowledge with
 * a bit for each offset between them, so a message beyond it gets a handle of its own.
 */
const SPREAD_MAX = 1_024
const mark = RetryMark.none

/** Returns the answer to a pop, in the form of one that is ordered by queue. */
export function foundAnswer(pop: PopRequest, given: Given, brokerName: string): RemotingCommand {
  const { popTime } = given
  const { invisibleMs } = pop
  const byQueue = new Map<number, { startOffset: number; offsets: number[]; least: number }>()
  const counts: string[] = []
  const body = given.messages.map(({ queueId, offset, deliveries, stored }) => {
    const queue = byQueue.get(queueId) ?? { startOffset: offset, offsets: [], least: deliveries }
    byQueue.set(queueId, queue)
    queue.offsets.push(offset)
    queue.least = Math.min(queue.least, deliveries)
    if (deliveries > 1) counts.push(`${mark} qo${queueId}%${offset} ${deliveries - 1}`)
    if (offset - queue.startOffset <= SPREAD_MAX) return stored
    const reviveQueueId = POP_ORDER_REVIVE_QUEUE
    const handle = { popTime, invisibleMs, reviveQueueId, mark, brokerName, queueId }
    return underOwnTopic(stored, pop.topic, { ...handle, startOffset: offset })
  })
  const queues = Array.from(byQueue, ([queueId, queue]) => ({ mark, queueId, ...queue }))
  for (const { queueId, least } of queues) counts.push(`${mark} ${queueId} ${least - 1}`)
  const fields = {
    ...fieldsOf(pop, popTime),
    startOffsetInfo: startOffsetInfo(queues),
    msgOffsetInfo: msgOffsetInfo(queues),
    orderCountInfo: counts.join(';')
  }
  return response(ResponseCode.SUCCESS, 'FOUND', fields, Buffer.concat(body))
}

export function emptyAnswer(pop: PopRequest, wallMs: number, isFull: boolean): RemotingCommand {
  const code = isFull ? ResponseCode.POLLING_FULL : ResponseCode.POLLING_TIMEOUT
  return response(code, 'NO_MESSAGE_IN_QUEUE', fieldsOf(pop, wallMs))
}

function fieldsOf({ invisibleMs }: PopRequest, popTime: number): Record<string, string> {
  return {
    popTime: String(popTime),
    invisibleTime: String(invisibleMs),
    reviveQid: String(POP_ORDER_REVIVE_QUEUE),
    restNum: '0',
    startOffsetInfo: '',
    msgOffsetInfo: '',
    orderCountInfo: ''
  }
}
