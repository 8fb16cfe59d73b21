import {
  compareText,
  decodeGroupState,
  encodeGroupState,
  type GroupRecord
} from '../../../protocol/index.ts'
import { FLAG_VALUES, type Store, ValueMap } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'

/** The records of broker groups in this group's log, by broker name. */
export const STORED_GROUPS = new ValueMap<GroupRecord>('brokerGroups', {
  encode: record => JSON.stringify({ ...record, state: encodeGroupState(record.state) }),
  decode(text) {
    const record = JSON.parse(text) as GroupRecord
    return { ...record, state: decodeGroupState(record.state) ?? record.state }
  }
})

/** Has the key '' while the group is new, and has not compared itself with its cluster yet. */
export const JOINING = new ValueMap('metadataJoining', FLAG_VALUES)

export function isJoining({ tables }: Pick<Store, 'tables'>): boolean {
  return JOINING.has(tables, '')
}

/** Returns the records of this broker's cluster; none before its own group has joined. */
export function recordedGroups({
  store: { tables },
  config: { settings }
}: Pick<CoreContext, 'store' | 'config'>): Map<string, GroupRecord> {
  const all = STORED_GROUPS.has(tables, settings.brokerName) ? STORED_GROUPS.entries(tables) : []
  return new Map([...all].filter(([, { cluster }]) => cluster === settings.clusterName))
}

/** Returns the record of this broker's group. */
export function ownRecord({ store, config }: Pick<CoreContext, 'store' | 'config'>): GroupRecord {
  const { brokerName, clusterName: cluster } = config.settings
  return STORED_GROUPS.get(store.tables, brokerName) ?? { version: 0, state: 'active', cluster }
}

/** Returns the names of the cluster's other groups, sorted. */
export function otherGroups(broker: Pick<CoreContext, 'store' | 'config'>): string[] {
  const { brokerName } = broker.config.settings
  return [...recordedGroups(broker)]
    .flatMap(([name, { state }]) => (state === 'removed' || name === brokerName ? [] : name))
    .sort(compareText)
}

/** Returns how an operator ends the wait for missing groups. */
export function removalAdvice(names: readonly string[]): string {
  const commands = names.map(name => `mqadmin removeBrokerGroup -b ${name} --force`)
  return `start ${names.join(' or ')}. To give up the messages there instead, run ${commands.join(' and ')}`
}
