/** Largest distance of a signed date from the proxy's clock, minutes. */
const SKEW_MINUTES = 5
/** Offsets of the world's time zones, hours. */
const ZONES: readonly number[] = [
  ...Array.from({ length: 27 }, (_, i) => i - 12),
  ...[-9.5, -3.5, -2.5, 3.5, 4.5, 5.5, 5.75, 6.5, 8.75, 9.5, 10.5, 12.75, 13.75]
]
const COMPACT = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/
/** RFC 3339, which the client for Rust writes. */
const EXTENDED = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/

/**
 * Returns why the `x-mq-date-time` of a call is rejected at `nowMs` (since 1970); null if it is
 * recent. For a client that signs its local time, the current time of any zone is recent.
 */
export function dateProblem(text: string, isLocal: boolean, nowMs: number): string | null {
  if (text === '') return 'datetime is null.'
  const extended = text.replace(COMPACT, '$1-$2-$3T$4:$5:$6Z')
  const aheadMinutes = EXTENDED.test(extended)
    ? (Date.parse(extended) - nowMs) / 60_000
    : Number.NaN
  const zones = isLocal ? ZONES : [0]
  if (zones.some(hours => Math.abs(aheadMinutes - hours * 60) <= SKEW_MINUTES)) return null
  return `the signed date ${text} is more than ${SKEW_MINUTES} minutes away from the proxy's time, ${new Date(nowMs).toISOString()}: set the client's clock`
}
