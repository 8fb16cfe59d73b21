import type { IConnectPacket } from 'mqtt-packet'
import type { ClientCredentials } from '../../gateway/index.ts'
import type { Publication } from '../publisher.ts'

/** The message that is published when a client disconnects unexpectedly. */
export interface Will {
  readonly publication: Publication
  /** Will Delay Interval. */
  readonly delaySeconds: number
  /** The user who set it, and their address; undefined without access control. */
  readonly sender?: Pick<ClientCredentials, 'accessKey' | 'address'> | undefined
  /** Whether it was read from the log, so that its user has not been watched for changes. */
  readonly isStored?: true
}

/** Returns the will of a CONNECT packet; null if it has none. */
export function willOf({ will }: IConnectPacket, claimant: ClientCredentials | null): Will | null {
  if (will === undefined) return null
  const { topic, payload, qos = 0, retain = false } = will
  const { willDelayInterval = 0, ...properties } = will.properties ?? {}
  return {
    publication: { topic, payload: Buffer.from(payload), qos, retain, properties },
    delaySeconds: willDelayInterval,
    sender:
      claimant === null ? undefined : { accessKey: claimant.accessKey, address: claimant.address }
  }
}

/** Returns the approximate bytes that a will adds to its stored session. */
export function lengthOfWill(will: Will | null): number {
  if (will === null) return 0
  const { topic, properties, payload } = will.publication
  return Buffer.byteLength(topic + JSON.stringify(properties)) + payload.length
}
