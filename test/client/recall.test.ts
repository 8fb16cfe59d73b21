// tier: default
import t from 'tap'
import { movedPlatform } from '../broker/helpers.ts'
import { consume, producerOf, startCluster, until } from './cluster.ts'

t.test('with one broker', async t => {
  const platform = movedPlatform()
  const cluster = await startCluster(t, 1, { recallMessageEnable: 'true' }, { platform })
  await cluster.settled()

  t.test('a message is delivered on time, or never if it is recalled', async t => {
    await cluster.topic('Timed', 1)
    const producer = await producerOf(t, cluster)
    const { got } = await consume(t, cluster, 'Timed')
    const far = await producer.send({ topic: 'Timed', body: 'far', delayMs: 600_000 })
    const deliverAtMs = Date.now() + 20_000
    const soon = await producer.send({ topic: 'Timed', body: 'at', deliverAtMs })
    await producer.send({ topic: 'Timed', body: 'over', deliverAtMs: 1 })
    const plain = await producer.send({ topic: 'Timed', body: 'now' })
    t.equal(plain.recallHandle, null)
    t.equal(await producer.recall('Timed', far.recallHandle!), far.messageId)
    await t.rejects(producer.recall('Timed', 'nonsense'), { code: 'BAD_ARGUMENT' })
    const { timers } = cluster.leader().store.tables
    platform.advance(20_000)
    await until(() => timers.count === 0)
    const messages = await got.reach(3)
    const bodies = new Set(messages.map(message => message.body.toString()))
    t.strictSame(bodies, new Set(['at', 'now', 'over']))
    const at = messages.find(message => message.body.toString() === 'at')!
    t.ok(at.storeTimestamp >= deliverAtMs, 'not before its time')
    await t.rejects(producer.recall('Timed', soon.recallHandle!), { code: 'REFUSED' }, 'too late')
    for (const bad of [
      { delayMs: -1 },
      { deliverAtMs: Number.NaN },
      { delayMs: 5, delayLevel: 1 },
      { delayMs: 5, deliverAtMs: 7 }
    ]) {
      await t.rejects(producer.send({ topic: 'Timed', body: 'x', ...bad }), {
        code: 'BAD_ARGUMENT'
      })
    }
    await t.rejects(producer.sendBatch([{ topic: 'Timed', body: 'x', delayMs: 5 }]), {
      code: 'BAD_ARGUMENT'
    })
  })
})
