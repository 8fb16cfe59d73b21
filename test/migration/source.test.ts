// tier: thorough (a long series of cases)
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import { pause } from '../../src/platform/index.ts'
import {
  decodeStoredMessages,
  MessageSysFlag,
  propertiesText,
  ResponseCode
} from '../../src/protocol/index.ts'
import { halt, newDirectory, platform, TestClient, until } from '../broker/helpers.ts'
import { type Cluster, startCluster } from '../client/cluster.ts'
import { thorough } from '../helpers/needs.ts'
import { attempt, caughtUp, copyOf, copySettings, differences, mqadmin } from './copies.ts'
import { checkLightMaster, lightMasters } from './imports.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

/** Resolves to the broker that leads. */
async function leaderOf({ brokers }: Cluster): Promise<Broker> {
  await until(() => brokers.some(broker => broker.term.isActive))
  return brokers.find(broker => broker.term.isActive)!
}

t.test('a group copies a running 4.9.7 master and replaces it', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const settings = { storePathRootDir: newDirectory() }
  let broker = await copyOf(t, master.address, settings)
  await caughtUp(broker)
  t.strictSame(differences(broker, master), [])
  const old = new Map(master.settings)

  t.match(await mqadmin('haStatus', '-b', broker.address), /#MasterAddr.+:\d+\n[\s\S]+#Diff\t0\n/)
  const client = new TestClient(t, broker.address)
  const sent = await client.send('Fill0', 'by the copy', { queueId: 3 })
  t.equal(sent.extFields?.['queueOffset'], '50', 'the master serves who comes here')

  await halt(broker)
  await new TestClient(t, master.address).send('Fill0', 'while it was away', { queueId: 3 })
  broker = await copyOf(t, master.address, settings)
  await caughtUp(broker)
  t.strictSame(differences(broker, master), [], 'it goes on where it was')
  t.strictSame(new Map(master.settings), old, 'the master is unchanged')

  t.match(await mqadmin('raftPromote', '-b', broker.address), /has replaced 127/)
  t.equal(master.settings.get('brokerRole'), 'SLAVE')
  await until(() => master.settings.get('brokerName') === 'broker-a-replaced')
  const { tables, queues } = broker.store
  t.strictSame(
    [0, 1, 2, 3].map(queueId => tables.consumerOffset('fill_g', 'Fill0', queueId)),
    [48, 55, 50, 50]
  )
  t.equal(tables.delayProgress(1), 6)
  t.equal(tables.transactions.size, 1, 'a transaction in doubt')
  t.equal(queues.maxOffset('Fill0', 3), 52)
  const after = new TestClient(t, broker.address)
  t.equal((await after.send('Fill0', 'own', { queueId: 3 })).extFields?.['queueOffset'], '52')
  t.strictSame(
    (await after.read('Fill0', 3, 50)).map(({ body }) => body.toString()),
    ['by the copy', 'while it was away', 'own']
  )

  t.test('and keeps it after a restart', async t => {
    await halt(broker)
    const again = await copyOf(t, master.address, settings)
    await until(() => again.term.isActive)
    t.equal(again.migration?.isCopying, false)
    const client = new TestClient(t, again.address)
    t.equal((await client.send('Fill0', 'x', { queueId: 3 })).extFields?.['queueOffset'], '53')
  })
})

t.test('clients keep working while a group replaces their master', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  const producer = new TestClient(t, broker.address)
  const consumer = new TestClient(t, broker.address, 'consumer')
  await consumer.heartbeat('CG', { Fill1: {} })
  let isDone = false
  const producing = (async () => {
    const offsets: number[] = []
    while (!isDone) {
      const { code, extFields } = await producer.send('Fill1', String(offsets.length))
      if (code !== ResponseCode.SUCCESS) t.fail(`answered with ${code}`)
      offsets.push(Number(extFields?.['queueOffset']))
      await pause(platform.clock, 2)
    }
    return offsets
  })()
  const consuming = (async () => {
    const bodies: string[] = []
    for (let offset = 50; !isDone; ) {
      const { body, extFields } = await consumer.pull('Fill1', 0, offset, { suspendMs: 500 })
      if (body !== null)
        bodies.push(...decodeStoredMessages(body).map(message => message.body.toString()))
      offset = Number(extFields?.['nextBeginOffset'])
    }
    return bodies
  })()
  await mqadmin('raftPromote', '-b', broker.address)
  t.ok(broker.consumers.find('CG'), 'known to the new master too')
  const before = broker.store.queues.maxOffset('Fill1', 0)
  await until(() => broker.store.queues.maxOffset('Fill1', 0) > before + 10)
  isDone = true
  const offsets = await producing
  t.strictSame(
    offsets,
    offsets.map((_, i) => 50 + i),
    'no offset is missing or given twice'
  )
  const bodies = await consuming
  t.strictSame(
    bodies,
    bodies.map((_, i) => String(i))
  )
})

