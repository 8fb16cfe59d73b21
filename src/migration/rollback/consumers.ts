/** The consumers that keep running through a rollback, and those that cannot. */
import type { MigrationContext } from '../../broker/index.ts'
import { forEachConcurrently, pushTo } from '../../platform/index.ts'
import { LockBatchRequestBody, type MessageQueue, RequestCode } from '../../protocol/index.ts'
import type { Master } from '../live/masters.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'
import { queueCount } from '../queueRanges.ts'
import { namesText } from '../verify/findings.ts'

/** Usual time that a repeated rollback needs until the switch. */
const CATCH_UP_SECONDS = 5

/** Connected consumers could not continue at RocketMQ. */
export class RunningConsumersError extends Error {
  override readonly name = 'RunningConsumersError'
}

/** Throws RunningConsumersError with the members that must stop, and for how long. */
export function assertConsumersContinue(
  { consumers, config }: MigrationContext,
  { settings }: Master,
  hasLowerOffsets: (topic: string) => boolean
): void {
  const hasPop = settings.has('defaultMessageRequestMode')
  const texts = consumers.groups().flatMap(({ name, members, consumeType, subscriptions }) => {
    const group = `${name} (${namesText([...members.values()].map(({ clientId }) => clientId))})`
    if (consumeType === 'CONSUME_POP' && !hasPop)
      return `${group} must be changed to pull, because this RocketMQ has no POP`
    const topics = [...subscriptions.keys()].filter(hasLowerOffsets)
    if (topics.length === 0) return []
    return `${group} would skip messages of ${namesText(topics)}, whose offsets are lower in RocketMQ`
  })
  if (texts.length === 0) return
  const seconds = Math.ceil(config.settings.shutdownGraceMs / 1000) + CATCH_UP_SECONDS
  throw new RunningConsumersError(
    `stop the consumers first: ${namesText(texts)}. The messages so far are copied, so the command then takes about ${seconds} s, after which they can start. Reset the offsets of broadcasting consumers before that`
  )
}

/** Resolves to the groups with a connected member of which RocketMQ has had no heartbeat. */
export async function unknownGroups(
  { consumers }: MigrationContext,
  master: RemoteBroker
): Promise<string[]> {
  const groups: string[] = []
  for (const { name, members } of consumers.groups()) {
    const known = new Set(await master.members(name))
    if ([...members.values()].some(({ clientId }) => !known.has(clientId))) groups.push(name)
  }
  return groups
}

/** Locks queues in RocketMQ for their owners, so that no other orderly consumer takes them. */
export async function returnLocks(
  { store, consumers, config }: MigrationContext,
  master: RemoteBroker
): Promise<void> {
  const { tables } = store
  const { brokerName } = config.settings
  const nowMs = store.raft.timeMs()
  const locking = consumers.groups().filter(({ name }) => tables.hasLocks(name, nowMs))
  await forEachConcurrently(locking, async ({ name: consumerGroup, subscriptions }) => {
    const byOwner = new Map<string, MessageQueue[]>()
    for (const topic of subscriptions.keys()) {
      const settings = tables.topics.get(topic)
      for (let queueId = 0; queueId < (settings ? queueCount(settings) : 0); queueId++) {
        const owner = tables.lockOwner(consumerGroup, { topic, queueId }, nowMs)
        if (owner !== null) pushTo(byOwner, owner, { topic, brokerName, queueId })
      }
    }
    for (const [clientId, mqSet] of byOwner) {
      const body = { consumerGroup, clientId, mqSet, onlyThisBroker: true }
      await master.request(RequestCode.LOCK_BATCH_MQ, {}, LockBatchRequestBody.encode(body))
    }
  })
}
