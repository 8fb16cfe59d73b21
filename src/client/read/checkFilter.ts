import { CheckClientRequestBody, RequestCode } from '../../protocol/index.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import { leaderAddress } from '../cluster/route.ts'
import { type Subscription, subscriptionBody } from '../message/subscription.ts'

/**
 * CHECK_CLIENT_CONFIG (46): lets the brokers compile an SQL92 expression. Rejects with their error,
 * so that no consumer starts with a filter that never matches.
 */
export async function checkFilter(
  group: {
    readonly instance: ClientInstance
    readonly options: { readonly group: string; readonly retryWithinMs: number }
  },
  subscription: Subscription
): Promise<void> {
  const { instance, options } = group
  const { topic } = subscription
  const body = CheckClientRequestBody.encode({
    clientId: instance.clientId,
    group: options.group,
    subscriptionData: subscriptionBody(subscription)
  })
  await withFailoverRetries(instance, topic, options.retryWithinMs, async () => {
    for (const broker of (await instance.routes.get(topic))?.brokers ?? []) {
      const address = leaderAddress(broker)
      if (address !== null) {
        await instance.caller.request(address, RequestCode.CHECK_CLIENT_CONFIG, {}, { body })
      }
    }
  })
}
