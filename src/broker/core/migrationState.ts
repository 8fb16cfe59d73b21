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

/** Returns whether a rollback to RocketMQ has ended the group's own service. */
export function isRollingBack({ tables }: Store): boolean {
  return MigrationValue.ADDRESSES.has(tables, MigrationValue.ROLLBACK)
}

/**
 * Members hold requests while RocketMQ gets the last data (`sending`), and while it takes the
 * leader's place in the routes (`switching`). Then they are `relaying` to it.
 */
export type RollbackStage = 'sending' | 'switching' | 'relaying'

/** Returns null while the group serves clients itself. */
export function rollbackStage({ tables }: Store): RollbackStage | null {
  const text = MigrationValue.ADDRESSES.get(tables, MigrationValue.ROLLBACK)
  if (text === undefined) return null
  const { stage, serves } = JSON.parse(text) as { stage: RollbackStage | 'done'; serves?: true }
  return stage === 'done' || serves ? 'relaying' : stage
}
