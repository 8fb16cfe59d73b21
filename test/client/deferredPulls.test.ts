// tier: fast
import t from 'tap'
import { type Requester, tagSubscription } from '../../src/client/parts.ts'
import { pull } from '../../src/client/read/pull.ts'
import { ResponseCode } from '../../src/protocol/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

/** Pulls at offset 5 from a broker that defers so many pulls. Resolves to the next offset. */
async function nextOffset(deferred: number, suspendMs = 0): Promise<number> {
  const clock = new FakeClock()
  let calls = 0
  const call = async () => {
    setImmediate(() => clock.advance(5_000))
    calls += 1
    const header = { nextBeginOffset: calls > deferred ? 6 : 5 }
    return { code: ResponseCode.PULL_RETRY_IMMEDIATELY, header }
  }
  const requester = {
    platform: { clock },
    caller: { call },
    namespace: { plain: (name: string) => name },
    routes: { groupOf: () => 'b', broker: () => ({ addresses: new Map([[0, 'b:1']]) }) }
  } as unknown as Requester
  const queue = { topic: 'T', brokerName: 'b', queueId: 0 }
  const subscription = tagSubscription('T', '*', 0)
  const options = { group: 'G', queue, offset: 5, maxMessages: 1, subscription, suspendMs }
  return (await pull(requester, options)).nextOffset
}

t.test('a deferred pull does not look like the end of the queue', async t => {
  t.equal(await nextOffset(3), 6)
  await t.rejects(nextOffset(100), { code: 'TIMEOUT' })
  t.equal(await nextOffset(3, 1_000), 5, 'the caller repeats a long poll')
})
