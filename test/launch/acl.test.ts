// tier: thorough (repeats with a group of processes what other files test in one)
import { readFileSync } from 'node:fs'
import t from 'tap'
import { Admin, Producer, PushConsumer } from '../../src/client/index.ts'
import { PopReader, QueueReader } from '../helpers/readers.ts'
import { BrokerGroup, TOPIC } from './brokerGroup.ts'
import { bin, runProgram } from './programs.ts'

/** An admin as in the sample files, so that mqadmin finds its keys in conf/tools.yml. */
const ADMIN = { accessKey: 'rocketmq2', secretKey: '12345678' }
const READER = { accessKey: 'reader1', secretKey: 'reader-s' }
const GUEST = { accessKey: 'guest-of-n1', secretKey: 'guest-of-n1' }
const ACCOUNTS = `
accounts:
- {accessKey: rocketmq2, secretKey: 12345678, admin: true}
- {accessKey: reader1, secretKey: reader-s, defaultTopicPerm: SUB, groupPerms: [C=SUB, D=SUB, E=SUB]}
`

t.test('a broker does not start with an access control file that cannot be used', async t => {
  const home = t.testdir({
    'broker.conf': 'aclEnable=true\nlistenPort=0\nstorePathRootDir=/nowhere\n',
    conf: { 'plain_acl.yml': 'accounts:\n- {accessKey: me, secretKey: 12345678}\n' }
  })
  const { status, stderr } = await runProgram(t, bin('mqbroker'), ['-c', `${home}/broker.conf`], {
    env: { ROCKETMQ_HOME: home }
  })
  t.equal(status, 253)
  t.match(stderr, `${home}/conf/plain_acl.yml: The accessKey=me and secretKey cannot be null`)
})

