// tier: thorough (starts many brokers, and a gateway)
/** The leader keeps the messages of readers that it does not serve itself. */
import t from 'tap'
import type { Broker } from '../../../../../src/broker/index.ts'
import { newGroup } from '../../../../../src/broker/metadata/groups/index.ts'
import { GatewayHome } from '../../../../../src/client/parts.ts'
import { GatewayTopic } from '../../../../../src/protocol/index.ts'
import { CLUSTER } from '../../../../../src/store/index.ts'
import { startCluster } from '../../../../client/cluster.ts'
import { MqttClient, startGateway } from '../../../../mqtt/mqttClient.ts'
import { eventually, TestClient } from '../../../helpers.ts'
import { Group } from '../../../threeMembers.ts'

async function readersOf({ store }: Broker, topic: string): Promise<string> {
  const facts = (await store.retention.topics()).find(each => each.topic === topic)
  return String(facts?.debts.map(({ group }) => group))
}

t.test('a broker group keeps messages for a session whose home is another', async t => {
  const a = await startCluster(t, 1, { brokerName: 'a' })
  const b = await startCluster(t, 1, { brokerName: 'b', namesrvAddr: a.nameServer })
  await Promise.all([a.settled(), b.settled()])
  await b.topic('Plant', 1)
  await new GatewayHome(a.admin.requester, GatewayTopic.MQTT).record('a')
  const { port } = await startGateway(t, a.nameServer)
  const connect = async (clientId: string): Promise<MqttClient> => {
    const client = new MqttClient(t, port, 4)
    await client.connect({ clientId, clean: false })
    return client
  }
  for (const id of ['owed', 'quiet']) {
    const client = await connect(id)
    await client.subscribe(`Plant/${id}`)
    client.drop()
  }
  const sender = await connect('sender')
  for (const level of ['other', 'owed']) await sender.publish(`Plant/${level}`, level)
  await eventually(async () => (await readersOf(b.leader(), 'Plant')) === 'owed')
  t.equal((await (await connect('owed')).message()).text, 'owed')
  await eventually(async () => (await readersOf(b.leader(), 'Plant')) === '')
})

t.test('a follower sends a broadcasting consumer to the leader now and then', async t => {
  const group = await Group.start(t, { slaveReadEnable: 'true' })
  const { leader, followers } = await group.settled()
  const follower = followers[0]!
  const [atLeader, atFollower] = [leader, follower].map(each => new TestClient(t, each.address))
  await atLeader!.send('T', 'x')
  const brokerId = follower.config.settings.followerBrokerId
  const settings = { ...newGroup('Cache'), brokerId }
  await leader.term.execute({ type: 'putGroup', group: settings }, CLUSTER)
  await atFollower!.heartbeat('Cache', { T: {} }, { messageModel: 'BROADCASTING' })
  const suggests = async (id: number): Promise<boolean> => {
    const { extFields } = await atFollower!.pull('T', 0, 0, { group: 'Cache' })
    return extFields?.['suggestWhichBrokerId'] === String(id)
  }
  await eventually(() => suggests(brokerId))
  await eventually(() => suggests(0))
  t.ok(await suggests(brokerId), 'for one pull')
})
