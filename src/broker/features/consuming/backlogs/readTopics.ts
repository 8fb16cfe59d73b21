/**
 * The topics that have had a reader without offsets, such as a gateway or a broadcasting consumer.
 * Their messages count as consumed, so a full disk deletes them before those that nobody has read.
 */
import { GATEWAY_GROUP, isOfTool } from '../../../../protocol/index.ts'
import { CLUSTER, FLAG_VALUES, ValueMap } from '../../../../store/index.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import type { MetadataContext } from '../../../metadata/context.ts'

type Needs = Pick<MetadataContext, 'store' | 'stats'>

const READ_TOPICS = new ValueMap('readTopics', FLAG_VALUES)

/** See `Activity.readTopics`. */
export function readTopicsOf({ store: { tables }, stats }: Needs): Set<string> {
  const topics = new Set(READ_TOPICS.keys(tables))
  for (const [topic, group] of stats.readers()) {
    // An operator who inspects a few messages has not consumed the topic.
    if (isOfTool(group) && group !== GATEWAY_GROUP) continue
    if (tables.topics.has(topic) && !tables.offsets.has(`${topic}@${group}`)) topics.add(topic)
  }
  return topics
}

/** Records them for the next leader, and removes deleted ones. Rejects like `term.execute`. */
export async function saveReadTopics(broker: Needs, term: LeaderTerm): Promise<void> {
  const { tables } = broker.store
  for (const topic of readTopicsOf(broker)) {
    const exists = tables.topics.has(topic)
    if (exists !== READ_TOPICS.has(tables, topic))
      await term.execute(READ_TOPICS.put(topic, exists || null), CLUSTER)
  }
}
