import { type RecordCounts, SystemTopic } from '../../protocol/index.ts'
import { SourceError } from './sourceLog.ts'

/** RocketMQ 5.4 and later use these with `transWriteOriginTransHalfEnable=false`. */
export const ROCKSDB_HALF = 'RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC'
export const ROCKSDB_OP_HALF = 'RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC'
export const NO_RECORDS: RecordCounts = { queues: 0, timers: 0, transactions: 0, pops: 0 }

const REVIVE_PREFIX = 'rmq_sys_REVIVE_LOG_'
/** Matches RocketMQ's own topics, except those of traces, which are ordinary messages. */
const RESERVED = /^(RMQ_SYS_|rmq_sys_)(?!TRACE_)/
const KINDS = new Map<string, keyof RecordCounts>([
  [SystemTopic.TIMER, 'timers'],
  [SystemTopic.TRANS_HALF, 'transactions'],
  [SystemTopic.TRANS_OP_HALF, 'transactions'],
  [ROCKSDB_HALF, 'transactions'],
  [ROCKSDB_OP_HALF, 'transactions']
])

/** Returns the state that RocketMQ keeps in a topic; null if it keeps none there. */
export function stateIn(topic: string): keyof RecordCounts | null {
  return KINDS.get(topic) ?? (topic.startsWith(REVIVE_PREFIX) ? 'pops' : null)
}

/** Returns what a record belongs to. Throws SourceError if it is of an unknown system topic. */
export function recordKind(topic: string): keyof RecordCounts {
  const kind = stateIn(topic)
  if (kind !== null || !RESERVED.test(topic)) return kind ?? 'queues'
  throw new SourceError(
    `RocketMQ's log has a record of the unknown system topic ${topic}, which may hold messages that are still to be delivered: turn off what writes it and wait until its records have expired, or drain the old brokers instead`
  )
}
