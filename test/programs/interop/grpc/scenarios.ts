/** Scenarios on a healthy cluster. Bodies begin with a prefix of their scenario. */
import { deepStrictEqual, notStrictEqual, ok, rejects } from 'node:assert'
import { compareText, RequestCode } from '../../../../src/protocol/index.ts'
import { CLUSTER, numbered, RETRY_MS, received, type Scenario } from './fixture.ts'
import type { ClientProgram } from './program.ts'

const HOUR_MS = 3_600_000

function checkRetryDelay(consumer: ClientProgram, body: string): void {
  const tookMs = consumer.timeOf(`got ${body}`) - consumer.timeOf(`refused ${body}`)
  // The first line may have been read late.
  ok(tookMs > RETRY_MS / 2, `retried after ${tookMs} ms`)
}

const normal = (role: 'push' | 'simple'): Scenario => ({
  title: `${role} consumer`,
  ...(role === 'push' ? { needs: role } : {}),
  async run(fixture) {
    const { topic, consumer } = await fixture.standing(role)
    const bodies = numbered(20, 'm')
    await fixture.producer.send(topic, ...bodies)
    deepStrictEqual(
      (await received(consumer, 'm', 20)).toSorted(compareText),
      bodies.toSorted(compareText)
    )
  }
})

const orderByKey = (role: 'push' | 'simple'): Scenario => ({
  title: `order by key, ${role} consumer`,
  ...(role === 'push' ? { needs: role } : {}),
  async run(fixture) {
    const { admin } = fixture.cluster
    const topic = await fixture.topic(`keys-${role}`, 'FIFO', { queues: 1, orderBy: 'KEY' })
    const bodies = ['s0', 'a0', 'b0', 's1', role === 'push' ? 'b1!' : 'b1', 'a1', 'b2', 'a2']
    await fixture.producer.send(topic, ...bodies.map(body => `${body} group ${body[0]}`))
    await fixture.takeAndHang(topic, HOUR_MS, true)
    const consumer = await fixture.startConsumer(role, topic)
    await received(consumer, '', 6)
    deepStrictEqual(consumer.got('s'), [], 'only the key that is in flight waits')
    for (const address of await admin.leaders(CLUSTER))
      await admin.offsets.changeKey(address, { group: topic, topic, key: 's', action: 'RETRY' })
    await received(consumer, '', 8)
    for (const key of 'sab')
      deepStrictEqual(
        consumer.got(key),
        bodies.filter(body => body[0] === key)
      )
    await consumer.end()
  }
})

export const SCENARIOS: readonly Scenario[] = [
  normal('simple'),
  normal('push'),
  {
    title: "a retry waits for the group's delay",
    needs: 'push',
    async run(fixture) {
      const { topic, consumer } = await fixture.standing('push')
      await fixture.producer.send(topic, 'retried!')
      await received(consumer, 'retried', 1)
      checkRetryDelay(consumer, 'retried!')
    }
  },
  {
    title: 'ordered messages, with a retry if it pushes',
    async run(fixture) {
      const topic = await fixture.topic('ordered', 'FIFO')
      const bodies = ['o0', 'o1!', 'o2', 'o3']
      await fixture.takeAndHang(topic, HOUR_MS, true)
      // They arrive in one response, so the client must keep their order.
      await fixture.producer.send(topic, ...bodies.map(body => `${body} group g`))
      const consumer = await fixture.startConsumer(fixture.role, topic)
      const got = await received(consumer, 'o', 4)
      await consumer.end()
      if (fixture.role === 'push') checkRetryDelay(consumer, 'o1!')
      const fault = fixture.language.excuses?.overtakes
      deepStrictEqual(fault === undefined ? got : got.toSorted(compareText), bodies)
      return fault !== undefined && got.join() !== bodies.join() ? { fault } : 'pass'
    }
  },
  orderByKey('simple'),
  orderByKey('push'),
  {
    title: 'delayed messages',
    async run(fixture) {
      const { topic, consumer } = await fixture.reader('delayed', 'DELAY', 'simple', ' delay 1')
      const startMs = performance.now()
      await fixture.producer.send(topic, 'later delay 4')
      await received(consumer, 'later', 1)
      // Most clients cut the time to seconds.
      ok(consumer.timeOf('got later') - startMs > 2_900, 'not before its time')
      await consumer.end()
    }
  },
  {
    title: 'transactions: commit, rollback, check',
    async run(fixture) {
      const { topic, consumer } = await fixture.transactions()
      await fixture.producer.send(topic, 't1 end commit', 't2 end rollback', 't3 end check')
      deepStrictEqual(await received(consumer, 't', 2), ['t1', 't3'])
    }
  },
  {
    title: 'priorities',
    needs: 'priority',
    async run(fixture) {
      const topic = await fixture.topic('priorities', 'PRIORITY', { queues: 8 })
      // Makes the group start before the messages.
      await fixture.takeAndHang(topic, HOUR_MS, false)
      await fixture.producer.send(topic, 'p1 priority 1', 'p7 priority 7', 'p4 priority 4')
      const consumer = await fixture.startConsumer('simple', topic)
      deepStrictEqual(await received(consumer, 'p', 3), ['p7', 'p4', 'p1'])
      await consumer.end()
    }
  },
  {
    title: 'lite topics',
    needs: 'lite',
    async run(fixture) {
      const { topic, consumer } = await fixture.standing('lite')
      await fixture.producer.send(topic, 'l0 lite a', 'lz lite z', 'l1 lite a', 'l2 lite a')
      // Unordered groups process a batch concurrently.
      deepStrictEqual((await received(consumer, 'l', 3)).toSorted(compareText), ['l0', 'l1', 'l2'])
    }
  },
  {
    title: "another group's dead letters",
    async run(fixture) {
      const topic = await fixture.topic('failing', 'NORMAL', { retryMaxTimes: 0 })
      const repairing = await fixture.topic('repairing', 'NORMAL', { retryMaxTimes: 0 })
      await fixture.producer.send(topic, 'dead')
      await fixture.takeAndHang(topic, 1, false)
      await fixture.untilRouted(`%DLQ%${topic}`)
      const consumer = await fixture.startConsumer('simple', `%DLQ%${topic}`, repairing)
      deepStrictEqual(await received(consumer, 'dead', 1), ['dead'])
      await consumer.end()
    }
  },
  {
    title: 'a send to a deleted topic is rejected',
    async run(fixture) {
      const { admin } = fixture.cluster
      const topic = await fixture.topic('deleted', 'FIFO')
      await fixture.producer.send(topic, 'before group g')
      const [address = ''] = await admin.leaders(CLUSTER)
      await admin.invoke(address, RequestCode.DELETE_TOPIC_IN_BROKER, { topic })
      notStrictEqual(await fixture.producer.trySend(topic, 'after group g'), null)
      await rejects(admin.invoke(address, RequestCode.GET_TOPIC_CONFIG, { topic }))
    }
  }
]
