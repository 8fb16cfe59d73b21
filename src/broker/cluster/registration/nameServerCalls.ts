import {
  KVTable,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  requestOf,
  signed
} from '../../../protocol/index.ts'
import type { ClusterContext } from '../context.ts'

type Needs = Pick<ClusterContext, 'client' | 'config'>

/** Sends a signed request. Rejects unless the code is SUCCESS or QUERY_NOT_FOUND. */
export async function callNameServer(
  { client, config }: Needs,
  address: string,
  command: RemotingCommand
): Promise<RemotingCommand> {
  const { innerCredentials, registerTimeoutMs } = config.settings
  const reply = await client.invoke(address, signed(command, innerCredentials), registerTimeoutMs)
  const { code, remark } = reply
  if (code === ResponseCode.SUCCESS || code === ResponseCode.QUERY_NOT_FOUND) return reply
  throw new Error(`the name server ${address} responds with code ${code}: ${remark ?? ''}`)
}

/** Resolves to the entries of a KV namespace, if it has any. Rejects like `callNameServer`. */
export async function queryKvList(
  broker: Needs,
  address: string,
  namespace: string
): Promise<KVTable['table']> {
  const request = requestOf(RequestCode.GET_KVLIST_BY_NAMESPACE, { namespace })
  const { code, body } = await callNameServer(broker, address, request)
  return code !== ResponseCode.SUCCESS || body === null ? new Map() : KVTable.decode(body).table
}
