import { retriesOf, type SubscriptionGroupConfig } from '../../protocol/index.ts'
import { LITE_TOPIC_BYTES_MAX, liteParentOf, liteQuotaOf } from '../lite/liteGroups.ts'
import type { ProxySettings } from '../settings.ts'
import { timeOf } from '../times.ts'
import { type Draft, Language, type RetryPolicy, type Settings } from '../wire/index.ts'

/** Limits that servers send to clients; 0 would mean "nothing allowed". */
export const RECEIVE_BATCH = 32
const LONG_POLLING_MS = 20_000
const PRODUCER_ATTEMPTS = 3
const INT_MAX = 2_147_483_647

type PolicyDraft = Draft<typeof RetryPolicy>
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
  return {
    ...clientSettings,
    backoffPolicy: {
      maxAttempts: attemptsOf(group),
      ...backoffOf(group, clientSettings.userAgent?.language === Language.NODE_JS)
    },
    subscription: {
      ...clientSettings.subscription,
      fifo: group.consumeMessageOrderly,
      receiveBatchSize: RECEIVE_BATCH,
      longPollingTimeout: timeOf(LONG_POLLING_MS),
      ...(liteParentOf(group) === null
        ? {}
        : {
            liteSubscriptionQuota: liteQuotaOf(group),
            maxLiteTopicSize: LITE_TOPIC_BYTES_MAX
          })
    },
    metric: NO_METRICS
  }
}

/** Returns the number of deliveries until a message is a dead letter; int32 in the protocol. */
export function attemptsOf(group: SubscriptionGroupConfig): number {
  return Math.min(retriesOf(group) + 1, INT_MAX)
}

/** 1 s to 2 h, as the delay levels. */
const DEFAULT_DELAYS_S = [
  1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200
]

/**
 * Returns the retry policy. `needsExponential` is for the Node.js client, which does not support a
 * list of delays and would dead-letter a failed ordered message.
 */
function backoffOf(
  { groupRetryPolicy }: SubscriptionGroupConfig,
  needsExponential: boolean
): PolicyDraft {
  const { type, exponentialRetryPolicy, customizedRetryPolicy } = groupRetryPolicy
  if (type === 'EXPONENTIAL') {
    const { initial, max, multiplier } = exponentialRetryPolicy ?? {
      initial: 5000,
      max: 7_200_000,
      multiplier: 2
    }
    return { exponentialBackoff: { initial: timeOf(initial), max: timeOf(max), multiplier } }
  }
  const next = retryDelaysMs(customizedRetryPolicy?.next).map(timeOf)
  return needsExponential
    ? { exponentialBackoff: { initial: next[0], max: next.at(-1), multiplier: 2 } }
    : { customizedBackoff: { next } }
}

/** Returns the delays between retries. Clients reject an empty list. */
function retryDelaysMs(next: readonly number[] | undefined): readonly number[] {
  return next === undefined || next.length === 0 ? DEFAULT_DELAYS_S.map(s => s * 1000) : next
}
