// tier: thorough (starts many servers, and waits for their reports); needs: own-process
/** The brokers notice proxies, gateways and consoles that are missing, stopped or denied. */
import t, { type Test } from 'tap'
import { runMqadmin } from '../../../../../src/admin/index.ts'
import { ServerWatch } from '../../../../../src/broker/features/cluster/servers/serverWatch.ts'
import type { Broker } from '../../../../../src/broker/index.ts'
import {
  ClientInstance,
  type Requester,
  resolveOptions,
  ServerReports
} from '../../../../../src/client/parts.ts'
import { collectUnderPressure, silentLogger } from '../../../../../src/platform/index.ts'
import { RequestCode } from '../../../../../src/protocol/index.ts'
import { exampleOf } from '../../../../admin/examples.ts'
import { startGateway as startJms } from '../../../../amqp/amqpClient.ts'
import { openConsole } from '../../../../dashboard/console.ts'
import { FakeClock } from '../../../../helpers/fakeClock.ts'
import { startGateway as startMqtt } from '../../../../mqtt/mqttClient.ts'
import { startNameServer } from '../../../../namesrv/helpers.ts'
import { startProxy } from '../../../../proxy/rpcClient.ts'
import {
  eventually,
  halt,
  leaderOf,
  memberSettings,
  movedPlatform,
  newDirectory,
  platform,
  type Settings,
  startBroker,
  until
} from '../../../helpers.ts'
import { homeWithAccounts, secretOf, UserClient, withUsers } from '../../access/accounts/teams.ts'

const DAY_MS = 24 * 3_600_000
const OWN_ACCOUNTS = ['proxy-1', 'proxy-2', 'mqtt-1', 'amqp-1', 'console-1']
const INNER = {
  innerClientAuthenticationCredentials: '{"accessKey":"brokers","secretKey":"secret of brokers"}'
}
const SECURED = {
  ...withUsers,
  ...INNER,
  serverCredentials: JSON.stringify(Object.fromEntries(OWN_ACCOUNTS.map(it => [it, secretOf(it)])))
}
const withV4Accounts = (): Settings => ({
  ...INNER,
  aclEnable: 'true',
  rocketmqHome: homeWithAccounts({ operator: 'admin: true', brokers: 'admin: true' })
})
const accountOf = (accessKey: string) => ({ accessKey, secretKey: secretOf(accessKey) })

/** Starts a name server and one broker group. */
async function cluster(t: Test, settings: Settings = SECURED, members = 1) {
  const { server } = await startNameServer(t, { directory: newDirectory(), settings: INNER })
  const namesrvAddr = `127.0.0.1:${server.port}`
  const moved = movedPlatform()
  const common = { namesrvAddr, brokerClusterName: 'RaftCluster', brokerName: 'a', ...settings }
  const all = members === 1 ? [common] : await memberSettings(members, common)
  const machine = members === 1 ? moved : platform
  const brokers = await Promise.all(all.map(each => startBroker(t, each, { platform: machine })))
  const run = async (...words: string[]) => {
    let text = ''
    const print = (more: string): void => {
      text += more
    }
    const account = { LEDGERMQ_ACCESS_KEY: 'operator', LEDGERMQ_SECRET_KEY: secretOf('operator') }
    const env = { NAMESRV_ADDR: namesrvAddr, ...account }
    return {
      status: await runMqadmin(words, { stdout: print, stderr: print, env, platform }),
      text
    }
  }
  const settled = () =>
    eventually(
      async () =>
        (await run('listServers')).status === 0 && (await run('topicRoute', '-t', 'a')).status === 0
    )
  await settled()
  const running = new Map<string, UserClient>()
  /** The leader's connections that were opened during a server's first report. */
  const opened = new Map<string, { readonly closed: boolean }[]>()
  const report = async (server: string, client: UserClient, more = {}): Promise<void> => {
    await client.invoke(RequestCode.REPORT_SERVER, { server, ...more })
  }
  /** Resolves when the leader has written all that it has been told. */
  const written = async (): Promise<void> =>
    void (await (await leaderOf(brokers)).term.get(ServerWatch).retire(''))
  return {
    namesrvAddr,
    brokers,
    run,
    settled,
    advance: moved.advance,
    /** Starts a server that consists of its reports. */
    async start(name: string, account: string | null) {
      const { address, server } = await leaderOf(brokers)
      const before = new Set(server.connections)
      const client = new UserClient(t, address, account)
      running.set(name, client)
      await report(name, client)
      opened.set(
        name,
        [...server.connections].filter(each => !before.has(each))
      )
      await written()
    },
    async stop(name: string) {
      await report(name, running.get(name)!, { stopping: 'true' })
      running.delete(name)
      await written()
    },
    async kill(name: string) {
      await running.get(name)!.remoting.close()
      running.delete(name)
      await until(() => opened.get(name)!.some(({ closed }) => closed))
    },
    /** Lets 35 s pass for the leader, in which the running servers report. */
    async wait() {
      const watch = (await leaderOf(brokers)).term.get(ServerWatch)
      for (let sweep = 0; sweep < 7; sweep++) {
        for (const [name, client] of running) await report(name, client)
        await watch.sweep()
      }
    },
    /** Resolves to the states of the servers other than name servers. */
    async states(): Promise<Record<string, string>> {
      const rows: { name: string; state: string }[] = JSON.parse(
        (await run('listServers', '--format', 'json')).text
      )
      const others = rows.filter(({ name }) => !name.startsWith('namesrv@'))
      return Object.fromEntries(others.map(({ name, state }) => [name, state]))
    }
  }
}

