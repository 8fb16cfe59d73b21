import { type RemotingCommand, request } from './frames/command.ts'

/**
 * The handshake on a connection between members of a group, which no client uses. Its two requests
 * prove that the sender knows the group's key without containing it:
 *
 *   CHALLENGE ──▶ a random nonce ── INTRODUCTION with a proof for this nonce ──▶ accepted
 *
 * A supervisor that relays a client also reports the client's address.
 */
export const INTRODUCTION = 9_901
export const CHALLENGE = 9_902

const fields = {
  number: '__LMQ_NUMBER',
  proof: '__LMQ_PROOF',
  host: '__LMQ_HOST',
  port: '__LMQ_PORT'
} as const

/** A client's address. */
export interface RelayedClient {
  readonly host: string
  readonly port: number
}

/** Returns the fields of the response to a CHALLENGE. */
export function challenge(number: string): Record<string, string> {
  return { [fields.number]: number }
}

/** Returns the nonce in the response to a CHALLENGE; '' if it has none. */
export function challengeOf({ extFields }: RemotingCommand): string {
  return extFields?.[fields.number] ?? ''
}

export function introductionRequest(proof: string, client: RelayedClient | null): RemotingCommand {
  return request(INTRODUCTION, {
    [fields.proof]: proof,
    ...(client === null ? {} : { [fields.host]: client.host, [fields.port]: String(client.port) })
  })
}

/** Returns the proof, and the client; null for a member's own connection. */
export function parseIntroduction({ extFields }: RemotingCommand): {
  proof: string
  client: RelayedClient | null
} {
  const proof = extFields?.[fields.proof] ?? ''
  const host = extFields?.[fields.host]
  const port = Number(extFields?.[fields.port])
  return { proof, client: host === undefined || !Number.isInteger(port) ? null : { host, port } }
}
