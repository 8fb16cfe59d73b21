import { STORED_MESSAGE_FIXED_BYTES } from '../../../protocol/index.ts'
import type { MessageInput } from '../../../store/index.ts'

/** Size of two IPv4 hosts, which the fixed part includes, bytes. */
const HOSTS_BYTES = 16

/** Returns the size of a message in the log. Topics are short and ASCII. */
export function storedBytes(message: MessageInput): number {
  const { topic, bornHost, storeHost, body, properties } = message
  const hosts = bornHost.length + storeHost.length - HOSTS_BYTES
  return STORED_MESSAGE_FIXED_BYTES + hosts + topic.length + body.length + properties.length
}
