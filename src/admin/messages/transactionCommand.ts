import type { Admin } from '../../client/index.ts'
import { ABANDONED_GROUP, MessageProperty, RequestCode, SystemTopic } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { value } from '../cli/options.ts'
import { deadLetterQueues } from './resolvedLetters.ts'

const TOPIC = SystemTopic.TRANS_CHECK_MAX_TIME
const STATES = new Map([
  ['list', 'abandoned'],
  ['resume', 'resumed'],
  ['discard', 'discarded']
])

export const abandonedTransactions = command({
  name: 'abandonedTransactions',
  description: 'List the transactions that no producer has decided, and resume or discard them',
  example: '-t Orders',
  options: {
    topic: value('t', 'only those of this topic'),
    producerGroup: value('g', 'only those of this producer group'),
    msgId: value('i', 'only the one with this id'),
    action: value('a', 'list (default); resume: ask the producers again; discard: roll back')
  },
  routedBy: () => TOPIC,
  async *run({ admin }, options) {
    const state = STATES.get(options.action ?? 'list')
    if (state === undefined) throw new UsageError('-a needs list, resume or discard')
    const filters = (['topic', 'producerGroup', 'msgId'] as const).filter(
      name => options[name] !== null
    )
    if (state !== 'abandoned' && filters.length === 0)
      throw new UsageError('select the transactions with -t, -g or -i')
    let count = 0
    for await (const { address, message } of unresolved(admin)) {
      const found = {
        msgId: message.messageId,
        topic: message.properties.get(MessageProperty.REAL_TOPIC) ?? TOPIC,
        producerGroup: message.properties.get(MessageProperty.PGROUP) ?? null
      }
      if (filters.some(name => options[name] !== found[name])) continue
      if (state === 'discarded')
        await admin.tracking.discard(address, ABANDONED_GROUP, [message.commitLogOffset])
      if (state === 'resumed') {
        const fields = { topic: found.topic, msgId: message.offsetMessageId }
        await admin.caller.request(address, RequestCode.RESUME_CHECK_HALF_MESSAGE, fields)
      }
      count += 1
      yield { ...found, bornMs: message.bornTimestamp, state }
    }
    if (count === 0 && state !== 'abandoned')
      throw new CommandError('no abandoned transaction matches')
  },
  text: ({ msgId, topic, producerGroup, bornMs, state }) =>
    `${msgId}  ${topic}  ${producerGroup}  ${new Date(bornMs).toJSON()}  ${state}\n`
})

async function* unresolved(admin: Admin) {
  for (const { queue, address } of await deadLetterQueues(admin, ABANDONED_GROUP, TOPIC)) {
    // A resumed transaction may be abandoned again meanwhile.
    const end = await admin.messages.maxOffset(queue)
    const committed = (await admin.offsets.get(ABANDONED_GROUP, queue)) ?? 0
    let offset = Math.max(committed, await admin.messages.minOffset(queue))
    while (offset < end) {
      const { messages, nextOffset } = await admin.messages.pull(queue, offset, {
        skipCancelled: true
      })
      for (const message of messages) if (message.queueOffset < end) yield { address, message }
      if (nextOffset <= offset) throw new CommandError(`${address} cannot read ${TOPIC} now`)
      offset = nextOffset
    }
  }
}
