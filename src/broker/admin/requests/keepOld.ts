/** Longest time for which a replaced password may stay valid, s. */
const KEEP_OLD_SECONDS_MAX = 30 * 24 * 3600

export const INVALID_KEEP_OLD = `keepOldSeconds: use 0 to ${KEEP_OLD_SECONDS_MAX}`

/**
 * Returns how long a request keeps the replaced password valid, ms: undefined if it does not say,
 * null if its value is invalid.
 */
export function keepOldMsOf(text = ''): number | undefined | null {
  if (text === '') return undefined
  return /^\d+$/.test(text) && Number(text) <= KEEP_OLD_SECONDS_MAX ? Number(text) * 1_000 : null
}
