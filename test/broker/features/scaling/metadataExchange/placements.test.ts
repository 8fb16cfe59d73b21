// tier: thorough (simulates a cluster for each test)

import t from 'tap'
import { RegistrationRequests } from '../../../../../src/broker/cluster/registration/requests.ts'
import {
  DELETIONS,
  otherQueuesOf,
  PLACEMENTS
} from '../../../../../src/broker/features/cluster/clusterMetadata/storedPlacements.ts'
import { SubscribeRoutes } from '../../../../../src/broker/features/consuming/assignment/routes.ts'
import type { Broker } from '../../../../../src/broker/index.ts'
import { newTopic } from '../../../../../src/broker/metadata/topics/index.ts'
import { Admin, connect, publishQueues, topic } from '../../../../../src/client/index.ts'
import {
  compareText,
  decodeRegisterBrokerBody,
  NO_REPEATS,
  OWN_VERSION,
  REGISTER_FRAME_BYTES_MAX,
  RequestCode,
  ResponseCode,
  request
} from '../../../../../src/protocol/index.ts'
import { CLUSTER, type TopicSettings } from '../../../../../src/store/index.ts'
import { allSteps } from '../../../../helpers/steps.ts'
import { type SimulatedGroups, withGroups } from './simulatedGroups.ts'

const ORDERED = {
  Fixed: '-o true',
  Fifo: '-a +message.type=FIFO',
  Lite: '-a +message.type=LITE',
  Keyed: '-a +order.by=KEY',
  Compacted: '-a +cleanup.policy=COMPACTION'
}

const optionsOf = ({ cluster, client }: SimulatedGroups) => ({
  nameServers: cluster.nameServerAddresses,
  platform: client.platform
})
const placementsAt = ({ store }: Broker): string =>
  [...PLACEMENTS.keys(store.tables)].sort(compareText).join()

/** Sends as a producer that has found no route. Resolves to the response code. */
async function send(admin: Admin, { address }: Broker, name: string, i = ''): Promise<number> {
  const fields = { a: 'P', b: name, c: 'TBW102', d: '1', e: '0', f: '0', g: '1', h: '0', i }
  const command = request(RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('x'))
  return (await admin.caller.invoke(address, command)).code
}

async function restartNameServers({ cluster }: SimulatedGroups): Promise<void> {
  for (const machine of cluster.nameServers) {
    machine.kill()
    await cluster.startNameServer(machine.spawn(owner => cluster.network.of(owner)))
  }
  await cluster.scheduler.delay(100)
}

t.test(
  'the ordered topics of a missing group are not created in another, unlike new ones',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    const a = await c.start('a')
    await c.run(`updateTopic -c C -t Fixed ${ORDERED.Fixed}`)
    await c.run(`updateTopic -c C -t Keyed ${ORDERED.Keyed}`)
    t.equal(placementsAt(a), '', 'a single group keeps none')
    const b = await c.start('b')
    for (const broker of [a, b]) t.equal(await send(admin, broker, 'Both'), ResponseCode.SUCCESS)
    await c.kill('a')
    await restartNameServers(c)
    t.equal(await send(admin, b, 'Fixed'), ResponseCode.SERVICE_NOT_AVAILABLE)
    t.match(await c.run(`updateTopic -b ${b.address} -t Fixed`, 1), /are missing.*: start a\./)
    const mq = await connect({ ...optionsOf(c), retryWithinMs: 60_000 })
    t.equal((await mq.send('New', 1)).queue.brokerName, 'b')
    const declared = topic<number>('Keyed', { orderBy: 'key' })
    const waiting = [mq.send('Fixed', 1), mq.send(declared, 1, { shardingKey: 'k' })]
    await c.pause(1_000)
    await c.start('a')
    for (const { queue } of await Promise.all(waiting)) t.equal(queue.brokerName, 'a')
    t.equal(await send(admin, b, 'Fixed'), ResponseCode.TOPIC_NOT_EXIST, 'a stale route')
    t.equal(placementsAt(b), 'Both@a,Both@b,Fixed@a,Keyed@a,New@b')

    c.cluster.network.powerLost(c.machine('a'))
    c.machine('a').powerLoss()
    const late = await connect(optionsOf(c))
    const sent = await late.send(topic<number>('Late', { queues: 2 }), 1)
    t.equal(sent.queue.brokerName, 'b', 'while a silent group is still in the routes')
  })
)

