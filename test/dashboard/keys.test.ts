// tier: default
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { connect, DeadLetter } from '../../src/client/index.ts'
import type { Group } from '../../src/dashboard/groups/groups.ts'
import type { Keys } from '../../src/dashboard/groups/keys.ts'
import { Collector, startCluster } from '../client/cluster.ts'
import { mqadmin } from '../launch/programs.ts'
import { openConsole } from './console.ts'

t.test('a stuck key is found, retried, skipped and rewound', async t => {
  const cluster = await startCluster(t, 1)
  const { address } = await cluster.settled()
  const { admin, nameServer } = cluster
  await admin.createTopic('C', 'Commands', { queues: 1, attributes: { 'order.by': 'KEY' } })
  const attributes = new Map([['+key.on.exhausted', 'HOLD']])
  await admin.topics.putGroup(address, { groupName: 'workers', attributes })
  await using mq = await connect(nameServer, { onError() {} })
  mq.on('deadLetter', () => t.fail('a held key has no dead letter'))
  for (const line of ['<b> 0', '<b> 1', 'good 0', 'good 1'])
    await mq.send('Commands', line, { shardingKey: line.split(' ')[0]! })
  const got = new Collector<unknown>()
  await mq.consume('Commands', { group: 'workers', orderly: true }, line => {
    got.add(line)
    if (line === '<b> 0') throw new DeadLetter('no good')
  })
  const console = await openConsole(t, nameServer)
  const path = '/groups/workers/keys/Commands'
  const untilHeld = async (): Promise<void> => {
    const asked = { group: 'workers', topic: 'Commands' }
    for (;;) {
      const { lag, list } = await admin.offsets.keyProgress(address, asked)
      const { offsetTable } = await admin.offsets.consumeStats(address, 'workers', 'Commands')
      if (lag === 2 && list[0]?.state === 'HELD' && offsetTable.length > 0) return
    }
  }
  await got.reach(3)
  await untilHeld()

  const run = async (...words: string[]): Promise<string> =>
    (await mqadmin(...words, '-n', nameServer, '-g', 'workers')).text
  const progress = await run('consumerProgress')
  t.match(progress, /^Diff Total: 2$/m)
  t.match(progress, /^Commands +2 +0 +1 +1 +20\d\d-/m)
  t.match(
    progress,
    /^<b> +HELD +2 +20\d\d-.* no good \(retries exhausted after delivery 1 .*use retryKey/m
  )
  t.notMatch(await run('consumerProgress', '-k', 'good'), /HELD/)
  t.match(await console.json<Group>('/groups/workers'), { lag: 2, keyed: [{ stuckKeys: 1 }] })
  while (!(await admin.nameServers.topics()).includes('%RETRY%workers')) await pause(20)
  t.match((await mqadmin('consumerProgress', '-n', nameServer)).text, /^workers .* 2$/m)
  // The console keeps this list for a moment.
  const listed = () => console.json<{ rows: { lag: number }[] }>('/groups?q=workers')
  while ((await listed()).rows[0]?.lag !== 2) await pause(100)
  t.match(await console.text('/groups/workers'), /&lt;b&gt;.*Retries exhausted after delivery 1/s)
  t.match(await console.text(path), 'Retry now')
  t.strictSame((await console.json<Keys>(`${path}?q=good`)).list, [])
  t.equal((await console.fetch('/api/groups/workers/keys/TBW102')).status, 404)

  const act = async (name: string, more: object): Promise<number> =>
    (await console.post(name, { group: 'workers', topic: 'Commands', ...more })).status
  t.equal(await act('retryKey', { key: '<b>' }), 200)
  await got.reach(4)
  await untilHeld()
  t.equal(await act('skipKey', { key: '<b>' }), 200)
  await got.reach(5)
  t.equal(await act('rewindKey', { key: 'good', time: '0' }), 200)
  t.strictSame((await got.reach(7)).slice(3), ['<b> 0', '<b> 1', 'good 0', 'good 1'])
  t.equal(await act('skipKey', { key: 'unknown' }), 404)
})
