import { type Bean, type BeanOf, bean } from '../json/bean.ts'
import { boolean, double, integer, list, mapOf, type Of, optional, text } from '../json/schema.ts'

/** Runtime table (28), KV namespaces (219). */
export const KVTable = bean('KVTable', { table: mapOf(text()) })
export type KVTable = Of<typeof KVTable>

/** KV namespace from which brokers and clients learn which topics are ordered, and their queues. */
export const ORDER_TOPIC_CONFIG = 'ORDER_TOPIC_CONFIG'
/** KV namespace with each gateway type's home group, by topic. */
export const GATEWAY_HOMES = 'LEDGERMQ_GATEWAYS'
/** KV namespace at the witness of two sites. Keys are ids of logs that were taken over. */
export const WITNESS_NAMESPACE = 'LEDGERMQ_TAKEN_OVER'

const brokerStatsItemFields = {
  sum: integer(),
  /** Events per second. */
  tps: double(),
  /** Average value per event. */
  avgpt: double()
}
/** Statistics of one period. */
export interface BrokerStatsItem extends BeanOf<typeof brokerStatsItemFields> {}
/** @internal */
export const BrokerStatsItem: Bean<BrokerStatsItem> = bean('BrokerStatsItem', brokerStatsItemFields)

const brokerStatsDataFields = {
  statsMinute: BrokerStatsItem,
  statsHour: BrokerStatsItem,
  statsDay: BrokerStatsItem
}
/** A statistic over the last minute, hour and day. */
export interface BrokerStatsData extends BeanOf<typeof brokerStatsDataFields> {}
/** Response to VIEW_BROKER_STATS_DATA (315). @internal */
export const BrokerStatsData: Bean<BrokerStatsData> = bean('BrokerStatsData', brokerStatsDataFields)

const haConnectionRuntimeInfoFields = {
  /** `host:port`. */
  addr: text(),
  /** End of its log; -1 if unknown. */
  slaveAckOffset: integer(),
  /** Replication lag, bytes. */
  diff: integer(),
  inSync: boolean(),
  /** Offset up to which the log was sent to it; -1 if unknown. */
  transferFromWhere: integer(),
  /** Bytes sent in the last second. */
  transferredByteInSecond: integer()
}
/** A slave as its master sees it; for LedgerMQ a follower. Offsets are bytes of the log. */
export interface HAConnectionRuntimeInfo extends BeanOf<typeof haConnectionRuntimeInfoFields> {}
/** @internal */
export const HAConnectionRuntimeInfo: Bean<HAConnectionRuntimeInfo> = bean(
  'HAConnectionRuntimeInfo',
  haConnectionRuntimeInfoFields
)

const haClientRuntimeInfoFields = {
  /** Address of its master; undefined while it knows none. */
  masterAddr: optional(text()),
  /** End of its log, bytes. */
  maxOffset: integer(),
  /** Bytes received in the last second. */
  transferredByteInSecond: integer(),
  /** Time of the last data from its master, ms since 1970; 0 if not connected. */
  lastReadTimestamp: integer(),
  /** Time of its last report to its master, ms since 1970; 0 if not connected. */
  lastWriteTimestamp: integer(),
  /** Flushed offset of a RocketMQ master; 0 if unknown. */
  masterFlushOffset: integer(),
  /** Always false with today's brokers. */
  activated: boolean()
}
/** A slave's view of its own replication. */
export interface HAClientRuntimeInfo extends BeanOf<typeof haClientRuntimeInfoFields> {}
/** @internal */
export const HAClientRuntimeInfo: Bean<HAClientRuntimeInfo> = bean(
  'HAClientRuntimeInfo',
  haClientRuntimeInfoFields
)

const haRuntimeInfoFields = {
  /** Whether the broker is a master. A slave fills only `haClientRuntimeInfo`. */
  master: boolean(),
  /** End of its log, bytes. */
  masterCommitLogMaxOffset: integer(),
  inSyncSlaveNums: integer(),
  /** Connected slaves. */
  haConnectionInfo: list(HAConnectionRuntimeInfo),
  haClientRuntimeInfo: HAClientRuntimeInfo
}
/** Replication from a master to its slaves. */
export interface HARuntimeInfo extends BeanOf<typeof haRuntimeInfoFields> {}
/** Response to GET_BROKER_HA_STATUS (907). @internal */
export const HARuntimeInfo: Bean<HARuntimeInfo> = bean('HARuntimeInfo', haRuntimeInfoFields)

const epochEntryFields = {
  epoch: integer(),
  startOffset: integer(),
  /** The largest `long` for the last epoch, which has no end yet. */
  endOffset: integer(2 ** 63)
}
/** An epoch of a master, which is a Raft term in LedgerMQ. Offsets are bytes of the log. */
export interface EpochEntry extends BeanOf<typeof epochEntryFields> {}
/** @internal */
export const EpochEntry: Bean<EpochEntry> = bean('EpochEntry', epochEntryFields)

const epochEntryCacheFields = {
  clusterName: text(),
  brokerName: text(),
  brokerId: integer(),
  epochList: list(EpochEntry),
  /** End of the log, bytes. */
  maxOffset: integer()
}
/** Start of each master's epoch in one broker's log. */
export interface EpochEntryCache extends BeanOf<typeof epochEntryCacheFields> {}
/** Response to GET_BROKER_EPOCH_CACHE (1007): where each term began in the log. @internal */
export const EpochEntryCache: Bean<EpochEntryCache> = bean('EpochEntryCache', epochEntryCacheFields)
