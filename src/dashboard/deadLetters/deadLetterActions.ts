import { z } from 'zod'
import { type Action, action, labelled, nameField } from '../action.ts'
import { NotFoundError } from '../errors.ts'
import { membersText } from '../groups/groupActions.ts'
import { UNKNOWN } from '../views/html.ts'
import { countDeadLetters } from './deadLetters.ts'

const DEAD_LETTERS_MAX = 1_000

export const resendDeadLetters = action({
  name: 'resendDeadLetters',
  title: 'Resend dead letters',
  fields: z.object({
    group: nameField('Group'),
    ids: labelled(
      z
        .array(z.string().regex(/^[0-9a-f]+$/i))
        .min(1)
        .max(DEAD_LETTERS_MAX),
      'Messages'
    ).optional()
  }),
  isComplete: true,
  effect: async ({ group, ids }, { source, translate }) => {
    const count = ids?.length ?? (await countDeadLetters(source, group)).waiting
    if (count === 0) throw new NotFoundError('{0} has no dead letters to resend', [group])
    return [
      translate(
        '{0} receives {1} dead letters again, with a fresh retry count. Other groups do not.',
        group,
        count ?? UNKNOWN
      ),
      await membersText(source, group, translate),
      ...(ids === undefined ? [translate('Those that were already resent are skipped.')] : [])
    ]
  },
  commands: ({ group, ids }) =>
    Promise.resolve([
      ['resendDeadLetters', '-g', group, ...(ids === undefined ? [] : ['-i', ids.join(',')])]
    ]),
  next: ({ group }) => `/dead-letters/${encodeURIComponent(group)}`
})

export const DEAD_LETTER_ACTIONS: readonly Action[] = [resendDeadLetters]
