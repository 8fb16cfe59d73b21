/** Generates docs/reference/protocol.md from the declarations of the requests. */
import { readdirSync, readFileSync } from 'node:fs'
import * as protocol from '../../src/protocol/index.ts'
import { type Declaration, declarations, requestName } from '../../src/protocol/index.ts'
import { UNSUPPORTED_CODES } from '../../src/protocol/requests/declarations/rocketMQ.ts'
import {
  commonFields,
  DEFERRALS,
  EFFECTS,
  RECEIVERS,
  TRAITS
} from '../../src/protocol/requests/define.ts'
import { code, page, table, text } from './markdown.ts'

const FOLDER = 'src/protocol/requests/declarations'

/** Returns the docstring of each declaration that has one. */
function descriptions(): Map<string, string> {
  const source = readdirSync(FOLDER)
    .map(file => readFileSync(`${FOLDER}/${file}`, 'utf8'))
    .join('')
  const found = source.matchAll(/\/\*\*((?:(?!\*\/).)*)\*\/\s+(\w+): define\(/gs)
  return new Map(
    Array.from(found, ([, doc = '', name = '']) => [
      name,
      doc.replace(/\s*\n\s*\*?\s*/g, ' ').trim()
    ])
  )
}

function fieldList(fields: Declaration['fields']): string {
  return Object.entries(fields)
    .map(([name, { kind, isRequired }]) => `${code(isRequired ? name : `${name}?`)} ${kind}`)
    .join(', ')
}

function bodyName(codec: unknown): string {
  return code(
    Object.entries(protocol).find(([, value]) => codec !== undefined && value === codec)?.[0]
  )
}

function blocksOf(declaration: Declaration, description: string | undefined): string[] {
  const { receiver, effect, fields, body, response, responseBody } = declaration
  const traits = Object.keys({ ...DEFERRALS, ...TRAITS }).filter(trait => trait in declaration)
  const own = Object.entries(fields).filter(([name]) => !(name in commonFields))
  const lines = [
    ['Code', String(declaration.code)],
    ['Traits', [receiver, effect, ...traits].map(code).join(', ')],
    ['Fields', fieldList(Object.fromEntries(own))],
    ['Body', bodyName(body)],
    ['Response fields', fieldList(response)],
    ['Response body', bodyName(responseBody)]
  ].flatMap(([title, value]) => (value === '' ? [] : `- ${title}: ${value}`))
  return [
    `### ${requestName(declaration.code)}`,
    ...(description ? [text(description)] : []),
    lines.join('\n')
  ]
}

export function protocolPage(): string {
  const described = descriptions()
  const meanings = (title: string, entries: Record<string, string>): string =>
    table(
      [title, 'Meaning'],
      Object.entries(entries).map(([name, meaning]) => [code(name), text(meaning)])
    )
  const sorted = [...declarations.values()].sort((a, b) => a.code - b.code)
  return page('Remoting protocol', FOLDER, [
    `This page lists the requests of RocketMQ's remoting protocol that LedgerMQ handles or sends, and LedgerMQ's own:
those with the codes 9900 to 9902, 31050, 31051, and from 710001 on. [Permissions](permissions.md) says who may send each.`,
    `On the wire, all header fields are text. An \`int\` has 32 bits and a \`long\` 64, a \`flag\` is \`true\` or \`false\`, and a
\`decimal\` is a number that the handler checks. A \`?\` marks an optional field. A missing or malformed field gets
SYSTEM_ERROR (1) with its name. Any request may also have the fields of its signature, and ${fieldList(commonFields)}.
Named bodies are JSON (\`src/protocol/bodies\`), except for settings; messages and other binary bodies are not listed.`,
    '## Traits',
    meanings('Receiver', RECEIVERS),
    meanings('Effect', EFFECTS),
    meanings('Deferral', DEFERRALS),
    meanings('Trait', TRAITS),
    '## Requests',
    ...sorted.flatMap(each => blocksOf(each, described.get(requestName(each.code)))),
    '## Unsupported requests',
    'Servers respond to these with REQUEST_CODE_NOT_SUPPORTED (3), as to any unknown code:',
    `${Object.entries(UNSUPPORTED_CODES)
      .map(([name, number]) => `${code(name)} (${number})`)
      .join(', ')}.`
  ])
}
