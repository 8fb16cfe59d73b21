import { z } from 'zod'
import { queryMsgById } from '../../admin/index.ts'
import { compareText } from '../../client/index.ts'
import { action, commandLine, labelled, nameField, type ResultOf } from '../action.ts'
import { TextError } from '../errors.ts'
import { connections } from '../groups/groups.ts'
import type { ClusterSource } from '../source.ts'
import { messagePath } from '../views/html.ts'
import type { State } from './groupStates.ts'
import { loadMessageStates } from './remedyActions.ts'

/** Consuming a message directly does not end these states, so it would be delivered once more. */
const OPEN_STATES: readonly State[] = ['dead', 'held', 'retry', 'rateLimited', 'delayed']

export const consumeMessage = action({
  name: 'consumeMessage',
  title: 'Consume again',
  fields: z.object({
    id: nameField('Message'),
    group: nameField('Group'),
    client: nameField('Client').optional(),
    force: labelled(z.boolean(), 'Even if it is delivered again later').optional()
  }),
  isComplete: true,
  effect: async ({ id, group, client, force }, { source, translate }) => {
    const { topic, name, groups } = await loadMessageStates(source, id)
    const own = groups.find(each => each.name === group)
    if (own !== undefined && OPEN_STATES.includes(own.state) && force !== true)
      throw new TextError('{0} would consume the message twice. Resend or retry it instead.', [
        group
      ])
    const member = await memberOf(source, group, client)
    return [
      translate(
        '{0} of {1} consumes the message {3} of {2} now, even if it has done so before.',
        member,
        group,
        topic,
        name
      ),
      ...(own?.isCorrected === true ? [translate('This group has the corrected body.')] : []),
      translate('The offsets of the group stay as they are.')
    ]
  },
  commands: async ({ id, group, client }, source) => {
    const { groups } = await loadMessageStates(source, id)
    const own = groups.find(each => each.name === group)
    const copyId = own?.isCorrected === true ? own.copyId : id
    const clientId = await memberOf(source, group, client)
    return [commandLine(queryMsgById, { msgId: copyId, consumerGroup: group, clientId })]
  },
  summary: resultOf => consumerResult(resultOf).remark ?? '',
  problem: resultOf =>
    consumerResult(resultOf).consumeResult === 'CR_SUCCESS' ? null : 'The consumer failed.',
  next: ({ id }) => messagePath(id)
})

/** Returns the consumer's response to `consumeMessage`. */
function consumerResult(resultOf: ResultOf) {
  const result = resultOf(queryMsgById)
  if (result.type !== 'consumed') throw new Error('no consumer received the message')
  return result
}

/** Returns the requested member of a group, else its first one. Rejects if it is not connected. */
async function memberOf(source: ClusterSource, group: string, requested?: string): Promise<string> {
  const [connection] = await connections(source, group)
  const members = (connection?.connectionSet ?? [])
    .map(({ clientId }) => clientId)
    .sort(compareText)
  const member = requested === undefined ? members[0] : members.find(id => id === requested)
  if (member === undefined) throw new TextError('{0} has no such member connected', [group])
  return member
}
