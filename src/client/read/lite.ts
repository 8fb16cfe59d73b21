import {
  type LiteSubscription,
  LiteSubscriptionCtlRequestBody,
  RequestCode
} from '../../protocol/index.ts'
import { withFailoverRetries } from '../cluster/failoverRetries.ts'
import type { Requester } from '../cluster/requester.ts'
import { subscribeGroups } from '../cluster/route.ts'

/**
 * LITE_SUBSCRIPTION_CTL (200071): notifies all broker groups, because any of them may store
 * messages of a lite topic. Waits up to `withinMs` for their leaders. Resolves to false if the
 * parent topic does not exist.
 */
export async function changeLiteSubscription(
  instance: Requester,
  change: LiteSubscription,
  withinMs: number
): Promise<boolean> {
  const { topic } = change
  const route = await instance.routes.get(topic)
  if (route === null) return false
  const body = LiteSubscriptionCtlRequestBody.encode({ subscriptionSet: [change] })
  await Promise.all(
    subscribeGroups(route).map(name =>
      withFailoverRetries(instance, topic, withinMs, async () => {
        const address = await instance.leader(topic, name)
        await instance.caller.request(
          address,
          RequestCode.LITE_SUBSCRIPTION_CTL,
          { bname: name },
          { body }
        )
      })
    )
  )
  return true
}
