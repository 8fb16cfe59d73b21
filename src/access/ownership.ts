/** `Pub` on a topic covers the account's own messages and jobs only. */

import type { Sender } from '../protocol/index.ts'
import { READ, SENT_BY, SENT_FOR, UPDATE } from '../protocol/index.ts'
import type { AccessGate } from './gate.ts'
import { topicNeed } from './resources.ts'

/** The permissions that extend to the messages and jobs of other accounts. */
const FOR_OTHERS = { see: READ, change: UPDATE } as const

export type OwnedUse = keyof typeof FOR_OTHERS

/**
 * Returns whether the sender may see or change something in a topic that belongs to `account`.
 * Something without an account belongs to nobody.
 */
export function mayUseOwned(
  gate: Pick<AccessGate, 'allows'>,
  sender: Sender,
  use: OwnedUse,
  topic: string,
  account: string | undefined
): boolean {
  if (sender.user !== '' && sender.user === account) return true
  return gate.allows(sender, topicNeed(topic, FOR_OTHERS[use]))
}

/**
 * Like `mayUseOwned`, for the properties of a stored message. Clients can forge neither SENT_BY nor
 * SENT_FOR: the broker replaces them.
 */
export function mayUseMessage(
  gate: Pick<AccessGate, 'allows'>,
  sender: Sender,
  use: OwnedUse,
  topic: string,
  properties: ReadonlyMap<string, string>
): boolean {
  return ownsMessage(sender, properties) || mayUseOwned(gate, sender, use, topic, undefined)
}

/** Returns whether a stored message was sent by the sender's account, or on its behalf. */
export function ownsMessage({ user }: Sender, properties: ReadonlyMap<string, string>): boolean {
  return user !== '' && (properties.get(SENT_FOR) === user || properties.get(SENT_BY) === user)
}
