// tier: thorough (waits for timeouts in real time)
/** Tests what a cluster remembers of its broker groups, and commands while a server is down. */
import t, { type Test } from 'tap'
import { runMqadmin } from '../../src/admin/index.ts'
import { findings } from '../../src/broker/admin/conditions/index.ts'
import { recordedGroups } from '../../src/broker/cluster/registration/storedGroups.ts'
import type { Broker } from '../../src/broker/index.ts'
import { Admin, connect } from '../../src/client/index.ts'
import { publishGroups } from '../../src/client/parts.ts'
import { backup } from '../../src/launch/commands/backupCommands.ts'
import { GROUP_RECORDS, RequestCode } from '../../src/protocol/index.ts'
import {
  eventually,
  halt,
  newDirectory,
  platform,
  serving,
  startBroker,
  until
} from '../broker/helpers.ts'
import { register, startNameServer } from '../namesrv/helpers.ts'

const MISSING = /the broker group b is missing.*removeBrokerGroup -b b/
/** Nothing listens there. */
const DEAD = '127.0.0.1:1'

const stateAt = (broker: Broker, name: string) => recordedGroups(broker).get(name)?.state

/** Starts a name server, and the groups `a` and `b` with the topic `T`. */
async function twoGroups(t: Test) {
  const emptyNameServer = (listenPort: string) =>
    startNameServer(t, {
      directory: newDirectory(),
      settings: { listenPort, orderMessageEnable: 'true' }
    })
  let nameServer = await emptyNameServer('0')
  const { port } = nameServer.server
  const namesrvAddr = `127.0.0.1:${port}`
  const admin = new Admin({ nameServers: namesrvAddr })
  t.teardown(() => admin.close())
  const stores = { a: newDirectory(), b: newDirectory() }
  const isListed = async (name: string) =>
    (await admin.nameServers.clusters()).brokers.get(name)?.addresses.has(0)
  const start = async (brokerName: 'a' | 'b', more = {}) => {
    const broker = await startBroker(t, {
      brokerName,
      namesrvAddr,
      storePathRootDir: stores[brokerName],
      ...more
    })
    await serving(broker)
    if (!('namesrvAddr' in more)) await eventually(() => isListed(brokerName))
    return broker
  }
  const stop = async (broker: Broker) => {
    await halt(broker)
    await eventually(async () => !(await isListed(broker.config.settings.brokerName)))
  }
  const run = async (line: string) => {
    const result = { status: 0, out: '', err: '' }
    const stdout = (text: string) => {
      result.out += text
    }
    const stderr = (text: string) => {
      result.err += text
    }
    const io = { stdout, stderr, env: { NAMESRV_ADDR: namesrvAddr }, platform }
    result.status = await runMqadmin(line.split(' '), io, [backup])
    return result
  }
  const succeed = async (line: string) => {
    const result = await run(line)
    if (result.status !== 0) throw new Error(`${line}: ${result.out}${result.err}`)
    return result
  }
  const replaceNameServer = async () => {
    await nameServer.stop()
    admin.brokers.disconnect(namesrvAddr)
    nameServer = await emptyNameServer(String(port))
  }
  const writable = (topic: string) =>
    eventually(async () => {
      const route = await admin.route(topic).catch(() => null)
      return route?.queues.length === 2 && publishGroups(route).join()
    })
  const [a, b] = await Promise.all([start('a'), start('b')])
  await until(() => stateAt(a, 'b') === 'active' && stateAt(b, 'a') === 'active')
  await admin.createTopic('C', 'T', { queues: 2 })
  await writable('T')
  return { a, b, admin, namesrvAddr, start, stop, run, succeed, replaceNameServer, writable }
}

t.jobs = 4

