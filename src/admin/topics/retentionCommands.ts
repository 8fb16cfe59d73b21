import { leaderAddress } from '../../client/index.ts'
import { RESERVE_TIME } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { required } from '../cli/options.ts'
import { atEach } from '../cli/reach.ts'

/** Unlike `updateTopic -a`, it keeps the topic's other settings. */
export const setRetention = command({
  name: 'setRetention',
  description: "Set a topic's retention (reserve.time). Older messages expire, even if unconsumed",
  example: '-t Orders -r 720',
  options: {
    topic: required('t', 'name of the topic'),
    retention: required('r', "whole hours, or default for the brokers' retention")
  },
  routedBy: ({ topic }) => topic,
  async *run(context, { topic, retention }) {
    if (!/^(?:default|[1-9]\d{0,8})$/.test(retention))
      throw new UsageError('-r needs a whole number of hours from 1, or default')
    const hours = retention === 'default' ? null : Number(retention)
    const { topics } = context.admin
    const leaders = (await context.admin.route(topic)).brokers.map(group => {
      const address = leaderAddress(group)
      if (!address) throw new CommandError(`${group.brokerName} has no leader: try again`)
      return address
    })
    yield* atEach(context, leaders, async function* (brokerAddr) {
      const config = await topics.config(brokerAddr, topic)
      const change = `${hours === null ? '-' : '+'}${RESERVE_TIME}`
      // Brokers reject the removal of an attribute that is not set.
      if (hours !== null || config.attributes.has(RESERVE_TIME)) {
        const attributes = new Map([[change, String(hours)]])
        const { remark } = await topics.put(brokerAddr, { ...config, attributes })
        if (remark) context.warn(remark)
      }
      yield { brokerAddr, topic, hours }
    })
  },
  text: ({ brokerAddr, topic, hours }) =>
    `${topic} has ${hours === null ? "the broker's retention" : `a retention of ${hours} h`} at ${brokerAddr}.\n`
})
