/**
 * Formats like the part of Java's printf that RocketMQ's tools use: `%s %d %f` with minus, zero,
 * width and precision, `%n` for a line break, `%%`. Texts longer than their column are not
 * truncated, but `%-32<32s` shows only the last 32 characters.
 */
export function format(pattern: string, ...values: readonly (string | number | boolean)[]): string {
  let next = 0
  return pattern.replace(
    /%(-?)(0?)(\d*)(?:<(\d+))?(?:\.(\d+))?([sdfn%])/g,
    (
      _,
      left: string,
      zero: string,
      width: string,
      max: string | undefined,
      precision: string | undefined,
      kind: string
    ) => {
      if (kind === 'n') return '\n'
      if (kind === '%') return '%'
      const value = values[next++] ?? ''
      const columns = Number(width === '' ? 0 : width)
      const whole =
        precision === undefined ? String(value) : Number(value).toFixed(Number(precision))
      const text = max === undefined ? whole : whole.slice(-Number(max))
      if (left === '-') return text.padEnd(columns)
      return text.padStart(columns, zero === '0' ? '0' : ' ')
    }
  )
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

/**
 * Parses milliseconds since 1970, or `yyyy-MM-dd#HH:mm:ss:SSS` in local time. Returns null for
 * anything else.
 */
export function parseTime(text: string): number | null {
  if (/^-?\d+$/.test(text)) return Number(text)
  const parts = /^(\d{4})-(\d{2})-(\d{2})#(\d{2}):(\d{2}):(\d{2}):(\d{3})$/.exec(text)
  if (parts === null) return null
  const [year, month, day, hour, minute, second, millis] = parts.slice(1).map(Number)
  return new Date(year!, month! - 1, day!, hour!, minute!, second!, millis!).getTime()
}

/** Formats a permission, such as `RW-`; X means "inherit". */
export function permText(perm: number): string {
  return `${(perm & 4) !== 0 ? 'R' : '-'}${(perm & 2) !== 0 ? 'W' : '-'}${(perm & 1) !== 0 ? 'X' : '-'}`
}

function pad(value: number, digits: number): string {
  return String(value).padStart(digits, '0')
}

/**
 * Replaces control characters, because keys and ids come from clients and must not inject terminal
 * escapes.
 */
export function printable(text: string): string {
  return text.replace(/\p{Cc}/gu, '?')
}
