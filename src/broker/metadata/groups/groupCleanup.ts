import { reasonOf } from '../../../platform/index.ts'
import type { Feature } from '../../core/feature.ts'
import { Yielder } from '../../core/largeResponses.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import type { MetadataContext } from '../context.ts'
import { GroupActivity } from './groupActivity.ts'

type Needs = Pick<MetadataContext, 'store' | 'platform' | 'logger' | 'consumers' | 'groups'>

const PERIOD_MS = 300_000
/** Interval at which unused groups make room for other tables, ms. */
const EVICTION_MS = 5_000

/** Tracks which groups are active, and removes the state that departed ones leave behind. */
export function groupCleanup(broker: Needs): Feature {
  const failed = (error: unknown): void =>
    broker.logger.debug('Failed to clean up after groups', { reason: reasonOf(error) })
  return {
    lead(term) {
      term.hold(new GroupActivity(broker, term))
      void broker.groups.memory.writeMarks(term)
      term.periodic(PERIOD_MS, () => cleanUp(term, broker).catch(failed))
      term.periodic(EVICTION_MS, () => broker.groups.evictWhileCrowded().catch(failed))
    }
  }
}

/** Removes expired locks, and expired offsets of removed groups. Rejects like `term.execute`. */
export async function cleanUp(term: LeaderTerm, broker: Needs): Promise<void> {
  const { tables, raft, queues } = broker.store
  const yielder = new Yielder(broker.platform.clock)
  for (const group of [...tables.lockBytes.owners()])
    if (!tables.hasLocks(group, raft.timeMs()))
      await term.execute({ type: 'lockQueues', group, clientId: '', queues: [] }, { group })
  for (const [pair, offsets] of tables.offsets) {
    await yielder.step(1)
    const topic = pair.slice(0, pair.indexOf('@'))
    const group = pair.slice(topic.length + 1)
    const isExpired = (): boolean =>
      !tables.groups.has(group) &&
      !broker.store.retention.isProtected(topic, group) &&
      broker.consumers.find(group) === undefined &&
      tables.topics.get(topic)?.mapping === undefined &&
      [...offsets].every(([queueId, offset]) => offset <= queues.minOffset(topic, queueId)) &&
      // A queue that is kept for the group begins at its very offset.
      !term.get(GroupActivity).needsOffsets(topic, group)
    if (!isExpired()) continue
    const { marks } = broker.groups.memory
    marks.add(pair)
    await marks.flush(term)
    if (isExpired()) await term.execute({ type: 'deleteOffsets', group, topic }, { group })
  }
}
