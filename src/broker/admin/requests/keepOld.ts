import { KEEP_OLD_SECONDS, type RemotingCommand } from '../../../protocol/index.ts'

/** Longest time for which a replaced password may stay valid, s. */
const KEEP_OLD_SECONDS_MAX = 30 * 24 * 3600

export const INVALID_KEEP_OLD = `${KEEP_OLD_SECONDS}: use 0 to ${KEEP_OLD_SECONDS_MAX}`

/**
 * Returns how long a request keeps the replaced password valid, ms: undefined if it does not say,
 * null if its value is invalid.
 */
export function keepOldMsOf({ extFields }: RemotingCommand): number | undefined | null {
  const text = extFields?.[KEEP_OLD_SECONDS] ?? ''
  if (text === '') return undefined
  return /^\d+$/.test(text) && Number(text) <= KEEP_OLD_SECONDS_MAX ? Number(text) * 1_000 : null
}
