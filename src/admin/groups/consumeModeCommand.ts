import { command } from '../cli/command.ts'
import { UsageError } from '../cli/errors.ts'
import { integerOr, required, TARGET } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'

/** Sets how clients of 5.x read a topic (SET_MESSAGE_REQUEST_MODE). */
export const setConsumeMode = command({
  name: 'setConsumeMode',
  description: 'Let a group read a topic by PULL or by POP',
  example: '-c RaftCluster -t Orders -g shipping -m POP',
  options: {
    ...TARGET,
    topicName: required('t', 'name of the topic'),
    groupName: required('g', 'name of the consumer group'),
    mode: required('m', 'PULL or POP'),
    popShareQueueNum: integerOr('q', 'clients that share a queue by POP; 0 or less: all', 0)
  },
  async *run(context, options) {
    const { topicName: topic, groupName: consumerGroup, popShareQueueNum } = options
    const mode = options.mode.toUpperCase()
    if (mode !== 'PULL' && mode !== 'POP')
      throw new UsageError(`the mode is PULL or POP, not ${mode}`)
    await context.admin.route(topic)
    const setting = { topic, consumerGroup, mode, popShareQueueNum } as const
    yield* atEach(context, context.targets(options), async function* (brokerAddr) {
      await context.admin.brokers.setRequestMode(brokerAddr, setting)
      yield { brokerAddr, ...setting }
    })
  },
  text: ({ brokerAddr }) => `set consume mode to ${brokerAddr} success.\n`,
  foot: ({ topicName, groupName, mode, popShareQueueNum }) =>
    `topic[${topicName}] group[${groupName}] consume mode[${mode.toUpperCase()}] popShareQueueNum[${popShareQueueNum}]`
})
