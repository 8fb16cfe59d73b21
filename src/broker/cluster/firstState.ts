import { pause, reasonOf } from '../../platform/index.ts'
import { ensureKeys } from '../core/members/keys.ts'
import type { ClusterContext } from './context.ts'

/** Time after which a failed attempt is repeated, ms. It doubles each time up to the longest. */
const RETRY_MIN_MS = 1_000
const RETRY_MAX_MS = 60_000

/**
 * Creates the topics, groups and users that a broker group has from its first leader on. Repeats it
 * until it succeeds or `isLeading` returns false: without its system topics, a group makes no
 * topics for senders. Registers after each attempt, as existing topics must not wait for it.
 */
export async function makeFirstState(
  broker: ClusterContext,
  isLeading: () => boolean
): Promise<void> {
  let retryMs = RETRY_MIN_MS
  while (isLeading()) {
    const isMade = await ensureFirstState(broker).then(
      () => true,
      (error: unknown) => {
        broker.logger.warn('System topics not created, trying again', { reason: reasonOf(error) })
        return false
      }
    )
    if (isLeading()) broker.registration.registerNow()
    if (isMade) return
    await pause(broker.platform.clock, retryMs)
    retryMs = Math.min(2 * retryMs, RETRY_MAX_MS)
  }
}

async function ensureFirstState({
  store,
  platform,
  topics,
  groups,
  auth
}: ClusterContext): Promise<void> {
  await ensureKeys(store, bytes => platform.random.bytes(bytes))
  await Promise.all([
    topics.ensureSystemTopics(),
    groups.ensureBuiltIn(),
    auth.ensureInitialUsers()
  ])
}