t.test(
  'an ordinary topic of a missing group gets queues at another, and loses no message',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    const names = ['ByOperator', 'BySend']
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    for (const name of names) await send(admin, a, name)
    await c.run(`updateTopic -b ${a.address} -t Urgent -a +message.type=PRIORITY`)
    await c.kill('a')
    for (const name of ['ByOperator', 'Urgent'])
      await c.run(`updateTopic -b ${b.address} -t ${name}`)
    t.same(b.topics.find('Urgent')?.attributes, { 'message.type': 'PRIORITY' })
    for (const name of names) t.equal(await send(admin, b, name), ResponseCode.SUCCESS)
    const back = await c.start('a')
    await c.pause(12_000)
    for (const name of names)
      for (const { store } of [back, b]) t.equal(store.queues.count(name, 0, 0), 1)
    await c.run('check')
  })
)

t.test(
  'the advice for an ordered topic of a lost group ends the rejection, and deletes nothing',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    const [a, b] = await Promise.all([c.start('a'), c.start('b')])
    const create = ({ address }: Broker, status = 0) =>
      c.run(`updateTopic -b ${address} -t T ${ORDERED.Keyed}`, status)
    await create(a)
    t.equal(await send(admin, a, 'T'), ResponseCode.SUCCESS)
    await c.kill('a')
    await c.run(/run mqadmin (.* --force)/.exec(await create(b, 1))![1]!)
    await create(b)
    t.equal(await send(admin, b, 'T'), ResponseCode.SUCCESS)
    const { store } = await c.start('a')
    await c.pause(12_000)
    t.equal(store.queues.count('T', 0, 0), 1)
  })
)

t.test(
  'a deleteTopic that fails deletes nothing later, except at the groups that it names',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    const [a] = await Promise.all([c.start('a'), c.start('b'), c.start('c')])
    for (const name of ['Kept', 'Named']) await send(admin, a, name)
    await c.pause(12_000)
    await Promise.all(['a', 'b', 'c'].map(name => c.kill(name)))
    t.notMatch(await c.run('deleteTopic -c C -t Kept', 1), 'still delete')
    await c.start('b')
    t.match(await c.run('deleteTopic -c C -t Named', 1), /c is missing.*; a may still delete Named/)
    const { topics } = await c.start('a')
    await c.until(() => topics.find('Named') === undefined)
    t.ok(topics.find('Kept'))
  })
)

t.test(
  'a topic keeps its kind in a further group',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    const a = await c.start('a')
    for (const [name, how] of Object.entries(ORDERED))
      await c.run(`updateTopic -c C -t ${name} ${how}`)
    const b = await c.start('b')
    for (const name of Object.keys(ORDERED))
      t.equal(await send(admin, b, name), ResponseCode.TOPIC_NOT_EXIST, name)
    for (const name of ['Lite', 'Keyed', 'Compacted']) {
      t.match(await c.run(`updateTopic -b ${b.address} -t ${name}`, 1), 'at a: change it there')
      t.match(await c.run(`updateTopic -c C -t ${name} -p 4`), `not created at ${b.address}`)
      t.same([a.topics.find(name)?.perm, b.topics.find(name)], [4, undefined])
    }
    await c.run(`updateTopic -b ${b.address} -t Keyed ${ORDERED.Keyed}`)
    t.match(await c.run('updateTopic -c C -t Fifo'), `not created at ${b.address}`)
    await c.run('updateTopic -c C -t Fifo -w 8')
    t.same(b.topics.find('Fifo')?.attributes, { 'message.type': 'FIFO' })
    await b.term.execute({ type: 'putTopic', topic: newTopic('Compacted', 1) }, CLUSTER)
    await c.pause(3_000)
    t.match(await c.run('check', 1), /LMQ4065.*Compacted@/, 'as 0.4.0 may have left it')
  })
)

t.test(
  'routes stay whole at restarted name servers, and ordered ones without a group',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    const a = await c.start('a')
    await c.start('b')
    const all = { Plain: '-p 6', ...ORDERED }
    for (const [name, how] of Object.entries(all))
      await c.run(`updateTopic -c C -t ${name} -r 1 -w 1 ${how}`)
    const listOf = async (name: string) =>
      publishQueues(await admin.route(name), true)
        .map(queue => queue.brokerName)
        .join('')
    const lists = async () => (await Promise.all(Object.keys(all).map(listOf))).join()
    const { network, nameServers } = c.cluster
    for (const { ip } of nameServers) network.block(c.machine('b').ip, ip)
    for (const restart of ['first', 'second']) {
      await restartNameServers(c)
      await c.pause(2_500)
      await t.rejects(listOf('Plain'), /not ready: .* waits for b to register/, restart)
    }
    for (const { ip } of nameServers) network.unblock(c.machine('b').ip, ip)
    await c.pause(9_000)
    t.equal(await lists(), 'ab,ab,ab,ab,ab,ab')
    await c.kill('b')
    t.equal(await lists(), 'a,ab,ab,ab,ab,ab')
    t.same(await admin.topicBrokers('Fifo'), [a.address], 'tools query only running groups')
    await restartNameServers(c)
    t.equal(await lists(), 'a,ab,ab,ab,ab,ab', 'nothing waits for a group that was missing')
    const removal = { brokerName: 'b', record: '1 removed C' }
    await admin.caller.request(a.address, RequestCode.UPDATE_BROKER_GROUP, removal)
    await c.until(() => !placementsAt(a).includes('@b'))
    t.equal(await lists(), 'a,a,a,a,a,a')
  })
)

