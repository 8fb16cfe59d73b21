// tier: fast
/** The store of the last release, filled by `fillRelease.ts`, is opened by this version. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { FEATURE_LEVEL_MAX } from '../../src/store/featureLevel.ts'
import { unpack } from '../store/archive.ts'
import { serving, startBroker, until } from './helpers.ts'
import { PopClient } from './popClient.ts'

const FOLDER = 'test/vectors/store'
/** The store of 0.4.0 has level 3, like many that 0.5.0 created, and records of an upgraded one. */
const releases = readdirSync(FOLDER).filter(name => name.startsWith('ledgermq-'))
t.ok(releases.length > 0, 'there is a store')

for (const name of releases) {
  t.test(`${name}: messages, offsets, and everything that waits`, async t => {
    const directory = t.testdir()
    unpack(join(FOLDER, name), directory)
    const broker = await startBroker(t, { storePathRootDir: join(directory, 'store') })
    await serving(broker)
    const client = new PopClient(t, broker.address)
    const bodies: string[] = []
    for (let queueId = 0; queueId < 3; queueId++)
      for (let offset = 0; offset < 40; offset += 32)
        for (const { body } of await client.read('Plain', queueId, offset))
          bodies.push(body.toString())
    const sorted = [...new Set(bodies)].sort((a, b) => Number(a.slice(6)) - Number(b.slice(6)))
    t.strictSame(
      sorted,
      Array.from({ length: 120 }, (_, at) => `plain ${at}`)
    )
    const { store } = broker
    t.strictSame(
      [...store.tables.offsets.get('Plain@G')!],
      [
        [0, 5],
        [1, 7]
      ]
    )
    t.equal(broker.groups.find('G')?.retryMaxTimes, 3)
    t.equal(store.tables.transactions.size, 1, 'the open transaction')
    await until(() => store.queues.count('Late', 0, 0) === 1, 30_000)
    t.strictSame(
      (await client.read('Late', 0)).map(({ body }) => body.toString()),
      ['late']
    )
    let again: string[] = []
    while (again.length === 0)
      again = (await client.popped('Popped', { pollMs: 1_000 })).map(({ body }) => body)
    t.strictSame(again, ['popped'])
    t.equal((await client.send('Plain', 'new')).code, 0)
    t.not(store.tables.epochs.current, null, 'an unpacked store is a copy, and has an epoch (R-F1)')

    const mqadmin = async (...words: string[]): Promise<string> => {
      let out = ''
      const stdout = (text: string): void => {
        out += text
      }
      const io = { stdout, stderr: stdout, env: {}, platform: broker.platform }
      const status = await runMqadmin([...words, '-b', broker.address], io)
      return `${status} ${out}`
    }
    t.match(await mqadmin('raftStatus'), /#Feature level 4/)
    t.match(await mqadmin('upgradeFeatureLevel', '-l', '99'), /^1 .*feature levels up to/)
    t.match(await mqadmin('upgradeFeatureLevel'), /^0 .*the feature level is/)
    t.equal(store.featureLevel.current, FEATURE_LEVEL_MAX)
    t.notMatch(await mqadmin('raftStatus'), '#Upgrade')
  })
}

t.test('a new group starts at the highest feature level', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  t.equal(broker.store.featureLevel.current, FEATURE_LEVEL_MAX)
})
