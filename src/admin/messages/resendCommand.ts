import { dlqTopic } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { required, value } from '../cli/options.ts'
import { commitResolved } from './resolvedLetters.ts'

export const resendDeadLetters = command({
  name: 'resendDeadLetters',
  description: 'Deliver dead letters to their consumer group again',
  example: '-g billing',
  options: {
    groupName: required('g', 'consumer group'),
    msgId: value('i', 'offset message ids, separated by commas (default: all not resent yet)')
  },
  routedBy: ({ groupName }) => dlqTopic(groupName),
  async *run(context, { groupName: group, msgId: ids }) {
    const isSingle = ids !== null
    const requestedIds = new Set(ids?.split(',').map(id => id.trim().toUpperCase()))
    let resent = 0
    const client = await context.connect()
    for await (const { message, resend } of client.deadLetters(group, { all: isSingle })) {
      if (isSingle && !requestedIds.delete(message.offsetMessageId)) continue
      await resend()
      resent += 1
      if (isSingle && requestedIds.size === 0) break
    }
    if (isSingle) await commitResolved(context, group)
    yield { group, resent, missingIds: [...requestedIds] }
    if (requestedIds.size > 0)
      throw new CommandError(
        `${group} has no dead letters with these ids: ${[...requestedIds].join(', ')}`
      )
  },
  text: ({ resent }) => `Dead letters resent: ${resent}\n`
})
