import { type ReceivedMessage, subscribeQueues } from '../../client/index.ts'
import { type Command, required } from '../cli/command.ts'
import { BEGIN, END, offsetRange, readQueue, TAGS } from './printCommands.ts'
import { sendEach } from './sendCommand.ts'

export const copyMessages: Command = {
  name: 'copyMessages',
  description:
    'Send the messages of a topic to another cluster, such as those of a restored backup: body, keys, tag and properties',
  options: [
    required('t', 'topic', 'name of the topic, which both clusters have'),
    required('d', 'destination', 'name servers of the other cluster'),
    TAGS,
    BEGIN,
    END
  ],
  async run(context) {
    const { args, admin } = context
    const queues = subscribeQueues(await admin.route(args.required('t')))
    const producer = await context.producer('PID_COPYMESSAGES', { nameServers: args.required('d') })
    // Messages of one queue stay together, in their order.
    const send = (message: ReceivedMessage): Promise<unknown> =>
      producer.send(message, { selectQueue: all => all[message.queue.queueId % all.length]! })
    let copied = 0
    try {
      for (const queue of queues) {
        const { from, to } = await offsetRange(context, queue, { begin: 'b', end: 'e' })
        await readQueue(context, queue, { from, to }, async ({ messages }) => {
          copied += await sendEach(messages, send)
        })
      }
    } finally {
      await producer.close()
    }
    context.print('Messages copied: %d%n', copied)
  }
}
