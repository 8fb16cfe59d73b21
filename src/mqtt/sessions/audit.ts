import type { GatewayEvent } from '../../protocol/index.ts'

interface Owned {
  readonly user: string
  readonly expirySeconds: number
}

/**
 * Returns what a connection does to the session that its client id had before. Sessions that end
 * with their connection are not recorded, unless another user takes one over.
 */
export function eventOf(
  before: Owned | null,
  after: Owned,
  continues: boolean
): GatewayEvent | undefined {
  if (before !== null && before.user !== after.user) return 'TAKE_OVER_SESSION'
  if (after.expirySeconds > 0) return continues ? undefined : 'CREATE_SESSION'
  return before !== null && before.expirySeconds > 0 ? 'DELETE_SESSION' : undefined
}
