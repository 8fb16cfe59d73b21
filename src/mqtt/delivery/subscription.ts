import type { QoS } from 'mqtt-packet'
import type { Grant } from './outbox.ts'

/** A client's subscription. */
export interface Subscription extends Grant {
  /** Topic filter, without the share. */
  readonly filter: string
  /** Name of the share; null for a subscription of the client's own. */
  readonly share: string | null
  readonly noLocal: boolean
}

/** Joins matching subscriptions: a client gets one message, with the highest QoS (MQTT 3.3.4). */
export function joinGrants(known: Grant | null | undefined, more: Grant): Grant {
  if (known === null || known === undefined) return more
  return {
    qos: Math.max(known.qos, more.qos) as QoS,
    retainAsPublished: known.retainAsPublished || more.retainAsPublished,
    identifiers: [...known.identifiers, ...more.identifiers]
  }
}
