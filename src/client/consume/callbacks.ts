import {
  ConsumeMessageDirectlyResult,
  fieldText,
  type Prefetched,
  type RemotingCommand,
  RequestCode,
  type RequestOf,
  ResponseCode,
  response,
  responseTo
} from '../../protocol/index.ts'
import type { Caller } from '../cluster/caller.ts'
import { queueKey } from '../cluster/queue.ts'
import { readMessages } from '../message/received.ts'
import type { PoppedMessage } from '../read/pop.ts'
import type { ConsumerGroup } from './group.ts'
import type { KeyBatch } from './keyed/keyBatch.ts'
import { callListener } from './listenerCall.ts'
import { consumerStatusBody, pushRunningInfo, runningInfoBody } from './runningInfo.ts'

export interface BrokerRequestHooks {
  rebalance(): void
  /** Returns the popped messages that the consumer holds. */
  keyBatches(): Iterable<KeyBatch>
  /** New offsets by `queueKey`. */
  resetOffsets(offsets: ReadonlyMap<string, number>): void
}

/** Handles the requests that brokers send to consumers (`ClientRemotingProcessor`). */
export function serveBrokerRequests(group: ConsumerGroup, hooks: BrokerRequestHooks): void {
  const serve = servingGroup(group.instance.caller, group.options.group)
  const startedMs = Math.round(group.instance.platform.clock.wallMs())

  serve(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, () => {
    hooks.rebalance()
    return null
  })
  serve(RequestCode.RESET_CONSUMER_CLIENT_OFFSET, request => {
    const { offsetTable } = request.decodeBody()
    hooks.resetOffsets(new Map(offsetTable.map(([queue, offset]) => [queueKey(queue), offset])))
    return null
  })
  serve(RequestCode.GET_CONSUMER_STATUS_FROM_CLIENT, request => {
    const queues = [...group.queues.values()].map(process => process.queue)
    const body = consumerStatusBody(queues, request.header.topic, queue =>
      group.offsets.current(queue)
    )
    return responseTo(request, {}, body)
  })
  serve(RequestCode.GET_CONSUMER_RUNNING_INFO, request =>
    responseTo(request, {}, runningInfoBody(pushRunningInfo(group, startedMs)))
  )
  serve(RequestCode.GET_PREFETCHED, request =>
    responseTo(request, {}, prefetched(group, [...hooks.keyBatches()], request))
  )
  serve(RequestCode.CONSUME_MESSAGE_DIRECTLY, request => consumeDirectly(group, request))
}

/** GET_PREFETCHED: reports the states of messages, drops cancelled ones, and ends pauses. */
function prefetched(
  { queues, offsets, options, instance }: ConsumerGroup,
  keyBatches: readonly KeyBatch[],
  command: RequestOf<'GET_PREFETCHED'>
): Prefetched {
  const { topic, bname, messages = '', revoke, retryNow } = command.header
  const held = [...queues.values()].filter(
    ({ queue, nextPullOffset }) =>
      queue.topic === topic && queue.brokerName === bname && nextPullOffset !== null
  )
  const popped = new Map<
    string,
    { keyBatch: KeyBatch; message: PoppedMessage; hasBegun: boolean }
  >()
  for (const keyBatch of keyBatches)
    for (const [at, message] of keyBatch.messages.entries()) {
      const { queue, queueOffset } = message
      if (queue.topic !== topic || queue.brokerName !== bname) continue
      const hasBegun = at < options.messagesPerCall
      popped.set(`${queue.queueId}:${queueOffset}`, { keyBatch, message, hasBegun })
    }
  const nowMs = instance.platform.clock.monotonicMs()
  const retries = held.flatMap(({ queue: { queueId }, retry }) => {
    if (retry === null) return []
    const { offset, failures, reason, dueMs } = retry
    if (retryNow && messages.split(' ').includes(`${queueId}:${offset}`)) retry.start()
    return [{ queueId, offset, failures, reason, dueInMs: Math.max(0, Math.round(dueMs - nowMs)) }]
  })
  const states = (messages === '' ? [] : messages.split(' ')).map(text => {
    const [queueId, offset = 0] = text.split(':').map(Number)
    const process = held.find(({ queue }) => queue.queueId === queueId)
    if (process === undefined) {
      const found = popped.get(text)
      if (found === undefined) return 'NONE'
      if (found.hasBegun) return 'RUNNING'
      if (revoke) found.keyBatch.revoked = (found.keyBatch.revoked ?? new Set()).add(found.message)
      return 'WAITING'
    }
    const state = process.stateOf(offset)
    const committable = revoke && state === 'WAITING' ? process.revoke(offset) : null
    if (committable !== null) offsets.update(process.queue, committable)
    return state
  })
  return {
    states,
    retries,
    poppedWaiting: [...popped.values()].filter(({ hasBegun }) => !hasBegun).length,
    queues: held.map(process => ({
      queueId: process.queue.queueId,
      offset: process.firstOffset ?? process.nextPullOffset!,
      ...process.counts()
    }))
  }
}

const resultOf = {
  done: 'CR_SUCCESS',
  hold: 'CR_SUCCESS',
  later: 'CR_LATER',
  rollback: 'CR_ROLLBACK'
} as const

/**
 * CONSUME_MESSAGE_DIRECTLY (309): consumes a message that an operator chose. Offsets stay
 * unchanged.
 */
async function consumeDirectly(
  group: ConsumerGroup,
  command: RequestOf<'CONSUME_MESSAGE_DIRECTLY'>
): Promise<RemotingCommand> {
  const message = readMessages(command.body, command.header.brokerName ?? '')[0]
  if (message === undefined) {
    return response(ResponseCode.SYSTEM_ERROR, 'the request contains no message')
  }
  const outcome = await callListener(group, null, [message])
  const consumeResult =
    outcome.failure === null ? resultOf[outcome.verdict] : ('CR_THROW_EXCEPTION' as const)
  const result = ConsumeMessageDirectlyResult.encode({
    autoCommit: true,
    consumeResult,
    order: group.options.orderly,
    ...(outcome.failure === null ? {} : { remark: outcome.failure.reason }),
    spentTimeMills: Math.round(outcome.durationMs)
  })
  return responseTo(RequestCode.CONSUME_MESSAGE_DIRECTLY, {}, result)
}

/** Returns a function like `Caller.onRequest`, whose handlers get only requests for this group. */
export function servingGroup(caller: Caller, group: string): Caller['onRequest'] {
  return (code, handle) =>
    caller.onRequest(code, (request, connection) => {
      const command: RemotingCommand = request
      const named = fieldText(command, 'consumerGroup') ?? fieldText(command, 'group') ?? ''
      if (named === group) return handle(request, connection)
      const remark = `The Consumer Group <${named}> not exist in this client`
      return response(ResponseCode.SYSTEM_ERROR, remark)
    })
}
