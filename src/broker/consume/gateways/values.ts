import { pause } from '../../../platform/index.ts'
import type { GatewayChange } from '../../../protocol/index.ts'
import { isOnDisk, type StoreTables } from '../../../store/index.ts'
import type { ConsumeContext } from '../context.ts'

/** Size of values above which the remaining ones are left for the next request, bytes. */
export const READ_BYTES_MAX = 1024 * 1024
const CHECKPOINT_POLL_MS = 5
/** Polls after which a request is rejected. Gateways retry indefinitely. */
const CHECKPOINT_POLLS_MAX = 400

/** Resolves to the values of the first keys: at least one, and all unless they are large. */
export async function readValues(
  tables: StoreTables,
  keys: readonly Pick<GatewayChange, 'space' | 'key'>[]
): Promise<(string | undefined)[]> {
  const found = await tables.diskValues.get(keys, READ_BYTES_MAX)
  return found.map((value, at) => {
    const { space, key } = keys[at]!
    return isOnDisk(space) ? value?.toString('utf8') : tables.values(space).get(key)
  })
}

/**
 * Waits while unwritten values take too much memory, so that only gateways are slowed down, and
 * not the whole log. Resolves to whether the changes may be proposed.
 */
export async function untilWritable(
  { store, platform }: Pick<ConsumeContext, 'platform' | 'store'>,
  changes: readonly GatewayChange[]
): Promise<boolean> {
  if (!changes.some(({ space }) => isOnDisk(space))) return true
  for (let polls = 0; store.tables.diskValues.isBehind; polls++) {
    if (polls === CHECKPOINT_POLLS_MAX) return false
    await pause(platform.clock, CHECKPOINT_POLL_MS)
  }
  return true
}
