import { isSystemGroup, type OwnOffsetsReader } from '../../../protocol/index.ts'
import { sparkQueriesAt } from '../../../store/index.ts'
import type { MetadataContext } from '../../metadata/context.ts'
import { SPARK_PREFIX } from '../../metadata/offsets/index.ts'

/** Lists the connected groups and the recorded Spark queries that a fork affects (R-F10). */
export function ownOffsetsReaders({
  consumers,
  store
}: Pick<MetadataContext, 'consumers' | 'store'>): OwnOffsetsReader[] {
  const groups = consumers
    .groups()
    .flatMap(({ name: group, messageModel, consumeType, members }) => {
      const isBroadcasting = messageModel === 'BROADCASTING'
      if (isSystemGroup(group) || group.startsWith(SPARK_PREFIX)) return []
      if (!isBroadcasting && consumeType !== 'CONSUME_ACTIVELY') return []
      return [{ group, kind: isBroadcasting ? 'broadcasting' : 'pull', clients: members.size }]
    })
  const queries = sparkQueriesAt(store.tables, store.tables.stored.storeMs)
  return [
    ...groups,
    ...queries.map(({ topic, id }) => ({
      group: `query ${id} of ${topic}`,
      kind: 'Spark',
      clients: 1
    }))
  ]
}
