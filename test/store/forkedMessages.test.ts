// tier: fast
import t from 'tap'
import type { Fork } from '../../src/protocol/index.ts'
import { forkedMessages } from '../../src/store/index.ts'
import { message, openLeader, send } from './helpers.ts'

t.test('the messages that a slave lacked at its failover are counted by topic', async t => {
  const { store, node, log } = await openLeader(t.testdir())
  t.teardown(() => store.stop())
  await send(store, message('T', 0, 'in entry 2'))
  // The slave has another entry 3 and 4, of the earlier term.
  node.lead()
  const times: number[] = []
  for (const topic of ['T', 'U', 'T']) {
    log.timeMs += 1000
    times.push((await send(store, message(topic, 0, 'later'))).storeTimestamp)
  }
  const fork = { commitIndex: 1, lastIndex: 4, lastTerm: 1 } as Fork
  t.strictSame(await forkedMessages(log, fork), {
    messages: new Map([
      ['T', 2],
      ['U', 1]
    ]),
    firstMs: times[0],
    lastMs: times[2],
    isPartial: false
  })
  log.damagedFrom = log.entries.at(-1)!.position
  t.match(await forkedMessages(log, fork), { lastMs: times[1], isPartial: true })
})