t.test('commands serve the other groups, name a missing one, and fail', async t => {
  const { a, b, start, stop, run, succeed } = await twoGroups(t)
  await succeed('createUser -c C -u leaver -p secret123456')
  await succeed('updateSubGroup -c C -g G')
  await succeed('resetOffsetByTime -g G -t T -s 0')
  await stop(b)
  t.match(await run('check'), { status: 2, out: MISSING })
  const served: Record<string, string | RegExp> = {
    clusterList: /^#Cluster Name.*\nC +a .*\n$/,
    [`backup -c C -d ${newDirectory()}`]: 'everything up to',
    'deleteUser -c C -u leaver': a.address,
    'updateTopic -c C -t New -w 2 -o true': 'orderConf=[a:2;b:2]',
    'updateBrokerConfig -c C -k fileReservedTime -v 71': a.address,
    'consumerProgress -g G': 'Diff Total',
    'resetOffsetByTime -g G -t T -s now': /^a +1 /m,
    'topicStatus -t T': /^a +1 /m,
    'raftStatus -c C': '#Leader',
    'upgradeFeatureLevel -c C': 'the feature level is',
    'getConsumerConfig -g G': 'C:a'
  }
  await Promise.all(
    Object.entries(served).map(async ([line, out]) =>
      t.match(await run(line), { status: 1, out, err: MISSING }, line)
    )
  )
  const back = await start('b')
  await t.resolves(
    until(() => back.auth.user('leaver') === undefined),
    'it takes the change over'
  )
})

t.test('commands continue after a server that is listed but does not respond', async t => {
  const { a, b, admin, namesrvAddr, run } = await twoGroups(t)
  const names = { clusterName: 'C', brokerName: 'A', brokerId: 0, brokerAddr: DEAD }
  await admin.caller.request(namesrvAddr, RequestCode.REGISTER_BROKER, names)
  const failure = { status: 1, err: DEAD }
  for (const line of ['createUser -c C -u new -p secret123456', 'updateSubGroup -c C -g G'])
    t.match(await run(line), { ...failure, out: b.address }, line)
  t.match(await run('deleteTopic -c C -t T'), failure)
  t.notOk(a.topics.find('T') ?? b.topics.find('T'))
  const both = `-n ${DEAD};${namesrvAddr}`
  t.match(await run(`getNamesrvConfig ${both}`), { ...failure, out: namesrvAddr })
  t.match(await run(`updateKvConfig -s s -k k -v v ${both}`), failure)
  t.equal(await admin.nameServers.kv('s', 'k'), 'v')
  t.match(await run(`deleteKvConfig -s s -k k ${both}`), failure)
  t.equal(await admin.nameServers.kv('s', 'k'), null)
})

t.test('queries continue after a silent group that comes first in the routes', async t => {
  const nameServer = await startNameServer(t)
  const namesrvAddr = `127.0.0.1:${nameServer.server.port}`
  const topics = { Only: {}, T: {}, '%RETRY%Gone': {}, '%RETRY%Gone_T': {}, '%RETRY%G': {} }
  await register(await nameServer.connect(), { id: 0, name: 'A', addr: DEAD, topics })
  const { b, start, stop, run, succeed } = await twoGroups(t)
  await succeed('updateSubGroup -c C -g G')
  await succeed('updateTopic -c C -t %RETRY%G')
  await stop(b)
  await start('b', { namesrvAddr })
  const query = (line: string) => run(`${line} -n ${namesrvAddr}`)
  await eventually(async () => /^C +b /m.test((await query('topicRoute -t T -l')).out))
  const served = {
    statsAll: /^T /m,
    'topicList -c': /^C +T /m,
    consumerProgress: /^G /m,
    'printMsg -t T': /(minOffset=0.*){2}/s
  }
  for (const [line, out] of Object.entries(served))
    t.match(await query(line), { status: 1, out, err: DEAD }, line)
  for (const line of ['consumerConnection -g G', 'consumerStatus -g G'])
    t.match((await query(line)).err, /not online/i, line)
  t.match((await query('producerConnection -g P -t T')).err, /producer group/i)
})

t.test('commands reach a group that only another name server lists', async t => {
  const { b, namesrvAddr, start, stop, succeed } = await twoGroups(t)
  const other = `127.0.0.1:${(await startNameServer(t)).server.port}`
  await stop(b)
  const moved = await start('b', { namesrvAddr: other })
  const admin = new Admin({ nameServers: other })
  t.teardown(() => admin.close())
  await eventually(() => admin.nameServers.kv(GROUP_RECORDS, 'a'))
  const { out } = await succeed(`updateSubGroup -c C -g G -n ${namesrvAddr};${other}`)
  t.equal(out.match(/success/g)?.length, 2)
  t.match(out, moved.address)
})

