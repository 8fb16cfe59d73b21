import {
  decodeStoredMessage,
  LanguageCode,
  MessageProperty,
  type RemotingCommand,
  RequestCode,
  ResetOffsetBody,
  ResetOffsetBodyForC,
  ResponseCode,
  requestOf,
  response,
  retryTopic,
  type StoredMessage,
  Version,
  versionName
} from '../../../protocol/index.ts'
import { readsByPop } from '../../metadata/assignment/index.ts'
import type { ClientInfo } from '../../metadata/clients/index.ts'
import { isOwnClient, queryPrefetched } from '../../metadata/clients/prefetched.ts'
import type { ConsumeContext } from '../context.ts'
import type { BlockingFailure, Reset } from '../delivery/mode.ts'
import { QueueProgress, queuePositionOf } from '../delivery/queueProgress.ts'

/** Groups that pull. Their connected members keep the offsets, and commit them to the broker. */
export class PullMode extends QueueProgress {
  readonly blockingRetries = this

  serves(topic: string, group: string): boolean {
    return this.#members(group).length > 0 && !readsByPop(this.broker, topic, group)
  }

  override async reset(reset: Reset): Promise<RemotingCommand | null> {
    const { topic, group, timestamp } = reset
    const members = this.#members(group)
    if (reset.isAtBroker || (members.length === 0 && !reset.toolSetsOffsets))
      return await super.reset(reset)
    if (members.length === 0)
      return response(
        ResponseCode.CONSUMER_NOT_ONLINE,
        `Consumer not online, so can not reset offset, Group: ${group} Topic: ${topic.topicName} Timestamp: ${timestamp}`
      )
    const old = members.find(member => member.version < Version.V3_0_7_SNAPSHOT)
    if (old !== undefined)
      return response(
        ResponseCode.SYSTEM_ERROR,
        `the client does not support this feature. version=${versionName(old.version)}`
      )
    notifyMembers(reset, members, this.broker)
    // A member may die before it commits, and a queue may have no owner at the moment. For
    // RocketMQ's clients, the offsets change only when they commit, as with RocketMQ.
    const isBroadcasting = this.broker.consumers.find(group)?.messageModel === 'BROADCASTING'
    const stores = !isBroadcasting && reset.isStored !== true && members.every(isOwnClient)
    return stores ? await super.reset(reset) : null
  }

  /** Only orderly consumers retry in place, and only they know of it. */
  async failed(topic: string, group: string): Promise<BlockingFailure[]> {
    const failed = await this.#failedIn(topic, group)
    // Resent dead letters of all the group's topics share its retry topic.
    for (const resent of await this.#failedIn(retryTopic(group), group)) {
      const bytes = await this.broker.store.lookups.messageAtOrThrow(resent.position)
      const properties = bytes === null ? null : decodeStoredMessage(bytes).properties
      if (properties?.get(MessageProperty.RETRY_TOPIC) === topic) failed.push(resent)
    }
    return failed
  }

  async #failedIn(topic: string, group: string): Promise<BlockingFailure[]> {
    if (!this.#isOrderly(topic, group)) return []
    const { lookups, storeClock } = this.broker.store
    const known = await queryPrefetched(this.broker, { group, topic })
    const failed: BlockingFailure[] = []
    for (const { queueId, offset, dueInMs, failures, reason } of known?.retries ?? []) {
      const dueMs = Math.round(storeClock.wallMs() + dueInMs)
      const unit = await lookups.unit(topic, queueId, offset)
      if (unit !== null) failed.push({ position: unit.physicalOffset, dueMs, failures, reason })
    }
    return failed
  }

  async retryNow(_topic: string, group: string, message: StoredMessage): Promise<boolean> {
    if (!this.#isOrderly(message.topic, group)) return false
    const at = queuePositionOf(message, group)
    const known = await queryPrefetched(this.broker, { ...at, messages: [at], retryNow: true })
    return (known?.retries ?? []).some(
      ({ queueId, offset }) => queueId === at.queueId && offset === at.offset
    )
  }

  #isOrderly(topic: string, group: string): boolean {
    const { tables, queues, raft } = this.broker.store
    return queues
      .queueIds(topic)
      .some(queueId => tables.lockOwner(group, { topic, queueId }, raft.timeMs()) !== null)
  }

  #members(group: string): ClientInfo[] {
    return [...(this.broker.consumers.find(group)?.members.values() ?? [])]
  }
}

/** RESET_CONSUMER_CLIENT_OFFSET (220): instructs members to stop, and to commit the new offsets. */
export function notifyMembers(
  reset: Pick<Reset, 'topic' | 'group' | 'timestamp' | 'force' | 'offsets'>,
  members: readonly ClientInfo[],
  broker: Pick<ConsumeContext, 'offsets'>
): void {
  const table = reset.offsets
  for (const [{ topic, queueId }, offset] of table)
    broker.offsets.order.expectReset(`${topic}@${reset.group}@${queueId}`, offset)
  const fields = {
    topic: reset.topic.topicName,
    group: reset.group,
    timestamp: reset.timestamp,
    isForce: reset.force
  }
  const body = ResetOffsetBody.encode({ offsetTable: table })
  const bodyForC = ResetOffsetBodyForC.encode({
    offsetTable: table.map(([queue, offset]) => ({ ...queue, offset }))
  })
  for (const member of members)
    member.connection.oneway(
      requestOf(
        RequestCode.RESET_CONSUMER_CLIENT_OFFSET,
        fields,
        member.language === LanguageCode.CPP ? bodyForC : body
      )
    )
}
