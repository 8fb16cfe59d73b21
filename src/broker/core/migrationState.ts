import { NUMBER_VALUES, type Store, TEXT_VALUES, ValueMap } from '../../store/index.ts'

const NAMESPACE = 'source'

/** Replicated values that record whether a migration has begun and ended. */
export const MigrationValue = {
  NAMESPACE,
  NUMBERS: new ValueMap(NAMESPACE, NUMBER_VALUES),
  POSITION: 'position',
  ADDRESSES: new ValueMap(NAMESPACE, TEXT_VALUES),
  TAKEN: 'taken',
  ROLLBACK: 'rollback'
} as const

/**
 * Returns whether the group is still the slave of a RocketMQ master. `isConfigured` is whether its
 * configuration names one. If that setting is lost, a group that has begun to copy must not serve
 * its partial data.
 */
export function isCopying({ tables }: Store, isConfigured: boolean): boolean {
  const { NUMBERS, POSITION, ADDRESSES, TAKEN } = MigrationValue
  return !ADDRESSES.has(tables, TAKEN) && (isConfigured || NUMBERS.has(tables, POSITION))
}

export const ROLLED_BACK = 'this group is rolled back to RocketMQ and serves no clients'

/** Returns whether a rollback to RocketMQ has begun. The group then serves no clients. */
export function isRollingBack({ tables }: Store): boolean {
  return MigrationValue.ADDRESSES.has(tables, MigrationValue.ROLLBACK)
}
