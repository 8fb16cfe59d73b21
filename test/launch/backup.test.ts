// tier: thorough (starts many processes)
/** mqadmin backup and restore: a running group of three is copied, and every message compared. */
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import type { Broker } from '../../src/broker/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { RequestCode, ResponseCode, type StoredMessage } from '../../src/protocol/index.ts'
import { openStore, type WritableStore } from '../../src/store/index.ts'
import { exampleOf } from '../admin/examples.ts'
import { eventually, platform, serving, startBroker, TestClient, until } from '../broker/helpers.ts'
import { Group } from '../broker/threeMembers.ts'
import { startNameServer } from '../namesrv/helpers.ts'
import { fingerprint, messagesOf, pull, raftOptions } from '../store/helpers.ts'
import { moveAll } from '../store/moved/helpers.ts'
import { objectStore } from './objectStore.ts'

const QUEUES = 3
const WAVE = 50
const SEGMENT_BYTES = 65_536
const MONTH_MS = 30 * 86_400_000

interface Ran {
  readonly status: number
  readonly out: string
  readonly err: string
}

/** Variables of the commands. */
const env: Record<string, string> = {}

async function mqadmin(...argv: string[]): Promise<Ran> {
  let out = ''
  let err = ''
  const io = {
    stdout: (text: string) => {
      out += text
    },
    stderr: (text: string) => {
      err += text
    },
    env,
    platform
  }
  const status = await runMqadmin(argv, io, STORE_COMMANDS)
  return { status, out, err }
}

async function done(t: Test, ...argv: string[]): Promise<string> {
  const { status, out, err } = await mqadmin(...argv)
  t.equal(status, 0, err)
  return out
}

let sent = 0
async function fill(t: Test, broker: Broker, waves: number): Promise<void> {
  const client = new TestClient(t, broker.address)
  for (let wave = 0; wave < waves; wave++) {
    const sends = Array.from({ length: WAVE }, async () => {
      const name = `message ${sent++}`
      const props = { KEYS: name.replace(' ', '-'), UNIQ_KEY: name }
      const queueId = sent % QUEUES
      for (;;) {
        const response = await client.send('T', name.padEnd(900, '.'), { queueId, props })
        // A stall may cost the leader its majority, or outlast its time limit for a commit. The
        // leader knows the repetition by its key.
        const isLate = response.remark === 'in-sync replicas not enough'
        if (response.code !== ResponseCode.SERVICE_NOT_AVAILABLE && !isLate) return response
      }
    })
    const rejected = (await Promise.all(sends)).filter(({ code }) => code !== 0)
    t.strictSame(
      rejected.map(({ code, remark }) => `${code} ${remark}`),
      []
    )
  }
}

/** Every message of the topic as it is stored, to the byte. */
async function messages(store: WritableStore): Promise<StoredMessage[]> {
  const all: StoredMessage[] = []
  for (let queueId = 0; queueId < QUEUES; queueId++) {
    const end = store.queues.maxOffset('T', queueId)
    for (let offset = 0; offset < end; ) {
      const some = messagesOf(await pull(store, { queueId, offset }))
      if (some.length === 0) throw new Error(`queue ${queueId} has nothing at ${offset}`)
      all.push(...some)
      offset = some.at(-1)!.queueOffset + 1
    }
  }
  return all
}

/** Shows tap only the first difference: it takes a second to compare hundreds of bodies. */
function sameMessages(
  t: Test,
  found: StoredMessage[],
  expected: StoredMessage[],
  text = 'the same messages'
): void {
  t.equal(found.length, expected.length, text)
  const at = expected.findIndex((message, i) => !isDeepStrictEqual(found[i], message))
  if (at >= 0) t.strictSame(found[at], expected[at], text)
}

/** Opens a restored store as its broker does, and returns what is in it. */
async function contentOf(directory: string): Promise<{
  readonly messages: StoredMessage[]
  readonly rest: Record<string, unknown>
}> {
  const store = await openStore({
    platform,
    logger: silentLogger,
    directory,
    raft: { ...raftOptions(0), segmentBytes: SEGMENT_BYTES }
  })
  const ready = new Promise<void>(resolve => store.onRole(status => status.ready && resolve()))
  await store.start()
  await ready
  try {
    return { messages: await messages(store), rest: await derived(store) }
  } finally {
    await store.stop()
  }
}

async function derived(store: WritableStore): Promise<Record<string, unknown>> {
  const { queues, topics, groups, offsets, delays } = (await fingerprint(store)) as Record<
    string,
    unknown
  >
  return { queues, topics, groups, offsets, delays }
}

