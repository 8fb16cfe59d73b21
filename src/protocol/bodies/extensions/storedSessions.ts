/**
 * Brokers and tools read from the gateways' values which messages the subscribers still need.
 * Their positions are no consumer offsets.
 */
import { isDrainCopy } from './drain.ts'

/** Gateways begin up to this much earlier in a queue that a subscriber does not know, ms. */
export const SUBSCRIPTION_SLACK_MS = 40_000

/** Offsets by queue. A key has the topic, the broker name and the queue id, separated by spaces. */
export type GatewayOffsets = Readonly<Record<string, number>>

/** The offset is -1 for a retained message, whose key is its MQTT topic. */
type WaitingMessage = readonly [key: string, offset: number]

/** Fields of `GatewayCheckpoint` (src/gateway/peers.ts). */
export interface StoredCheckpoint {
  readonly round: number
  readonly atMs?: number
  readonly positions: GatewayOffsets
}

/** Fields of `SessionRecord` (src/mqtt/sessions/sessionRecord.ts). */
export interface StoredMqttSession extends Pick<StoredCheckpoint, 'round' | 'positions'> {
  readonly owner: string
  readonly expirySeconds: number
  readonly leftMs: number | null
  readonly subscriptions: readonly { filter: string; share: string | null; qos: number }[]
  readonly late: GatewayOffsets
  readonly sinceMs?: number
  readonly evicted?: { readonly sinceMs?: number }
  readonly backlog: readonly WaitingMessage[]
  readonly inFlight: readonly (readonly [id: number, isReceived: boolean, WaitingMessage])[]
}

/** Fields of a durable subscription (src/amqp/subscriptions.ts). Early ones lack the last two. */
export interface StoredJmsSubscription {
  readonly topic: string
  readonly group?: string
  readonly sinceMs?: number
}

export interface SessionProgress {
  /** The filters whose messages the session gets after a pause. */
  readonly filters: readonly string[]
  /** Messages before its offsets that its client has not confirmed. */
  readonly waiting: readonly WaitingMessage[]
  /** Wall-clock time from which it gets the messages of queues without an offset, ms. */
  readonly sinceMs: number
  /** Returns the offset from which it has yet to be offered a queue's messages. */
  offsetOf(key: string): number | undefined
}

/** Returns the JSON that follows the version of a gateway's value. */
export function parseGatewayValue<T>(value: string): T {
  return JSON.parse(value.slice(value.indexOf(' '))) as T
}

/**
 * Positions a session as `withLastCheckpoint` of the gateway does. The checkpoint of its owner
 * applies only to the sessions that were stored before it, so it must have been read first.
 */
export function progressOf(
  session: StoredMqttSession,
  checkpoint: StoredCheckpoint | undefined
): SessionProgress {
  const { leftMs, late, positions, backlog, inFlight, subscriptions } = session
  const newer = checkpoint && checkpoint.round > session.round ? checkpoint.positions : {}
  const unconfirmed = inFlight.filter(([, isReceived]) => !isReceived).map(each => each[2])
  return {
    filters: subscriptions.flatMap(each =>
      each.share === null && each.qos > 0 ? each.filter : []
    ),
    waiting: [...backlog, ...unconfirmed].filter(([, offset]) => offset >= 0),
    sinceMs: session.sinceMs ?? session.evicted?.sinceMs ?? checkpoint?.atMs ?? leftMs ?? 0,
    offsetOf: key => late[key] ?? newer[key] ?? positions[key]
  }
}

/** Returns the wall-clock time until which offline sessions get a message, ms; 0 if they do not. */
export function pendingUntilMs(message: {
  readonly topic: string
  readonly bornTimestamp: number
  readonly properties: Pick<ReadonlyMap<string, string>, 'get'>
}): number {
  const { topic, properties, bornTimestamp } = message
  if (properties.get('qosLevel') === '0' || isDrainCopy(topic, bornTimestamp, properties)) return 0
  const seconds = Number(properties.get('mqttExpirySeconds') ?? Number.POSITIVE_INFINITY)
  return bornTimestamp + 1_000 * seconds
}
