/** Generates the tables of docs/start/clients.md from src/protocol/abilities.ts. */
import { readFileSync } from 'node:fs'
import { type Abilities, Codec, REMOTING_CLIENTS, RISKS_OF_ALL } from '../../src/protocol/index.ts'
import { table } from './markdown.ts'

export const CLIENTS_PAGE = 'docs/start/clients.md'
const START =
  '<!-- Generated from src/protocol/abilities.ts by "npm run docs:reference". Do not edit. -->'
const END = '<!-- End of the generated part. -->'

const CODEC_NAMES = { zlib: 'zlib', lz4Frame: 'LZ4 frames', lz4Block: 'LZ4 blocks', zstd: 'zstd' }

function abilityRow(client: Abilities): string[] {
  const codecs = Object.entries(CODEC_NAMES).flatMap(([codec, name]) =>
    client.codecs & Codec[codec as keyof typeof Codec] ? [name] : []
  )
  const marks = [client.followsResetRequest, client.retriesSendBack, client.repeatsOffsetQuery]
  return [
    client.name,
    codecs.join(', '),
    ...marks.map(has => (has ? 'yes' : 'no')),
    client.evidence
  ]
}

export function clientsPage(): string {
  const page = readFileSync(CLIENTS_PAGE, 'utf8')
  const [start, end] = [page.indexOf(START), page.indexOf(END)]
  if (start < 0 || end < start) throw new Error(`${CLIENTS_PAGE} lacks the generated part`)
  const clients = REMOTING_CLIENTS.map(({ abilities }) => abilities)
  const risks = [{ name: 'any', risks: RISKS_OF_ALL }, ...clients].flatMap(({ name, risks }) =>
    risks.map(({ use, loses, remedy, sign }) => [
      `${name}, ${use}`,
      loses,
      remedy,
      sign ? 'yes' : 'no'
    ])
  )
  return [
    page.slice(0, start) + START,
    table(['client', 'loses', 'remedy', '`check` names it'], risks),
    '### What a broker relies on',
    table(
      [
        'remoting client',
        'decompresses',
        'follows a notification of a reset',
        'retries until a send-back is stored',
        'repeats a failed offset query',
        'evidence'
      ],
      clients.map(abilityRow)
    ),
    page.slice(end)
  ].join('\n\n')
}
