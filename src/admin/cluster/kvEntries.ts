import { isRejection } from '../../client/index.ts'
import { RequestCode, ResponseCode } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { fromEach } from '../cli/reach.ts'

/** Deletes an entry from each name server that has it. Returns its value; null if none had one. */
export async function deleteEntry(
  context: CommandContext,
  namespace: string,
  key: string
): Promise<string | null> {
  const { caller, nameServers } = context.admin
  const values = await fromEach(context, nameServers.addresses, async address => {
    try {
      const { header } = await caller.request(address, RequestCode.GET_KV_CONFIG, {
        namespace,
        key
      })
      await caller.request(address, RequestCode.DELETE_KV_CONFIG, { namespace, key })
      return header.value ?? null
    } catch (error) {
      if (isRejection(error, ResponseCode.QUERY_NOT_FOUND)) return null
      throw error
    }
  })
  return values.find(value => value !== null) ?? null
}
