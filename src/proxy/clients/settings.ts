import type { SubscriptionGroupConfig } from '../../protocol/index.ts'
import { LITE_TOPIC_BYTES_MAX, liteParentOf, liteQuotaOf } from '../lite/liteGroups.ts'
import type { ProxySettings } from '../settings.ts'
import { timeOf } from '../times.ts'
import type { Draft, Settings } from '../wire/index.ts'
import { INT_MAX, type PolicyDraft, retryPolicyFor } from './retryPolicy.ts'

/** Limits that servers send to clients; 0 would mean "nothing allowed". */
export const RECEIVE_BATCH = 32
const LONG_POLLING_MS = 20_000
const PRODUCER_ATTEMPTS = 3

export type SettingsDraft = Draft<typeof Settings>

const PRODUCER_BACKOFF: PolicyDraft = {
  maxAttempts: PRODUCER_ATTEMPTS,
  exponentialBackoff: { initial: timeOf(10), max: timeOf(1000), multiplier: 2 }
}
const NO_METRICS = { on: false }

/** Returns a producer's settings with the server's values. */
export function producerSettings(
  clientSettings: Settings,
  { maxMessageSize, enableTopicMessageTypeCheck }: ProxySettings
): SettingsDraft {
  return {
    ...clientSettings,
    backoffPolicy: PRODUCER_BACKOFF,
    publishing: {
      ...clientSettings.publishing,
      maxBodySize: maxMessageSize > 0 ? maxMessageSize : INT_MAX,
      validateMessageType: enableTopicMessageTypeCheck
    },
    metric: NO_METRICS
  }
}

/** Returns a consumer's settings, which its group determines. */
export function consumerSettings(
  clientSettings: Settings,
  group: SubscriptionGroupConfig
): SettingsDraft {
  const lite = { liteSubscriptionQuota: liteQuotaOf(group), maxLiteTopicSize: LITE_TOPIC_BYTES_MAX }
  return {
    ...clientSettings,
    backoffPolicy: retryPolicyFor(clientSettings, group),
    subscription: {
      ...clientSettings.subscription,
      fifo: group.consumeMessageOrderly,
      receiveBatchSize: RECEIVE_BATCH,
      longPollingTimeout: timeOf(LONG_POLLING_MS),
      ...(liteParentOf(group) === null ? {} : lite)
    },
    metric: NO_METRICS
  }
}
