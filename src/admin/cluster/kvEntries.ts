import { RequestCode, ResponseCode } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { nullOn } from '../cli/errors.ts'
import { fromEach } from '../cli/reach.ts'

/** Deletes an entry from each name server that has it. Returns its value; null if none had one. */
export async function deleteEntry(
  context: CommandContext,
  namespace: string,
  key: string
): Promise<string | null> {
  const { caller, nameServers } = context.admin
  const take = async (address: string): Promise<string | null> => {
    const { header } = await caller.request(address, RequestCode.GET_KV_CONFIG, { namespace, key })
    await caller.request(address, RequestCode.DELETE_KV_CONFIG, { namespace, key })
    return header.value ?? null
  }
  const values = await fromEach(context, nameServers.addresses, address =>
    take(address).catch(nullOn(ResponseCode.QUERY_NOT_FOUND))
  )
  return values.find(value => value !== null) ?? null
}
