/** Determines which dead letters are resolved, that is, resent or discarded. */
import {
  type Admin,
  leaderAddress,
  type MessageQueue,
  subscribeQueues
} from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import {
  dlqTopic,
  type LocatedCopy,
  poppedTopicOf,
  popRetryTopics,
  ResponseCode,
  retryTopic
} from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError, nullOn } from '../cli/errors.ts'
import { routeOrNull } from '../topics/topicQueries.ts'

/** Resolves to the queues of a group's dead letters, with their leaders. */
export async function deadLetterQueues(
  admin: Admin,
  group: string,
  topic: string = dlqTopic(group)
): Promise<{ queue: MessageQueue; address: string }[]> {
  const route = await routeOrNull({ admin }, topic)
  return (route === null ? [] : subscribeQueues(route)).map(queue => {
    const broker = route!.brokers.find(({ brokerName }) => brokerName === queue.brokerName)
    const address = leaderAddress(broker)
    if (address === null) throw new CommandError(`${queue.brokerName} has no leader`)
    return { queue, address }
  })
}

/**
 * Advances the group's offsets to its first unresolved dead letters, also past those that were
 * resolved earlier while another one preceded them. Only warns of a failure: an operator
 * who repeated the command would deliver its messages twice. `resent` is resolved even if it
 * follows an unresolved dead letter.
 */
export async function commitResolved(
  context: CommandContext,
  group: string,
  resent?: LocatedCopy
): Promise<void> {
  const { admin } = context
  try {
    await advanceOffsets(admin, group)
    if (resent === undefined) return
    const { address, brokerName, topic, queueId, queueOffset, position } = resent
    const committed = (await admin.offsets.get(group, { topic, brokerName, queueId })) ?? 0
    if (committed <= queueOffset) await admin.tracking.discard(address, group, [position])
  } catch (error) {
    context.warn(`resolved dead letters may still count as unresolved: ${reasonOf(error)}`)
  }
}

async function advanceOffsets(admin: Admin, group: string): Promise<void> {
  for (const { queue, address } of await deadLetterQueues(admin, group)) {
    const committed = (await admin.offsets.get(group, queue)) ?? 0
    const start = Math.max(committed, await admin.messages.minOffset(queue))
    const first = await firstUnresolved(admin, queue, start)
    if (first > start) await admin.offsets.set(address, group, queue, first)
  }
}

async function firstUnresolved(admin: Admin, queue: MessageQueue, start: number): Promise<number> {
  for (let offset = start; ; ) {
    const { messages, nextOffset } = await admin.messages.pull(queue, offset, {
      skipCancelled: true
    })
    if (messages.length > 0) return messages[0]!.queueOffset
    if (nextOffset <= offset) return offset
    offset = nextOffset
  }
}

/**
 * Returns when a dead letter was resent, in ms since 1970, or 0 if it was not. Searches the group's
 * retry topics for the copy, so it does not matter which tool resent it. The result is only for
 * display: the copy may be that of another message with the same id and born timestamp.
 */
export async function resentMsOf(
  admin: Admin,
  group: string,
  deadLetter: {
    readonly topic: string
    readonly uniqueId: string
    readonly bornMs: number
    readonly storeMs: number
  }
): Promise<number> {
  const topics = [
    retryTopic(group),
    ...popRetryTopics(poppedTopicOf(deadLetter.topic, group), group)
  ]
  for (const topic of topics) {
    const copies = await admin.messages
      .byUniqueKey(topic, deadLetter.uniqueId)
      .catch(nullOn(ResponseCode.TOPIC_NOT_EXIST))
    // A Java producer that sends the same message object twice produces two messages with the same
    // id.
    const resent = copies?.find(
      ({ reconsumeTimes, bornTimestamp, storeTimestamp }) =>
        reconsumeTimes === 0 &&
        bornTimestamp === deadLetter.bornMs &&
        storeTimestamp > deadLetter.storeMs
    )
    if (resent !== undefined) return resent.storeTimestamp
  }
  return 0
}
