import { pause } from '../../../platform/index.ts'
import type { ConsumeContext } from '../context.ts'

/** Interval at which the end of the log is looked for, ms. Disks take as long for an entry. */
const LOOK_MS = 1

/**
 * Resolves when the state has everything that this leader's log had at the call. The end of it may
 * come from a gateway that has died, and the caller is the one that continues its work. Rejects
 * with NotLeaderError.
 */
export async function untilLogApplied({
  store,
  platform
}: Pick<ConsumeContext, 'platform' | 'store'>): Promise<void> {
  const { lastIndex } = store.raft.status()
  while ((await store.raft.readIndex()) < lastIndex) await pause(platform.clock, LOOK_MS)
}