t.test('clients go on at a member that leads no more', thorough(), async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const group = await startCluster(t, 3, copySettings(master.address))
  const first = await leaderOf(group)
  await caughtUp(first)
  const client = new TestClient(t, first.address, 'consumer')
  await client.heartbeat('CG', { Fill1: {} })
  t.match(await client.send('Fill1', 'before'), { code: ResponseCode.SUCCESS })
  t.equal(await first.store.raft.transferLeadership(), true)
  await until(() => group.brokers.some(broker => broker !== first && broker.term.isActive))
  t.match(await client.send('Fill1', 'after'), { code: ResponseCode.SUCCESS })
  t.strictSame(master.consumers, ['consumer'], 'it keeps its queues')
  const second = await leaderOf(group)
  await caughtUp(second)
  t.match(await mqadmin('raftPromote', '-b', first.address), /has replaced/)
  t.match(await client.send('Fill1', 'to the group'), { code: ResponseCode.SUCCESS })
  const bodies = (await new TestClient(t, second.address).read('Fill1', 0, 50)).map(({ body }) =>
    body.toString()
  )
  t.strictSame(bodies, ['before', 'after', 'to the group'])
})

t.test('a client is registered at the master once, whichever route it takes', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  const direct = new TestClient(t, master.address, 'consumer')
  await direct.heartbeat('CG', { Fill1: {} })
  const moved = new TestClient(t, broker.address, 'consumer')
  const added = new TestClient(t, broker.address, 'added')
  await moved.heartbeat('CG', { Fill1: {} })
  await added.heartbeat('CG', { Fill1: {} })
  await added.heartbeat('CG', { Fill1: {} })
  t.strictSame(master.consumers, ['consumer', 'added'])
  t.equal(broker.consumers.find('CG')?.members.size, 2, 'the group knows both')
  await direct.remoting.close()
  await until(() => master.consumers.length === 1)
  await moved.heartbeat('CG', { Fill1: {} })
  t.strictSame(master.consumers, ['added', 'consumer'])
})

t.test('a new leader goes on with the copy', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const client = new TestClient(t, master.address)
  let sent = 0
  const send = async (): Promise<void> => {
    for (const until = sent + 50; sent < until; sent++)
      await client.send('Fill0', `${sent} ${'x'.repeat(2_000)}`, { queueId: sent % 4 })
  }
  await send()
  master.sendTo(150_000)
  const group = await startCluster(t, 3, copySettings(master.address))
  const first = await leaderOf(group)
  while (((await first.migration?.status())?.position ?? 0) < 100_000)
    await pause(platform.clock, 5)
  const killed = group.kill(first)
  master.sendTo(Number.POSITIVE_INFINITY)
  await Promise.all([killed, send()])
  const second = await leaderOf(group)
  await caughtUp(second)
  t.strictSame(differences(second, master), [])
  const follower = group.brokers.find(broker => broker !== first && broker !== second)!
  const copied = new RegExp(`#MasterAddr\\t${master.address}\\n[^]+#Diff\\t0\\n`)
  t.match(await mqadmin('haStatus', '-b', follower.address), copied, 'asked anywhere')
})

for (const [moment, key, value, options] of [
  ['while the master takes no writes', 'brokerRole', 'SLAVE', {}],
  ['when it has the place', 'brokerName', 'broker-a-replaced', thorough()]
] as const)
  t.test(
    `the group takes the master's place although its leader dies ${moment}`,
    options,
    async t => {
      const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
      const own = new Map(master.settings)
      const group = await startCluster(t, 3, copySettings(master.address))
      const first = await leaderOf(group)
      await caughtUp(first)
      let killed: Promise<void> | null = null
      let restored: Map<string, string> | null = null
      master.configured = () => {
        if (master.settings.get(key) !== value) {
          if (killed !== null) restored ??= new Map(master.settings)
        } else if (killed === null) {
          if (value === 'SLAVE') {
            // The last bytes do not arrive before the leader is dead.
            master.sendTo(0)
            master.add('Fill0', 3, Buffer.from('the last one'), '')
          }
          killed = group.kill(first).then(() => master.sendTo(Number.POSITIVE_INFINITY))
        }
      }
      const other = group.brokers.find(broker => broker !== first)!
      t.match(await mqadmin('raftPromote', '-b', other.address), /has replaced/)
      await until(() => killed !== null)
      await killed
      t.strictSame(restored, value === 'SLAVE' ? own : null, 'the master has its place meanwhile')
      const second = await leaderOf(group)
      const offset = String(master.ends.get('Fill0/3'))
      const sent = await new TestClient(t, second.address).send('Fill0', 'own', { queueId: 3 })
      t.equal(sent.extFields?.['queueOffset'], offset)
      t.equal(second.store.tables.transactions.size, 1, 'a transaction in doubt')
      await until(() => master.settings.get('brokerName') === 'broker-a-replaced')
    }
  )

