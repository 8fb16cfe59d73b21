// tier: fast
import t from 'tap'
import { LiveConfig } from '../../src/broker/config/index.ts'
import { movedPlatform } from './helpers.ts'

const configOf = (values: Record<string, string>): LiveConfig =>
  new LiveConfig(Object.entries({ storePathRootDir: 'store', ...values }), {}, movedPlatform())

t.test('a renamed key is an error that names the new one', async t => {
  const expected = /historyBucket was renamed: use objectStoreBucket/
  t.throws(() => configOf({ historyBucket: 's3://mq' }), expected, 'in the file')
  t.throws(() => configOf({}).update([['historyBucket', 's3://mq']]), expected, 'at run time')
})

t.test("tiered storage accepts the bare bucket and host of RocketMQ's files", async t => {
  const { settings } = configOf({
    objectStoreBucket: 'mq',
    objectStoreEndpoint: 'objects.example.com',
    tieredStoreFileReservedTime: '2'
  })
  t.has(settings.tiered, { location: 's3://mq', endpoint: 'https://objects.example.com' })
  t.equal(settings.tieredReservedMs, 7_200_000)
})
