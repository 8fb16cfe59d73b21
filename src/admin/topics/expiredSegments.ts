import { type MessageQueue, queueKey } from '../../client/index.ts'
import type { Segment } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { callLeader } from '../cluster/leaders.ts'
import { type Configs, leadingSegments } from './staticTopics.ts'
import type { TopicChange } from './topicChanges.ts'

/**
 * Removes the segments of moved queues whose messages have expired, so that their broker groups are
 * no longer needed. With `force`, also removes segments on groups that no name server knows.
 * The segments of the group `drained` count as expired.
 */
export async function* dropExpired(
  context: CommandContext,
  topic: string,
  configs: Configs,
  force: boolean,
  drained?: string
): AsyncGenerator<TopicChange> {
  const moved = [...leadingSegments(configs)].filter(([, segments]) => segments.length > 1)
  const older = new Set(moved.flatMap(([, segments]) => segments.slice(0, -1).map(s => s.bname)))
  const nonEmptyQueues = new Set<string>()
  const { brokers } = await context.admin.nameServers.clusters()
  for (const brokerName of older) {
    if (brokerName === drained || (!brokers.has(brokerName) && force)) continue
    if (!brokers.has(brokerName))
      throw new CommandError(
        `no name server knows ${brokerName}, which may have messages of ${topic}: start it, or discard them with -fr true`
      )
    const stats = await callLeader(context, brokerName, address =>
      context.admin.topics.stats(address, topic)
    )
    for (const [queue, { minOffset, maxOffset }] of stats.offsetTable)
      if (minOffset < maxOffset) nonEmptyQueues.add(queueKey(queue))
  }
  for (const [queueId, segments] of moved) {
    const last = segments.at(-1)!
    const kept = segments.filter(
      segment => segment === last || nonEmptyQueues.has(queueKey(queueOf(topic, segment)))
    )
    if (kept.length === segments.length) continue
    // An offset in a later segment would skip the first one that stays.
    for (const segment of segments.slice(0, segments.indexOf(kept[0]!)))
      await migrateGroupOffsets(context, topic, segment, kept[0]!)
    configs.get(last.bname)!.mappingDetail.hostedQueues.set(queueId, kept)
    yield { type: 'segmentsRemoved', topic, queueId, count: segments.length - kept.length }
  }
}

function queueOf(topic: string, { bname, queueId }: Segment): MessageQueue {
  return { topic, brokerName: bname, queueId }
}

/**
 * Sets an offset at the start of the next segment for groups that only had one in an expired
 * segment. Otherwise they would count as new groups and might start at the end.
 */
async function migrateGroupOffsets(
  context: CommandContext,
  topic: string,
  expired: Segment,
  next: Segment
): Promise<void> {
  const { admin } = context
  const { brokers } = await admin.nameServers.clusters()
  if (!brokers.has(expired.bname)) return
  const groups = await callLeader(context, expired.bname, address =>
    admin.topics.consumerGroups(address, topic)
  )
  const key = queueKey(queueOf(topic, next))
  await callLeader(context, next.bname, async address => {
    for (const group of groups) {
      const { offsetTable } = await admin.offsets.consumeStats(address, group, topic)
      const row = offsetTable.find(([queue]) => queueKey(queue) === key)?.[1]
      if ((row?.consumerOffset ?? 0) === 0)
        await admin.offsets.set(address, group, queueOf(topic, next), 0)
    }
  })
}
