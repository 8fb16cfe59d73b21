import type { QoS } from 'mqtt-packet'
import type { Positions } from '../../gateway/index.ts'
import type { ScanPosition } from '../delivery/retainedScans.ts'
import type { Subscription } from '../delivery/subscription.ts'
import type { Will } from './will.ts'

/** A waiting message: key of its queue and offset, or topic of a retained message and -1. */
export type StoredPosition = readonly [key: string, offset: number, qos: QoS]

/** A session in the log. */
export interface SessionRecord {
  /** The gateway that serves the session; empty if it was released, so that any may take it. */
  readonly owner: string
  /** User who may continue it. */
  readonly user: string
  /** Address that a released session without a user counts for. */
  readonly address?: string | undefined
  readonly expirySeconds: number
  /** End of the last connection, ms since 1970; null while connected. */
  readonly leftMs: number | null
  readonly will: StoredWill | null
  readonly subscriptions: readonly Subscription[]
  /** The gateway's checkpoint in which this was stored, see `Peers.positionsOf`. */
  readonly round: number
  /** Offset by queue, up to which all messages were acknowledged or are listed below. */
  readonly positions: Positions
  /**
   * Offsets of the queues in which the session lags, so that the gateway's positions do not apply.
   */
  readonly late: Positions
  /**
   * Time from which messages in other queues belong to the session, ms since 1970. Set only while a
   * gateway is taking the session over or is missing one of its topics. Otherwise the gateway's
   * checkpoints provide it.
   */
  readonly sinceMs?: number | undefined
  /** Set if a gateway released the offline session to free memory. */
  readonly evicted?: Eviction | undefined
  /** Retained messages that new subscriptions have yet to receive. */
  readonly retained?: readonly ScanPosition[] | undefined
  readonly backlog: readonly StoredPosition[]
  readonly inFlight: readonly (readonly [
    id: number,
    isReceived: boolean,
    position: StoredPosition
  ])[]
}

export interface Eviction {
  readonly gateway: string
  /** Result of that gateway's `ReadTopics.watch`; 0 if the session lagged. */
  readonly sequence: number
  /** Whether the client has QoS 2 messages that it has not released. */
  readonly hasReceived: boolean
  /** Time from which the gateway would have read queues that it did not know, ms since 1970. */
  readonly sinceMs?: number | undefined
}

interface StoredWill {
  readonly sender?: Will['sender']
  readonly delaySeconds: number
  readonly publication: Omit<Will['publication'], 'payload'> & {
    /** Base64. */
    readonly payload: string
    /** Base64, taken out of the properties. */
    readonly correlationData: string | undefined
  }
}

/** Returns a will as it is stored. */
export function storedWill({ delaySeconds, publication, sender }: Will): StoredWill {
  const { payload, properties = {}, ...rest } = publication
  const { correlationData, ...others } = properties
  return {
    delaySeconds,
    sender,
    publication: {
      ...rest,
      properties: others,
      payload: Buffer.from(payload).toString('base64'),
      correlationData: correlationData?.toString('base64')
    }
  }
}

/** Returns the will of a stored session. */
export function willOfRecord({ will }: SessionRecord): Will | null {
  if (will === null) return null
  const { payload, correlationData, properties, ...rest } = will.publication
  const binary =
    correlationData === undefined ? {} : { correlationData: Buffer.from(correlationData, 'base64') }
  return {
    delaySeconds: will.delaySeconds,
    sender: will.sender,
    isStored: true,
    publication: {
      ...rest,
      payload: Buffer.from(payload, 'base64'),
      properties: { ...properties, ...binary }
    }
  }
}