t.test('a cluster with access control', { timeout: 480_000 }, async t => {
  const group = await BrokerGroup.start(t, ['aclEnable=true'], {
    // One member has an account more: it shows who checks a request that is passed on.
    file: id =>
      id === 'n1'
        ? `${ACCOUNTS}- {accessKey: guest-of-n1, secretKey: guest-of-n1, admin: true}`
        : ACCOUNTS,
    credentials: ADMIN
  })
  const nameServers = group.nameServer
  const bodies = ['one', 'two', 'three']
  for (const body of bodies) await group.send(body)

  await t.test('rejects who does not sign, at every member', async t => {
    const admin = new Admin({ nameServers })
    t.teardown(() => admin.close())
    for (const id of group.ids)
      await t.rejects(admin.brokers.config(group.address(id)), {
        responseCode: 1,
        message: /AclException: No accessKey is configured/
      })
    const producer = new Producer({
      nameServers,
      producerGroup: 'P',
      ...READER,
      secretKey: 'no-reader',
      sendRetries: 0
    })
    t.teardown(() => producer.close())
    await producer.start()
    await t.rejects(producer.send({ topic: TOPIC, body: 'x' }), {
      message: /Check signature failed for accessKey=reader1/
    })
  })

  await t.test('lets an account read what it may, in every way', async t => {
    const got: string[] = []
    const consumer = new PushConsumer({
      nameServers,
      ...READER,
      group: 'C',
      consumeFrom: 'first',
      listener: messages => {
        for (const message of messages) got.push(message.body.toString())
      }
    })
    t.teardown(() => consumer.close())
    consumer.subscribe(TOPIC)
    await consumer.start()
    await group.until('the messages', async () => got.length === bodies.length)
    t.strictSame(got, bodies)
    const popping = new PopReader({ nameServers, ...READER, group: 'D', topic: TOPIC })
    t.teardown(() => popping.close())
    await popping.start()
    const producer = new Producer({ nameServers, producerGroup: 'P', ...READER, sendRetries: 0 })
    t.teardown(() => producer.close())
    await producer.start()
    await t.rejects(producer.send({ topic: TOPIC, body: 'x' }), {
      message: /No default permission for topic:Disks/
    })
    const popped = await popping.receive()
    t.equal(popped[0]?.body.toString(), bodies[0])
    await popping.ack(popped[0]!)
    const other = new QueueReader({ nameServers, ...READER, group: 'F' })
    t.teardown(() => other.close())
    await other.start()
    const [queue] = await other.queues(TOPIC)
    await t.rejects(other.fetch(queue!, 0), { message: /No default permission for group:F/ })
  })

  await t.test('checks a request where its client is connected, and at the leader', async t => {
    const guest = new Admin({ nameServers, ...GUEST })
    t.teardown(() => guest.close())
    const topic = { topicName: 'Guests', readQueueNums: 1, writeQueueNums: 1, perm: 6 }
    const lead = (id: string): Promise<void> =>
      group.until(`${id} to lead`, async () => {
        const leader = await group.leader()
        if (leader === id) return true
        await group.admin.brokers.raftTransferLeader(group.address(leader), id).catch(() => {})
        return false
      })
    const put = (id: string): Promise<unknown> => guest.topics.put(group.address(id), topic)
    await lead('n0')
    await t.rejects(
      put('n1'),
      /Check signature failed for accessKey=guest-of-n1/,
      'the leader does not know it'
    )
    await lead('n1')
    await t.rejects(
      put('n2'),
      /Check signature failed for accessKey=guest-of-n1/,
      'the follower does not know it'
    )
    await put('n1')
  })

  await t.test('takes what mqadmin signs with conf/tools.yml', async t => {
    const { status, text } = await group.mqadmin('updateTopic', '-c', 'RaftCluster', '-t', 'Made')
    t.equal(status, 0, text)
    t.equal((await group.mqadmin('clusterList')).status, 0)
  })

  await t.test('changes accounts at all members, also at one that was away', async t => {
    const update = (permission: string) =>
      group.mqadmin(
        ...`updateAclConfig -c RaftCluster -a newcomer -s newcomer -t Disks=${permission}`.split(
          ' '
        )
      )
    await group.whole()
    const made = await update('PUB|SUB -m true')
    t.match(made, {
      status: 0,
      text: /create or update plain access config to 127.0.0.1:\d+ success/
    })
    t.match(made.text, /accessKey='newcomer', .*topicPerms=\[Disks=PUB\|SUB\]/)
    await group.kill('n2')
    await group.leader()
    const text = `not confirmed by ${group.address('n2')}`
    t.match(await update('PUB -m false'), { status: 1, text })
    await group.boot('n2')
    await group.whole()
    await group.kill(await group.leader())
    const leader = await group.leader()
    const newcomer = { nameServers, accessKey: 'newcomer', secretKey: 'newcomer' }
    const admin = new Admin(newcomer)
    t.teardown(() => admin.close())
    const living = group.ids.filter(id => group.isRunning(id))
    t.equal(living.length, 2)
    for (const id of living)
      await t.rejects(admin.brokers.config(group.address(id)), /Need admin permission.*newcomer/)
    await t.rejects(
      admin.access.deleteAccount(group.address(leader), 'newcomer'),
      /Need admin permission for request code=51/
    )
    const versions = await group.mqadmin('clusterAclConfigVersion', '-c', 'RaftCluster')
    t.match(versions.text, /RaftCluster +RaftNode00 +\S+ +\/.*\/conf\/plain_acl.yml +2 +20\d\d-/)

    // RocketMQ's tools ask each broker, as there each has accounts of its own.
    for (const id of living) await group.admin.access.deleteAccount(group.address(id), 'newcomer')
    await t.rejects(
      admin.brokers.config(group.address(leader)),
      /Check signature failed for accessKey=newcomer/
    )
    for (const id of living)
      await group.until(`the file of ${id}`, async () =>
        /counter: 3/.test(readFileSync(group.accessFile(id), 'utf8'))
      )
    t.match(
      await group.mqadmin('deleteAccessConfig', '-b', group.address(leader), '-a', 'nobody'),
      {
        status: 1,
        text: /there is no account nobody \(code 210/
      }
    )
    const white = ['updateGlobalWhiteAddr', '-c', 'RaftCluster', '-g', '127.0.0.*']
    t.match(await group.mqadmin(...white), {
      status: 1,
      text: /(update global white remote addresses to .*\n){2}.*not confirmed by/
    })
    t.ok(await admin.brokers.config(group.address(leader)))
  })
})
