import { RequestCode } from '../../protocol/index.ts'
import { isFailoverError, withFailoverRetries } from '../cluster/failoverRetries.ts'
import type { Requester } from '../cluster/requester.ts'
import { badArgument } from '../errors.ts'

/**
 * RECALL_MESSAGE (370). Resolves to the id of the recalled message. Repeated while there is no
 * leader.
 */
export async function recallMessage(
  instance: Requester,
  recall: {
    readonly group: string
    readonly topic: string
    readonly recallHandle: string
    readonly withinMs: number
  }
): Promise<string> {
  const { group, topic, recallHandle, withinMs } = recall
  const brokerName = brokerOf(recallHandle)
  const recallAt = async (bname: string): Promise<string> => {
    const address = await instance.leader(topic, bname)
    const fields = { producerGroup: group, topic, recallHandle, bname }
    const response = await instance.caller.request(address, RequestCode.RECALL_MESSAGE, fields)
    return response.header.msgId
  }
  return withFailoverRetries(instance, topic, withinMs, async () => {
    try {
      return await recallAt(brokerName)
    } catch (error) {
      const listed = isFailoverError(error) ? (await instance.routes.get(topic))?.brokers : []
      if (!listed?.length || listed.some(each => each.brokerName === brokerName)) throw error
      // A drain may have moved the message. Otherwise its group is down, and may return.
      return await recallAt(listed[0]!.brokerName).catch(() => Promise.reject(error))
    }
  })
}

/** Returns the broker of a handle, which is base64url of `v1 topic brokerName timeMs uniqueKey`. */
function brokerOf(recallHandle: string): string {
  const parts = Buffer.from(recallHandle, 'base64url').toString('utf8').split(' ')
  if (parts.length !== 5 || parts[0] !== 'v1') {
    throw badArgument('the recall handle was not returned by a send')
  }
  return parts[2]!
}
