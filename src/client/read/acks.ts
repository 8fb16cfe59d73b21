import {
  type BatchAck,
  BatchAckMessageRequestBody,
  decodePopHandle,
  encodeLiteAcks,
  markedTopic,
  RequestCode
} from '../../protocol/index.ts'
import type { Requester } from '../cluster/requester.ts'
import type { MessageReceipt } from './pop.ts'

/** A handle of eight fields, which ends with its message's offset. */
const WHOLE_HANDLE = /^(?:[^ ]* ){7}[^ ]*$/

/** ACK_MESSAGE (200051). */
export async function acknowledge(
  instance: Requester,
  group: string,
  { topic, handle, liteTopic = null }: MessageReceipt
): Promise<void> {
  const { brokerName, queueId, mark, offset, startOffset } = decodePopHandle(handle)
  const address = await instance.leader(topic, brokerName)
  await instance.caller.request(address, RequestCode.ACK_MESSAGE, {
    consumerGroup: group,
    topic: markedTopic(topic, group, mark),
    queueId,
    offset: offset ?? startOffset,
    extraInfo: handle,
    liteTopic,
    bname: brokerName
  })
}

/** A message that its consumer group has finished. */
export interface GroupReceipt extends MessageReceipt {
  readonly group: string
}

/** Encodes messages of one broker group for BATCH_ACK_MESSAGE (200151). See `batchAcksOf`. */
export function batchAckBody(group: string, brokerName: string, messages: Receipts): Buffer {
  return BatchAckMessageRequestBody.encode({ brokerName, acks: batchAcksOf(group, messages) })
}

type Receipts = readonly (MessageReceipt | GroupReceipt)[]

/** Returns a record for each pop and queue. `group` is that of messages that name none. */
export function batchAcksOf(group: string, messages: Receipts): BatchAck[] {
  const acks = new Map<string, BatchAck & { readonly endsWithOffset: boolean }>()
  for (const message of messages) {
    const { topic, handle } = message
    const consumerGroup = 'group' in message ? message.group : group
    // The handles of a pop and queue differ only in their last field, so one is decoded.
    const lastAt = handle.lastIndexOf(' ') + 1
    const key = `${consumerGroup} ${topic} ${handle.slice(0, lastAt)}`
    let ack = acks.get(key)
    let offset = Number(handle.slice(lastAt))
    if (ack?.endsWithOffset !== true || !Number.isSafeInteger(offset)) {
      const named = decodePopHandle(handle)
      offset = named.offset ?? named.startOffset
      ack ??= {
        consumerGroup,
        topic,
        retry: named.mark,
        startOffset: named.startOffset,
        queueId: named.queueId,
        reviveQueueId: named.reviveQueueId,
        popTime: named.popTime,
        invisibleTime: named.invisibleMs,
        bits: Buffer.alloc(0),
        endsWithOffset: WHOLE_HANDLE.test(handle)
      }
      acks.set(key, ack)
    }
    ack.bits = withBit(ack.bits, offset - ack.startOffset)
  }
  return [...acks.values()]
}

function withBit(bits: Buffer, i: number): Buffer {
  let all = bits
  if (i >> 3 >= bits.length) {
    all = Buffer.alloc((i >> 3) + 1)
    bits.copy(all)
  }
  all[i >> 3]! |= 1 << (i & 7)
  return all
}

/** Encodes messages of the lite topics of one parent for ACK_LITE_MESSAGES. */
export function liteAckBody(messages: readonly MessageReceipt[]): Buffer {
  return encodeLiteAcks(
    messages.map(({ handle, liteTopic }) => {
      const { popTime, offset, startOffset } = decodePopHandle(handle)
      return { liteTopic: liteTopic!, popTime, offset: offset ?? startOffset }
    })
  )
}
