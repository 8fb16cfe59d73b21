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
import { FILTER_FIELDS, rowOf } from '../messages/search.ts'
import { timeOf } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import { UNKNOWN, zonedText } from '../views/html.ts'
import { countDeadLetters } from './deadLetters.ts'
import { unresolvedIds } from './unresolved.ts'

const DEAD_LETTERS_MAX = 1_000
/** Maximum number of dead letters listed in a confirmation; roughly one page. */
const NAMED_MAX = 100

const searchText = z.string().optional()
const searchTime = z
  .string()
  .refine(text => timeOf(text) !== null, 'needs a time such as 2026-12-31T08:00')
  .optional()

/** The fields of the list's search. Without `ids`, an action covers only what they select. */
const SEARCH = {
  key: searchText,
  reason: searchText,
  since: searchTime,
  until: searchTime,
  ...Object.fromEntries(Object.keys(FILTER_FIELDS).map(name => [name, searchText]))
}

const fields = z.object({
  group: nameField('Group'),
  ids: labelled(
    z
      .array(z.string().regex(/^[0-9a-f]+$/i))
      .min(1)
      .max(DEAD_LETTERS_MAX),
    'Messages'
  ).optional(),
  selected: labelled(z.boolean(), 'Only the selected ones').optional(),
  ...SEARCH
})
// The cutoff time excludes dead letters that arrive after the viewer has seen the list.
const discardFields = fields.extend({ beforeMs: labelled(z.int().min(0), 'until').optional() })
type Selection = z.output<typeof discardFields>

/** Returns the fields of the search that have a value, and that no selection overrides. */
function searchOf(selection: Selection): Map<string, string> {
  const used = Object.entries(selection).filter(([name, text]) => name in SEARCH && text)
  return new Map(selection.ids === undefined ? (used as [string, string][]) : [])
}

/** The result of each request's search, which its effect and its commands share. */
const searches = new WeakMap<Selection, Promise<string[]>>()

/** Resolves to the ids that are selected or found; undefined stands for all dead letters. */
async function idsOf(selection: Selection, source: ClusterSource): Promise<string[] | undefined> {
  const { group, ids, beforeMs = '' } = selection
  const search = searchOf(selection)
  if (search.size === 0) return ids
  search.set('before', String(beforeMs))
  const query = { of: (name: string) => search.get(name) ?? '' }
  if (!searches.has(selection)) searches.set(selection, unresolvedIds(source, group, query))
  const found = await searches.get(selection)!
  if (found.length === 0) throw new NotFoundError('The search finds no unresolved dead letters.')
  return found
}

/** Returns the sentence that names the search, if there is one. */
function searchEffect(selection: Selection, { translate }: Scope): string[] {
  const terms = Array.from(searchOf(selection), ([name, text]) => `${name}=${text}`)
  return terms.length === 0
    ? []
    : [translate('Only the unresolved ones that the search finds: {0}', terms.join(', '))]
}

/** Resolves to the number of selected dead letters, or of all. Rejects if there are none. */
async function countOf(selection: Selection, { source }: Scope): Promise<number | string> {
  const { group, ids, selected } = selection
  if (ids === undefined && selected === true)
    throw new TextError('Select at least one dead letter.')
  const count =
    (await idsOf(selection, source))?.length ?? (await countDeadLetters(source, group)).waiting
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
      ...searchEffect(selection, scope),
      ids === undefined
        ? translate('Those that were already resent or discarded are skipped.')
        : translate('Selected: {0}', all),
      ...(resent === '' ? [] : [translate('Careful: these were already resent: {0}', resent)]),
      await membersText(source, group, translate)
    ]
  },
  commands: async (selection, source) => {
    const ids = await idsOf(selection, source)
    return [commandLine(resend, { groupName: selection.group, msgId: ids?.join(',') })]
  },
  next
})

const discardDeadLetters = action({
  name: 'discardDeadLetters',
  title: 'Discard dead letters',
  fields: discardFields,
  isComplete: true,
  isDangerous: true,
  effect: async (selection, scope) => {
    const { translate } = scope
    const { group, ids, beforeMs } = selection
    const count = await countOf(selection, scope)
    const texts = [translate('{0} does not receive {1} dead letters again.', group, count)]
    texts.push(...searchEffect(selection, scope))
    if (ids !== undefined)
      texts.push(translate('Selected: {0}', (await namesOf(selection, scope)).all))
    else if (beforeMs !== undefined)
      texts.push(translate('Those stored since {0} are kept.', zonedText(beforeMs)))
    texts.push(
      translate('They stay in the list, and can be resent individually until they expire.')
    )
    return texts
  },
  commands: async (selection, source) => {
    const { group, beforeMs } = selection
    const ids = await idsOf(selection, source)
    const end = ids === undefined ? (beforeMs ?? 'now') : undefined
    return [commandLine(discard, { groupName: group, msgId: ids?.join(','), end })]
  },
  next
})

export const DEAD_LETTER_ACTIONS: readonly Action[] = [resendDeadLetters, discardDeadLetters]
