/** Random messages, and filters that match some of them. */
import { deflateSync } from 'node:zlib'
import type { Dice } from './seededRandom.ts'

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

export function anyBody(dice: Dice): Buffer {
  const bytes = dice.chance(0.02) ? dice.int(1000, 6000) : dice.int(1, 60)
  return Buffer.alloc(bytes, Buffer.from(dice.list(1, 7, () => dice.int(0, 255))))
}

export function anyUniqueKey(dice: Dice): string {
  const parts = dice.list(4, 4, () =>
    dice
      .int(0, 2 ** 32 - 1)
      .toString(16)
      .padStart(8, '0')
  )
  return parts.join('').toUpperCase()
}

export function anyKeys(dice: Dice): string[] {
  return [...new Set(dice.list(1, 3, () => dice.pick(KEYS)))]
}

/** Both proxies reject control characters. */
export function anyUserProperties(dice: Dice, mayBreakLines = true): Record<string, string> {
  const properties: Record<string, string> = {}
  if (dice.chance(0.7)) properties['n'] = String(dice.int(-3, 12))
  if (dice.chance(0.5)) properties['region'] = dice.pick(REGIONS)
  if (dice.chance(0.2)) properties['urgent'] = dice.pick(['true', 'false'])
  const notes = ['a=b', '"\\/', '😀', ' x ', ...(mayBreakLines ? ['line\nbreak'] : [])]
  if (dice.chance(0.1)) properties['备注'] = dice.pick(notes)
  return properties
}

/** As RocketMQ's Java client builds it. */
export function anyContent(dice: Dice, mayCompress = true): Content {
  const properties: Record<string, string> = anyUserProperties(dice)
  properties['UNIQ_KEY'] = anyUniqueKey(dice)
  if (dice.chance(0.9)) properties['WAIT'] = dice.chance(0.9) ? 'true' : 'false'
  if (dice.chance(0.8)) properties['TAGS'] = dice.pick(TAGS)
  if (dice.chance(0.6)) properties['KEYS'] = anyKeys(dice).join(' ')
  const isCompressed = mayCompress && dice.chance(0.03)
  return {
    body: isCompressed ? deflateSync(anyBody(dice)) : anyBody(dice),
    flag: dice.chance(0.8) ? 0 : dice.int(-(2 ** 31), 2 ** 31 - 1),
    sysFlag: isCompressed ? COMPRESSED_ZLIB : 0,
    properties
  }
}

function anyCondition(dice: Dice, depth: number): string {
  if (depth > 0 && dice.chance(0.5)) {
    const [left, right] = [anyCondition(dice, depth - 1), anyCondition(dice, depth - 1)]
    return dice.pick([`(${left} AND ${right})`, `(${left} or ${right})`, `NOT (${left})`])
  }
  const region = (): string => `'${dice.pick(REGIONS).replace("'", "''")}'`
  const low = dice.int(0, 8)
  return dice.pick([
    `n ${dice.pick(['>', '>=', '<', '<=', '=', '<>'])} ${low}`,
    `n ${dice.pick(['', 'NOT '])}BETWEEN ${low} AND ${low + dice.int(0, 5)}`,
    `region ${dice.pick(['=', '<>'])} ${region()}`,
    `region ${dice.pick(['', 'NOT '])}IN (${region()}, ${region()})`,
    `${dice.pick(['n', 'region', 'TAGS'])} IS ${dice.pick(['', 'NOT '])}NULL`,
    `TAGS = '${dice.pick(TAGS)}'`,
    `urgent = ${dice.pick(['TRUE', 'FALSE'])}`
  ])
}

export interface Filter {
  readonly type: 'TAG' | 'SQL92'
  readonly expression: string
}

export const ALL: Filter = { type: 'TAG', expression: '*' }

export function anyFilter(dice: Dice): Filter {
  if (dice.chance(0.4)) return ALL
  if (dice.chance(0.5)) return { type: 'SQL92', expression: anyCondition(dice, 2) }
  const tags = dice.list(1, 3, () => dice.pick([...TAGS, 'unused']))
  return { type: 'TAG', expression: tags.join(dice.pick(['||', ' || '])) }
}