async function configFile(root: string, name: string, ...more: string[]): Promise<string> {
  const file = join(root, `${name}.conf`)
  const lines = [
    'enableDLegerCommitLog=true',
    'dLegerGroup=g',
    'dLegerSelfId=n0',
    'dLegerPeers=n0-127.0.0.1:1',
    `storePathRootDir=${join(root, name)}`,
    ...more
  ]
  await platform.disk.writeFileAtomic(file, Buffer.from(lines.join('\n')))
  return file
}

t.test('a running group is backed up, and restored as it was, to the last message', async t => {
  const root = t.testdir()
  const position = join(root, 'backups')
  const group = await Group.start(t, { mappedFileSizeCommitLog: String(SEGMENT_BYTES) })
  const { leader } = await group.settled()
  const backup = (...more: string[]): Promise<string> =>
    done(t, 'backup', '-b', leader.address, '-d', position, ...more)
  const restored = async (name: string, ...more: string[]): Promise<string> => {
    const file = await configFile(root, name)
    await done(t, ...exampleOf('restore', { d: position, c: file }), '-y', ...more)
    return join(root, name)
  }

  await fill(t, leader, 8)
  const client = new TestClient(t, leader.address)
  const commit = { consumerGroup: 'G', topic: 'T', queueId: 1, commitOffset: 77 }
  t.equal((await client.invoke(RequestCode.UPDATE_CONSUMER_OFFSET, commit)).code, 0)
  await until(() => leader.store.tables.consumerOffset('G', 'T', 1) === 77)
  t.match(await backup(), /^g: everything up to .*, \d\.\d MiB, of which \d\.\d MiB were new/)
  const first = await messages(leader.store)
  const firstRest = await derived(leader.store)

  await fill(t, leader, 4)
  const middle = await messages(leader.store)
  const untilMs = Math.max(...middle.map(({ storeTimestamp }) => storeTimestamp))
  while (leader.store.storeClock.storeMs() <= untilMs)
    await new Promise(resolve => setTimeout(resolve, 2))
  await fill(t, leader, 4)
  const [, all, copied] = /, ([\d.]+) MiB, of which ([\d.]+) MiB/.exec(await backup())!
  t.ok(Number(copied) < Number(all) * 0.7, `${copied} of ${all} MiB were copied`)
  const last = await messages(leader.store)
  t.equal(last.length, 16 * WAVE)

  t.test('nobody else on the machine can read it', async t => {
    const entries = await readdir(position, { recursive: true, withFileTypes: true })
    const files = entries.filter(entry => entry.isFile())
    t.ok(files.length > 3)
    for (const { parentPath, name } of files)
      t.equal((await stat(join(parentPath, name))).mode & 0o777, 0o600, name)
  })
  t.test('the last backup', async t => {
    const { messages, rest } = await contentOf(await restored('last'))
    sameMessages(t, messages, last)
    t.strictSame(rest, await derived(leader.store))
  })
  t.test('a time between two backups', async t => {
    const found = await contentOf(await restored('between', '-t', String(untilMs)))
    sameMessages(t, found.messages, middle)
  })
  t.test(
    'a time before the first backup, because the log still begins with its first entry',
    async t => {
      const early = first[Math.floor(first.length / 6)]!.storeTimestamp
      const found = await contentOf(await restored('early', '-t', String(early)))
      sameMessages(
        t,
        found.messages,
        first.filter(({ storeTimestamp }) => storeTimestamp <= early)
      )
      t.strictSame(found.rest['topics'], firstRest['topics'])
    }
  )
  t.test('the same from an object store', async t => {
    const { url, objects } = await objectStore(t)
    const bucket = 's3://backups/mq'
    const keys = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret' }
    Object.assign(env, keys, { AWS_REGION: 'region-1', AWS_ENDPOINT_URL: url })
    for (let round = 0; round < 2; round++)
      await done(t, 'backup', '-b', leader.address, '-d', bucket)
    t.ok([...objects.keys()].every(key => key.startsWith('backups/mq/g/')))
    const file = await configFile(root, 'objects')
    await done(t, 'restore', '-d', bucket, '-c', file, '-y')
    sameMessages(t, (await contentOf(join(root, 'objects'))).messages, last)
  })
  t.test('old backups are removed, except the last one before the time to keep', async t => {
    const { disk } = platform
    const folder = join(position, 'g')
    const points = await disk.list(join(folder, 'points'))
    t.equal(points.length, 2)
    for (const { name } of points) {
      const [index, time] = name.split('-')
      const older = `${index}-${String(Number(time) - MONTH_MS).padStart(20, '0')}`
      await disk.rename(join(folder, 'points', name), join(folder, 'points', older))
      for (const part of await disk.list(join(folder, 'state')))
        if (part.name.startsWith(name))
          await disk.rename(
            join(folder, 'state', part.name),
            join(folder, 'state', part.name.replace(name, older))
          )
    }
    t.match(await backup('-k', '14'), /removed old backups: 1\./)
    for (const kind of ['points', 'state']) t.equal((await disk.list(join(folder, kind))).length, 2)
    const found = await contentOf(await restored('kept', '-t', String(untilMs)))
    sameMessages(t, found.messages, last, 'that time is after the backups now')
  })
  t.test('all but the last backups are removed, unless they are young enough', async t => {
    const count = async (kind: string): Promise<number> =>
      (await platform.disk.list(join(position, 'g', kind))).length
    await fill(t, leader, 1)
    t.notMatch(await backup('-k', '14', '-l', '1'), /removed/)
    t.match(await backup('-l', '1'), /removed old backups: [23]\./)
    t.strictSame([await count('points'), await count('state')], [1, 1])
    sameMessages(
      t,
      (await contentOf(await restored('newest'))).messages,
      await messages(leader.store)
    )
    t.match(await mqadmin('backup', '-b', leader.address, '-d', position, '-l', '0'), { status: 1 })
  })
  t.test('a restore before each start happens once, and never beside a running group', async t => {
    const { server } = await startNameServer(t)
    const namesrvAddr = `127.0.0.1:${server.port}`
    const start = async (name: string, nameServers: string): Promise<Ran> => {
      const file = await configFile(root, name, 'brokerName=b', `namesrvAddr=${nameServers}`)
      return await mqadmin('restore', '-d', position, '-c', file, '--ifNeeded', '-y')
    }
    t.match(await start('pod', '127.0.0.1:1'), { status: 1, err: /no name server is reachable/ })
    t.match(await start('pod', namesrvAddr), { status: 0, out: /Restored into/ })
    t.match(await start('pod', '127.0.0.1:1'), { status: 0, out: /^Nothing .* has a store/ })
    await serving(await startBroker(t, { namesrvAddr }))
    await eventually(async () =>
      (await mqadmin('clusterList', '-n', namesrvAddr)).out.includes('127.0.0.1')
    )
    const lost = await start('lostVolume', `127.0.0.1:1;${namesrvAddr}`)
    t.match(lost, { status: 0, out: /^Nothing was restored: b is running at/ })
    t.equal(await platform.disk.exists(join(root, 'lostVolume')), false)
  })
  t.test('invalid requests are rejected with the reason', async t => {
    const file = await configFile(root, 'last')
    const again = await mqadmin('restore', '-d', position, '-c', file, '-y')
    t.match(again, { status: 1, err: /already contains a store/ })
    const fresh = await configFile(root, 'fresh')
    const asked = await mqadmin('restore', '-d', position, '-c', fresh)
    t.match(asked, { status: 1, out: /^g as of /, err: /nothing was changed: add -y/ })
    const misnamed = await mqadmin('restore', '-d', position, '-c', fresh, '-g', 'other')
    t.match(misnamed, { status: 1, err: /no complete backup of this group: .* -g$/m })
    const late = await mqadmin('restore', '-d', position, '-c', fresh, '-t', '99999999999999')
    t.match(late, { status: 1, err: /the last backup is from/ })
    const other = await Group.start(t)
    const { address } = (await other.settled()).leader
    const foreign = await mqadmin('backup', '-b', address, '-d', position)
    t.match(foreign, { status: 1, err: /backups of another group/ })
  })
})

t.test('moved messages are restored from a folder and from an object store', async t => {
  const root = t.testdir()
  const broker = await startBroker(t, { mappedFileSizeCommitLog: String(SEGMENT_BYTES) })
  await serving(broker)
  await fill(t, broker, 4)
  const all = await messages(broker.store)
  t.ok((await moveAll(broker.store, { T: { '*': 0 } })) >= 2 * SEGMENT_BYTES)
  const { url } = await objectStore(t)
  const keys = { AWS_ACCESS_KEY_ID: 'key', AWS_SECRET_ACCESS_KEY: 'secret' }
  Object.assign(env, keys, { AWS_REGION: 'region-1', AWS_ENDPOINT_URL: url })
  const { group } = broker.store.raft.status()
  for (const [name, location] of [
    ['folder', join(root, 'backups')],
    ['objects', 's3://backups/mq']
  ] as const) {
    await done(t, 'backup', '-b', broker.address, '-d', location)
    const restore = ['restore', '-d', location, '-g', group, '-c', await configFile(root, name)]
    t.match((await mqadmin(...restore)).out, /moved out of the log: 0\.\d MiB in \d files/)
    await done(t, ...restore, '-y')
    sameMessages(t, (await contentOf(join(root, name))).messages, all)
  }
})
