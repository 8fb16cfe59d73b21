import {
  POP_ORDER_REVIVE_QUEUE,
  poppedTopicOf,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  responseTo,
  retryTopic
} from '../../../../protocol/index.ts'
import {
  orderUnblockAtMs,
  type PopAck,
  type PopQueueRef,
  type TopicSettings
} from '../../../../store/index.ts'
import { isSetToPop } from '../consumption/index.ts'
import type { DeliveryContext } from '../delivery/context.ts'
import type {
  DeliveryMode,
  InvisibleChange,
  MessageState,
  QueuePosition,
  Resend,
  Tracked
} from '../delivery/mode.ts'
import type { PopPolls } from '../delivery/polls.ts'
import type { PopRequest } from '../delivery/popRequest.ts'
import { changedResponse, notInFlightResponse } from '../delivery/responses.ts'
import { FormerLeases } from '../formerLeases/formerLeases.ts'
import { OrderedReader } from './orderedReader.ts'
import { PopMode } from './popMode.ts'

/** As in the command `popOrderChange`. */
export interface Suspension {
  readonly suspends?: boolean
  readonly isUntried?: boolean
  readonly failure?: string
}

/**
 * POP in queue order: one batch blocks its queue until it is acknowledged or its invisible time
 * expires. The consumer offset stays at its first unacknowledged message.
 */
export class OrderedMode extends PopMode implements DeliveryMode {
  readonly resends = this
  protected readonly Reader = OrderedReader
  readonly #checkPullRetries: (group: string) => void

  constructor(
    broker: DeliveryContext,
    polls: PopPolls,
    checkPullRetries = (_group: string): void => {}
  ) {
    super(broker, polls)
    this.#checkPullRetries = checkPullRetries
  }

  accepts(pop: PopRequest): boolean {
    return pop.order
  }

  take(pop: PopRequest, topic: TopicSettings): Promise<RemotingCommand | null> {
    this.#checkPullRetries(pop.group)
    return this.takeFromQueues(pop, topic, POP_ORDER_REVIVE_QUEUE)
  }

  /** The copy comes after the batch in flight of its queue, and before the waiting messages. */
  async resend({ topic, group, store }: Resend): Promise<RemotingCommand | null> {
    // Order records outlive a group's move to pulling consumers, which read only %RETRY%group.
    const pulls = this.broker.consumers.find(group)?.subscriptions.has(retryTopic(group)) === true
    if (pulls && !isSetToPop(this.broker, topic, group))
      return responseTo(RequestCode.RESEND_MESSAGE, { resent: false })
    await store()
    // An arrival in the retry topic wakes only one pop, which may be for another queue.
    this.polls.pops.wakeAll(topic, group)
    return null
  }

  async stateOfResent(_message: Tracked, _at: QueuePosition): Promise<MessageState | null> {
    return null
  }

  owns(_queue: PopQueueRef, isOrdered: boolean): boolean {
    return isOrdered
  }

  /** The batch still waits for the acknowledgement. */
  outlivesLog(queue: PopQueueRef, offset: number): boolean {
    const messages = this.broker.store.tables.popOrder(queue)?.messages ?? []
    return messages.some(message => message.offset === offset)
  }

  inFlight(ack: PopAck): number[] {
    const messages = this.broker.store.tables.popOrder(ack)?.messages ?? []
    return ack.offsets.filter(offset => messages.some(message => message.offset === offset))
  }

  async ack(ack: PopAck): Promise<RemotingCommand | null> {
    const { group, topic, queueId, popTime } = ack
    const { store, term } = this.broker
    const { tables } = store
    const before = tables.consumerOffset(group, topic, queueId)
    const order = tables.popOrder(ack)
    const offsets = ack.offsets.filter(offset => offset >= before)
    // The acknowledgement is stale: the messages were already acknowledged or redelivered.
    if (offsets.length === 0 || order === undefined || order.popTime !== popTime) return null
    const unknownOffset = offsets.find(offset =>
      order.messages.every(message => message.offset !== offset)
    )
    if (unknownOffset !== undefined)
      return response(
        ResponseCode.MESSAGE_ILLEGAL,
        `offset is illegal, key:${topic}@${group}@${queueId}, old:${before}, commit:${unknownOffset}, next:-1, `
      )
    // A client could repeat it without end, and fill the log beyond its account's quota.
    if (
      order.messages.every(({ offset, acknowledged }) => acknowledged || !offsets.includes(offset))
    )
      return null
    const ackCommand = { group, topic, queueId, popTime, offsets }
    await term.execute({ type: 'popOrderAck', ack: ackCommand }, ackCommand)
    this.acknowledged(ack)
    return null
  }

  /** Wakes waiting pops if an applied acknowledgement has unblocked the queue. */
  acknowledged(queue: PopQueueRef): void {
    if (this.isFree(queue)) this.freed(queue)
  }

  async extend(requested: InvisibleChange): Promise<RemotingCommand> {
    const { queue, offset, handle, invisibleMs } = requested
    const { group, topic, queueId } = queue
    const { store, term } = this.broker
    if (requested.keepsHandle && !this.#isInFlight(requested)) return notInFlightResponse()
    // RocketMQ's response for a message before the offset has no fields.
    if (offset < store.tables.consumerOffset(group, topic, queueId))
      return response(ResponseCode.SUCCESS)
    const { popTime } = handle
    const visibleMs = store.raft.timeMs() + invisibleMs
    const change = {
      group,
      topic,
      queueId,
      popTime,
      offset,
      visibleMs,
      ...this.suspension(requested)
    }
    await term.execute({ type: 'popOrderChange', change }, change)
    term.find(FormerLeases)?.batchChanged(queue)
    // The queue may be free earlier than waiting pops know.
    this.freed(queue)
    return changedResponse(handle, popTime, store.storeClock.wallMs() + invisibleMs)
  }

  /**
   * Returns how a change suspends its whole batch. RocketMQ does that for lite topics only. Here it
   * also releases a batch that has reached no application.
   */
  protected suspension({ suspends, failures }: InvisibleChange): Suspension {
    return suspends && failures === 0 ? { suspends, isUntried: true } : {}
  }

  /** Returns whether no batch blocks the queue. */
  protected isFree(queue: PopQueueRef): boolean {
    const { store } = this.broker
    return orderUnblockAtMs(store.tables.popOrder(queue)) <= store.raft.timeMs()
  }

  /** Wakes pops that wait for a queue that became free, or whose unblock time changed. */
  protected freed({ topic, group, queueId }: PopQueueRef): void {
    const popped = poppedTopicOf(topic, group)
    this.polls.pops.wakeQueue(popped, group, queueId)
    if (this.polls.notifications.size > 0)
      this.polls.notifications.wakeQueue(popped, group, queueId)
  }

  #isInFlight({ queue, offset, handle }: InvisibleChange): boolean {
    const order = this.broker.store.tables.popOrder(queue)
    const message = order?.messages.find(each => each.offset === offset)
    return order?.popTime === handle.popTime && message?.acknowledged === false
  }
}
