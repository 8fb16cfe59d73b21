// tier: default
import t from 'tap'
import { SubscriptionGroupConfig } from '../../src/protocol/index.ts'
import { consumerSettings } from '../../src/proxy/clients/settings.ts'
import { msOf } from '../../src/proxy/times.ts'
import { LANGUAGE_NAMES, Settings } from '../../src/proxy/wire/index.ts'

const clientSettings = (language = 1, version = ''): Settings =>
  Settings.decode(
    Settings.encode({
      clientType: 2,
      userAgent: { language, version },
      subscription: { group: { name: 'G' }, receiveBatchSize: 7 }
    })
  )

t.test("a consumer gets its group's settings in addition to its own", async t => {
  const group = SubscriptionGroupConfig.of({ consumeMessageOrderly: true, retryMaxTimes: 4 })
  const { subscription, backoffPolicy, clientType } = consumerSettings(clientSettings(), group)
  t.equal(clientType, 2)
  t.match(subscription, { group: { name: 'G' }, fifo: true, receiveBatchSize: 32 })
  t.equal(backoffPolicy?.maxAttempts, 5)
  t.match(backoffPolicy?.customizedBackoff?.next?.length, 18, 'the levels of delay')
})

t.test(
  'the delivery count is a number that clients can read, whatever an old log contains',
  async t => {
    for (const [retryMaxTimes, maxAttempts] of [
      [0, 1],
      [-1, 17],
      [2_147_483_647, 2_147_483_647]
    ] as const) {
      const group = SubscriptionGroupConfig.of({ retryMaxTimes })
      t.equal(consumerSettings(clientSettings(), group).backoffPolicy?.maxAttempts, maxAttempts)
    }
  }
)

t.test("a group's own delays, by a list or a formula", async t => {
  const list = SubscriptionGroupConfig.of({
    groupRetryPolicy: {
      type: 'CUSTOMIZED',
      customizedRetryPolicy: { next: [1500] },
      exponentialRetryPolicy: undefined
    }
  })
  const { customizedBackoff } = consumerSettings(clientSettings(), list).backoffPolicy ?? {}
  t.strictSame(customizedBackoff?.next, [{ seconds: 1, nanos: 500_000_000 }])
  const formula = SubscriptionGroupConfig.of({
    groupRetryPolicy: {
      type: 'EXPONENTIAL',
      customizedRetryPolicy: undefined,
      exponentialRetryPolicy: { initial: 2000, max: 60_000, multiplier: 3 }
    }
  })
  t.match(consumerSettings(clientSettings(), formula).backoffPolicy, {
    exponentialBackoff: { initial: { seconds: 2 }, max: { seconds: 60 }, multiplier: 3 }
  })
})

const EXPONENTIAL = {
  type: 'EXPONENTIAL',
  customizedRetryPolicy: undefined,
  exponentialRetryPolicy: { initial: 1500, max: 10_000, multiplier: 3 }
} as const

t.test('the Node.js client waits at least as long as an ordered or lite group demands', async t => {
  /** Returns the first delays as version 1.0.8 calculates them, ms. */
  const delaysMs = (given: Partial<SubscriptionGroupConfig>, version = '1.0.8'): number[] => {
    const group = SubscriptionGroupConfig.of(given)
    const { backoffPolicy } = consumerSettings(
      clientSettings(LANGUAGE_NAMES.indexOf('NODE_JS'), version),
      group
    )
    const { initial, max, multiplier } = backoffPolicy!.exponentialBackoff!
    return [0, 1, 2, 3].map(i => Math.min(initial!.seconds! * multiplier! ** i, max!.seconds!))
  }
  const ordered = { consumeMessageOrderly: true }
  t.strictSame(delaysMs(ordered), [3750, 7500, 15_000, 30_000], 'for 1, 5, 10 and 30 s')
  const lite = { attributes: new Map([['lite.bind.topic', 'P']]), groupRetryPolicy: EXPONENTIAL }
  t.strictSame(delaysMs(lite), [1500, 4500, 10_000, 10_000])
  t.strictSame(delaysMs(lite, '1.1.0'), [1, 3, 9, 10], 'an unknown version gets true seconds')
  t.strictSame(delaysMs({}), [1, 1, 1, 1], 'the proxy raises those of an unordered group')
})

t.test('the Python client gets a formula as a list, in whole seconds if it waits', async t => {
  const delaysMs = (consumeMessageOrderly: boolean): number[] => {
    const given = { consumeMessageOrderly, retryMaxTimes: 3, groupRetryPolicy: EXPONENTIAL }
    const settings = consumerSettings(
      clientSettings(LANGUAGE_NAMES.indexOf('PYTHON')),
      SubscriptionGroupConfig.of(given)
    )
    return settings.backoffPolicy!.customizedBackoff!.next!.map(time => msOf(time as never, 0))
  }
  t.strictSame(delaysMs(false), [1500, 4500, 10_000])
  t.strictSame(delaysMs(true), [2000, 5000, 10_000])
})
