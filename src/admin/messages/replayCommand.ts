import { leaderAddress, type ReceivedMessage, subscribeQueues } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { flag, required, timestamp } from '../cli/options.ts'
import { groupBrokers } from '../groups/groupCommands.ts'
import { TIME_FORMATS, zonedTimeText } from '../text/format.ts'
import { selectedMessages } from './copyCommand.ts'
import { SELECTION } from './printCommands.ts'

export const replayMessages = command({
  name: 'replayMessages',
  description:
    'Deliver the messages between two times to one consumer group again, without moving its offsets',
  example: '-g billing -t Orders -b 2026-12-24T18:00:00Z -e 2026-12-24T19:00:00Z --dryRun',
  options: {
    group: required('g', 'consumer group'),
    topic: required('t', 'name of the topic'),
    ...SELECTION,
    beginTimestamp: required('b', `from this time: ${TIME_FORMATS}`, timestamp),
    dryRun: flag('', 'only count the messages')
  },
  routedBy: ({ topic }) => topic,
  async *run(context, options) {
    const { admin } = context
    const { group, topic, dryRun, beginTimestamp: beginMs, endTimestamp: endMs } = options
    if (endMs !== null && endMs < beginMs)
      throw new UsageError('the time of -e is before that of -b')
    // A copy for a misspelt group would wait forever.
    await groupBrokers(context, group)
    const route = await admin.route(topic)
    const resend = async (message: ReceivedMessage): Promise<void> => {
      // The queues of a static topic have a placeholder instead of their group's name.
      const brokerName = route.logical?.groups[message.queue.queueId] ?? message.queue.brokerName
      const address = leaderAddress(route.brokers.find(each => each.brokerName === brokerName))
      if (address === null) throw new CommandError(`${brokerName} has no leader`)
      await admin.tracking.resend(address, group, message, null)
    }
    let messages = 0
    // One message follows the other, so that a group which pops in order gets them in order.
    for await (const message of selectedMessages(context, subscribeQueues(route), options)) {
      if (!dryRun)
        await resend(message).catch((error: unknown) => {
          const at = `one that ${message.queue.brokerName} stored at ${zonedTimeText(message.storeTimestamp)}`
          throw new CommandError(`ended after ${messages} messages, at ${at}: ${reasonOf(error)}`, {
            cause: error
          })
        })
      messages++
    }
    yield { group, topic, messages, isDryRun: dryRun }
  },
  text: ({ group, messages, isDryRun }) =>
    `Messages ${isDryRun ? 'that would be ' : ''}replayed to ${group}: ${messages}\n`
})
