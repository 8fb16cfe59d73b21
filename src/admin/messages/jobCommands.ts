/** Commands for recurring jobs and delayed messages (docs/guides/node/scheduling.md). */
import { type Command, CommandError, required, value } from '../cli/command.ts'
import { printable, timeText } from '../text/format.ts'

const TOPIC = required('t', 'topic', 'topic that the message was sent to')

export const listRepeatingJobs: Command = {
  name: 'listRepeatingJobs',
  description: 'List recurring jobs with their next ticks',
  options: [value('t', 'topic', 'topic (default: all)')],
  async run(context) {
    const jobs = await context.admin.jobs.repeating(context.args.get('t') ?? undefined)
    const line = '%-24s  %-24s  %-20s  %-20s  %-20s  %-20s  %s%n'
    context.print(
      line,
      '#Topic',
      '#Key',
      '#Cron',
      '#Time Zone',
      '#Next Tick',
      '#Broker Name',
      '#Account'
    )
    for (const { topic, key, cron, timeZone, nextAtMs, brokerName, account, isSuspended } of jobs) {
      const next = isSuspended ? 'suspended' : timeText(nextAtMs)
      context.print(
        line,
        topic,
        printable(key),
        cron,
        timeZone,
        next,
        brokerName,
        printable(account) || '-'
      )
    }
  }
}

export const removeRepeatingJob: Command = {
  name: 'removeRepeatingJob',
  description: 'Remove a recurring job',
  options: [required('t', 'topic', 'topic'), required('k', 'key', 'key of the job')],
  async run(context) {
    const [topic, key] = [context.args.required('t'), context.args.required('k')]
    if (!(await context.admin.jobs.removeRepeating(topic, key)))
      throw new CommandError(`${topic} has no recurring job ${key}: see listRepeatingJobs`)
    context.print('Recurring job %s removed%n', key)
  }
}

export const cancelMessage: Command = {
  name: 'cancelMessage',
  description: 'Cancel messages that are delayed, waiting for a retry or still queued',
  options: [
    TOPIC,
    value('i', 'msgId', 'message id that the producer received'),
    value('k', 'key', 'one of the keys of the messages')
  ],
  oneOf: ['i', 'k'],
  async run(context) {
    const { admin, args } = context
    const selector = args.has('i') ? { messageId: args.required('i') } : { key: args.required('k') }
    const { inTime, messages } = await admin.jobs.cancel(args.required('t'), selector)
    if (messages.length === 0) throw new CommandError(`${args.required('t')} has no such message`)
    const line = '%-32s  %-24s  %s%n'
    context.print(line, '#Message ID', '#Retry Of Group', '#Outcome')
    for (const { messageId, group, outcome } of messages)
      context.print(line, printable(messageId), group ?? '-', outcome)
    const reasons = [...new Set(messages.flatMap(({ reason }) => reason ?? []))].join('; ')
    if (!inTime) throw new CommandError(`not all messages were cancelled in time: ${reasons}`)
  }
}

export const deliverMessageNow: Command = {
  name: 'deliverMessageNow',
  description: 'Deliver messages that are delayed or waiting for a retry now',
  options: cancelMessage.options,
  oneOf: ['i', 'k'],
  async run(context) {
    const { admin, args } = context
    const selector = args.has('i') ? { messageId: args.required('i') } : { key: args.required('k') }
    if (!(await admin.jobs.deliverNow(args.required('t'), selector)))
      throw new CommandError(`${args.required('t')} has no such pending message`)
    context.print('The message is delivered now%n')
  }
}
