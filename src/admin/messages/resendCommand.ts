import { type Command, CommandError, required, value } from '../cli/command.ts'

export const resendDeadLetters: Command = {
  name: 'resendDeadLetters',
  description: 'Deliver dead letters to their consumer group again',
  options: [
    required('g', 'groupName', 'consumer group'),
    value('i', 'msgId', 'offset message ids, separated by commas (default: all not resent yet)')
  ],
  async run(context) {
    const { args } = context
    const group = args.need('g')
    const ids = args.get('i')
    const isSingle = ids !== null
    const wanted = new Set(ids?.split(',').map(id => id.trim().toUpperCase()))
    let resent = 0
    const client = await context.connect()
    try {
      for await (const { message, sendAgain } of client.deadLetters(group, { all: isSingle })) {
        if (isSingle && !wanted.delete(message.offsetMessageId)) continue
        await sendAgain()
        resent += 1
        if (isSingle && wanted.size === 0) break
      }
    } finally {
      await client.close()
    }
    context.print('Dead letters resent: %d%n', resent)
    if (wanted.size > 0)
      throw new CommandError(
        `${group} has no dead letters with these ids: ${[...wanted].join(', ')}`
      )
  }
}
