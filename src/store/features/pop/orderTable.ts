import type { GroupsView } from '../../metadata/groups.ts'
import { moveOffset, type OffsetTables, offsetOf } from '../../metadata/offsets.ts'
import type { TopicsView } from '../../metadata/topics.ts'
import type { QuotaUsageView } from '../../state/quotaUsage.ts'
import { command, type Table } from '../../state/table.ts'
import {
  type LightAcks,
  type LightPopBatches,
  type OrderedPopBatch,
  POP_ORDER_RECORD,
  type PopOrder,
  type PopOrderAck,
  type PopOrderChange,
  PopOrderTable
} from './popOrders.ts'
import type { PopQueueRef } from './popTypes.ts'

export interface PopOrdersView {
  /** Memory of the ordered batches, by group. */
  readonly orderBytes: QuotaUsageView
  /** Returns the current batch of the group's ordered pops. */
  popOrder(queue: PopQueueRef): PopOrder | undefined
}

export interface Own {
  readonly orders: PopOrderTable
}

export interface Needs extends Own, OffsetTables, TopicsView, GroupsView {}

function take(tables: Needs, { take }: { take: OrderedPopBatch }): boolean {
  const exists = tables.light.has(take.topic) || tables.topics.has(take.topic)
  if (!exists || !tables.groups.has(take.group)) return false
  if (tables.notify('ordersTopic', take.topic)) return false
  if (!moveOffset(tables, take, take.expectedOffset, take.startOffset)) return false
  tables.orders.take(take)
  return true
}

function acknowledge(tables: Needs, { ack }: { ack: PopOrderAck }): boolean {
  const before = offsetOf(tables, ack)
  const next = tables.orders.acknowledge(ack)
  if (next < 0) return false
  if (next > before) moveOffset(tables, ack, before, next)
  return true
}

/** Returns whether every batch was applied. */
function applyLightPops(tables: Needs, { takes }: { takes: LightPopBatches }): boolean {
  const { group, popTime, invisibleMs, attemptId } = takes
  let all = true
  for (const [topic, expectedOffset, startOffset, count] of takes.queues) {
    const offsets: number[] = []
    while (offsets.length < count) offsets.push(startOffset + offsets.length)
    const one = {
      group,
      topic,
      queueId: 0,
      popTime,
      invisibleMs,
      attemptId,
      expectedOffset,
      startOffset,
      offsets
    }
    all = take(tables, { take: one }) && all
  }
  return all
}

function acknowledgeLight(tables: Needs, { acks }: { acks: LightAcks }): boolean {
  const { group } = acks
  let any = false
  for (const [topic, popTime, offsets] of acks.queues)
    any = acknowledge(tables, { ack: { group, topic, queueId: 0, popTime, offsets } }) || any
  return any
}

function change({ orders }: Needs, { change }: { change: PopOrderChange }): boolean {
  return orders.change(change)
}

export const popOrderTable = {
  feature: { name: 'POP' },
  create: (): Own => ({ orders: new PopOrderTable() }),
  view: ({ orders }): PopOrdersView => ({
    orderBytes: orders.records.bytes,
    popOrder: queue => orders.find(queue)
  }),
  commands: {
    popOrderTake: command({ number: 43, apply: take }),
    popOrderAck: command({ number: 44, apply: acknowledge }),
    popOrderChange: command({ number: 45, apply: change }),
    lightTakes: command({ number: 47, apply: applyLightPops }),
    lightAcks: command({ number: 48, apply: acknowledgeLight })
  },
  records: {
    [POP_ORDER_RECORD]: {
      load: ({ orders }, key, value) => orders.records.load(key, value),
      isCumulative: true
    }
  },
  save: ({ orders }, into) => orders.records.save(into),
  groupDeleted: ({ orders }, group) => orders.remove(group, undefined),
  offsetsDeleted: ({ orders }, group, topic) => orders.remove(group, topic),
  offsetReset: ({ orders }, queue) => orders.clear(queue)
} satisfies Table<Needs>
