import { BROKER_OR_CLUSTER, type Command, required, UsageError, value } from '../cli/command.ts'

/** Sets how clients of 5.x read a topic (SET_MESSAGE_REQUEST_MODE). */
export const setConsumeMode: Command = {
  name: 'setConsumeMode',
  description: 'Let a group read a topic by PULL or by POP',
  oneOf: ['b', 'c'],
  options: [
    ...BROKER_OR_CLUSTER,
    required('t', 'topicName', 'name of the topic'),
    required('g', 'groupName', 'name of the consumer group'),
    required('m', 'mode', 'PULL or POP'),
    value('q', 'popShareQueueNum', 'clients that share a queue by POP; 0 or less: all (default 0)')
  ],
  async run(context) {
    const { args, admin } = context
    const topic = args.required('t')
    const consumerGroup = args.required('g')
    const mode = args.required('m').toUpperCase()
    if (mode !== 'PULL' && mode !== 'POP')
      throw new UsageError(`the mode is PULL or POP, not ${mode}`)
    const popShareQueueNum = args.integer('q', 0)
    await admin.route(topic)
    for await (const address of context.targets()) {
      await admin.brokers.setRequestMode(address, { topic, consumerGroup, mode, popShareQueueNum })
      context.print('set consume mode to %s success.%n', address)
    }
    context.write(
      `topic[${topic}] group[${consumerGroup}] consume mode[${mode}] popShareQueueNum[${popShareQueueNum}]`
    )
  }
}
