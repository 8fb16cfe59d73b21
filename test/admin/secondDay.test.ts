// tier: thorough (fails a leader over under load)
/** Commands with which operators prove a failover and replay messages, and teams see their lag. */
import t from 'tap'
import { Tally } from '../../src/admin/cluster/tally.ts'
import { runMqadmin } from '../../src/admin/index.ts'
import { PushConsumer } from '../../src/client/index.ts'
import { secretOf, withUsers } from '../broker/features/access/accounts/teams.ts'
import { eventually, platform, until } from '../broker/helpers.ts'
import { startCluster } from '../client/cluster.ts'

function mqadminAt(nameServer: string, user?: string) {
  const account = user && { LEDGERMQ_ACCESS_KEY: user, LEDGERMQ_SECRET_KEY: secretOf(user) }
  return async (line: string) => {
    let text = ''
    const print = (more: string): void => {
      text += more
    }
    const env = { NAMESRV_ADDR: nameServer, ...account }
    const status = await runMqadmin(line.split(' '), {
      stdout: print,
      stderr: print,
      env,
      platform
    })
    return { status, text }
  }
}

t.test('bench sends and reads through a failover', async t => {
  const cluster = await startCluster(t, 3)
  const leader = await cluster.settled()
  await cluster.topic('Proof', 2)
  const result = mqadminAt(cluster.nameServer)('bench -t Proof -d 3 -o 4 -s 10')
  await until(() => leader.store.queues.maxOffset('Proof', 0) > 2)
  await cluster.kill(leader)
  t.match(await result, { status: 0, text: /\nconsume .*\nAcknowledged: [1-9]\d*, lost: 0, / })
})

t.test('bench tells lost messages from duplicates and from failed sends', async t => {
  const tally = new Tally()
  const numbers = Array.from({ length: 3_000 }, () => tally.next())
  for (const number of numbers.slice(1)) tally.acknowledge(number)
  for (const number of [0, 0, 9_999, 5, ...numbers.slice(0, -2)]) tally.read(number)
  t.strictSame([tally.acknowledged, tally.lost, tally.duplicates], [2_999, 2, 1])
})

t.test('a replay has a dry run, and ends at a time', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  await cluster.topic('Orders', 1)
  const run = mqadminAt(cluster.nameServer)
  const times: number[] = []
  for (const body of ['before', 'during', 'after']) {
    const lastMs = Date.now()
    await until(() => Date.now() > lastMs + 20)
    times.push(Date.now() - 10)
    await run(`sendMessage -t Orders -p ${body}`)
  }
  const bodies: string[] = []
  const consumer = new PushConsumer({
    nameServers: cluster.nameServer,
    group: 'billing',
    consumeFrom: 'first',
    listener: messages => void bodies.push(...messages.map(({ body }) => String(body)))
  })
  consumer.subscribe('Orders')
  t.teardown(() => consumer.close())
  await consumer.start()
  const queue = {
    topic: 'Orders',
    brokerName: cluster.leader().config.values.brokerName,
    queueId: 0
  }
  await eventually(async () => (await cluster.admin.offsets.get('billing', queue)) === 3)

  const reset = await run(`resetOffsetByTime -g billing -t Orders -s ${times[1]} --dryRun`)
  t.match(reset, { status: 0, text: /^Dry run.*\n.*\n\S+ +0 +3 +3 +1 +1 *\n$/ })
  const replay = `replayMessages -g billing -t Orders -b ${times[1]} -e ${times[2]}`
  t.match(await run(`${replay} --dryRun`), { text: 'would be replayed to billing: 1\n' })
  t.match(await run(replay.replace('billing', 'biling')), { status: 1, text: /no consumer group/ })
  t.match(await run(replay), { status: 0, text: 'Messages replayed to billing: 1\n' })
  await until(() => bodies.length >= 4)
  t.strictSame(bodies, ['before', 'during', 'after', 'during'])
  t.equal(await cluster.admin.offsets.get('billing', queue), 3)
})

t.test('a team sees the lag of its own group with Pub and Sub, and of no other', async t => {
  const { nameServer, settled, topic } = await startCluster(t, 1, withUsers)
  const { auth, config } = await settled()
  await topic('Orders', 1)
  const [operator, shop] = [mqadminAt(nameServer, 'operator'), mqadminAt(nameServer, 'shop')]
  const cluster = `-c ${config.settings.clusterName}`
  await auth.putUser('shop', () => ({ username: 'shop', password: secretOf('shop') }))
  await operator(
    `createAcl ${cluster} -s User:shop -r Topic:Orders,Group:shop-* -a Pub,Sub -d Allow`
  )
  for (const group of ['shop-billing', 'other']) {
    await operator(`updateSubGroup ${cluster} -g ${group}`)
    await operator(`resetOffsetByTime -g ${group} -t Orders -s now`)
  }
  await shop('sendMessage -t Orders -p one')
  for (const more of ['', ' -t Orders'])
    t.match(await shop(`consumerProgress -g shop-billing${more}`), {
      status: 0,
      text: /Total: 1\n/
    })
  t.match(await shop('consumerProgress -g other'), { status: 1, text: /no permission/ })
})
