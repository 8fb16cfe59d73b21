import { command } from '../cli/command.ts'
import { required, TARGET } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'

export const clearSkippedMessages = command({
  name: 'clearSkippedMessages',
  description: "Clear the warning that members of a group have skipped each other's messages",
  example: '-c RaftCluster -g shipping',
  options: { ...TARGET, groupName: required('g', 'name of the consumer group') },
  async *run(context, options) {
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      const topics = await context.admin.brokers.clearSkippedMessages(brokerAddr, options.groupName)
      yield { brokerAddr, topics }
    })
  },
  text: ({ brokerAddr, topics }) => `${brokerAddr}: cleared the warning for ${topics} topics\n`
})
