import { capabilitiesOf } from './addresses.ts'
import type { AmqpConnection } from './library.ts'

/** Session in the link names of Qpid JMS: connection and number, the same at every gateway. */
const SESSION = /^qpid-jms:sender:(.+?:\d+:\d+):\d+(?::|$)/

/**
 * Returns whether a client's id is unique, as JMS requires. The mapping of JMS
 * to AMQP 1.0 uses this capability for it.
 */
export function isJms({ desired_capabilities: desired }: AmqpConnection): boolean {
  return capabilitiesOf(desired ?? null).includes('sole-connection-for-container')
}

/**
 * Returns whether the client assigns a new message id to each call, as Qpid JMS does. Other clients
 * let the application choose it, or send it on with a message.
 */
export function hasUniqueIds({ properties }: AmqpConnection): boolean {
  return properties?.['product'] === 'QpidJMS'
}

/**
 * Returns a producer's session from its link name, or null if the name does not contain it. The
 * session may have another channel at the next gateway, but its messages must reach the same queue.
 */
export function sessionOf(linkName: string): string | null {
  return SESSION.exec(linkName)?.[1] ?? null
}
