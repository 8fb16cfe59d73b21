import type { RemotingCommand } from '../../protocol/index.ts'
import type { Connection } from '../../remoting/index.ts'
import { NUMBER_VALUES, type Store, TEXT_VALUES, ValueMap } from '../../store/index.ts'
import type { Caller, Handler } from '../core/handler.ts'
import type { ClusterContext } from './context.ts'
import type { CopiedMaster } from './copiedMaster.ts'

/** Serves the clients while this group copies a RocketMQ master. `src/migration` implements it. */
export interface Migration extends CopiedMaster {
  /** Forwards a client's request to the master. */
  forward(handler: Handler, request: RemotingCommand, caller: Caller): null
  /** Called when a client's connection is closed. */
  closed(client: Connection): void
  /** Called when this node begins to lead, and again when the group has replaced the master. */
  lead(): void
  /** Called when this node loses leadership. */
  stop(): void
  /** Called when the group has replaced the master, and when the broker stops. */
  close(): void
}

/** Holds a request until this group accepts writes. */
export type Submit = (handler: Handler, request: RemotingCommand, caller: Caller) => void

export type OpenMigration = (broker: ClusterContext, submit: Submit) => Migration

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
 * Returns whether the group is still the slave of a RocketMQ master. `isNamed` is whether its
 * configuration names one. If that setting is lost, a group that has begun to copy must not serve
 * its partial data.
 */
export function isCopying({ tables }: Store, isConfigured: boolean): boolean {
  const { NUMBERS, POSITION, ADDRESSES, TAKEN } = MigrationValue
  return !ADDRESSES.has(tables, TAKEN) && (isConfigured || NUMBERS.has(tables, POSITION))
}

/** Returns whether a rollback to RocketMQ has begun. The group then serves no clients. */
export function isRollingBack({ tables }: Store): boolean {
  return MigrationValue.ADDRESSES.has(tables, MigrationValue.ROLLBACK)
}
