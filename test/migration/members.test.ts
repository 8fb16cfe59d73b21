// tier: thorough (starts a group of three)
import t from 'tap'
import { until } from '../broker/helpers.ts'
import { startCluster } from '../client/cluster.ts'
import { attempt, caughtUp, copySettings } from './copies.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

t.test('a verification covers every member, and names one that it cannot read', async t => {
  const master = await RocketMqMaster.start(t, 'master-4.9.7.tgz')
  const group = await startCluster(t, 3, copySettings(master.address))
  await until(() => group.brokers.some(({ term }) => term.isActive))
  const leader = group.brokers.find(({ term }) => term.isActive)!
  const follower = group.brokers.find(broker => broker !== leader)!
  const { reader, queues, raft } = follower.store
  const { selfId } = raft.status()
  await caughtUp(leader)
  const migrate = (...line: string[]) => attempt('migrate', ...line, '-b', leader.address)
  const equal = /new members +n0, n1, n2\n.+No differences\.\n/s
  t.match(await migrate('verify', '-a'), { status: 0, text: equal })
  t.match(await migrate('verify'), { status: 0, text: /No differences in the sample/ })

  const differs = (subject: string) => ({
    status: 1,
    text: new RegExp(`DIFFERENCE: ${subject}.+\\(on ${selfId}\\)`)
  })
  const pull = reader.pull.bind(reader)
  reader.pull = request => pull(request.topic === 'Fill1' ? { ...request, queueId: 0 } : request)
  t.match(await migrate('verify'), differs('message Fill1/1'))
  t.match(await migrate('cutover'), differs('message Fill1/1'))
  reader.pull = pull

  const maxOffset = queues.maxOffset.bind(queues)
  queues.maxOffset = (topic, queueId) => maxOffset(topic, queueId) + (topic === 'Fill1' ? 1 : 0)
  t.match(await migrate('verify'), differs('queue Fill1/0'))
  queues.maxOffset = maxOffset

  await group.kill(follower)
  const text = new RegExp(`member ${selfId} was not compared.+\nNot everything was compared`)
  t.match(await migrate('verify', '-a'), { status: 1, text })
  t.match(await migrate('cutover'), { status: 0, text })
})
