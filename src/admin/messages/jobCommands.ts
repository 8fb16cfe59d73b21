/** Repeating jobs, and messages that wait (docs/guides/node.md). */
import { type Command, CommandError, required, value } from '../cli/command.ts'
import { printable, timeText } from '../text/format.ts'

const TOPIC = required('t', 'topic', 'topic that the message was sent to')

export const listRepeatingJobs: Command = {
  name: 'listRepeatingJobs',
  description: 'List repeating jobs with their next ticks',
  options: [value('t', 'topic', 'topic (default: all)')],
  async run(context) {
    const jobs = await context.admin.jobs.repeating(context.args.get('t') ?? undefined)
    const line = '%-24s  %-24s  %-20s  %-20s  %-20s  %s%n'
    context.print(line, '#Topic', '#Key', '#Cron', '#Time Zone', '#Next Tick', '#Broker Name')
    for (const { topic, key, cron, timeZone, nextAtMs, brokerName } of jobs)
      context.print(line, topic, printable(key), cron, timeZone, timeText(nextAtMs), brokerName)
  }
}

export const removeRepeatingJob: Command = {
  name: 'removeRepeatingJob',
  description: 'Remove a repeating job',
  options: [required('t', 'topic', 'topic'), required('k', 'key', 'key of the job')],
  async run(context) {
    const [topic, key] = [context.args.need('t'), context.args.need('k')]
    if (!(await context.admin.jobs.removeRepeating(topic, key)))
      throw new CommandError(`${topic} has no repeating job ${key}: see listRepeatingJobs`)
    context.print('Repeating job %s removed%n', key)
  }
}

export const cancelMessage: Command = {
  name: 'cancelMessage',
  description: 'Take messages back that wait for their time, for a retry or in their queue',
  options: [
    TOPIC,
    value('i', 'msgId', 'id of the message, as its sender got it'),
    value('k', 'key', 'one of the keys of the messages')
  ],
  oneOf: ['i', 'k'],
  async run(context) {
    const { admin, args } = context
    const selector = args.has('i') ? { messageId: args.need('i') } : { key: args.need('k') }
    const { inTime, messages } = await admin.jobs.cancel(args.need('t'), selector)
    if (messages.length === 0) throw new CommandError(`${args.need('t')} has no such message`)
    const line = '%-32s  %-24s  %s%n'
    context.print(line, '#Message ID', '#Retry Of Group', '#Outcome')
    for (const { messageId, group, outcome } of messages)
      context.print(line, printable(messageId), group ?? '-', outcome)
    if (!inTime) throw new CommandError('not all messages were cancelled in time')
  }
}
