import { z } from 'zod'
import {
  discardDeadLetters as discard,
  resendDeadLetters as resend,
  resentMsOf
} from '../../admin/index.ts'
import { type Action, action, commandLine, labelled, nameField, type Scope } from '../action.ts'
import { NotFoundError, TextError } from '../errors.ts'
import { membersText } from '../groups/groupActions.ts'
import { messageById, messageName } from '../messages/message.ts'
import { rowOf } from '../messages/search.ts'
import { UNKNOWN, zonedText } from '../views/html.ts'
import { countDeadLetters } from './deadLetters.ts'

const DEAD_LETTERS_MAX = 1_000
/** Maximum number of dead letters listed in a confirmation; roughly one page. */
const NAMED_MAX = 100

const fields = z.object({
  group: nameField('Group'),
  ids: labelled(
    z
      .array(z.string().regex(/^[0-9a-f]+$/i))
      .min(1)
      .max(DEAD_LETTERS_MAX),
    'Messages'
  ).optional(),
  selected: labelled(z.boolean(), 'Only the selected ones').optional()
})
type Selection = z.output<typeof fields>

/** Resolves to the number of selected dead letters, or of all. Rejects if there are none. */
async function countOf(
  { group, ids, selected }: Selection,
  { source }: Scope
): Promise<number | string> {
  if (ids === undefined && selected === true)
    throw new TextError('Select at least one dead letter.')
  const count = ids?.length ?? (await countDeadLetters(source, group)).waiting
  if (count === 0) throw new NotFoundError('{0} has no unresolved dead letters', [group])
  return count ?? UNKNOWN
}

/** Resolves to the names of the selected dead letters, and of those that were resent. */
async function namesOf({ group, ids = [] }: Selection, { source }: Scope) {
  const names = { all: [] as string[], resent: [] as string[] }
  // Sequentially, because bodies may be large.
  for (const id of ids.slice(0, NAMED_MAX)) {
    const deadLetter = await messageById(source, id)
    names.all.push(messageName(deadLetter))
    if ((await resentMsOf(source.admin, group, rowOf(deadLetter, source.schemas.reader()))) > 0)
      names.resent.push(messageName(deadLetter))
  }
  if (ids.length > NAMED_MAX) names.all.push('…')
  return { all: names.all.join(', '), resent: names.resent.join(', ') }
}

const next = ({ group }: Selection): string => `/dead-letters/${encodeURIComponent(group)}`

const resendDeadLetters = action({
  name: 'resendDeadLetters',
  title: 'Resend dead letters',
  fields,
  isComplete: true,
  effect: async (selection, scope) => {
    const { source, translate } = scope
    const { group, ids } = selection
    const count = await countOf(selection, scope)
    const { all, resent } = await namesOf(selection, scope)
    return [
      translate(
        '{0} receives {1} dead letters again, with a fresh retry count. Other groups do not.',
        group,
        count
      ),
      ids === undefined
        ? translate('Those that were already resent or discarded are skipped.')
        : translate('Selected: {0}', all),
      ...(resent === '' ? [] : [translate('Careful: these were already resent: {0}', resent)]),
      await membersText(source, group, translate)
    ]
  },
  commands: async ({ group, ids }) => [
    commandLine(resend, { groupName: group, msgId: ids?.join(',') })
  ],
  next
})

const discardDeadLetters = action({
  name: 'discardDeadLetters',
  title: 'Discard dead letters',
  // The cutoff time excludes dead letters that arrive after the viewer has seen the list.
  fields: fields.extend({ beforeMs: labelled(z.int().min(0), 'until').optional() }),
  isComplete: true,
  isDangerous: true,
  effect: async (selection, scope) => {
    const { translate } = scope
    const { group, ids, beforeMs } = selection
    const count = await countOf(selection, scope)
    const texts = [translate('{0} does not receive {1} dead letters again.', group, count)]
    if (ids !== undefined)
      texts.push(translate('Selected: {0}', (await namesOf(selection, scope)).all))
    else if (beforeMs !== undefined)
      texts.push(translate('Those stored since {0} are kept.', zonedText(beforeMs)))
    texts.push(
      translate('They stay in the list, and can be resent individually until they expire.')
    )
    return texts
  },
  commands: async ({ group, ids, beforeMs }) => {
    const end = ids === undefined ? (beforeMs ?? 'now') : undefined
    return [commandLine(discard, { groupName: group, msgId: ids?.join(','), end })]
  },
  next
})

export const DEAD_LETTER_ACTIONS: readonly Action[] = [resendDeadLetters, discardDeadLetters]