async function serverMetrics(broker: Broker): Promise<string[]> {
  const { values } = (await broker.metrics()).find(({ name }) => name === 'ledgermq_server_up')!
  return values.map(({ labels, value }) => `${labels['server']} ${value}`)
}

t.test('a dead server is named until it returns or is retired', async t => {
  const c = await cluster(t)
  const [first, second] = ['proxy@10.0.0.11:8081', 'proxy@10.0.0.12:8081']
  await c.start(first, 'proxy-1')
  await c.start(second, 'proxy-2')
  await c.wait()
  t.match(await c.run('check'), { status: 0 })
  t.match(await c.run(...exampleOf('retireServer')), { status: 1, text: /is running: stop it/ })

  await c.kill(second)
  await c.wait()
  t.match(await c.run('check'), {
    status: 1,
    text: /: proxy@10.0.0.12:8081 \(account proxy-2\) is missing; next: start .*retireServer -s proxy@10.0.0.12:8081\n/
  })
  t.match(await serverMetrics(c.brokers[0]!), [/namesrv@.* 1$/, /11:8081.* 1$/, /12:8081.* 0$/])
  await c.stop(first)
  t.match(await c.run('check'), { status: 1 }, 'a restart is no outage')
  await c.wait()
  t.match(await c.run('check'), { status: 2, text: /11:8081 \(account proxy-1\) is stopped, / })
  c.advance(2 * DAY_MS)
  await c.wait()
  t.strictSame(await c.states(), { [first]: 'stopped', [second]: 'missing' })

  await c.start('proxy@10.0.0.14:8081', 'proxy-1')
  t.match(await c.run(...exampleOf('retireServer')), { status: 0, text: 'a no longer expects' })
  t.strictSame(await c.states(), { 'proxy@10.0.0.14:8081': 'up' }, 'a new machine takes over')
  t.match(await c.run('retireServer', '-s', second), { status: 1, text: /see mqadmin listServers/ })
  t.match(await c.run('retireServer', '-s', 'namesrv@a:1'), { status: 1, text: /namesrvAddr/ })
})

t.test('replicas that are scaled down or get new names need no command', async t => {
  const c = await cluster(t)
  const pod = (number: number): string => `proxy@10.1.0.${number}:8081`
  for (const number of [1, 2, 3]) await c.start(pod(number), 'brokers')
  await c.stop(pod(3))
  t.strictSame(await c.states(), { [pod(1)]: 'up', [pod(2)]: 'up' })
  await c.kill(pod(2))
  await c.start(pod(4), 'brokers')
  t.strictSame(await c.states(), { [pod(1)]: 'up', [pod(4)]: 'up' })

  await c.kill(pod(4))
  await c.wait()
  t.strictSame(await c.states(), { [pod(1)]: 'up', [pod(4)]: 'missing' })
  c.advance(DAY_MS + 60_000)
  await c.start(pod(1), 'brokers')
  await c.wait()
  t.strictSame(await c.states(), { [pod(1)]: 'up' })

  await c.start('console@10.1.0.9:8082', 'brokers')
  await c.stop('console@10.1.0.9:8082')
  await c.stop(pod(1))
  await c.wait()
  t.strictSame(await c.states(), { [pod(1)]: 'stopped' }, 'clients may still need the last one')
  c.advance(DAY_MS + 60_000)
  await c.wait()
  t.strictSame(await c.states(), {})
})