t.test(
  'a group that was away deletes what its cluster has deleted, unless that is in use again',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    let a = await c.start('a')
    let b = await c.start('b')
    const deleted = ['Gone', 'Again', 'Sent', 'Changed']
    for (const name of [...deleted, 'AtOne']) await c.run(`updateTopic -c C -t ${name}`)
    for (const name of ['Gone', 'Only']) await send(admin, b, name)
    await c.pause(12_000)
    const { endPosition } = b.store.lookups
    await c.pause(12_000)
    t.equal(b.store.lookups.endPosition, endPosition, 'comparisons add nothing to an idle log')
    await c.kill('b')
    for (const name of [...deleted, 'Only'])
      t.match(await c.run(`deleteTopic -c C -t ${name}`), `(b) delete ${name} and its messages`)
    await admin.topics.delete(a.address, 'AtOne')
    t.equal(await send(admin, a, 'Again'), ResponseCode.SUCCESS)
    await c.kill('a')
    await c.pause(5_000)
    b = await c.start('b')
    await send(admin, b, 'Sent')
    await c.run(`updateTopic -b ${b.address} -t Changed`)
    a = await c.start('a')
    await c.until(() => DELETIONS.size(a.store.tables) === 0)
    const left = 'Again@a,Again@b,AtOne@b,Changed@b,Sent@b'
    t.equal(placementsAt(a), left)
    t.equal(b.topics.find('Gone'), undefined)
    await t.rejects(admin.route('Gone'), /No topic route/)

    await a.clusterMetadata.raiseHorizon(a.term, 'placement', 2)
    const outdated = { kind: 'placement', key: 'Old@a', value: '{}', version: 1, origin: 'a' }
    await b.clusterMetadata.merge(b.term, outdated)
    t.not(placementsAt(b), left)
    await c.until(() => placementsAt(b) === left)
  })
)

t.test(
  'restarted name servers wait briefly for the groups that a restarted leader names',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    await c.start('a')
    await c.start('b')
    await c.run('updateTopic -c C -t T')
    for (const isBack of [true, false]) {
      for (const name of ['a', 'b']) await c.kill(name)
      await restartNameServers(c)
      await c.start('a')
      const [{ brokers }] = await Promise.all([admin.route('T'), isBack && c.start('b')])
      t.equal(brokers.length, isBack ? 2 : 1)
    }
  })
)

for (const fault of ['crash', 'partition', 'partition that it has not noticed'])
  t.test(
    `no clock makes a group delete what it has accepted after a ${fault}`,
    withGroups({}, async (t, c) => {
      const admin = new Admin(optionsOf(c))
      const { network } = c.cluster
      const properties = {
        Delayed: 'DELAY\x0118\x02',
        Half: 'TRAN_MSG\x01true\x02PGROUP\x01P\x02',
        Plain: '',
        Timer: 'TIMER_DELAY_SEC\x013600\x02'
      }
      const names = ['Gone', ...Object.keys(properties)]
      const a = await c.start('a')
      let b = await c.start('b')
      for (const name of names) await c.run(`updateTopic -c C -t ${name}`)
      for (const each of Object.values(properties)) await send(admin, b, 'Gone', each)
      await c.pause(7_000)
      const [ipA, ipB] = [c.machine('a').ip, c.machine('b').ip]
      network.block(ipA, ipB)
      network.block(ipB, ipA)
      if (fault === 'crash') await c.kill('b')
      for (const name of names) {
        const key = `${name}@b`
        const { version } = a.clusterMetadata.versionOf('placement', key)!
        const { value } = DELETIONS.put(key, version)
        await a.clusterMetadata.record(a.term, 'topicDeletion', key, () => value, CLUSTER)
      }
      if (fault === 'crash') b = await c.start('b')
      for (const [name, each] of Object.entries(properties))
        t.equal(await send(admin, b, name, each), ResponseCode.SUCCESS)
      if (fault === 'partition') await c.pause(12_000)
      await c.kill('b')
      network.unblock(ipA, ipB)
      network.unblock(ipB, ipA)
      b = await c.start('b')
      await c.until(() => DELETIONS.size(a.store.tables) === 0)
      t.same(
        names.filter(name => b.topics.find(name) === undefined),
        ['Gone']
      )
    })
  )

