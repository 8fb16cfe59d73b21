import t from 'tap'
import { SubscriptionGroupConfig } from '../../src/protocol/index.ts'
import { consumerSettings } from '../../src/proxy/clients/settings.ts'
import { Language, Settings } from '../../src/proxy/wire/index.ts'

const theirs = (language = 1): Settings =>
  Settings.decode(
    Settings.encode({
      clientType: 2,
      userAgent: { language },
      subscription: { group: { name: 'G' }, receiveBatchSize: 7 }
    })
  )

t.test("a consumer gets its group's settings in addition to its own", async t => {
  const group = SubscriptionGroupConfig.of({ consumeMessageOrderly: true, retryMaxTimes: 4 })
  const { subscription, backoffPolicy, clientType } = consumerSettings(theirs(), group)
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
      t.equal(consumerSettings(theirs(), group).backoffPolicy?.maxAttempts, maxAttempts)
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
  const { customizedBackoff } = consumerSettings(theirs(), list).backoffPolicy ?? {}
  t.strictSame(customizedBackoff?.next, [{ seconds: 1, nanos: 500_000_000 }])
  const formula = SubscriptionGroupConfig.of({
    groupRetryPolicy: {
      type: 'EXPONENTIAL',
      customizedRetryPolicy: undefined,
      exponentialRetryPolicy: { initial: 2000, max: 60_000, multiplier: 3 }
    }
  })
  t.match(consumerSettings(theirs(), formula).backoffPolicy, {
    exponentialBackoff: { initial: { seconds: 2 }, max: { seconds: 60 }, multiplier: 3 }
  })
})

t.test('the Node.js client gets a formula, as it knows no list', async t => {
  const { backoffPolicy } = consumerSettings(
    theirs(Language.NODE_JS),
    SubscriptionGroupConfig.of({})
  )
  t.equal(backoffPolicy?.customizedBackoff, undefined)
  t.match(backoffPolicy?.exponentialBackoff, {
    initial: { seconds: 1 },
    max: { seconds: 7200 },
    multiplier: 2
  })
})
