import { createHmac } from 'node:crypto'
import type { RelayedClient } from './introduction.ts'

/**
 * Returns the proof for an INTRODUCTION. It is valid only for the broker at `address` and its
 * `nonce`, so it cannot be replayed.
 */
export function membershipProof(
  key: string,
  address: string,
  nonce: string,
  client: RelayedClient | null
): string {
  const text = [address, nonce, client?.host ?? '', client?.port ?? ''].join('\n')
  return createHmac('sha256', key).update(text).digest('hex')
}
