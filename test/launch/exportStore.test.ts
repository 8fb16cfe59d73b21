// tier: thorough (starts many processes)
/** The way back to RocketMQ: what a group has stored goes into the store of the broker that it replaced. */
import { readdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import type { Broker } from '../../src/broker/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'
import { exportStore, planImport, RemoteBroker } from '../../src/migration/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { getInt64, RequestCode } from '../../src/protocol/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { exampleOf } from '../admin/examples.ts'
import {
  halt,
  platform,
  serving,
  small,
  startBroker,
  TestClient,
  until
} from '../broker/helpers.ts'
import { PopClient } from '../broker/popClient.ts'
import { thorough } from '../helpers/needs.ts'
import { unpack } from '../store/archive.ts'

const MESSAGES = 40
const DELAYED = 2

async function mqadmin(...argv: string[]): Promise<{ status: number; text: string }> {
  let text = ''
  const print = (part: string): void => {
    text += part
  }
  const host = { stdout: print, stderr: print, env: {}, platform }
  return { status: await runMqadmin(argv, host, STORE_COMMANDS), text }
}

/** Returns the checksums of a store's files by path. */
async function contents(root: string): Promise<Map<string, number>> {
  const found = new Map<string, number>()
  for (const entry of await readdir(root, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name)
    if (entry.isFile()) found.set(path, crc32(await readFile(path)))
  }
  return found
}

/** Starts a broker with the store that RocketMQ left in `root`. */
async function imported(t: Test, archive: string): Promise<{ root: string; broker: Broker }> {
  const directory = t.testdir()
  unpack(`test/vectors/store/${archive}`, directory)
  const root = join(directory, 'store')
  const settings = {
    ...small,
    storePathRootDir: join(directory, 'new'),
    mappedFileSizeCommitLog: '65536'
  }
  const file = join(directory, 'new.conf')
  const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
  await platform.disk.writeFileAtomic(file, Buffer.from(lines.join('')))
  t.match(await mqadmin(...exampleOf('importStore', { s: root, c: file }), '-y'), { status: 0 })
  const broker = await startBroker(t, settings)
  await serving(broker)
  return { root, broker }
}

t.test('exportStore continues the queues of the old broker', thorough(), async t => {
  const { root, broker } = await imported(t, 'master-4.9.7.tgz')
  const client = new TestClient(t, broker.address)
  const body = 'x'.repeat(4_000)
  for (let i = 0; i < MESSAGES; i++) await client.send('Fill0', `${i} ${body}`, { queueId: i % 4 })
  const offset = { consumerGroup: 'fill_g', topic: 'Fill0', queueId: 1, commitOffset: 60 }
  await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, offset)

  const back = exampleOf('exportStore', { s: root, b: broker.address })
  t.match(await mqadmin(...back), { status: 1, text: /was killed, or .*: start it once/ })
  await rm(join(root, 'abort'))
  t.match(await mqadmin(...back), {
    status: 1,
    text: /1 open transactions, which an export would lose/
  })
  for (const physicalOffset of [...broker.store.tables.transactions.keys()])
    await broker.store.execute({ type: 'closeTransaction', physicalOffset })
  // Delayed messages that were due are among the others.
  await until(() => broker.store.queues.maxOffset('Fill0', 0) >= 48 + MESSAGES / 4 + DELAYED)

  const remoting = new RemotingClient({ ...platform, logger: silentLogger })
  t.teardown(() => remoting.close())
  const group = new RemoteBroker(broker.address, remoting, null)
  const before = await contents(root)
  const source = { platform, root, logDirectory: join(root, 'commitlog'), progress: () => {} }
  const { settings: old } = await planImport(source)
  const broken = exportStore({
    platform,
    root,
    logDirectory: join(root, 'commitlog'),
    settings: await group.files(),
    status: () => group.status(),
    async *read(topic, queueId, offset) {
      yield* group.messages(topic, queueId, offset)
      if (topic === 'Fill0' && queueId === 2) throw new Error('the connection is lost')
    }
  })
  await t.rejects(broken, { message: 'the connection is lost' })
  t.strictSame(await contents(root), before, 'an export that fails changes nothing')

  const firstMs = Date.now()
  const ends = [0, 1, 2, 3].map(queueId => broker.store.queues.maxOffset('Fill0', queueId))
  t.match(await mqadmin(...back), { status: 0, text: /Added \d\d messages/ })
  await halt(broker)
  t.ok(await platform.disk.exists(join(root, 'abort')), 'RocketMQ looks for unqueued messages')
  const checkpoint = await readFile(join(root, 'checkpoint'))
  t.ok(getInt64(checkpoint, 0) < firstMs && getInt64(checkpoint, 8) < firstMs)
  t.ok(getInt64(checkpoint, 16) >= firstMs, 'RocketMQ keeps its key index')

  const { scan, settings: found } = await planImport(source)
  t.strictSame(
    [0, 1, 2, 3].map(queueId => scan.queues.get('Fill0')?.get(queueId)?.next),
    ends,
    'no gap, over several files of the log'
  )
  t.equal(scan.halves.size, 0, 'the log shows that the transaction has ended')
  for (const topic of ['RMQ_SYS_TRANS_HALF_TOPIC', 'RMQ_SYS_TRANS_OP_HALF_TOPIC'])
    t.equal(
      found.offsets.find(offset => offset.topic === topic)?.offset,
      old.queueEnds.get(topic)?.get(0) ?? 'none',
      'all earlier transactions have ended'
    )
  t.match(
    found.offsets.filter(({ group, topic }) => group === 'fill_g' && topic === 'Fill0'),
    [{ offset: 48 }, { offset: 60 }, { offset: 50 }, { offset: 50 }]
  )
})

