// tier: thorough (a cluster for each case)
/** Members and clients find each other while name servers and DNS fail, on simulated time. */
import t from 'tap'
import { connect, PushConsumer } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { RequestCode, requestOf, TopicRouteData } from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import { type Layout, NAME_SERVER } from './cluster.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { expect, violationOf, workerOf } from './scripted.ts'

const MEMBERS = ['10.0.0.10', '10.0.0.11', '10.0.0.12']
const SECOND_IP = '10.0.0.21'
const SECOND = `${SECOND_IP}:9876`
const BOTH = `${NAME_SERVER};${SECOND}`

function scenario(
  title: string,
  layout: Partial<Layout>,
  script: (e: Environment) => Promise<void>
): void {
  t.test(title, async t => t.equal(await violationOf(script, layout), null))
}

function setLinks(
  { cluster }: Environment,
  how: 'block' | 'unblock',
  from: string[],
  to: string[]
): void {
  for (const a of from)
    for (const b of to) {
      cluster.network[how](a, b)
      cluster.network[how](b, a)
    }
}

/** Resolves to the IP address of the leader in a route, or to the response code. */
async function listed(
  { cluster }: Environment,
  nameServer: string,
  topic: string
): Promise<unknown> {
  const client = new RemotingClient({ ...cluster.platform, logger: silentLogger })
  const request = requestOf(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic })
  const { code, body } = await client.invoke(nameServer, request, 3_000)
  await client.close()
  if (code !== 0) return code
  return TopicRouteData.decode(body).brokerDatas[0]!.brokerAddrs.get(0)?.split(':')[0]
}

async function leaderIp({ cluster }: Environment): Promise<string> {
  return (await cluster.leader()).config.settings.publicHost
}

async function within(
  e: Environment,
  ms: number,
  what: string,
  run: () => Promise<unknown>
): Promise<void> {
  const startMs = e.nowMs
  await run()
  check(e.nowMs - startMs <= ms, `${what} took ${e.nowMs - startMs} ms`)
}

const TWO_NAME_SERVERS = {
  members: 3,
  settings: { namesrvAddr: BOTH, mappedFileSizeCommitLog: '65536' }
}

for (const when of ['before', 'after'])
  scenario(
    `followers register a leader that lost a name server ${when} it registered`,
    TWO_NAME_SERVERS,
    async e => {
      const leader = await leaderIp(e)
      if (when === 'before') setLinks(e, 'block', [leader], [SECOND_IP])
      await e.cluster.startNameServer(e.cluster.addMachine('ns2', 21))
      await e.pause(4_000)
      setLinks(e, 'block', [leader], [SECOND_IP])
      await e.updateTopic('New', 1)
      await e.pause(2_000)
      // A registration expires after two minutes.
      for (let second = 0; second < (when === 'after' ? 130 : 1); second++) {
        expect(await listed(e, SECOND, 'New'), leader)
        await e.pause(1_000)
      }
    }
  )

scenario(
  'a restarted name server denies no topic before the brokers have registered',
  {},
  async e => {
    await e.updateTopic('T', 1)
    await e.pause(3_000)
    await e.cluster.startNameServer()
    expect(await listed(e, NAME_SERVER, 'T'), MEMBERS[0]!)
    expect(await listed(e, NAME_SERVER, 'Missing'), '17')
    setLinks(e, 'block', MEMBERS, ['10.0.0.20'])
    await e.cluster.startNameServer()
    expect(await listed(e, NAME_SERVER, 'T'), '1')
    await e.pause(45_000)
    expect(await listed(e, NAME_SERVER, 'T'), '17')
  }
)

scenario(
  'a restarted name server gives no partial route if a follower registers the first leader',
  { members: 3, hasTwoGroups: true },
  async e => {
    await e.updateTopic('T', 1)
    await e.pause(3_000)
    setLinks(e, 'block', [await leaderIp(e), '10.0.0.15'], ['10.0.0.20'])
    await e.cluster.startNameServer()
    await e.pause(2_000)
    expect(await listed(e, NAME_SERVER, 'T'), '1')
    await e.pause(15_000)
    expect(await listed(e, NAME_SERVER, 'T'), await leaderIp(e))
  }
)

scenario('clients leave a name server that is not ready, or knows no broker', {}, async e => {
  await e.updateTopic('T', 1)
  await e.cluster.startNameServer(e.cluster.addMachine('ns2', 21))
  for (const pauseMs of [3_000, 45_000]) {
    await e.pause(pauseMs)
    for (let n = 0; n < 8; n++) {
      const mq = await connect(BOTH, { platform: e.cluster.platform })
      await within(e, 500, 'a send', () => mq.send('T', n))
      await mq.close()
    }
  }
})

for (const orderly of [false, true])
  scenario(
    `a consumer follows the leader after a power loss, orderly: ${orderly}`,
    { members: 3 },
    async e => {
      await e.updateTopic('T', 1)
      const [worker] = await workerOf(e)
      const received = new Set<unknown>()
      await worker.consume('T', { group: 'g', orderly }, value => received.add(value))
      await e.mq.send('T', 1)
      await e.pause(2_000)
      await Promise.all([e.cluster.powerOffLeader(), e.pause(1).then(() => e.mq.send('T', 2))])
      await within(e, 1_500, 'the delivery', async () => {
        while (!received.has(2)) await e.pause(20)
      })
    }
  )

scenario('a consumer that finds new queues makes the others refresh their routes', {}, async e => {
  await e.updateTopic('T', 2)
  const received = new Set<number>()
  for (const routePollIntervalMs of [1_000, 600_000]) {
    const consumer = new PushConsumer({
      nameServers: NAME_SERVER,
      platform: e.cluster.platform,
      routePollIntervalMs,
      group: 'g',
      consumeFrom: 'first',
      listener: messages => {
        for (const { queue } of messages) received.add(queue.queueId)
        return 'done'
      }
    })
    consumer.subscribe('T')
    await consumer.start()
    // A consumer that waits for messages would refresh the route by itself.
    consumer.pause()
    void e.pause(25_000).then(() => consumer.resume())
  }
  await e.pause(21_000)
  await e.updateTopic('T', 8)
  for (let n = 0; n < 8; n++) await e.mq.send('T', n)
  await e.pause(6_000)
  expect(received.size, '8')
})

for (const lookupsFail of [false, true])
  scenario(
    `failover is fast after outages while lookups ${lookupsFail ? 'fail' : 'are slow'}`,
    { members: 3, hasHostNames: true },
    async e => {
      await e.updateTopic('T', 1)
      await e.mq.send('T', 1)
      await e.pause(1_000)
      Object.assign(e.cluster.network, { lookupMs: 5_000, lookupsFail })
      for (const outageMs of [5_000, 2_000, 12_000, 2_000, 3_000]) {
        setLinks(e, 'block', MEMBERS, MEMBERS)
        await e.pause(outageMs)
        setLinks(e, 'unblock', MEMBERS, MEMBERS)
        await e.pause(3_000)
      }
      await e.pause(7_000)
      await within(e, 1_600, 'the failover', () => e.cluster.powerOffLeader())
      await within(e, 1_500, 'a send', () => e.mq.send('T', 2))
    }
  )
