/** Generates the reference of the cluster file from the declaration that validates it. */
import { execFileSync } from 'node:child_process'
import type { z } from 'zod'
import { jsonSchema } from '../../src/admin/apply/format.ts'
import { valueText } from '../../src/admin/apply/planText.ts'
import { GROUP_TABLE, type SettingsTable, TOPIC_TABLE } from '../../src/admin/apply/settings.ts'
import { code, page, table, text } from './markdown.ts'

type Schema = z.core.JSONSchema.BaseSchema

const INT_MAX = 2_147_483_647
const NOUNS: Readonly<Record<string, string>> = {
  boolean: '`true`, `false`',
  string: 'text',
  array: 'list',
  object: 'map'
}

const usual = (schema: Schema): Schema => (schema.anyOf ? usual(schema.anyOf[0]!) : schema)
const at = (schema: Schema, key: string): Schema => usual(usual(schema).properties![key] as Schema)
const entryOf = (schema: Schema): Schema =>
  usual((schema.items ?? schema.additionalProperties) as Schema)

function valuesText(schema: Schema): string {
  const { enum: words, type, minimum = 0, maximum = 0, items } = usual(schema)
  if (words !== undefined) return words.map(code).join(', ')
  if (type === 'integer' && minimum < -1) return 'a number, or `unlimited`'
  if (type === 'integer') return maximum >= INT_MAX ? `from ${minimum}` : `${minimum} to ${maximum}`
  const listed = (items as Schema | undefined)?.enum
  if (listed !== undefined) return `list of ${listed.map(code).join(', ')}`
  return NOUNS[String(type)]! + (schema.anyOf?.[1]?.const === 'all' ? ', or `all`' : '')
}

function keysTable(schema: Schema): string {
  const rows = Object.entries(schema.properties as Record<string, Schema>).map(([key, each]) => [
    code(key),
    valuesText(each),
    text(each.description ?? '')
  ])
  return table(['Key', 'Values', 'Meaning'], rows)
}

function settingsTable<C>(schema: Schema, { settings, initial }: SettingsTable<C>): string {
  const rows = Object.entries(schema.properties as Record<string, Schema>).map(([key, each]) => {
    const setting = settings[key]
    const value = setting?.read(initial(''))
    const isKept =
      setting === undefined
        ? ['namespaces', 'forbiddenTopics', 'consumeModes', 'static'].includes(key)
        : setting.isSticky
    return [
      code(key) + (isKept ? ' †' : ''),
      valuesText(each),
      value === undefined ? '' : code(valueText(value)),
      code(setting?.source),
      text(each.description ?? '')
    ]
  })
  return table(['Key', 'Values', 'Default', 'Stored as', 'Meaning'], rows)
}

/** Returns the JSON Schema as the formatter of the repository lays it out. */
export function clusterFileSchema(): string {
  const input = JSON.stringify(jsonSchema(), null, 2)
  const words = ['format', '--stdin-file-path=schema.json']
  return execFileSync('node_modules/.bin/biome', words, { input, encoding: 'utf8' })
}

export function clusterFilePage(): string {
  const root = jsonSchema()
  const user = entryOf(at(root, 'users'))
  return page('Keys of a cluster file', 'src/admin/apply/format.ts and settings.ts', [
    `These are all keys that [\`mqadmin apply\`](../operating/cluster-file.md) reads; any other is an error. The file is YAML or JSON.
\`mqadmin export --schema\` prints the JSON Schema, which is also in \`docs/reference/cluster-file.schema.json\`.`,
    '## Top level',
    keysTable(root),
    '## Topics',
    `A setting with an entry under "Stored as" also takes the value \`default\`. A key with † changes only if the file names it, even with \`--prune\` or \`exact: true\`.`,
    settingsTable(entryOf(at(root, 'topics')), TOPIC_TABLE),
    '## Consumer groups',
    settingsTable(entryOf(at(root, 'consumerGroups')), GROUP_TABLE),
    '## Users',
    keysTable(user),
    '## Policies',
    keysTable(entryOf(at(user, 'policies'))),
    '## Quotas',
    keysTable(at(root, 'defaultQuotas'))
  ])
}
