/** Marks that hide single messages, by their log positions. The messages stay in their queues. */

import { DLQ_PREFIX, resolverOf } from '../../protocol/index.ts'
import type { Table } from '../state/table.ts'
import type { HiddenReason, HidingRule, Subject } from '../state/visibility.ts'
import type { ValuesView } from './table.ts'
import { jsonValues, numberLists, TEXT_VALUES, type ValueCodec, ValueMap } from './valueMap.ts'

/** Prefixes of the names of the maps. */
export const CANCELLED = 'withdrawn:'
export const COMPLETED = 'completed:'

/**
 * Returns a topic's cancelled messages. One in a delay level belongs to its target topic, and only
 * its mark is not empty.
 */
export const cancelledOf = mapsOf(CANCELLED, numberLists<[level: number, offset: number] | []>())

/**
 * Returns the messages that a group has completed but not acknowledged yet. A mark has the topic
 * whose delivery mode applies, and where the group reads the message.
 */
export const completedOf = mapsOf(
  COMPLETED,
  jsonValues<readonly [topic: string, queueTopic: string, queueId: number, offset: number]>()
)

export const cancelledTable = {
  hides: (tables, topic) => ruleOf(tables, 'cancelled', CANCELLED, topic)
} satisfies Table<ValuesView>

export const completedTable = {
  hides(tables, topic, group): HidingRule | undefined {
    const rule = ruleOf(tables, 'completed', COMPLETED, group)
    if (!topic.startsWith(DLQ_PREFIX) || !group || group === resolverOf(topic)) return rule
    // 0.6.0 relocated dead letters. Such a copy is not new to the groups that had consumed it.
    const test = ({ consumedBy }: Subject): boolean => consumedBy?.includes(group) === true
    return { ...rule, reason: 'completed', test }
  }
} satisfies Table<ValuesView>

function mapsOf<Mark>(prefix: string, codec: ValueCodec<Mark>) {
  return (owner: string) => new ValueMap(prefix + owner, codec)
}

/** Checks the usage first: the name of a map would have to be built and hashed for each read. */
function ruleOf(tables: ValuesView, reason: HiddenReason, prefix: string, owner: string) {
  if (tables.valueUsage(prefix).of(owner) === 0) return undefined
  return { reason, marks: new ValueMap(prefix + owner, TEXT_VALUES).encoded(tables) }
}