t.test('a group stays missing after all servers restart, until it is removed', async t => {
  const { admin, start, stop, run, succeed, replaceNameServer, ...first } = await twoGroups(t)
  t.match(await run('removeBrokerGroup -b b'), { status: 1, err: 'stop its brokers first' })
  t.match(await run('removeBrokerGroup -b typo'), { status: 1, err: 'no broker group typo' })
  await Promise.all([stop(first.a), stop(first.b)])
  t.match(await run('check -c C'), { status: 2, out: MISSING })
  await replaceNameServer()
  const a = await start('a')
  await eventually(() => admin.nameServers.kv(GROUP_RECORDS, 'b'))
  t.match(await run('clusterList'), { status: 1, err: MISSING })
  const reported = async () =>
    (await findings(a)).find(({ condition }) => condition.name === 'groupMissing')?.details
  t.equal(await reported(), 'b')
  const metric = (await a.metrics()).find(({ name }) => name === 'ledgermq_broker_group_missing')
  t.match(
    metric?.values.filter(({ value }) => value === 1),
    [{ labels: { broker_name: 'b' } }]
  )

  await succeed('removeBrokerGroup -b b --force')
  t.equal(await reported(), undefined)
  await admin.nameServers.putKv(GROUP_RECORDS, 'b', '0 active C')
  await t.resolves(succeed('clusterList'), 'an outdated copy does not bring it back')
  await start('b')
  await t.resolves(
    until(() => stateAt(a, 'b') === 'active'),
    'it joins again when it runs'
  )
})

t.test('a group stays drained until addWritePerm', async t => {
  const { admin, namesrvAddr, start, stop, succeed, replaceNameServer, writable, ...first } =
    await twoGroups(t)
  // No version could follow this one.
  await admin.nameServers.putKv(GROUP_RECORDS, 'b', '999999999999999 drained C')
  await succeed('wipeWritePerm -b b')
  await admin.createTopic('C', 'Later')
  t.equal(await writable('Later'), 'a')
  await Promise.all([stop(first.a), stop(first.b)])
  await replaceNameServer()
  const [, b] = await Promise.all([start('a'), start('b')])
  t.equal(await writable('T'), 'a')
  await eventually(() => admin.nameServers.kv(GROUP_RECORDS, 'b'))
  await admin.nameServers.deleteKv(GROUP_RECORDS, 'b')
  t.equal(await writable('T'), 'a', "its registration suffices, as with RocketMQ's name servers")
  await succeed('addWritePerm -b b')
  await eventually(async () => (await writable('T')) === 'a,b')
  await eventually(async () => (await admin.nameServers.kv(GROUP_RECORDS, 'b'))?.includes('active'))

  await stop(b)
  await admin.nameServers.wipeWritePerm(namesrvAddr, 'b')
  const back = await start('b')
  t.equal(await writable('T'), 'a', "the request of RocketMQ's tools drains a stopped group")
  await until(() => stateAt(back, 'b') === 'read-only')
})

t.test('the keys of a strictly ordered topic wait for their group', async t => {
  const { b, admin, namesrvAddr, start, stop, succeed } = await twoGroups(t)
  await succeed('updateTopic -c C -t T -r 2 -w 2 -o true')
  const sendAll = async () => {
    const mq = await connect(namesrvAddr, { onError() {} })
    t.teardown(() => mq.close())
    return [...'abcdefgh'].map(async shardingKey => (await mq.send('T', 1, { shardingKey })).queue)
  }
  const before = await Promise.all(await sendAll())
  t.ok(before.some(({ brokerName }) => brokerName === 'b'))
  await stop(b)
  t.strictSame(publishGroups(await admin.route('T')), ['a', 'b'], 'gateways keep their groups')
  const sends = await sendAll()
  await Promise.race(sends)
  await start('b')
  t.strictSame(await Promise.all(sends), before)
  t.match((await succeed('wipeWritePerm -b b')).err, /ordered topics use b .*: T\n/)
})
