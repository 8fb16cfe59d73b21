import { type Admin, isRejection } from '../../client/index.ts'
import { poppedTopicOf, popRetryTopics, ResponseCode, retryTopic } from '../../protocol/index.ts'
import { type Command, CommandError, required, value } from '../cli/command.ts'

export const resendDeadLetters: Command = {
  name: 'resendDeadLetters',
  description: 'Deliver dead letters to their consumer group again',
  options: [
    required('g', 'groupName', 'consumer group'),
    value('i', 'msgId', 'offset message ids, separated by commas (default: all not resent yet)')
  ],
  async run(context) {
    const { args } = context
    const group = args.required('g')
    const ids = args.get('i')
    const isSingle = ids !== null
    const requestedIds = new Set(ids?.split(',').map(id => id.trim().toUpperCase()))
    let resent = 0
    const client = await context.connect()
    try {
      for await (const { message, sendAgain, discard } of client.deadLetters(group, {
        all: isSingle
      })) {
        if (isSingle && !requestedIds.delete(message.offsetMessageId)) continue
        const { messageId: uniqueId, bornTimestamp: bornMs, storeTimestamp: storeMs } = message
        const deadLetter = { topic: message.topic, uniqueId, bornMs, storeMs }
        // Brokers store a single offset, so resent dead letters that follow an unresolved one still
        // count as unresolved.
        if (!isSingle && (await resentMsOf(context.admin, group, deadLetter)) > 0) {
          await discard()
          continue
        }
        await sendAgain()
        resent += 1
        if (isSingle && requestedIds.size === 0) break
      }
    } finally {
      await client.close()
    }
    context.print('Dead letters resent: %d%n', resent)
    if (requestedIds.size > 0)
      throw new CommandError(
        `${group} has no dead letters with these ids: ${[...requestedIds].join(', ')}`
      )
  }
}

/**
 * Returns when a dead letter was resent, in ms since 1970, or 0 if it was not. Searches the group's
 * retry topics for the copy, so it does not matter which tool resent it.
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
    const copies = await admin.messages.byUniqueKey(topic, deadLetter.uniqueId).catch(error => {
      if (isRejection(error, ResponseCode.TOPIC_NOT_EXIST)) return []
      throw error
    })
    // A Java producer that sends the same message object twice produces two messages with the same
    // id.
    const resent = copies.find(
      ({ reconsumeTimes, bornTimestamp, storeTimestamp }) =>
        reconsumeTimes === 0 &&
        bornTimestamp === deadLetter.bornMs &&
        storeTimestamp > deadLetter.storeMs
    )
    if (resent !== undefined) return resent.storeTimestamp
  }
  return 0
}
