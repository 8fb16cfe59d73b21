// tier: fast
import t from 'tap'
import { RequestCode } from '../../../src/protocol/index.ts'
import { NotLeaderError } from '../../../src/raft/index.ts'
import { platform, serving, startBroker, TestClient, until } from '../helpers.ts'

t.test('consumer offsets under failures', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new TestClient(t, broker.address)
  await client.send('O', 'makes the topic')
  const queue = { consumerGroup: 'G', topic: 'O', queueId: 0 }

  t.test(
    'a query that cannot be served now gets no response: any error means "no offset"',
    async t => {
      const { store } = broker
      const { readIndex } = store.raft
      store.raft.readIndex = () => Promise.reject(new Error('10000 reads are already pending'))
      await t.rejects(client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, queue, null, 300), {
        code: 'LMQ_REQUEST_TIMEOUT'
      })
      store.raft.readIndex = readIndex
      t.equal((await client.invoke(RequestCode.QUERY_CONSUMER_OFFSET, queue)).code, 0)
    }
  )

  t.test(
    'a commit that waited through a leadership loss keeps its age at the next leader',
    async t => {
      const { store } = broker
      const { commitAndWait } = store.offsets
      const agesMs: number[] = []
      store.offsets.commitAndWait = async (offset, options) => {
        agesMs.push(options?.ageMs ?? 0)
        if (agesMs.length > 1) return await commitAndWait.call(store.offsets, offset, options)
        // The age counts from the return of the handler's synchronous part.
        await Promise.resolve()
        // Timers count from the start of the event loop tick, which may be long ago on a busy
        // machine.
        const untilMs = platform.clock.monotonicMs() + 200
        await until(() => platform.clock.monotonicMs() >= untilMs)
        throw new NotLeaderError(null)
      }
      const update = { ...queue, commitOffset: 1 }
      t.equal((await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, update)).code, 0)
      store.offsets.commitAndWait = commitAndWait
      t.equal(agesMs.length, 2)
      t.equal(agesMs[0], 0)
      t.ok(agesMs[1]! >= 190, `${agesMs[1]} ms`)
    }
  )
})
