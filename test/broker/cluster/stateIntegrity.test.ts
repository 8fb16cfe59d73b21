// tier: thorough (starts many brokers)
/** Running members whose state is damaged, or whose files are deleted. */
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { openLevelStore } from '../../../src/store/database/levelStore.ts'
import { CLUSTER, TEXT_VALUES, ValueMap } from '../../../src/store/index.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  eventually,
  halt,
  newDirectory,
  platform,
  serving,
  startBroker,
  until
} from '../helpers.ts'
import { Group } from '../threeMembers.ts'
import { runHashRound } from './hashRound.ts'

const VALUES = new ValueMap('test', TEXT_VALUES)
const rootOf = (broker: Broker): string => broker.config.settings.rootDirectory
const hasLogged = (broker: Broker, code: string): boolean =>
  new Map(broker.store.warnings.lines()).has(code)

t.test(
  'a member with a wrong record under valid checksums repairs itself, also as leader',
  async t => {
    const group = await Group.start(t, { preferredLeaderId: 'n0' })
    const leader = async (): Promise<Broker> => (await group.settled()).leader
    await eventually(async () =>
      (await leader()).term.execute(VALUES.put('a', 'right'), CLUSTER).catch(() => null)
    )
    const stopped = group.brokers[0]!
    await until(() => VALUES.has(stopped.store.tables, 'a'))
    await stopped.store.checkpoint()
    await halt(stopped)
    const state = await openLevelStore(`${rootOf(stopped)}/state`, platform, silentLogger)
    await state.write([{ key: Buffer.from('Vtest\0a'), value: Buffer.from('wrong') }], {
      sync: true
    })
    await state.close()
    const odd = await group.open(0)
    t.equal(VALUES.get(odd.store.tables, 'a'), 'wrong')
    const compare = async (): Promise<void> => {
      const current = await leader()
      if (current !== odd) return void (await current.store.raft.transferLeadership('n0'))
      await runHashRound(odd, group.brokers)
    }
    await eventually(() =>
      compare()
        .catch(() => {})
        .then(() => hasLogged(odd, 'LMQ2080'))
    )
    await until(() => VALUES.get(odd.store.tables, 'a') === 'right')
    t.strictSame(
      group.brokers.map(broker => hasLogged(broker, 'LMQ2082')),
      [true, false, false]
    )
  }
)

t.test('a single broker gives no copy of a damaged state, and reports it', async t => {
  const settings = { storePathRootDir: newDirectory() }
  const first = await startBroker(t, settings)
  await serving(first)
  await halt(first)
  const broker = await startBroker(t, settings)
  await serving(broker)
  await broker.store.raft.snapshotForBackup()
  const directory = `${rootOf(broker)}/state`
  const table = `${directory}/${readdirSync(directory).find(name => name.endsWith('.ldb'))}`
  const bytes = readFileSync(table)
  bytes[20]! ^= 1
  writeFileSync(table, bytes, { flag: 'r+' })
  await t.rejects(broker.store.raft.snapshotForBackup(), /is damaged at byte/)
  t.match(JSON.stringify(await findings(broker)), /stateDamaged/)
})

t.test('a broker stops when its files are deleted, moved or replaced', async t => {
  const changes = [
    (root: string) => rmSync(`${root}/raft/data/${'0'.repeat(20)}`),
    (root: string) => renameSync(`${root}/raft/data`, `${root}/moved`),
    (root: string) => rmSync(`${root}/raft/journal`),
    (root: string) => {
      for (const name of ['hardstate', 'hardstate.copy']) {
        cpSync(`${root}/raft/${name}`, `${root}/copy`)
        renameSync(`${root}/copy`, `${root}/raft/${name}`)
      }
    }
  ]
  await Promise.all(
    changes.map(async change => {
      let reason = ''
      const onFatal = (text: string): void => {
        reason = text
      }
      const broker = await startBroker(t, {}, { onFatal })
      await serving(broker)
      change(rootOf(broker))
      await until(() => reason !== '')
      // A write that opens the file by its name may notice it first.
      t.match(reason, /was deleted, moved or replaced|ENOENT/)
      t.notOk(broker.term.isActive)
    })
  )
})

t.test('a member restores an old segment and a state that were deleted', async t => {
  const group = await Group.start(t, { mappedFileSizeCommitLog: '65536' }, { isMortal: false })
  for (let n = 0; n < 20; n++)
    await eventually(async () =>
      (await group.settled()).leader.term
        .execute(VALUES.put(`${n}`, 'x'.repeat(10_000)), CLUSTER)
        .catch(() => null)
    )
  const member = (await group.settled()).followers[0]!
  await until(() => VALUES.size(member.store.tables) === 20)
  await member.store.checkpoint()
  const path = `${rootOf(member)}/raft/data/${'65536'.padStart(20, '0')}`
  const start = readFileSync(path).subarray(0, 50_000)
  rmSync(path)
  await eventually(() =>
    platform.disk.readFile(path).then(
      bytes => bytes.includes(start),
      () => false
    )
  )
  renameSync(`${rootOf(member)}/state`, newDirectory())
  const { tables } = member.store
  await until(() => member.store.tables !== tables && VALUES.size(member.store.tables) === 20)
  t.ok(hasLogged(member, 'LMQ1080') && hasLogged(member, 'LMQ2082'))
})

t.test('with most disks wiped, the check names them and raftRestore', async t => {
  const namesrvAddr = `127.0.0.1:${(await startNameServer(t)).server.port}`
  const group = await Group.start(t, { namesrvAddr })
  await group.settled()
  const wiped = group.brokers.slice(1)
  await Promise.all(wiped.map(halt))
  await until(() => group.brokers[0]!.store.raft.leaderId === null)
  for (const broker of wiped) rmSync(rootOf(broker), { recursive: true })
  await Promise.all([group.open(1), group.open(2)])
  const text = await eventually(async () => {
    const parts: string[] = []
    const write = (part: string): void => void parts.push(part)
    await runMqadmin(['check', '-n', namesrvAddr], {
      stdout: write,
      stderr: write,
      env: {},
      platform
    })
    return parts.find(part => /n1 has an empty disk.*n2 has an empty disk/.test(part))
  })
  t.match(text, /^CRITICAL.*mqadmin raftRestore/)
})
