/**
 * The handshake on a connection between members of a group, which no client uses:
 *
 *   CHALLENGE ──▶ a random nonce ── INTRODUCTION with a proof for this nonce ──▶ accepted
 */
import type { RemotingCommand } from './frames/command.ts'
import { requestOf, responseHeader, typedRequest } from './requests/commands.ts'
import { RequestCode } from './requests/registry.ts'

/** A client's address. */
export interface RelayedClient {
  readonly host: string
  readonly port: number
}

/** Returns the nonce in the response to a CHALLENGE; '' if it has none. */
export function challengeOf(response: RemotingCommand): string {
  return responseHeader(RequestCode.CHALLENGE, response).__LMQ_NUMBER ?? ''
}

export function introductionRequest(
  proof: string,
  client: RelayedClient | null,
  relayProof?: string
): RemotingCommand {
  const address = { __LMQ_HOST: client?.host, __LMQ_PORT: client?.port.toString() }
  return requestOf(RequestCode.INTRODUCTION, {
    __LMQ_PROOF: proof,
    __LMQ_RELAY_PROOF: relayProof,
    ...address
  })
}

/** Returns the proofs, and the client; null for a member's own connection. */
export function parseIntroduction(request: RemotingCommand): {
  proof: string
  relayProof: string
  client: RelayedClient | null
} {
  const { header } = typedRequest(RequestCode.INTRODUCTION, request)
  const { __LMQ_PROOF: proof = '', __LMQ_RELAY_PROOF: relayProof = '', __LMQ_HOST: host } = header
  const port = Number(header.__LMQ_PORT)
  return {
    proof,
    relayProof,
    client: host === undefined || !Number.isInteger(port) ? null : { host, port }
  }
}