t.test('a master that is killed while clients move is not replaced', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const own = new Map(master.settings)
  const broker = await copyOf(t, master.address, { shutdownGraceSeconds: '1' })
  await caughtUp(broker)
  const promoted = mqadmin('raftPromote', '-b', broker.address)
  await until(() => master.settings.get('listenPort') === broker.address.split(':')[1])
  await master.stop()
  const reported = /remains the master: .+ before you start it: (printf .+ >> broker.conf)/.exec(
    await promoted
  )
  const cwd = t.testdir()
  execFileSync('sh', ['-c', reported![1]!], { cwd })
  const restarted = await master.again(t, readFileSync(join(cwd, 'broker.conf'), 'utf8'))
  // Its slaves' port is another one in this test.
  own.set('haListenPort', restarted.settings.get('haListenPort')!)
  await caughtUp(broker)
  t.strictSame(restarted.settings, own)
  t.match(await mqadmin('raftPromote', '-b', broker.address), /has replaced/)
})

t.test('a master that is late with its queues keeps all messages in the copy', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  const { queues } = broker.store
  const before = queues.minOffset('Fill0', 3)
  master.configured = () => {
    if (master.settings.get('brokerRole') !== 'SLAVE') return
    master.notQueued = 1
    master.configured = () => {}
  }
  const promoted = mqadmin('raftPromote', '-b', broker.address)
  await until(() => master.settings.get('brokerRole') === 'SLAVE')
  await pause(platform.clock, 200)
  t.equal(broker.migration?.isCopying, true, 'it is waited for')
  master.notQueued = 0
  t.match(await promoted, /has replaced/)
  t.equal(queues.minOffset('Fill0', 3), before)
})

t.test('a producer is asked only about transactions that are open', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const broker = await copyOf(t, master.address)
  await caughtUp(broker)
  const before = 1
  const properties = (id: string): string =>
    propertiesText([
      ['UNIQ_KEY', id],
      ['REAL_TOPIC', 'Fill1'],
      ['REAL_QID', '0'],
      ['PGROUP', 'PG']
    ])
  const stored = new Set<string>()
  /** Returns the position of the half message, also of one that is stored again before a question. */
  const half = (id: string, bornTimestamp = 1): number => {
    const body = Buffer.from(id)
    const checks = stored.has(id + bornTimestamp) ? 'TRANSACTION_CHECK_TIMES\u00011\u0002' : ''
    stored.add(id + bornTimestamp)
    master.add('RMQ_SYS_TRANS_HALF_TOPIC', 0, body, checks + properties(id), { bornTimestamp })
    return master.lastPosition
  }
  const commit = (id: string, preparedTransactionOffset: number): void => {
    const sysFlag = MessageSysFlag.transactionCommit
    const given = { sysFlag, bornTimestamp: 1, preparedTransactionOffset }
    master.add('Fill1', 0, Buffer.from(id), properties(id), given)
  }
  commit('committed, and not noted as such', half('committed, and not noted as such'))
  half('asked about')
  commit('asked about', half('asked about'))
  const early = half('asked about while its end is not noted')
  commit('asked about while its end is not noted', early)
  half('asked about while its end is not noted')
  half('open')
  half('open')
  // The producer has sent the same message object a second time.
  commit('sent again', half('sent again'))
  half('sent again', 2)
  t.match(await mqadmin('raftPromote', '-b', broker.address), /has replaced/)
  t.equal(broker.store.tables.transactions.size, before + 2)
})

for (const archive of lightMasters)
  t.test(`light queues, POP mode and static topics come along: ${archive}`, async t => {
    const master = await RocketMqMaster.start(t, archive)
    const broker = await copyOf(t, master.address)
    await caughtUp(broker)
    t.match(await mqadmin('raftPromote', '-b', broker.address), /has replaced/)
    await checkLightMaster(t, broker.store, archive)
    const end = broker.store.tables.light.find('%LMQ%a')!.maxOffset
    const client = new TestClient(t, broker.address)
    await client.send('Parent', 'more', { props: { INNER_MULTI_DISPATCH: '%LMQ%a' } })
    t.equal(broker.store.tables.light.find('%LMQ%a')?.maxOffset, end + 1)
  })

t.test('a copy that has lost rocketmqMaster names it, and serves once it is set', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const settings = { storePathRootDir: newDirectory() }
  const first = await copyOf(t, master.address, settings)
  await caughtUp(first)
  await halt(first)
  const without = await copyOf(t, '', settings)
  await until(() => without.term.isActive)
  const client = new TestClient(t, without.address)
  t.match(await client.send('Fill1', 'x'), { code: 14, remark: /no rocketmqMaster: set it/ })
  t.notMatch(await attempt('migrate', 'cutover', '-b', without.address), { status: 0 })
  await halt(without)
  const again = await copyOf(t, master.address, settings)
  await caughtUp(again)
  client.address = again.address
  t.match(await client.send('Fill1', 'x'), { code: ResponseCode.SUCCESS })
  await caughtUp(again)
  t.strictSame(differences(again, master), [])
})
