// tier: default
import fastify from 'fastify'
import t from 'tap'
import { ledgermq } from '../../packages/fastify/index.ts'
import { startCluster } from '../../src/testing/index.ts'

t.test('a Fastify application sends, receives and closes with its connection', async t => {
  await using cluster = await startCluster()
  const app = fastify()
  // biome-ignore lint/nursery/noMisusedPromises: Fastify awaits plugins
  await app.register(ledgermq, { nameServers: cluster.address })
  const billed = new Promise(resolve => {
    void app.mq.consume('Orders', { group: 'billing' }, resolve)
  })
  app.post('/orders', async request => {
    await app.mq.send('Orders', request.body)
    return { accepted: true }
  })
  const response = await app.inject({ method: 'POST', url: '/orders', payload: { id: 1 } })
  t.strictSame(response.json(), { accepted: true })
  t.strictSame(await billed, { id: 1 })
  const { mq } = app
  await app.close()
  await t.rejects(mq.send('Orders', 1), { code: 'CLOSED' })
})

t.test('an application without a cluster does not start', async t => {
  const app = fastify()
  const options = { nameServers: '127.0.0.1:1', onError: () => {}, retryWithinMs: 200 }
  // biome-ignore lint/nursery/noMisusedPromises: Fastify awaits plugins
  await t.rejects(async () => app.register(ledgermq, options), { code: 'NO_NAME_SERVER' })
})
