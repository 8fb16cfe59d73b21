/**
 * Applies the commands of pops that move consumer offsets. Each returns false without an effect.
 */
import { isOrderedByKey } from '../../protocol/index.ts'
import type { KeyedChange, KeyedTable } from '../keyed/keyed.ts'
import type { LightTable } from '../light/lightTable.ts'
import type { LockTable } from '../locks/locks.ts'
import type { PopTable } from '../pop/pop.ts'
import {
  orderFreeMs,
  type PopOrderAck,
  type PopOrderTable,
  type PopOrderTake
} from '../pop/popOrders.ts'
import type { PopQueueRef, PopTake } from '../pop/popTypes.ts'
import type { GroupSettings, TopicSettings } from './commands.ts'

/** The parts of `Tables` that these commands use. */
interface PopTables {
  readonly topics: ReadonlyMap<string, TopicSettings>
  readonly groups: ReadonlyMap<string, GroupSettings>
  readonly pops: PopTable
  readonly orders: PopOrderTable
  readonly keyed: KeyedTable
  readonly light: LightTable
  readonly locks: LockTable
  consumerOffset(group: string, topic: string, queueId: number): number
  putOffset(queue: PopQueueRef, offset: number): void
}

export function popTake(tables: PopTables, take: PopTake): boolean {
  // The topic or group was deleted meanwhile, and its messages in flight with it.
  if (!tables.topics.has(take.topic) || !tables.groups.has(take.group)) return false
  // The topic got its attribute while the pop was under way.
  if (take.gateway !== undefined && isOrderedByKey(tables.topics.get(take.topic)?.attributes))
    return false
  moveOffset(tables, take, take.expectedOffset, take.nextOffset)
  if (take.offsets.length > 0) tables.pops.add(take)
  return true
}

export function popOrderTake(tables: PopTables, take: PopOrderTake): boolean {
  const isThere = tables.light.has(take.topic) || tables.topics.has(take.topic)
  if (!isThere || !tables.groups.has(take.group)) return false
  if (isOrderedByKey(tables.topics.get(take.topic)?.attributes)) return false
  if (!moveOffset(tables, take, take.expectedOffset, take.startOffset)) return false
  tables.orders.take(take)
  return true
}

export function popOrderAck(tables: PopTables, ack: PopOrderAck): boolean {
  const before = tables.consumerOffset(ack.group, ack.topic, ack.queueId)
  const next = tables.orders.acknowledge(ack)
  if (next < 0) return false
  if (next > before) moveOffset(tables, ack, before, next)
  return true
}

export function keyedChange(tables: PopTables, change: KeyedChange, timeMs: number): boolean {
  const { topic, group } = change
  if (!isOrderedByKey(tables.topics.get(topic)?.attributes) || !tables.groups.has(group))
    return false
  for (const [queueId, offset] of change.expected) {
    const isBlocked =
      orderFreeMs(tables.orders.find({ group, topic, queueId })) > timeMs ||
      tables.locks.owner(group, { topic, queueId }, timeMs) !== null
    if (isBlocked || tables.consumerOffset(group, topic, queueId) !== offset) return false
  }
  if (!tables.keyed.change(change, timeMs)) return false
  for (const [queueId] of change.expected) tables.orders.forget({ group, topic, queueId })
  for (const [queueId, offset] of change.offsets)
    tables.putOffset({ group, topic, queueId }, offset)
  return true
}

/** Returns false if the offset was set meanwhile: that value stays. */
function moveOffset(
  tables: PopTables,
  queue: PopQueueRef,
  expected: number,
  next: number
): boolean {
  const { group, topic, queueId } = queue
  if (tables.consumerOffset(group, topic, queueId) !== expected) return false
  if (next === expected) return true
  if (tables.light.has(topic)) return tables.light.putOffset(group, topic, next)
  tables.keyed.forget(topic, group)
  tables.putOffset(queue, next)
  return true
}