t.test(
  'a group without a majority holds only the sends that no other group can take',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    await c.start('a')
    const dLegerPeers = `n0-${c.machine('b').ip}:40911;n1-${c.machine('c').ip}:40911`
    const group = { brokerName: 'b', enableDLegerCommitLog: 'true', dLegerGroup: 'b', dLegerPeers }
    const startSecond = () => c.start('c', { ...group, dLegerSelfId: 'n1' })
    const [b] = await Promise.all([c.start('b', { ...group, dLegerSelfId: 'n0' }), startSecond()])
    await c.run('updateTopic -c C -t Plain')
    await c.run(`updateTopic -c C -t Fifo ${ORDERED.Fifo}`)
    await c.run(`updateTopic -b ${b.address} -t Only`)
    const { scheduler } = c.cluster
    const heldSeconds = async (name: string): Promise<number> => {
      const beganMs = scheduler.nowMs
      t.equal(await send(admin, b, name), ResponseCode.SERVICE_NOT_AVAILABLE)
      return Math.round((scheduler.nowMs - beganMs) / 1_000)
    }
    for (const outage of ['first', 'second']) {
      await c.kill('c')
      await c.until(() => b.store.raft.leaderId === null)
      t.equal(await heldSeconds('Plain'), 2, `an election may end the ${outage} outage`)
      t.equal(publishQueues(await admin.route('Plain')).length, 8, 'producers leave the group')
      t.same(await Promise.all(['Plain', 'Fifo', 'Only'].map(heldSeconds)), [0, 2, 2])
      await startSecond()
    }
  })
)

t.test(
  'a packed registration has the attributes of routes, unless a name server cannot read them',
  withGroups({}, async (t, c) => {
    const [broker] = await Promise.all([c.start('a'), c.start('b')])
    const { store, config } = broker
    await c.run(`updateTopic -c C -t T -r 1 -w 1 ${ORDERED.Fixed}`)
    const topics = store.tables.topics as Map<string, TopicSettings>
    const attributes = { padding: 'x'.repeat(REGISTER_FRAME_BYTES_MAX) }
    const successor = { brokerName: 'b', perm: 6, position: 0, atMs: 0, isFinished: true }
    topics.set('T', { ...topics.get('T')!, attributes, successor, perm: 4 })
    const requests = new RegistrationRequests(broker)
    requests.otherQueuesOf = topic => otherQueuesOf({ store, config }, topic)
    const packed = (): string[] => {
      const body = allSteps(
        decodeRegisterBrokerBody(requests.table().command.body, OWN_VERSION, true)
      )
      return [...body.topicConfigSerializeWrapper.topicConfigTable.get('T')!.attributes.values()]
    }
    t.same(packed(), ['b:1:1:6', NO_REPEATS])
    requests.oldNameServers.add('old:9876')
    t.same(packed(), [])
  })
)

t.test(
  'the first assignment after a long pause has the queues of a group that was added meanwhile',
  withGroups({ loadBalancePollNameServerInterval: '1000' }, async (t, c) => {
    const routes = new SubscribeRoutes(await c.start('a'))
    await c.run('updateTopic -c C -t T -r 1 -w 1')
    t.equal((await routes.queuesOf('T'))?.length, 1)
    await c.start('b')
    await c.run('spreadTopics -b b')
    await c.pause(1_000)
    t.equal((await routes.queuesOf('T'))?.length, 2)
  })
)

t.test(
  'spreadTopics keeps the queues of a topic that was created at the new group meanwhile',
  withGroups({}, async (t, c) => {
    const admin = new Admin(optionsOf(c))
    await c.start('a')
    for (const name of ['First', 'Second']) await c.run(`updateTopic -c C -t ${name} -r 1 -w 1`)
    const b = await c.start('b')
    const spread = c.run('spreadTopics -b b')
    while (b.topics.find('First') === undefined) await c.cluster.scheduler.delay(0.1)
    // As a send does that has found no route.
    const topic = { ...b.topics.find('First')!, topicName: 'Second', readQueueNums: 4 }
    await b.term.execute({ type: 'putTopic', topic, ifAbsent: true }, CLUSTER)
    await spread
    t.equal((await admin.topics.config(b.address, 'Second')).readQueueNums, 4)
  })
)
