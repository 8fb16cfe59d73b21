import {
  type BatchAck,
  BatchAckMessageRequestBody,
  decodePopHandle,
  isOrderedByKey,
  markedTopic,
  POP_ORDER_REVIVE_QUEUE,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requiredLong,
  requiredText,
  response
} from '../../../protocol/index.ts'
import { POP_MESSAGES_MAX, type PopAck, type PopQueueRef } from '../../../store/index.ts'
import type { Handler } from '../../core/handler.ts'
import type { ConsumeContext } from '../context.ts'
import { acknowledge, type KeyedService } from '../keyed/index.ts'
import type { PopHolds } from './holds.ts'
import type { InFlight } from '../pop/inFlight.ts'
import { queueInFlight } from '../lite/queueInFlight.ts'

type Needs = Pick<ConsumeContext, 'store' | 'topics' | 'stats'>

const NOTHING_NAMED = 'the batch names no message'

/** Acknowledged messages of one queue, as a request names them. */
interface Acknowledged extends PopQueueRef {
  readonly startOffset: number
  readonly popTime: number
  readonly reviveQueueId: number
  readonly offsets: readonly number[]
}

/**
 * ACK_MESSAGE (200051) and BATCH_ACK_MESSAGE (200151), RocketMQ's `AckMessageProcessor`. Answered
 * when the log has them. Messages that are no longer in flight are ignored, as in RocketMQ: they
 * were acknowledged before, or given out again.
 */
export class Acks {
  readonly #broker: Needs
  readonly #inFlight: InFlight
  readonly #holds: PopHolds
  readonly #keyed: KeyedService

  constructor(broker: Needs, inFlight: InFlight, holds: PopHolds, keyed: KeyedService) {
    this.#keyed = keyed
    this.#broker = broker
    this.#inFlight = inFlight
    this.#holds = holds
  }

  handlers(): Handler<ConsumeContext>[] {
    return [
      {
        code: RequestCode.ACK_MESSAGE,
        needsLeader: true,
        repeatable: true,
        handle: (request, caller) => this.#one(request, caller.connection.remoteAddress)
      },
      {
        code: RequestCode.BATCH_ACK_MESSAGE,
        needsLeader: true,
        repeatable: true,
        handle: request => this.#batch(request)
      }
    ]
  }

  /**
   * Returns the acknowledgements for an entry that also has other contents; null if a message is no
   * longer in flight. Not for ordered pops.
   */
  together(acks: readonly BatchAck[]): readonly PopAck[] | null {
    const located = acks.map(ack => {
      const named = this.#named(ack)
      const parts = named === null ? [] : this.#inFlight.located(named)
      const found = parts.reduce((count, { offsets }) => count + offsets.length, 0)
      return found === offsetsOf(ack).length ? parts : null
    })
    return located.includes(null) ? null : located.flatMap(parts => parts ?? [])
  }

