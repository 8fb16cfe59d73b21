import {
  abortText,
  ConsumeMessageDirectlyResult,
  fieldText,
  type RemotingCommand,
  RequestCode,
  type RequestOf,
  ResponseCode,
  response,
  responseTo
} from '../../protocol/index.ts'
import type { Caller } from '../cluster/caller.ts'
import { queueKey } from '../cluster/queue.ts'
import { ClientError } from '../errors.ts'
import { readMessages } from '../message/received.ts'
import { callListener } from './callListener.ts'
import { DeadLetter } from './failures.ts'
import type { ConsumerGroup } from './group.ts'
import type { KeyBatch } from './keyed/keyBatch.ts'
import { consumerStatusBody, pushRunningInfo, runningInfoBody } from './runningInfo.ts'

export interface BrokerRequestHooks {
  rebalance(): void
  isPaused(): boolean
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
  serve(RequestCode.GET_CONSUMER_STATUS_FROM_CLIENT, request =>
    responseTo(request, {}, consumerStatusBody(group, request.header.topic))
  )
  serve(RequestCode.GET_CONSUMER_RUNNING_INFO, request =>
    responseTo(request, {}, runningInfoBody(pushRunningInfo(group, startedMs, hooks.isPaused())))
  )
  serve(RequestCode.CHANGE_PREFETCHED, request => {
    changePrefetched(group, hooks.keyBatches(), request)
    return null
  })
  serve(RequestCode.ABORT_HANDLER, request => abortHandler(group, request))
  serve(RequestCode.CONSUME_MESSAGE_DIRECTLY, request => consumeDirectly(group, request))
}

/** CHANGE_PREFETCHED: drops cancelled messages, and ends pauses. */
function changePrefetched(
  { queues, offsets }: ConsumerGroup,
  keyBatches: Iterable<KeyBatch>,
  { header }: RequestOf<'CHANGE_PREFETCHED'>
): void {
  const { topic, bname: brokerName = '', revoke, retryNow } = header
  const named = new Set(header.messages?.match(/\d+:\d+/g))
  for (const text of named) {
    const [queueId = 0, offset = 0] = text.split(':').map(Number)
    const process = queues.get(queueKey({ topic, brokerName, queueId }))
    const committable = revoke ? (process?.revoke(offset) ?? null) : null
    if (committable !== null) offsets.update(process!.queue, committable)
    if ((retryNow || revoke) && process?.retry?.offset === offset) process.retry.start()
  }
  for (const keyBatch of revoke ? keyBatches : [])
    for (const message of keyBatch.messages) {
      const { queue, queueOffset } = message
      const isOwn = queue.topic === topic && queue.brokerName === brokerName
      if (isOwn && named.has(`${queue.queueId}:${queueOffset}`))
        keyBatch.revoked = (keyBatch.revoked ?? new Set()).add(message)
    }
}

/** ABORT_HANDLER: ends the call that has a message as if its listener had thrown `DeadLetter`. */
function abortHandler(
  { calls }: ConsumerGroup,
  request: RequestOf<'ABORT_HANDLER'>
): RemotingCommand {
  const { topic, messageId, reason, position } = request.header
  const found = [...calls].filter(
    ({ messages, isAborted, isCompleting }) =>
      !isAborted &&
      !isCompleting &&
      messages.some(
        each =>
          each.messageId === messageId &&
          each.topic === topic &&
          each.commitLogOffset === (position ?? each.commitLogOffset)
      )
  )
  if (found.some(({ messages }) => messages.length > 1))
    return response(ResponseCode.ILLEGAL_OPERATION, 'its call has other messages too')
  const text = abortText(reason)
  for (const call of found) call.interrupt(new ClientError('ABORTED', text), new DeadLetter(text))
  return responseTo(request, { changed: found.length > 0 })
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
  const outcome = await callListener(group, null, [message], false)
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
