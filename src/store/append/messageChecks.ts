/**
 * Checks whether a message can be stored at all. The broker chooses codes and remarks for clients.
 */
import { IPV4_HOST_BYTES, IPV6_HOST_BYTES, PROPERTIES_BYTES_MAX } from '../../protocol/index.ts'
import type { MessageInput } from '../messageInput.ts'
import { type AppendRejection, QUEUE_ID_MAX } from './append.ts'

/**
 * Limit of a directory name. Clients' topics are shorter, but POP's retry topics combine a group
 * and a topic.
 */
export const TOPIC_NAME_BYTES_MAX = 255

/**
 * Returns the reason to reject a message, or null. `topicRejection` checks its topic, once per
 * topic.
 */
export function messageRejection(
  message: MessageInput,
  lightOffsetsBytes: number
): AppendRejection | null {
  if (message.properties.length + lightOffsetsBytes > PROPERTIES_BYTES_MAX) return 'tooLarge'
  const queueId = message.queueId
  if (!(queueId >= 0 && queueId <= QUEUE_ID_MAX)) return 'illegal'
  return isHost(message.bornHost) && isHost(message.storeHost) ? null : 'illegal'
}

/** Returns the reason to reject a topic name, which must be valid as a directory name, or null. */
export function topicRejection(topic: string, topicBytes: number): AppendRejection | null {
  if (topicBytes > TOPIC_NAME_BYTES_MAX) return 'tooLarge'
  if (topic === '' || topic === '.' || topic === '..') return 'illegal'
  return /[/\\\0]/.test(topic) ? 'illegal' : null
}

function isHost(bytes: Uint8Array): boolean {
  return bytes.length === IPV4_HOST_BYTES || bytes.length === IPV6_HOST_BYTES
}
