import {
  ConsumeMessageDirectlyResult,
  GET_PREFETCHED,
  Prefetched,
  type RemotingCommand,
  RequestCode,
  ResetOffsetBody,
  ResponseCode,
  response
} from '../../protocol/index.ts'
import { readBody } from '../cluster/bodies.ts'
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
  const { remoting } = group.instance.caller
  const startedMs = Math.round(group.instance.platform.clock.wallMs())
  const ours = (command: RemotingCommand, name: string): boolean =>
    command.extFields?.[name] === group.options.group

  remoting.onRequest(RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, command => {
    if (ours(command, 'consumerGroup')) hooks.rebalance()
    return null
  })

  remoting.onRequest(RequestCode.RESET_CONSUMER_CLIENT_OFFSET, (command, connection) => {
    if (!ours(command, 'group')) return null
    const { offsetTable } = readBody(ResetOffsetBody, command.body, connection.remoteAddress)
    hooks.resetOffsets(new Map(offsetTable.map(([queue, offset]) => [queueKey(queue), offset])))
    return null
  })

  remoting.onRequest(RequestCode.GET_CONSUMER_STATUS_FROM_CLIENT, command => {
    if (!ours(command, 'group')) return unknownGroup(command, 'group')
    const queues = [...group.queues.values()].map(process => process.queue)
    const body = consumerStatusBody(queues, command.extFields?.['topic'] ?? '', queue =>
      group.offsets.current(queue)
    )
    return response(ResponseCode.SUCCESS, null, null, body)
  })

  remoting.onRequest(RequestCode.GET_CONSUMER_RUNNING_INFO, command => {
    if (!ours(command, 'consumerGroup')) return unknownGroup(command, 'consumerGroup')
    const body = runningInfoBody(pushRunningInfo(group, startedMs))
    return response(ResponseCode.SUCCESS, null, null, body)
  })

  remoting.onRequest(GET_PREFETCHED, command =>
    ours(command, 'consumerGroup')
      ? response(
          ResponseCode.SUCCESS,
          null,
          null,
          Prefetched.encode(prefetched(group, [...hooks.keyBatches()], command))
        )
      : unknownGroup(command, 'consumerGroup')
  )

  remoting.onRequest(RequestCode.CONSUME_MESSAGE_DIRECTLY, command =>
    ours(command, 'consumerGroup')
      ? consumeDirectly(group, command)
      : unknownGroup(command, 'consumerGroup')
  )
}

/** GET_PREFETCHED: reports the states of messages, drops cancelled ones, and ends pauses. */
function prefetched(
  { queues, offsets, options, instance }: ConsumerGroup,
  keyBatches: readonly KeyBatch[],
  command: RemotingCommand
): Prefetched {
  const { topic, bname, messages = '', revoke, retryNow } = command.extFields ?? {}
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
    if (retryNow === 'true' && messages.split(' ').includes(`${queueId}:${offset}`)) retry.start()
    return [{ queueId, offset, failures, reason, dueInMs: Math.max(0, Math.round(dueMs - nowMs)) }]
  })
  const states = (messages === '' ? [] : messages.split(' ')).map(text => {
    const [queueId, offset = 0] = text.split(':').map(Number)
    const process = held.find(({ queue }) => queue.queueId === queueId)
    if (process === undefined) {
      const found = popped.get(text)
      if (found === undefined) return 'NONE'
      if (found.hasBegun) return 'RUNNING'
      if (revoke === 'true')
        found.keyBatch.revoked = (found.keyBatch.revoked ?? new Set()).add(found.message)
      return 'WAITING'
    }
    const state = process.stateOf(offset)
    const committable = revoke === 'true' && state === 'WAITING' ? process.revoke(offset) : null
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
  command: RemotingCommand
): Promise<RemotingCommand> {
  const message = readMessages(command.body, command.extFields?.['brokerName'] ?? '')[0]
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
  return response(ResponseCode.SUCCESS, null, null, result)
}

/** Returns RocketMQ's response for a group that does not belong to this client. */
export function unknownGroup(command: RemotingCommand, name: string): RemotingCommand {
  const group = command.extFields?.[name] ?? ''
  return response(
    ResponseCode.SYSTEM_ERROR,
    `The Consumer Group <${group}> not exist in this client`
  )
}
