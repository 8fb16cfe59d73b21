// tier: default
import { getEventListeners } from 'node:events'
import t from 'tap'
import { connect } from '../../../src/client/index.ts'
import { createRealPlatform } from '../../../src/platform/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { Collector, TIMEOUT_MS, until } from '../cluster.ts'

t.test('any number of calls have one listener on their signal, and all end with it', async t => {
  await using cluster = await startCluster()
  await using mq = await connect(cluster.address, { inFlightMax: 5 })
  const stop = new AbortController()
  const { signal } = stop
  const listeners = (): number => getEventListeners(signal, 'abort').length
  const twenty = <T>(call: (n: number) => T): T[] => Array.from({ length: 20 }, (_, n) => call(n))

  const sends = twenty(n => mq.send('Asked', n, { signal }))
  t.equal(listeners(), 1)
  await Promise.all(sends)
  t.equal(listeners(), 0)

  const got = new Collector<unknown>()
  const consumer = await mq.consume('Asked', { group: 'silent', signal }, value => got.add(value))
  const options = { signal, onProgress() {} }
  const requests = twenty(n => mq.request('Asked', n, options).catch(({ code }) => code))
  await got.reach(40)
  t.equal(listeners(), 1)
  stop.abort()
  t.strictSame(new Set(await Promise.all(requests)), new Set(['ABORTED']))
  await until(() => consumer.closed)
})

t.test('transactions of all groups use the connections of their client', async t => {
  await using cluster = await startCluster()
  const platform = createRealPlatform()
  const connects = t.capture(platform.network, 'connect', platform.network.connect)
  await using mq = await connect(cluster.address, { platform })
  // The broker knows the client before it has these groups.
  await mq.send('Booked', 'plain')
  const checked = new Collector<string>()
  for (const group of ['a', 'b', 'c']) {
    const check = (value: unknown): boolean => {
      checked.add(`${group} checks ${value}`)
      return true
    }
    const send = mq.transactional('Booked', check, { producerGroup: group })
    await t.rejects(send(group, () => Promise.reject(new Error('unknown outcome'))))
  }
  const checks = await cluster.advanceUntil(checked.reach(3))
  t.strictSame(new Set(checks), new Set(['a checks a', 'b checks b', 'c checks c']))

  await using other = await connect(cluster.address)
  await mq.send('Asked', 'creates the topic')
  await other.respond('Asked', { group: 'answerers' }, () => 'yes')
  t.equal(await mq.request('Asked', '?', { timeoutMs: TIMEOUT_MS }), 'yes', 'replies still arrive')
  t.equal(connects().length, 2, 'name server and broker')
})
