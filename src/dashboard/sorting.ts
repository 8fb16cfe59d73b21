/** Sorts a list by the field `sort`: the name of a key, after a `-` for descending order. */
import { compareText } from '../client/index.ts'
import type { PageQuery } from './page.ts'

export interface Sorting<R> {
  /** The value of a row for each key; null if it is unknown. */
  readonly keys: Readonly<Record<string, (row: R) => number | string | null>>
  /** Applies unless the field `sort` names a key. */
  readonly byDefault: string
}

export interface Order {
  readonly key: string
  readonly isDescending: boolean
}

export function orderOf({ keys, byDefault }: Sorting<never>, query: PageQuery): Order {
  const parse = (text: string): Order => ({
    key: text.replace(/^-/, ''),
    isDescending: text.startsWith('-')
  })
  const requested = parse(query.of('sort'))
  return Object.hasOwn(keys, requested.key) ? requested : parse(byDefault)
}

/** Sorts in place. Unknown values come last in both directions; equal ones keep their order. */
export function sortRows<R>(rows: R[], sorting: Sorting<NoInfer<R>>, query: PageQuery): R[] {
  const { key, isDescending } = orderOf(sorting, query)
  const read = sorting.keys[key]!
  return rows.sort((first, second) => {
    const a = read(first)
    const b = read(second)
    if (a === b) return 0
    if (a === null || b === null) return a === null ? 1 : -1
    const order = typeof a === 'number' ? a - Number(b) : compareText(a, String(b))
    return isDescending ? -order : order
  })
}
