import { type QuotaKind, quotaProblem, UNLIMITED } from '../../protocol/index.ts'

const UNITS = ['', 'k', 'm', 'g', 't']

/** Returns a limit as `parseLimit` reads it, with the largest unit that keeps it exact. */
export function limitText(kind: QuotaKind, limit: number): number | string {
  if (limit === UNLIMITED) return 'unlimited'
  const power = UNITS.findLastIndex((_, at) => limit % 1_024 ** at === 0)
  if (!kind.includes('Bytes') || limit === 0 || power === 0) return limit
  return `${limit / 1_024 ** power}${UNITS[power]!.toUpperCase()}`
}

/**
 * Parses a limit such as `500`, `unlimited`, or for bytes `10M` and `1.5GiB`, in powers of 1024.
 * Returns an error message if it is invalid.
 */
export function parseLimit(kind: QuotaKind, text: string): number | string {
  if (/^(unlimited|-1)$/i.test(text)) return UNLIMITED
  const isBytes = kind.includes('Bytes')
  const form = isBytes ? /^(\d+(?:\.\d+)?) ?(?:([kmgt])i?)?b?$/i : /^(\d+)$/
  const [, number, unit = ''] = form.exec(text) ?? []
  if (number === undefined)
    return `${kind} needs ${isBytes ? 'a size such as 10M' : 'a whole number'} or "unlimited", not "${text}"`
  const limit = Math.round(Number(number) * 1_024 ** UNITS.indexOf(unit.toLowerCase()))
  return quotaProblem(kind, limit) ?? limit
}
