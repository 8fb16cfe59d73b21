import type { Sender } from '../../../protocol/index.ts'
import {
  type RemotingCommand,
  RequestCode,
  requestOf,
  responseHeader,
  responseTo
} from '../../../protocol/index.ts'
import type { Handlers } from '../../core/handler.ts'
import type { MetadataContext } from '../context.ts'
import { queryOtherMembers } from './consumerIds.ts'

/** Returns the user that is connected to this member with the id; undefined if none is. */
function ownerOf(
  clientId: string,
  { producers, consumers }: Pick<MetadataContext, 'producers' | 'consumers'>
): string | undefined {
  return (producers.clients.find(clientId) ?? consumers.clients.find(clientId))?.user
}

/**
 * Returns the rejection for a sender that uses another user's client id; null if the id is its own
 * or free. An id belongs to the user that sent a heartbeat with it, while that client is connected.
 */
export function idRejection(
  clientId: string,
  sender: Sender,
  broker: Pick<MetadataContext, 'producers' | 'consumers' | 'gate'>,
  owner: string | undefined = ownerOf(clientId, broker)
): RemotingCommand | null {
  const knowsUser = broker.gate.knowsUsers || sender.isRequired === true
  if (!knowsUser || owner === undefined || owner === sender.user) return null
  return broker.gate.reject(sender, `the client id ${clientId} belongs to another user`)
}

/**
 * Returns null if this member can decide on a heartbeat with the id by itself. Otherwise resolves
 * to the user that is connected to another member with it, if any: producers send heartbeats to the
 * leader only.
 */
export function ownerElsewhere(
  clientId: string,
  broker: MetadataContext
): Promise<string | undefined> | null {
  if (!broker.gate.knowsUsers || ownerOf(clientId, broker) !== undefined) return null
  return queryOtherMembers(broker, requestOf(RequestCode.CLIENT_OWNER, { clientId })).then(
    responses =>
      responses
        .map(response => responseHeader(RequestCode.CLIENT_OWNER, response).user)
        .find(user => user !== undefined)
  )
}

/** CLIENT_OWNER, from another member. */
export const clientOwner: Handlers<MetadataContext> = {
  CLIENT_OWNER({ header }, _caller, broker) {
    const user = ownerOf(header.clientId, broker)
    return responseTo(RequestCode.CLIENT_OWNER, { user })
  }
}
