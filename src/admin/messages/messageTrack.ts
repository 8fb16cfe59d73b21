import {
  anyAddress,
  ClientError,
  isRejection,
  type ReceivedMessage,
  type TopicRoute
} from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { ResponseCode } from '../../protocol/index.ts'
import type { WithAdmin } from '../cli/reach.ts'
import { connectionOf } from '../groups/groupCommands.ts'
import { consumerGroupsOf } from '../topics/topicQueries.ts'

type TrackType =
  | 'CONSUMED'
  | 'CONSUMED_BUT_FILTERED'
  | 'PULL'
  | 'NOT_CONSUME_YET'
  | 'NOT_ONLINE'
  | 'UNKNOWN'
  | 'CONSUME_BROADCASTING'

/** State of a message for a consumer group (`MessageTrack`). */
export interface MessageTrack {
  readonly consumerGroup: string
  readonly trackType: TrackType
  /** Reason why the state is unknown; else null. */
  readonly exceptionDesc: string | null
}

/** Returns the state of a message for each consumer group of its topic. */
export async function messageTracks(
  context: WithAdmin,
  message: ReceivedMessage
): Promise<readonly MessageTrack[]> {
  const route = await context.admin.route(message.topic)
  const tracks: MessageTrack[] = []
  for (const consumerGroup of await consumerGroupsOf(context, route)) {
    try {
      const trackType = await trackOf(context, route, message, consumerGroup)
      tracks.push({ consumerGroup, trackType, exceptionDesc: null })
    } catch (error) {
      const trackType = isRejection(error, ResponseCode.CONSUMER_NOT_ONLINE)
        ? 'NOT_ONLINE'
        : 'UNKNOWN'
      tracks.push({ consumerGroup, trackType, exceptionDesc: trackReason(error) })
    }
  }
  return tracks
}

async function trackOf(
  context: WithAdmin,
  route: TopicRoute,
  message: ReceivedMessage,
  group: string
): Promise<TrackType> {
  const connection = await connectionOf(context, group, null)
  if (connection.consumeType === 'CONSUME_ACTIVELY') return 'PULL'
  if (connection.messageModel === 'BROADCASTING') return 'CONSUME_BROADCASTING'
  if (!(await isConsumed(context, route, message, group))) return 'NOT_CONSUME_YET'
  const tags = connection.subscriptionTable.get(message.topic)?.tagsSet ?? []
  const matches = tags.length === 0 || tags.some(tag => tag === message.tag)
  return matches ? 'CONSUMED' : 'CONSUMED_BUT_FILTERED'
}

/**
 * RocketMQ checks whether the store host is the master. Here any replica of the group qualifies,
 * because their logs are identical.
 */
async function isConsumed(
  context: WithAdmin,
  route: TopicRoute,
  message: ReceivedMessage,
  group: string
): Promise<boolean> {
  for (const broker of route.brokers) {
    const address = anyAddress(broker)
    const stored = [...broker.addresses.values()].includes(message.storeHost)
    if (address === null || (!stored && route.brokers.length > 1)) continue
    const { offsetTable } = await context.admin.offsets.consumeStats(address, group, message.topic)
    for (const [queue, offset] of offsetTable) {
      if (queue.topic !== message.topic || queue.queueId !== message.queue.queueId) continue
      if (offset.consumerOffset > message.queueOffset) return true
    }
  }
  return false
}

function trackReason(error: unknown): string {
  // Some servers end their remarks with a line about their documentation.
  const message = reasonOf(error).split('\n')[0]!
  if (error instanceof ClientError && error.responseCode !== null) {
    return `CODE:${error.responseCode} DESC:${message}`
  }
  return message
}
