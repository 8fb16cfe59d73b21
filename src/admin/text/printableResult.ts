import { printable } from '../../platform/index.ts'

/** Fields whose line breaks belong to their content. */
const MULTILINE_FIELDS: ReadonlySet<string> = new Set(['body'])

/**
 * Returns a copy of a command's result in which every string is printable, so that a command can
 * put any of them into its text. `multiline` converts message bodies. Instances of classes and
 * values under symbols are not copied: pass their strings to `format` or `printable`.
 */
export function printableResult<T>(result: T, multiline: (text: string) => string): T {
  const copy = (value: unknown): unknown => {
    if (typeof value === 'string') return printable(value)
    if (typeof value !== 'object' || value === null) return value
    if (Array.isArray(value)) return value.map(copy)
    if (value instanceof Set) return new Set(Array.from(value, copy))
    if (value instanceof Map)
      return new Map(Array.from(value, entry => copy(entry) as typeof entry))
    if (Object.getPrototypeOf(value) !== Object.prototype) return value
    const fields = Object.entries(value).map(([name, field]) => [
      printable(name),
      MULTILINE_FIELDS.has(name) && typeof field === 'string' ? multiline(field) : copy(field)
    ])
    const hidden = Object.getOwnPropertySymbols(value).map(key => [key, Reflect.get(value, key)])
    return Object.fromEntries([...fields, ...hidden])
  }
  return copy(result) as T
}