t.test('an export that would leave a timer message behind changes nothing', async t => {
  const { root, broker } = await imported(t, 'light-5.5.0.tgz')
  await new TestClient(t, broker.address).send('Parent', 'x', {
    props: { TIMER_DELAY_SEC: '3600' }
  })
  const before = await contents(root)
  t.match(await mqadmin('exportStore', '-s', root, '-b', broker.address), {
    status: 1,
    text: /has 1 pending timer messages/
  })
  t.strictSame(await contents(root), before)
})

t.test('an export does not skip POP messages in flight', async t => {
  const { root, broker } = await imported(t, 'light-5.5.0.tgz')
  await new PopClient(t, broker.address).popped('Parent', { group: 'readers', invisibleMs: 1e6 })
  t.match(await mqadmin('exportStore', '-s', root, '-b', broker.address), {
    status: 1,
    text: /POP consumers have messages in flight/
  })
})

t.test('offsets that leapt at a fork are renumbered', async t => {
  const { root, broker } = await imported(t, 'light-5.5.0.tgz')
  const { store } = broker
  const client = new TestClient(t, broker.address)
  const end = store.queues.maxOffset('Parent', 0)
  await client.send('Parent', 'before')
  const firstOffset = 2e14
  await store.execute({ type: 'beginEpoch', firstOffset, timeMs: Date.now() })
  for (const body of ['a', 'b', 'c']) await client.send('Parent', body)
  const commits = { Early: end, AtGap: end + 1, Late: firstOffset + 2 }
  for (const [consumerGroup, commitOffset] of Object.entries(commits)) {
    const fields = { consumerGroup, topic: 'Parent', queueId: 0, commitOffset }
    await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, fields)
  }
  t.equal(store.queues.maxOffset('Parent', 0), firstOffset + 3)
  t.match(await mqadmin('exportStore', '-s', root, '-b', broker.address), { status: 0 })
  await halt(broker)
  const source = { platform, root, logDirectory: join(root, 'commitlog'), progress: () => {} }
  const { scan, settings } = await planImport(source)
  t.equal(scan.queues.get('Parent')?.get(0)?.next, end + 4)
  t.strictSame(
    Object.keys(commits).map(name => settings.offsets.find(({ group }) => group === name)?.offset),
    [end, end + 1, end + 3]
  )
})

t.test('light message queues are exported too', async t => {
  const { root, broker } = await imported(t, 'light-5.5.0.tgz')
  const client = new TestClient(t, broker.address)
  const names = { INNER_MULTI_DISPATCH: '%LMQ%a' }
  for (let i = 6; i < 12; i++)
    await client.send('Parent', `light ${i}`, { queueId: i % 2, props: names })
  for (const [consumerGroup, commitOffset] of [
    ['readers', 9],
    ['%LMQ%device', 8]
  ] as const)
    await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, {
      consumerGroup,
      topic: '%LMQ%a',
      queueId: 0,
      commitOffset
    })
  t.match(await mqadmin('exportStore', '-s', root, '-b', broker.address), {
    status: 0,
    text: /Added \d+ messages/
  })
  await halt(broker)
  const config = (name: string): Promise<string> => readFile(join(root, 'config', name), 'utf8')
  const offsets = await config('lmqConsumerOffset.json')
  t.match(offsets, '"%LMQ%a@%LMQ%device":8', 'in the table that RocketMQ has for such groups')
  t.match(offsets, '"%LMQ%a@readers":{0:9}')
  t.match(await config('messageRequestMode.json'), '"mode":"POP"')
  t.match(await config('topicQueueMapping.json'), '"Static"')
  const log = await readFile(join(root, 'commitlog', '0'.repeat(20)), 'latin1')
  const numbers = [...log.matchAll(/light (\d+)/g)].map(([, number]) => Number(number))
  t.strictSame(
    numbers.filter(number => number > 5),
    [6, 7, 8, 9, 10, 11],
    'RocketMQ takes those of a light queue in order only'
  )
})
