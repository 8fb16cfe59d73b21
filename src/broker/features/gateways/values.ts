import { pause } from '../../../platform/index.ts'
import {
  type GatewayChange,
  HOME_SPACES,
  HOMES_SPACE,
  parseHomeRecord,
  type RemotingCommand,
  ResponseCode,
  response
} from '../../../protocol/index.ts'
import { isOnDisk, type StoreTables } from '../../../store/index.ts'
import type { ConsumeContext } from '../../consume/context.ts'
import { gatewayValues, READ_BYTES_MAX } from './quotas.ts'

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
    return isOnDisk(space) ? value?.toString('utf8') : gatewayValues(space).get(tables, key)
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

/**
 * Returns the rejection for values of a home that has left this group, or for a late copy of the
 * move `epoch`, which would overwrite newer values. Returns null if the request may proceed.
 */
export function homeRejection(
  tables: StoreTables,
  values: readonly Pick<GatewayChange, 'space'>[],
  epoch?: number
): RemotingCommand | null {
  for (const [topic, value] of gatewayValues(HOMES_SPACE).entries(tables)) {
    const home = parseHomeRecord(value)
    const isAllowed = epoch === undefined ? home.successor === '' : epoch > home.epoch
    if (isAllowed || !values.some(({ space }) => HOME_SPACES[topic]?.includes(space))) continue
    const remark = `the gateways' state has moved to ${home.successor || 'this group'}`
    return response(ResponseCode.NOT_LEADER_FOR_QUEUE, remark)
  }
  return null
}
