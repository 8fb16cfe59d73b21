import {
  isReadOnly,
  RequestCode,
  ResponseCode,
  requestOf,
  TopicReaders
} from '../../../../protocol/index.ts'
import { isStatic } from '../../../../store/index.ts'
import type { AdminContext } from '../../../admin/context.ts'
import { STORED_GROUPS } from '../../../cluster/registration/storedGroups.ts'
import type { Feature } from '../../../core/feature.ts'
import type { LeaderTerm } from '../../../core/leaderTerm.ts'
import { ADDED_TOPICS } from '../../../metadata/groups/index.ts'
import { otherPlacements } from '../../cluster/clusterMetadata/storedPlacements.ts'
import { adoptReaders, isAwaited } from './readers.ts'

const RETRY_MS = 2_000
/** Interval at which the groups of earlier segments are queried again, for new ones, ms. */
const SEGMENTS_MS = 600_000

/**
 * Adopts the consumer groups that a new topic has at the other broker groups, so that they start at
 * the beginning of its queues here. Until all have responded, every consumer group starts there.
 */
export function addedTopics(broker: AdminContext): Feature {
  return {
    lead(term) {
      term.periodic(RETRY_MS, () => adoptAll(broker, term).catch(() => {}))
      const done = new Set<string>()
      term.periodic(RETRY_MS, () => adoptOfEarlierSegments(broker, done))
      term.every(SEGMENTS_MS, () => done.clear())
    }
  }
}

async function adoptAll(broker: AdminContext, term: LeaderTerm): Promise<void> {
  const { tables } = broker.store
  if (broker.clusterMetadata.isJoining) return
  const failed = new Set<string>()
  for (const topic of [...ADDED_TOPICS.keys(tables)]) {
    // A drain hands its consumer groups over by itself.
    const hosts = [...otherPlacements(broker, topic).keys()].filter(
      name => !isReadOnly(STORED_GROUPS.get(tables, name)?.state)
    )
    for (const name of hosts) {
      if (hosts.some(each => failed.has(each))) break
      await adoptFrom(broker, name, topic).catch(() => failed.add(name))
    }
    if (!hosts.some(each => failed.has(each)))
      await term.execute(ADDED_TOPICS.put(topic, null), { topic })
  }
}

/**
 * A queue of a static topic may have moved here while a group still reads its earlier segments.
 * That group has no offset here yet, but retention must keep this segment for it. `done` has
 * the queries that have succeeded.
 */
async function adoptOfEarlierSegments(broker: AdminContext, done: Set<string>): Promise<void> {
  const { tables } = broker.store
  const own = broker.config.settings.brokerName
  const failed = new Set<string>()
  for (const { topicName, mapping } of [...tables.topics.values()].filter(isStatic)) {
    const earlier = Object.values(mapping.queues).flatMap(segments => {
      const names = segments.map(({ bname }) => bname)
      return names.slice(0, Math.max(0, names.lastIndexOf(own)))
    })
    for (const name of new Set(earlier)) {
      const key = `${topicName} ${mapping.epoch} ${name}`
      if (name === own || done.has(key) || failed.has(name)) continue
      if (isReadOnly(STORED_GROUPS.get(tables, name)?.state)) continue
      await adoptFrom(broker, name, topicName).then(
        () => done.add(key),
        () => failed.add(name)
      )
    }
  }
}

async function adoptFrom(broker: AdminContext, brokerName: string, topic: string): Promise<void> {
  const groups = new Map<string, string[]>([[topic, []]])
  const command = requestOf(RequestCode.EXCHANGE_TOPIC_READERS, {}, { groups })
  const { code, body } = (await broker.otherGroups.invoke(brokerName, command, { signs: true }))!
  // Waiting for an upgrade or for credentials would make new groups replay the topic for good.
  if (code === ResponseCode.NO_PERMISSION || code === ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
    return
  if (code !== ResponseCode.SUCCESS) throw new Error(`${brokerName} responds with code ${code}`)
  const readers = TopicReaders.decode(body).groups.get(topic) ?? []
  await adoptReaders(broker, [[topic, readers.filter(group => isAwaited(broker, topic, group))]])
}