for (const [title, settings] of [
  ['users', () => SECURED],
  ['accounts of 4.x', withV4Accounts]
] as const)
  t.test(`a server whose account is rejected is denied, with ${title}`, async t => {
    const c = await cluster(t, settings())
    await c.start('mqtt@10.0.0.11:1883', 'operator')
    await c.kill('mqtt@10.0.0.11:1883')
    await c.start('mqtt@10.0.0.11:1883', 'mistyped')
    await c.start('proxy@10.0.0.11:8081', 'never\u001b[2J')
    await c.start('proxy@10.0.0.12:8081', null)
    await c.start('proxy@\u001b[2J', 'mistyped')
    await c.wait()
    t.strictSame(await c.states(), {
      'mqtt@10.0.0.11:1883': 'denied',
      'proxy@10.0.0.11:8081': 'denied'
    })
    t.match(await c.run('check'), {
      status: 2,
      text: /8081 is denied; next: put the current passw/
    })
    await c.start('mqtt@10.0.0.11:1883', 'operator')
    await c.start('proxy@10.0.0.11:8081', 'operator')
    t.strictSame(Object.values(await c.states()), ['up', 'up'])
  })

t.test('a new leader expects the same servers, and tools name each once', async t => {
  const c = await cluster(t, SECURED, 3)
  await c.start('jms@10.0.0.11:5672', 'amqp-1')
  await c.kill('jms@10.0.0.11:5672')
  const leader = await leaderOf(c.brokers)
  c.brokers.splice(c.brokers.indexOf(leader), 1)
  await halt(leader)
  await c.wait()
  await eventually(async () =>
    /5672 \(account amqp-1\) is missing/.test((await c.run('check')).text)
  )

  const console = await openConsole(t, c.namesrvAddr, { client: accountOf('console-1') })
  const page = await eventually(async () => {
    const text = await console.text('/')
    return text.includes('LMQ4057') && text
  })
  t.match(page, /Servers.*jms@10.0.0.11:5672.*>missing<.*amqp-1.*Retire/s)
  const response = await console.post('retireServer', { server: 'jms@10.0.0.11:5672' })
  t.equal(response.status, 200, await response.text())
  t.strictSame(await c.states(), {})
})

t.test('proxies, gateways and consoles report with their own accounts', async t => {
  const c = await cluster(t)
  // Only a proxy or gateway whose process has a limit reports.
  collectUnderPressure(2 ** 40, undefined, new FakeClock())
  const statesAre = (state: string) =>
    eventually(async () => {
      const states = Object.values(await c.states())
      return states.length === 4 && states.every(each => state.includes(each))
    })
  await t.test('while they run', async t => {
    const innerClientAuthenticationCredentials = JSON.stringify(accountOf('proxy-1'))
    await startProxy(t, c.namesrvAddr, { innerClientAuthenticationCredentials })
    await startMqtt(t, c.namesrvAddr, accountOf('mqtt-1'))
    await startJms(t, c.namesrvAddr, accountOf('amqp-1'))
    await openConsole(t, c.namesrvAddr, { client: accountOf('console-1'), isExpected: true })
    await statesAre('up')
    t.match(
      (await c.run(...exampleOf('listServers'))).text,
      /\nconsole@\S+ +console-1 +up .*\njms@\S+ +amqp-1 .*\nmqtt@\S+ +mqtt-1 .*\nnamesrv@\S+ +- +up +- +a\nproxy@\S+ +proxy-1 /
    )
  })
  await statesAre('stopping, stopped')
})

t.test('a server without the permission to report does not flood the audit trail', async t => {
  const v4 = withV4Accounts()
  for (const settings of [SECURED, v4]) {
    const c = await cluster(t, settings)
    const options = resolveOptions({ nameServers: c.namesrvAddr, ...accountOf('mistyped') })
    const client = new ClientInstance(options, { producerGroups: [], consumer: null })
    t.teardown(() => client.close())
    const clock = new FakeClock()
    const { clientId, caller, nameServers } = client
    const calls = t.capture(caller, 'request', caller.request)
    const parts = { clientId, caller, nameServers, logger: silentLogger, hasAccount: true }
    const requester = { ...parts, platform: { ...platform, clock } } as unknown as Requester
    const reports = new ServerReports(() => requester, 'proxy', 1)
    const sent = () => calls.calls.filter(({ args }) => args[1] === RequestCode.REPORT_SERVER)
    clock.stall(1)
    await until(() => sent().length > 0)
    await (sent()[0] as { returned: Promise<unknown> }).returned.catch(() => {})
    for (let seconds = 0; seconds < 55; seconds += 11) {
      await c.settled()
      clock.stall(11_000)
    }
    await reports.stop()
    t.equal(sent().length, 1)
  }
})
