/** Commands for recurring jobs and delayed messages (docs/guides/node/scheduling.md). */

import { command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { oneOf, required, type Values, value } from '../cli/options.ts'
import { table, timeOr } from '../text/format.ts'

const JOBS = table(
  '%-24s  %-24s  %-20s  %-20s  %-20s  %-20s  %s%n',
  '#Topic|#Name|#Cron|#Time Zone|#Next Tick|#Broker Name|#Account'
)
const OUTCOMES = table('%-32s  %-24s  %s%n', '#Message ID|#Retry Of Group|#Outcome')

const MESSAGE = {
  topic: required('t', 'topic that the message was sent to'),
  ...oneOf({
    msgId: value('i', 'message id that the producer received'),
    key: value('k', 'one of the keys of the messages')
  })
}

function selectorOf({ msgId, key }: Values<typeof MESSAGE>) {
  return msgId === null ? { key: key! } : { messageId: msgId }
}

export const listRepeatingJobs = command({
  name: 'listRepeatingJobs',
  description: 'List recurring jobs with their next ticks',
  example: '-t Orders',
  options: { topic: value('t', 'topic (default: all)') },
  routedBy: ({ topic }) => topic,
  async *run({ admin }, options) {
    for (const job of await admin.jobs.repeating(options.topic ?? undefined)) {
      const { topic, name, cron, timeZone, brokerName, isSuspended } = job
      const [nextAtMs, account] = [isSuspended ? null : job.nextAtMs, job.account || null]
      yield { topic, name, cron, timeZone, isSuspended, nextAtMs, brokerName, account }
    }
  },
  head: JOBS.head,
  text({ topic, name, cron, timeZone, nextAtMs, brokerName, account }) {
    const [next, owner] = [timeOr(nextAtMs, 'suspended'), account ?? '-']
    return JOBS.row(topic, name, cron, timeZone, next, brokerName, owner)
  }
})

export const removeRepeatingJob = command({
  name: 'removeRepeatingJob',
  description: 'Remove a recurring job',
  example: '-t Orders -j daily-report',
  options: {
    topic: required('t', 'topic'),
    name: required('j', 'name of the job')
  },
  routedBy: ({ topic }) => topic,
  async *run({ admin }, { topic, name }) {
    if (!(await admin.jobs.removeRepeating(topic, name)))
      throw new CommandError(`${topic} has no recurring job ${name}: see listRepeatingJobs`)
    yield { topic, name }
  },
  text: ({ name }) => `Recurring job ${name} removed\n`
})

export const cancelMessage = command({
  name: 'cancelMessage',
  description: 'Cancel messages that are delayed, waiting for a retry or still queued',
  example: '-t Orders -k order-1001',
  options: MESSAGE,
  routedBy: ({ topic }) => topic,
  async *run({ admin }, options) {
    const { inTime, messages } = await admin.jobs.cancel(options.topic, selectorOf(options))
    if (messages.length === 0) throw new CommandError(`${options.topic} has no such message`)
    yield* messages
    const reasons = [...new Set(messages.flatMap(({ reason }) => reason ?? []))].join('; ')
    if (!inTime) throw new CommandError(`not all messages were cancelled in time: ${reasons}`)
  },
  head: OUTCOMES.head,
  text: ({ messageId, group, outcome }) => OUTCOMES.row(messageId, group ?? '-', outcome)
})

export const deliverMessageNow = command({
  name: 'deliverMessageNow',
  description: 'Deliver messages that are delayed or waiting for a retry now',
  example: '-t Orders -k order-1001',
  options: MESSAGE,
  routedBy: ({ topic }) => topic,
  async *run({ admin }, options) {
    if (!(await admin.jobs.deliverNow(options.topic, selectorOf(options))))
      throw new CommandError(`${options.topic} has no such pending message`)
    yield { topic: options.topic, messageId: options.msgId, key: options.key }
  },
  text: () => 'The message is delivered now\n'
})
