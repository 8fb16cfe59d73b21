import { topicNeed } from '../../../access/index.ts'
import type { MemoryReservation } from '../../../platform/index.ts'
import {
  getQueueOffset,
  MessageProperty,
  MessageSysFlag,
  NO_TRANSACTION_REMARK,
  PUB,
  type RemotingCommand,
  ResponseCode,
  response,
  type Sender,
  storedPropertyOf
} from '../../../protocol/index.ts'
import { type AppendRejection, DeliveryPool, QuotaUsage } from '../../../store/index.ts'
import { clientOf } from '../../core/caller.ts'
import { deletedTopicOf } from '../../core/deletedTopics.ts'
import type { Handlers } from '../../core/handler.ts'
import { withReservation } from '../../core/reserving.ts'
import type { ForwardingContext } from '../forwarding/context.ts'
import { forwardIfQueueMoved } from '../forwarding/lateMessages.ts'
import type { TransactionCloser } from './endings.ts'
import { committedMessage, type HalfMessage, mayResolve, readHalf } from './halfMessage.ts'
import { countEnded } from './metrics.ts'

const IMMUNITY_NAME = Buffer.from(MessageProperty.CHECK_IMMUNITY_TIME_IN_SECONDS)

interface EndRequest {
  sender: Sender
  /** See `Caller.account`. */
  account: string
  group: string
  halfQueueOffset: number
  physicalOffset: number
  commits: boolean
  fromCheck: boolean
  /** Topic for which a proxy has checked its client; undefined for any. */
  onlyOfTopic: string | undefined
}

/**
 * END_TRANSACTION (37), a producer's decision, with the responses of RocketMQ's
 * `EndTransactionProcessor`. Clients send it one-way and never learn the result. Unlike in
 * RocketMQ, a transaction ends only once: a second request finds it closed.
 */
export function endTransaction(
  endings: TransactionCloser,
  { limits, config }: Pick<ForwardingContext, 'limits' | 'config'>
): Handlers<ForwardingContext> {
  const running = new QuotaUsage()
  const limit = limits.add({
    name: 'endTransactionPoolQueueCapacity',
    ownedBy: 'client',
    usage: () => running,
    max: () => config.values.endTransactionPoolQueueCapacity,
    isOnlyForAccounts: true
  })
  return {
    END_TRANSACTION(request, caller, broker) {
      const { header } = request
      const { commitOrRollback: decision } = header
      const end = {
        sender: clientOf(request, caller),
        account: caller.account,
        group: header.producerGroup,
        halfQueueOffset: header.tranStateTableOffset,
        physicalOffset: header.commitLogOffset,
        commits: decision === MessageSysFlag.transactionCommit,
        fromCheck: header.fromTransactionCheck ?? false,
        onlyOfTopic: header.onlyOfTopic
      }
      // Without a decision no response is due, but a member that forwarded the request must not
      // wait.
      if (!end.commits && decision !== MessageSysFlag.transactionRollback)
        return caller.forwarded ? response(ResponseCode.SUCCESS) : null
      if (!limit.admits(caller.account))
        return response(ResponseCode.SYSTEM_BUSY, 'too many transactions are being ended')
      running.add(caller.account)
      return endings.exclusively(end.physicalOffset, async () => {
        try {
          return await withReservation(broker, caller, memory =>
            applyDecision(end, endings, broker, memory)
          )
        } finally {
          running.remove(caller.account)
        }
      })
    }
  }
}

async function applyDecision(
  end: EndRequest,
  endings: TransactionCloser,
  broker: ForwardingContext,
  memory: MemoryReservation
): Promise<RemotingCommand> {
  const bytes = await memory.load(DeliveryPool.append, () =>
    broker.store.lookups.messageAt(end.physicalOffset)
  )
  const half = bytes === null ? null : readHalf(bytes)
  if (half === null || half.realTopic !== (end.onlyOfTopic ?? half.realTopic))
    return response(ResponseCode.SYSTEM_ERROR, NO_TRANSACTION_REMARK)
  const rejection =
    broker.gate.checkPermissions(end.sender, [topicNeed(half.realTopic, PUB)], true) ??
    rejectionOf(end, half, broker)
  if (rejection !== null) return rejection
  // A closed transaction does not send its message again.
  const isOpen = broker.store.tables.transactions.has(end.physicalOffset)
  const { physicalOffset } = end
  const isDeleted = (): boolean => deletedTopicOf(broker.store.tables, half.bytes) !== null
  let message = end.commits && isOpen ? committedMessage(half, broker) : null
  if (
    message !== null &&
    broker.sendPauses.isQueueClosed(message.topic, message.queueId) &&
    !isDeleted()
  )
    message = await forwardIfQueueMoved(message, physicalOffset, broker)
  const ending = await endings.close(physicalOffset, message)
  if (ending === 'ended' && end.commits && isDeleted())
    return response(
      ResponseCode.TOPIC_NOT_EXIST,
      `topic[${half.realTopic}] was deleted, and the transaction's message with it`
    )
  if (ending === 'ended') {
    countEnded(broker, half.realTopic, end.commits)
    return response(ResponseCode.SUCCESS)
  }
  if (ending === 'notInDoubt') return response(ResponseCode.SYSTEM_ERROR, NO_TRANSACTION_REMARK)
  return rejected(ending.open)
}

function rejectionOf(
  end: EndRequest,
  half: HalfMessage,
  broker: ForwardingContext
): RemotingCommand | null {
  if (!mayResolve(broker.gate, end.sender, end.account, half)) {
    const denied = { ...end.sender, user: end.account || end.sender.user }
    return broker.gate.reject(denied, 'the transaction is of another account')
  }
  const immunityMs = immunityOf(half, broker.config.values.transactionTimeOut)
  if (!end.fromCheck && immunityMs !== null) {
    const nowMs = broker.store.raft.timeMs()
    const { storedMs = nowMs } = broker.store.tables.transactions.get(half.physicalOffset) ?? {}
    // As RocketMQ 5.3: after that time the check decides.
    if (nowMs - storedMs > immunityMs) return response(ResponseCode.ILLEGAL_OPERATION)
  }
  if (half.group !== end.group)
    return response(ResponseCode.SYSTEM_ERROR, 'The producer group wrong')
  if (getQueueOffset(half.bytes, 0) !== end.halfQueueOffset)
    return response(ResponseCode.SYSTEM_ERROR, 'The transaction state table offset wrong')
  if (half.physicalOffset !== end.physicalOffset)
    return response(ResponseCode.SYSTEM_ERROR, 'The commit log offset wrong')
  return null
}

/**
 * Returns the message's check immunity time in ms; the broker's if the value is not a number or is
 * -1; null if it has none.
 */
function immunityOf({ bytes }: HalfMessage, timeOutMs: number): number | null {
  const text = storedPropertyOf(bytes, IMMUNITY_NAME)
  if (text === null) return null
  const seconds = /^[+-]?\d{1,15}$/.test(text) ? Number(text) : -1
  return seconds === -1 ? timeOutMs : seconds * 1_000
}

/** Maps the rejections of the store as RocketMQ's `EndTransactionProcessor` does. */
function rejected(reason: AppendRejection): RemotingCommand {
  switch (reason) {
    case 'busy':
      return response(ResponseCode.SYSTEM_ERROR, 'OS page cache busy, please try another machine')
    case 'tooLarge':
    case 'illegal':
      return response(
        ResponseCode.MESSAGE_ILLEGAL,
        'The message is illegal, maybe msg body or properties length not matched'
      )
    default:
      return response(ResponseCode.SERVICE_NOT_AVAILABLE, 'Service not available now.')
  }
}
