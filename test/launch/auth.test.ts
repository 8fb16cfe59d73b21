// tier: thorough (starts many processes)
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { Producer, PushConsumer } from '../../src/client/index.ts'
import { freePort } from '../helpers/freePorts.ts'
import { BrokerGroup, TOPIC } from './brokerGroup.ts'
import { bin, runProgram } from './programs.ts'

/** As in conf/tools.yml, so that mqadmin finds its keys. */
const FIRST = { accessKey: 'rocketmq2', secretKey: '12345678' }

t.test('a cluster with users and policies', { timeout: 480_000 }, async t => {
  const group = await BrokerGroup.start(
    t,
    [
      'authenticationEnabled=true',
      'authorizationEnabled=true',
      'initAuthenticationUser={"username":"rocketmq2","password":"12345678"}'
    ],
    { file: () => '', credentials: FIRST }
  )
  const run = async (line: string, printed: RegExp, expected = 0): Promise<void> => {
    const { status, text } = await group.mqadmin(...line.split(' '))
    t.equal(status, expected, `${line}: ${text}`)
    t.match(text, printed)
  }
  await run('createUser -c RaftCluster -u app -p app-key', /(create user to \S+ success.\n){3}/)
  await run(
    `createAcl -c RaftCluster -s User:app -r Topic:${TOPIC},Group:C -a Pub,Sub -d Allow`,
    /(create acl to \S+ success.\n){3}/
  )
  await run('listUser -c RaftCluster', /app +app-key +Normal +enable *\nrocketmq2 /)
  await run('listAcl -c RaftCluster', /User:app +Custom +Topic:Disks +\[Pub, Sub\] +null +Allow/)

  const port = await freePort()
  // Another `testdir()` would delete the stores of the running brokers.
  const file = join(t.testdirName, 'mqtt.conf')
  writeFileSync(file, `mqttPort=${port}\nmqttTlsPort=0\nmqttWebSocketPort=0`)
  const gateway = await runProgram(t, bin('mqmqtt'), ['-c', file, '-n', group.nameServer])
  const advice = `Set accessKey and secretKey in ${file}.\n`
  t.match(gateway, { status: 255, stderr: advice }, 'a gateway without an account')

  const common = { nameServers: group.nameServer, accessKey: 'app', secretKey: 'app-key' }
  const producer = new Producer({ ...common, producerGroup: 'P', sendRetries: 0 })
  t.teardown(() => producer.close())
  await producer.start()
  const got: string[] = []
  const consumer = new PushConsumer({
    ...common,
    group: 'C',
    consumeFrom: 'first',
    listener: messages => {
      for (const message of messages) got.push(message.body.toString())
    }
  })
  t.teardown(() => consumer.close())
  consumer.subscribe(TOPIC)
  await consumer.start()
  await producer.send({ topic: TOPIC, body: 'one' })
  await group.until('the first message', async () => got.length === 1)

  await group.kill(await group.leader())
  await group.leader()
  await producer.send({ topic: TOPIC, body: 'two' }, { retryWithinMs: 30_000 })
  await group.until('the second message', async () => got.includes('two'))

  await run(
    'deleteAcl -c RaftCluster -s User:app -r Topic:Disks',
    /(delete acl to .*\n){2}.*not confirmed by/,
    1
  )
  await t.rejects(
    producer.send({ topic: TOPIC, body: 'three' }),
    /User:app has no permission to access Topic:Disks from 127.0.0.1, no matched policies/
  )
  await run('deleteUser -c RaftCluster -u app', /(delete user to .*\n){2}.*not confirmed by/, 1)
  await t.rejects(producer.send({ topic: TOPIC, body: 'three' }), /check signature failed/)
})
