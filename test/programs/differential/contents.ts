/** Random messages, and filters that match some of them. */
import { deflateSync } from 'node:zlib'
import type { SeededRandom } from '../../helpers/seededRandom.ts'

/** `Aa` and `BB` have the same hash code, by which brokers filter. */
export const TAGS = ['TagA', 'TagB', 'TagC', 'Aa', 'BB', '标签', 'two words'] as const
export const KEYS = Array.from({ length: 40 }, (_, at) => (at % 8 === 0 ? `键${at}` : `key-${at}`))
const REGIONS = ['eu', 'us', 'asia', "o'neil", '华东']
export const COMPRESSED_ZLIB = 0x301

export interface Content {
  readonly body: Buffer
  readonly flag: number
  readonly sysFlag: number
  readonly properties: Record<string, string>
}

export function anyBody(random: SeededRandom): Buffer {
  const bytes = random.chance(0.02) ? random.int(1000, 6000) : random.int(1, 60)
  return Buffer.alloc(bytes, Buffer.from(random.list(1, 7, () => random.int(0, 255))))
}

export function anyUniqueKey(random: SeededRandom): string {
  const parts = random.list(4, 4, () =>
    random
      .int(0, 2 ** 32 - 1)
      .toString(16)
      .padStart(8, '0')
  )
  return parts.join('').toUpperCase()
}

export function anyKeys(random: SeededRandom): string[] {
  return [...new Set(random.list(1, 3, () => random.pick(KEYS)))]
}

/** Both proxies reject control characters. */
export function anyUserProperties(
  random: SeededRandom,
  mayBreakLines = true
): Record<string, string> {
  const properties: Record<string, string> = {}
  if (random.chance(0.7)) properties['n'] = String(random.int(-3, 12))
  if (random.chance(0.5)) properties['region'] = random.pick(REGIONS)
  if (random.chance(0.2)) properties['urgent'] = random.pick(['true', 'false'])
  const notes = ['a=b', '"\\/', '😀', ' x ', ...(mayBreakLines ? ['line\nbreak'] : [])]
  if (random.chance(0.1)) properties['备注'] = random.pick(notes)
  return properties
}

/** As RocketMQ's Java client builds it. */
export function anyContent(random: SeededRandom, mayCompress = true): Content {
  const properties: Record<string, string> = anyUserProperties(random)
  properties['UNIQ_KEY'] = anyUniqueKey(random)
  if (random.chance(0.9)) properties['WAIT'] = random.chance(0.9) ? 'true' : 'false'
  if (random.chance(0.8)) properties['TAGS'] = random.pick(TAGS)
  if (random.chance(0.6)) properties['KEYS'] = anyKeys(random).join(' ')
  const isCompressed = mayCompress && random.chance(0.03)
  return {
    body: isCompressed ? deflateSync(anyBody(random)) : anyBody(random),
    flag: random.chance(0.8) ? 0 : random.int(-(2 ** 31), 2 ** 31 - 1),
    sysFlag: isCompressed ? COMPRESSED_ZLIB : 0,
    properties
  }
}

function anyCondition(random: SeededRandom, depth: number): string {
  if (depth > 0 && random.chance(0.5)) {
    const [left, right] = [anyCondition(random, depth - 1), anyCondition(random, depth - 1)]
    return random.pick([`(${left} AND ${right})`, `(${left} or ${right})`, `NOT (${left})`])
  }
  const region = (): string => `'${random.pick(REGIONS).replace("'", "''")}'`
  const low = random.int(0, 8)
  return random.pick([
    `n ${random.pick(['>', '>=', '<', '<=', '=', '<>'])} ${low}`,
    `n ${random.pick(['', 'NOT '])}BETWEEN ${low} AND ${low + random.int(0, 5)}`,
    `region ${random.pick(['=', '<>'])} ${region()}`,
    `region ${random.pick(['', 'NOT '])}IN (${region()}, ${region()})`,
    `${random.pick(['n', 'region', 'TAGS'])} IS ${random.pick(['', 'NOT '])}NULL`,
    `TAGS = '${random.pick(TAGS)}'`,
    `urgent = ${random.pick(['TRUE', 'FALSE'])}`
  ])
}

export interface Filter {
  readonly type: 'TAG' | 'SQL92'
  readonly expression: string
}

export const ALL: Filter = { type: 'TAG', expression: '*' }

export function anyFilter(random: SeededRandom): Filter {
  if (random.chance(0.4)) return ALL
  if (random.chance(0.5)) return { type: 'SQL92', expression: anyCondition(random, 2) }
  const tags = random.list(1, 3, () => random.pick([...TAGS, 'unused']))
  return { type: 'TAG', expression: tags.join(random.pick(['||', ' || '])) }
}
