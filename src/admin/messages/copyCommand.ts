import { type MessageQueue, type ReceivedMessage, subscribeQueues } from '../../client/index.ts'
import { type Command, type CommandContext, required } from '../cli/command.ts'
import { accountFor } from '../cli/contexts.ts'
import { BEGIN, END, offsetRange, pullsOf, TAGS } from './printCommands.ts'
import { sendEach } from './sendCommand.ts'
import { sendCopy } from './sendCopy.ts'

export const copyMessages: Command = {
  name: 'copyMessages',
  description:
    'Send the messages of a topic to another cluster, such as those of a restored backup: body, keys, tag and properties',
  options: [
    required('t', 'topic', 'name of the topic, which both clusters have'),
    required(
      'd',
      'destination',
      'name servers of the other cluster; the context that has them provides the account'
    ),
    TAGS,
    BEGIN,
    END
  ],
  async run(context) {
    const { args, admin } = context
    const queues = subscribeQueues(await admin.route(args.required('t')))
    const nameServers = args.required('d')
    const credentials = await accountFor(context.io, nameServers)
    const producer = await context.producer('PID_COPYMESSAGES', { nameServers, credentials })
    // Messages of one queue stay together, in their order.
    const send = (message: ReceivedMessage): Promise<unknown> =>
      sendCopy(producer, message, { selectQueue: all => all[message.queue.queueId % all.length]! })
    let copied = 0
    try {
      copied = await sendEach(inStoredOrder(context, queues), send)
    } finally {
      await producer.close()
    }
    context.print('Messages copied: %d%n', copied)
  }
}

/**
 * Yields the messages of all queues, those of one broker group in the order of its log: a key or a
 * lite topic may have messages in several queues.
 */
async function* inStoredOrder(
  context: CommandContext,
  queues: readonly MessageQueue[]
): AsyncGenerator<ReceivedMessage, void> {
  for (const brokerName of new Set(queues.map(queue => queue.brokerName))) {
    const ofBroker = queues.filter(queue => queue.brokerName === brokerName)
    const heads: { message: ReceivedMessage; rest: AsyncGenerator<ReceivedMessage, void> }[] = []
    const advance = async (rest: AsyncGenerator<ReceivedMessage, void>): Promise<void> => {
      const next = await rest.next()
      if (next.done !== true) heads.push({ message: next.value, rest })
    }
    for (const queue of ofBroker) await advance(messagesOf(context, queue))
    while (heads.length > 0) {
      heads.sort((a, b) => b.message.commitLogOffset - a.message.commitLogOffset)
      const { message, rest } = heads.pop()!
      yield message
      await advance(rest)
    }
  }
}

async function* messagesOf(
  context: CommandContext,
  queue: MessageQueue
): AsyncGenerator<ReceivedMessage, void> {
  const { from, to } = await offsetRange(context, queue, { begin: 'b', end: 'e' })
  for await (const { messages } of pullsOf(context, queue, { from, to, skipCancelled: true }))
    yield* messages
}
