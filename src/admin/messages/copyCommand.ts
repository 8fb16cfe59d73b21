import { type MessageQueue, type ReceivedMessage, subscribeQueues } from '../../client/index.ts'
import { groupBy, mergeSorted } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { accountOf, clusterWith, platformFor } from '../cli/contexts.ts'
import { required, type Values } from '../cli/options.ts'
import { offsetRange, pullsOf, SELECTION } from './printCommands.ts'
import { sendEach } from './sendCommand.ts'
import { sendCopy } from './sendCopy.ts'

export const copyMessages = command({
  name: 'copyMessages',
  description:
    'Send the messages of a topic to another cluster, such as those of a restored backup: body, keys, tag and properties',
  example: '-t Orders -d 10.0.1.11:9876',
  options: {
    topic: required('t', 'name of the topic, which both clusters have'),
    destination: required(
      'd',
      'name servers of the other cluster; the context that has them provides the account and TLS'
    ),
    ...SELECTION
  },
  routedBy: ({ topic }) => topic,
  async *run(context, options) {
    const { topic, destination: nameServers } = options
    const queues = subscribeQueues(await context.admin.route(topic))
    const cluster = await clusterWith(context.io, nameServers)
    const producer = await context.producer('PID_COPYMESSAGES', {
      nameServers,
      platform: await platformFor(context.platform, cluster),
      ...accountOf(cluster)
    })
    // Messages of one queue stay together, in their order.
    const send = (message: ReceivedMessage): Promise<unknown> =>
      sendCopy(producer, message, { selectQueue: all => all[message.queue.queueId % all.length]! })
    const messages = selectedMessages(context, queues, options)
    yield { copied: await sendEach(messages, send) }
  },
  text: ({ copied }) => `Messages copied: ${copied}\n`
})

/**
 * Yields the messages of all queues, those of one broker group in the order of its log: a key or a
 * lite topic may have messages in several queues.
 */
export async function* selectedMessages(
  context: CommandContext,
  queues: readonly MessageQueue[],
  selection: Values<typeof SELECTION>
): AsyncGenerator<ReceivedMessage, void> {
  const read = (queue: MessageQueue) => messagesOf(context, queue, selection)
  for (const ofBroker of groupBy(queues, queue => queue.brokerName).values())
    yield* mergeSorted(ofBroker.map(read), message => message.commitLogOffset)
}

async function* messagesOf(
  context: CommandContext,
  queue: MessageQueue,
  selection: Values<typeof SELECTION>
): AsyncGenerator<ReceivedMessage, void> {
  const range = { ...selection, ...(await offsetRange(context, queue, selection)) }
  for await (const { messages } of pullsOf(context, queue, { ...range, skipCancelled: true }))
    yield* messages
}
