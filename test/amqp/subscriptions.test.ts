// tier: default
import t from 'tap'
import { type FeedMembership, Subscriptions } from '../../src/amqp/subscriptions.ts'
import type { GatewayStorage } from '../../src/gateway/index.ts'
import { platform } from '../broker/helpers.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

t.test('a subscription that ends while its broker is away can begin again', async t => {
  let reads = 0
  let forgotten = 0
  const home = {
    admits: async () => true,
    change: () => Promise.resolve(),
    readAll: () => (++reads === 2 ? Promise.reject(new Error('no broker')) : Promise.resolve())
  }
  const logger = new RecordingLogger()
  const subscriptions = new Subscriptions({
    clock: platform.clock,
    logger,
    home: home as unknown as GatewayStorage,
    id: 'gateway',
    group: (_group, _topic, _subscribed, ended) => ({ leave: ended }) as unknown as FeedMembership,
    deleteGroup: async () => {
      forgotten += 1
    }
  })
  t.teardown(() => subscriptions.close())
  const join = (): Promise<FeedMembership> =>
    subscriptions.join('workers', { topic: 'T', selector: '', user: '' }, false)
  const first = await join()
  first.leave(true)
  await join()
  t.equal(forgotten, 2, 'each begins without old messages')
  t.match(logger.lines, [{ level: 'warn', fields: { reason: /no broker/ } }])
})
