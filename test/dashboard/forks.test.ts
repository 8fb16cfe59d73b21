// tier: default
/** The console counts and pages by messages, although offsets leap at a fork (R-F2). */
import t from 'tap'
import type { Messages } from '../../src/dashboard/messages/messages.ts'
import type { Tail } from '../../src/dashboard/tail/tail.ts'
import { startCluster } from '../client/cluster.ts'
import { message, send } from '../store/helpers.ts'
import { openConsole } from './console.ts'

t.test('the newest messages and the live view span a gap', async t => {
  const cluster = await startCluster(t, 1)
  const { store } = await cluster.settled()
  await cluster.topic('Orders', 1)
  const console = await openConsole(t, cluster.nameServer)
  const tail = (after = ''): Promise<Tail> =>
    console.json(`/messages/tail?topic=Orders&after=${encodeURIComponent(after)}`)
  const fill = (count: number) =>
    Promise.all(Array.from({ length: count }, () => send(store, message('Orders', 0, 'x'))))
  const { next } = await tail()
  await fill(200)
  await store.execute({ type: 'beginEpoch', firstOffset: 2e14, timeMs: Date.now() })
  await fill(5)
  t.equal((await tail()).rows.length, 32)
  const { rows, skipped } = await tail(next)
  t.equal(rows.length + skipped, 205 - 32, 'the last ones are left for the next response')
  t.ok((await console.json<Messages>('/messages?topic=Orders')).rows.length > 5)
})
