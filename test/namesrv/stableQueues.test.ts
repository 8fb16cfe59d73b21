// tier: default
/** The list of queues that each client derives from a route, while groups elect or are down. */
import t, { type Test } from 'tap'
import { readTopicRoute } from '../../src/client/cluster/bodies.ts'
import { leaderAddress, publishQueues, subscribeQueues } from '../../src/client/index.ts'
import { GROUP_RECORDS, LanguageCode, OTHER_QUEUES, RequestCode } from '../../src/protocol/index.ts'
import { queuesOf } from '../../src/proxy/routes/queues.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { invoke, register, startNameServer } from './helpers.ts'

async function start(t: Test) {
  const clock = new FakeClock()
  const peer = await (await startNameServer(t, { clock })).connect()
  const join = (name: string, id: number, addr: string, more: Record<string, string> = {}) => {
    const T = { readQueueNums: 1, writeQueueNums: 1 }
    const attributes = new Map([[OTHER_QUEUES, `${name === 'a' ? 'b' : 'a'}:1:1:6`]])
    const fields = { topicChanges: '1', logId: name, ...more }
    const topics = name === 'c' ? {} : { T, Ordered: { ...T, attributes } }
    return register(peer, { name, id, addr, fields, topics })
  }
  const leave = (brokerName: string, brokerAddr: string) =>
    invoke(peer, RequestCode.UNREGISTER_BROKER, { brokerName, brokerAddr })
  const route = async (
    topic: string,
    leadersOnly: boolean,
    language: number = LanguageCode.JAVA
  ) => {
    const fields = { topic, leadersOnly: String(leadersOnly) }
    const { body } = await invoke(peer, RequestCode.GET_ROUTEINFO_BY_TOPIC, fields, null, language)
    return readTopicRoute(topic, body, '')
  }
  /** Returns where Go sends, and the groups in the lists of our client and of gRPC's. */
  const lists = async (topic: string): Promise<string> => {
    const [go, ours] = [await route(topic, false, LanguageCode.GO), await route(topic, true)]
    const java = await route(topic, false)
    t.same(publishQueues(java, java.orderConf !== null), publishQueues(go), 'as Java does')
    for (const other of [java, ours]) t.same(subscribeQueues(other), subscribeQueues(go))
    const resource = { name: topic, resourceNamespace: '' }
    return [
      go.brokers.flatMap(broker => leaderAddress(broker) ?? []),
      publishQueues(ours, ours.orderConf !== null).map(({ brokerName }) => brokerName),
      queuesOf(ours, resource, 'NORMAL', {}).map(each => each.broker?.name)
    ].join(' ')
  }
  await join('b', 0, 'b:1')
  return { clock, peer, join, leave, route, lists }
}

t.test('a follower takes the sends of a group during its election', async t => {
  const { clock, join, leave, route, lists } = await start(t)
  await join('a', 0, 'a:1')
  await join('a', 2, 'a:2')
  t.equal(await lists('T'), 'a:1,b:1 a,b a,b', 'whichever group has registered first')
  clock.advance(1)
  await join('a', 1, 'a:1')
  t.equal(await lists('T'), 'a:2,b:1 a,b a,b', 'the leader has stepped down')
  t.equal(leaderAddress((await route('T', true)).brokers[0]), null, 'ours awaits the leader')
  await leave('a', 'a:1')
  await join('a', 2, 'a:2')
  clock.advance(4_000)
  t.equal(await lists('T'), 'a:2,b:1 a,b a,b')
  clock.advance(1_000)
  t.equal(await lists('T'), 'b:1 b a,b', 'the group stays without a leader')
  t.equal(await lists('Ordered'), 'a:2,b:1 a,b a,b')
  await join('a', 0, 'a:3')
  await leave('a', 'a:3')
  t.equal(await lists('T'), 'a:2,b:1 a,b a,b', 'the next election')
  await join('a', 2, 'a:2', { slave: 'true' })
  t.equal(await lists('T'), 'b:1 b a,b', 'slaves elect no master')
})

t.test('ordinary topics leave a group at once if too few members run to elect', async t => {
  const { clock, join, leave, lists } = await start(t)
  const follow = (id: number) => join('a', id, `a:${id}`, { quorum: '2' })
  await join('a', 0, 'a:1')
  await follow(2)
  await join('a', 4, 'a:4', { slave: 'true' })
  await leave('a', 'a:1')
  t.equal(await lists('T'), 'b:1 b a,b', 'a slave has no vote')
  t.equal(await lists('Ordered'), 'a:2,b:1 a,b a,b')
  await follow(3)
  await join('a', 0, 'a:1')
  clock.advance(10_000)
  await leave('a', 'a:1')
  t.equal(await lists('T'), 'a:2,b:1 a,b a,b', 'the followers have yet to respond')
  await follow(2)
  clock.advance(300)
  t.equal(await lists('T'), 'b:1 b a,b', 'the other one is silent')
  await follow(3)
  t.equal(await lists('T'), 'a:3,b:1 a,b a,b')
})

t.test('an ordered topic keeps the queues of a missing group until that is removed', async t => {
  const { peer, join, leave, lists } = await start(t)
  t.equal(await lists('Ordered'), '0.0.0.0:9,b:1 a,b a,b', 'it has never registered here')
  await join('a', 0, 'a:1')
  await leave('a', 'a:1')
  t.equal(await lists('Ordered'), 'a:1,b:1 a,b a,b')
  t.equal(await lists('T'), 'b:1 b b')
  await join('c', 0, 'a:1')
  t.equal(await lists('Ordered'), '0.0.0.0:9,b:1 a,b a,b', 'another group has its address')
  const record = { namespace: GROUP_RECORDS, key: 'a', value: '1 removed C' }
  await invoke(peer, RequestCode.PUT_KV_CONFIG, record)
  t.equal(await lists('Ordered'), 'b:1 b b')
})

t.test("Java's consumers and tools get no dead address for an ordered topic", async t => {
  const { join, leave, route, lists } = await start(t)
  const addresses = async () =>
    (await route('Ordered', false)).brokers.flatMap(broker => [...broker.addresses]).join(' ')
  t.equal(await addresses(), '0,b:1')
  await join('a', 0, 'a:1')
  await join('a', 1, 'a:2', { slave: 'true' })
  await leave('a', 'a:1')
  t.equal(await addresses(), '1,a:2 0,b:1', 'so that they read from the slave')
  t.equal(await lists('Ordered'), 'a:1,b:1 a,b a,b')
})
