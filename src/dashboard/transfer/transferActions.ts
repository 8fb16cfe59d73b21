import { createHash } from 'node:crypto'
import { z } from 'zod'
import { apply, countActions, fieldText, type PlannedChange } from '../../admin/index.ts'
import { action, commandLine, labelled, locationField, StandardInput } from '../action.ts'
import { InputError } from '../errors.ts'
import type { Text, Translate } from '../texts/texts.ts'
import { checkedLocation, planImport } from './transfer.ts'

const FILE_MAX = 16 * 1024 * 1024
/** Maximum number of changes and of notes that the confirmation lists, besides the risky ones. */
const LISTED_MAX = 200

const KINDS: Readonly<Record<PlannedChange['kind'], Text>> = {
  topic: 'Topic',
  'consumer group': 'Group',
  user: 'User',
  quotas: 'Quotas'
}
const ACTIONS: Readonly<Record<PlannedChange['action'], Text>> = {
  create: '{0} is created',
  change: '{0} is changed',
  delete: '{0} is deleted'
}
const CONSENTS = {
  allowDataLoss: 'Allow changes that hide or delete messages',
  moveKeys: 'Allow moving the keys of ordered topics'
} as const

export const importFile = action({
  name: 'importFile',
  title: 'Import',
  fields: z.object({
    place: locationField,
    file: labelled(z.string().max(FILE_MAX), 'File').meta({ input: 'file' }),
    allowDataLoss: labelled(z.boolean().default(false), CONSENTS.allowDataLoss),
    moveKeys: labelled(z.boolean().default(false), CONSENTS.moveKeys)
  }),
  // A digest of the plan stands for the settings, so that the viewer confirms the plan that runs.
  present: async (source, query) => {
    if (query.of('file') === '') return {}
    const { changes } = await planImport(source, query.of('place'), query.of('file')).catch(
      (error: unknown) => {
        // The form shows the problems when the effect is computed.
        if (error instanceof InputError) return { changes: [] }
        throw error
      }
    )
    const shown = changes.map(({ kind, name, fields, risks }) => [kind, name, fields, risks.length])
    return { file: createHash('sha256').update(JSON.stringify(shown)).digest('hex') }
  },
  effect: async ({ place, file, ...consent }, { source, translate }) => {
    const { changes, notes } = await planImport(source, place, file)
    const listed = changes.filter(({ risks }, at) => at < LISTED_MAX || risks.length > 0)
    const open = changes.flatMap(({ risks }) => risks).filter(({ option }) => !consent[option])
    const counts = countActions(changes)
    return [
      changes.length === 0
        ? translate('The import changes nothing.')
        : translate(
            '{0} to create, {1} to change, {2} to delete.',
            counts.create,
            counts.change,
            counts.delete
          ),
      ...[...new Set(open.map(({ option }) => option))].map(option =>
        translate(
          'Nothing is imported unless you go back and select "{0}".',
          translate(CONSENTS[option])
        )
      ),
      ...listed.flatMap(change => changeSentences(change, translate)),
      ...(listed.length < changes.length
        ? [translate('{0} more changes are not listed.', changes.length - listed.length)]
        : []),
      ...notes.slice(0, LISTED_MAX).map(note => translate('Note: {0}.', note))
    ]
  },
  commands: async ({ place, file, ...consent }, source) => [
    commandLine(apply, {
      filename: new StandardInput(file),
      ...(await checkedLocation(source, place)),
      skipPasswordFiles: true,
      ...consent
    })
  ],
  next: () => '/transfer'
})

function changeSentences(change: PlannedChange, translate: Translate): string[] {
  const subject = `${translate(KINDS[change.kind])} ${change.name}`.trim()
  const sentence = translate(ACTIONS[change.action], subject)
  const fields = change.fields.map(field => fieldText(field).replace(/^~ /, '')).join('; ')
  return [
    fields === '' ? sentence : `${sentence}: ${fields}`,
    ...change.risks.map(({ text }) => translate('Warning for {0}: this {1}.', change.name, text))
  ]
}
