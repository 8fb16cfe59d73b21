import { printable } from '../../platform/index.ts'

export type Cell = string | number | boolean | null

/**
 * Formats like the part of Java's printf that RocketMQ's tools use: `%s %d %f` with minus, zero,
 * width and precision, `%n` for a line break, `%%`. Texts longer than their column are not
 * truncated, but `%-32<32s` shows only the last 32 characters. Control characters in the values are
 * escaped, so only the pattern can begin a line.
 */
export function format(pattern: string, ...values: readonly Cell[]): string {
  let next = 0
  return pattern.replace(
    /%(-?)(0?)(\d*)(?:<(\d+))?(?:\.(\d+))?([sdfn%])/g,
    (_, ...groups: (string | undefined)[]) => {
      const [left, zero, width, max, precision, kind] = groups
      if (kind === 'n') return '\n'
      if (kind === '%') return '%'
      const value = values[next++] ?? ''
      const columns = Number(width)
      const whole =
        precision === undefined
          ? printable(String(value))
          : Number(value).toFixed(Number(precision))
      const text = max === undefined ? whole : whole.slice(-Number(max))
      if (left === '-') return text.padEnd(columns)
      return text.padStart(columns, zero === '0' ? '0' : ' ')
    }
  )
}

/** Declares a table; `|` separates the titles. RocketMQ aligns some rows unlike their titles. */
export function table(pattern: string, titles: string, rowPattern = pattern) {
  const head = (): string => format(pattern, ...titles.split('|'))
  const row = (...cells: readonly Cell[]): string => format(rowPattern, ...cells)
  const of = <T>(items: readonly T[], cells: (item: T, index: number) => readonly Cell[]): string =>
    head() + textOf(items, (item, index) => row(...cells(item, index)))
  return { head, row, of }
}

/** Concatenates the texts of all items. */
export function textOf<T>(items: Iterable<T>, text: (item: T, index: number) => string): string {
  return Array.from(items, text).join('')
}

/** Formats a list as Java prints it. */
export function listText(items: readonly string[]): string {
  return `[${items.join(', ')}]`
}

/** Formats fields as Java's `toString` does: `a=1, b=null`. */
export function fieldsText<T>(item: T, ...names: readonly (keyof T & string)[]): string {
  return names.map(name => `${name}=${item[name] ?? null}`).join(', ')
}

export function timeOr(wallMs: number | null, none: string, text = timeText): string {
  return wallMs === null ? none : text(wallMs)
}

/** Formats a time as `yyyy-MM-dd HH:mm:ss,SSS` in local time. */
export function timeWithMillis(wallMs: number): string {
  return `${timeText(wallMs)},${pad(new Date(wallMs).getMilliseconds(), 3)}`
}

/** Formats a time as `yyyy-MM-dd HH:mm:ss` in local time. */
export function timeText(wallMs: number): string {
  const at = new Date(wallMs)
  const day = `${at.getFullYear()}-${pad(at.getMonth() + 1, 2)}-${pad(at.getDate(), 2)}`
  return `${day} ${pad(at.getHours(), 2)}:${pad(at.getMinutes(), 2)}:${pad(at.getSeconds(), 2)}`
}

/** Formats a time as `yyyy-MM-dd HH:mm:ss UTC+08:00` in local time. */
export function zonedTimeText(wallMs: number): string {
  const minutes = -new Date(wallMs).getTimezoneOffset()
  const offset = `${pad(Math.floor(Math.abs(minutes) / 60), 2)}:${pad(Math.abs(minutes) % 60, 2)}`
  return `${timeText(wallMs)} UTC${minutes < 0 ? '-' : '+'}${offset}`
}

/** The formats of `parseTime`, for help and error texts. */
export const TIME_FORMATS =
  'ms since 1970, yyyy-MM-dd#HH:mm:ss:SSS in local time, or ISO 8601 such as 2026-12-24T18:30:00Z'

/** Parses one of `TIME_FORMATS`. Returns null for anything else, such as February 30. */
export function parseTime(text: string): number | null {
  if (/^-?\d+$/.test(text)) return Number(text)
  const [, day, time, zone] =
    /^(\d{4}-\d\d-\d\d)#(\d\d:\d\d:\d\d:\d{3})$/.exec(text) ??
    /^(\d{4}-\d\d-\d\d)T(\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)$/.exec(text) ??
    []
  // Date turns February 30 into a day of March.
  if (time === undefined || new Date(day!).getUTCDate() !== Number(day!.slice(-2))) return null
  const wallMs = Date.parse(`${day}T${time.replace(/:(\d{3})$/, '.$1')}${zone ?? ''}`)
  return Number.isNaN(wallMs) ? null : wallMs
}

/** Formats a permission, such as `RW-`; X means "inherit". */
export function permText(perm: number): string {
  return `${(perm & 4) !== 0 ? 'R' : '-'}${(perm & 2) !== 0 ? 'W' : '-'}${(perm & 1) !== 0 ? 'X' : '-'}`
}

function pad(value: number, digits: number): string {
  return String(value).padStart(digits, '0')
}