  async #one(request: RemotingCommand, remoteAddress: string): Promise<RemotingCommand> {
    const fields = request.extFields
    const queue = await queueInFlight(request, this.#broker)
    const offset = requiredLong(fields, 'offset')
    const extraInfo = requiredText(fields, 'extraInfo')
    const refused =
      checkQueue(queue, this.#broker, remoteAddress) ??
      checkOffset(
        queue,
        offset,
        extraInfo,
        this.#broker.store.queues.maxOffset(queue.topic, queue.queueId) + 1,
        this.#broker
      )
    if (refused !== null) return refused
    const { startOffset, popTime, reviveQueueId } = decodePopHandle(extraInfo)
    const refusal = await this.#acknowledge({
      ...queue,
      startOffset,
      popTime,
      reviveQueueId,
      offsets: [offset]
    })
    return refusal ?? response(ResponseCode.SUCCESS)
  }

  async #batch(request: RemotingCommand): Promise<RemotingCommand> {
    if (request.body === null) return response(ResponseCode.NO_MESSAGE, NOTHING_NAMED)
    const { acks } = BatchAckMessageRequestBody.decode(request.body)
    if (acks.length === 0) return response(ResponseCode.NO_MESSAGE, NOTHING_NAMED)
    const named = acks.map(ack => this.#named(ack)).filter(ack => ack !== null)
    const refusals = await Promise.all(named.map(ack => this.#acknowledge(ack)))
    return refusals.find(refusal => refusal !== null) ?? response(ResponseCode.SUCCESS)
  }

  /** Returns the messages of a record that are in flight; null if none is. */
  #named(ack: BatchAck): Acknowledged | null {
    const { consumerGroup: group, queueId, startOffset, popTime, reviveQueueId } = ack
    const topic = markedTopic(ack.topic, group, ack.retry)
    const name = { group, topic, queueId, startOffset, popTime }
    const { tables } = this.#broker.store
    if (reviveQueueId === POP_ORDER_REVIVE_QUEUE && this.#keyed.serves(topic, group))
      return { ...name, reviveQueueId, offsets: offsetsOf(ack) }
    const inOrder =
      reviveQueueId === POP_ORDER_REVIVE_QUEUE
        ? new Set(tables.popOrder(name)?.messages.map(({ offset }) => offset))
        : null
    const offsets = offsetsOf(ack).filter(
      offset => inOrder?.has(offset) ?? tables.pops.holding(name, offset) !== undefined
    )
    return offsets.length === 0 ? null : { ...name, reviveQueueId, offsets }
  }

  /** Resolves to null if it is done or there is nothing to do, else to the answer that refuses. */
  async #acknowledge(ack: Acknowledged): Promise<RemotingCommand | null> {
    const { group, topic, offsets } = ack
    this.#broker.stats.acknowledged(group, topic, offsets.length)
    if (ack.reviveQueueId === POP_ORDER_REVIVE_QUEUE) return await this.#inOrder(ack)
    await this.#inFlight.acknowledge(ack)
    return null
  }

  async #inOrder(ack: Acknowledged): Promise<RemotingCommand | null> {
    const { group, topic, queueId, popTime } = ack
    const { store } = this.#broker
    const { tables } = store
    if (this.#keyed.serves(topic, group)) {
      const messages = ack.offsets.map(offset => ({ queueId, offset, popTime }))
      await this.#keyed.run(topic, group, acknowledge(messages))
      return null
    }
    const before = tables.consumerOffset(group, topic, queueId)
    const order = tables.popOrder(ack)
    const offsets = ack.offsets.filter(offset => offset >= before)
    // It belongs to another batch, or lies behind it: acknowledged before, or given out again.
    if (offsets.length === 0 || order === undefined || order.popTime !== popTime) return null
    const strange = offsets.find(offset =>
      order.messages.every(message => message.offset !== offset)
    )
    if (strange !== undefined)
      return response(
        ResponseCode.MESSAGE_ILLEGAL,
        `offset is illegal, key:${topic}@${group}@${queueId}, old:${before}, commit:${strange}, next:-1, `
      )
    const ackCommand = { group, topic, queueId, popTime, offsets }
    await store.execute({ type: 'popOrderAck', ack: ackCommand })
    if (this.#inFlight.isFree(ack)) this.#holds.wakeQueue(topic, group, queueId)
    return null
  }
}

/** Returns the answer to a request that names a missing queue; null if it exists. */
export function checkQueue(
  { topic, queueId }: PopQueueRef,
  broker: Pick<ConsumeContext, 'topics'>,
  remoteAddress: string
): RemotingCommand | null {
  const settings = broker.topics.findReadable(topic)
  if (settings === undefined)
    return response(ResponseCode.TOPIC_NOT_EXIST, `topic[${topic}] not exist, apply first please!`)
  // Order by key reads all queues: a key's next message may lie in one that was closed.
  if (queueId >= 0 && (queueId < settings.readQueueNums || isOrderedByKey(settings.attributes)))
    return null
  return response(
    ResponseCode.MESSAGE_ILLEGAL,
    `queueId[${queueId}] is illegal, topic:[${topic}] topicConfig.readQueueNums:[${settings.readQueueNums}] consumer:[${remoteAddress}]`
  )
}

/**
 * Returns the answer to a request that names a missing message; null if it exists. `end` is the
 * first offset that is too large, `extraInfo` the message's handle.
 */
export function checkOffset(
  queue: PopQueueRef,
  offset: number,
  extraInfo: string,
  end: number,
  { store }: Pick<ConsumeContext, 'store'>
): RemotingCommand | null {
  const { topic, queueId } = queue
  const minOffset = store.queues.minOffset(topic, queueId)
  if (offset >= minOffset && offset < end) return null
  // Retention may have removed it; messages in flight are kept separately.
  if (offset < minOffset) {
    const handle = { ...decodePopHandle(extraInfo), ...queue }
    if (store.tables.pops.holding(handle, offset) !== undefined) return null
    // Its key waits for the acknowledgement all the same.
    if (store.tables.keyed.find(topic, queue.group) !== undefined) return null
  }
  return response(
    ResponseCode.NO_MESSAGE,
    `offset is illegal, key:${topic}@${queueId}, commit:${offset}, store:${minOffset}~${store.queues.maxOffset(topic, queueId)}`
  )
}

/**
 * Returns the offsets that a record names in the bits of Java's BitSet, not more than one pop gives
 * out.
 */
function offsetsOf({ bits, startOffset }: BatchAck): number[] {
  const offsets: number[] = []
  for (let at = 0; at < bits.length; at++)
    for (let byte = bits[at]!, i = at * 8; byte !== 0; byte >>= 1, i++) {
      if ((byte & 1) === 0) continue
      if (offsets.length === POP_MESSAGES_MAX) return offsets
      offsets.push(startOffset + i)
    }
  return offsets
}
