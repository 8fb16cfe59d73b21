import { z } from 'zod'
import { compareText } from '../../client/index.ts'
import { type Action, action, nameField } from '../action.ts'
import { TextError } from '../errors.ts'
import { connections } from '../groups/groups.ts'
import type { ClusterSource } from '../source.ts'
import { messagePath } from '../views/html.ts'
import { messageById } from './message.ts'

export const consumeMessage = action({
  name: 'consumeMessage',
  title: 'Consume again',
  fields: z.object({
    id: nameField('Message'),
    group: nameField('Group'),
    client: nameField('Client').optional()
  }),
  isComplete: true,
  effect: async ({ id, group, client }, { source, translate }) => {
    const { topic } = await messageById(source, id)
    const member = await memberOf(source, group, client)
    return [
      translate(
        '{0} of {1} consumes a message of {2} now, even if it has done so before.',
        member,
        group,
        topic
      ),
      translate('The offsets of the group stay as they are.')
    ]
  },
  commands: async ({ id, group, client }, source) => [
    ['queryMsgById', '-i', id, '-g', group, '-d', await memberOf(source, group, client)]
  ],
  problem: output => (output.includes('consumeResult=CR_SUCCESS') ? null : 'The consumer failed.'),
  next: ({ id }) => messagePath(id)
})

export const MESSAGE_ACTIONS: readonly Action[] = [consumeMessage]

/** Returns the requested member of a group, else its first one. Rejects if it is not connected. */
async function memberOf(source: ClusterSource, group: string, requested?: string): Promise<string> {
  const [connection] = await connections(source, await source.brokers(), group)
  const members = (connection?.connectionSet ?? [])
    .map(({ clientId }) => clientId)
    .sort(compareText)
  const member = requested === undefined ? members[0] : members.find(id => id === requested)
  if (member === undefined) throw new TextError('{0} has no such member connected', [group])
  return member
}
