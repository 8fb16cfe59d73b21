// tier: thorough (starts every server several times); needs: root, ip, curl
/** What a client on another machine gets from each port, without credentials or with samples. */
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { bin, root } from './programs.ts'
import { closedBy, lacksNamespaces, Machine } from './twoMachines.ts'

const options = () => ({ skip: lacksNamespaces })
const LOCAL = ['-n', 'localhost:9876']
const NAME_SERVER = 9876

/** Starts a proxy, both gateways, a console and a container beside a broker. */
function startOthers(server: Machine, argv: Record<string, string[]> = {}): Promise<unknown> {
  const start = (name: string, ...more: string[]) =>
    server.start(name, [...LOCAL, ...more, ...(argv[name] ?? [])])
  const servers = ['mqproxy', 'mqmqtt', 'mqamqp', 'mqbrokercontainer'].map(name => start(name))
  return Promise.all([...servers, start('mqdashboard', '--host', '0.0.0.0')])
}

function consoleFile(t: Test, server: Machine, users: string, ...lines: string[]): string {
  const folder = join(t.testdirName, 'console')
  mkdirSync(folder)
  writeFileSync(join(folder, 'users.properties'), users)
  const login = 'rocketmq.config.loginRequired=true'
  return server.file(login, `rocketmq.config.dataPath=${folder}`, ...lines)
}

t.test('without settings, servers serve only their own machine', options(), async t => {
  const [server, other] = await Machine.pair(t)
  await server.start('mqnamesrv')
  const broker = await server.start('mqbroker', [
    ...LOCAL,
    '-c',
    server.file('metricsExporterType=PROM')
  ])
  // The proxy and the gateways read their shipped files.
  await startOthers(server)
  const proxyLine = '"bindAddress": "0.0.0.0"'
  const outcomes = await other.probe(server)
  t.matchOnly(outcomes, {
    1883: closedBy('mqtt'),
    5557: closedBy('http'),
    5672: closedBy('amqp'),
    8080: closedBy('remoting', proxyLine),
    8081: closedBy('grpc', proxyLine),
    8082: closedBy('http', 'rocketmq.config.loginRequired=true'),
    8083: closedBy('ws'),
    8883: closedBy('mqtt'),
    // Brokers on other machines must be able to register with a name server that has no file.
    [NAME_SERVER]: 'remoting: served',
    10811: closedBy('remoting'),
    10909: closedBy('remoting'),
    10911: closedBy('remoting'),
    10912: closedBy('raft'),
    10913: closedBy('http')
  })
  const local = await server.probe(server)
  for (const port of Object.keys(outcomes))
    t.match(local[Number(port)], /: served$/, `port ${port} serves its machine, at any address`)
  t.match(broker.stdout + broker.stderr, /LMQ7090.*192\.0\.2\.2/)
  const tool = await other.mqadmin(`updateTopic -n ${server.address}:9876 -c DefaultCluster -t T`)
  t.match(tool, { status: 1, text: /add the line bindAddress=0\.0\.0\.0/ })
  t.notMatch(tool.text, /super user/, 'no account would help')
  const check = await other.mqadmin(`check -n ${server.address}:9876`)
  t.match(check, { status: 3, text: /rejects this machine.*bindAddress=0\.0\.0\.0/ })
  t.notMatch(check.text, /start the broker/)
})

t.test('the line that the error names opens each server', options(), async t => {
  const [server, other] = await Machine.pair(t)
  const file = ['-c', server.file('bindAddress=0.0.0.0')]
  await server.start('mqnamesrv')
  await server.start('mqbroker', [...LOCAL, ...file])
  await startOthers(server, {
    mqproxy: ['-pc', server.file('{ "bindAddress": "0.0.0.0" }')],
    mqmqtt: file,
    mqamqp: file,
    mqbrokercontainer: file,
    mqdashboard: ['-c', server.file('rocketmq.config.loginRequired=false')]
  })
  const outcomes = Object.entries(await other.probe(server))
  t.equal(outcomes.length, 13)
  for (const [port, outcome] of outcomes) t.match(outcome, /: served$/, `port ${port}`)
})

t.test('with only accounts, no port serves a client without one', options(), async t => {
  const [server, other] = await Machine.pair(t)
  const account = { accessKey: 'inner', secretKey: 'password-of-inner' }
  const inner = `innerClientAuthenticationCredentials=${JSON.stringify(account)}`
  const gateway = ['-c', server.file('accessKey=inner', 'secretKey=password-of-inner')]
  const proxy = JSON.stringify({ innerClientAuthenticationCredentials: JSON.stringify(account) })
  await server.start('mqnamesrv', ['-c', server.file(inner)])
  const file = server.file(inner, 'authenticationEnabled=true', 'authorizationEnabled=true')
  await server.start('mqbroker', [...LOCAL, '-c', file])
  await startOthers(server, {
    mqproxy: ['-pc', server.file(proxy)],
    mqmqtt: gateway,
    mqamqp: gateway,
    mqbrokercontainer: ['-c', server.file(inner)],
    mqdashboard: ['-c', consoleFile(t, server, 'operator=a-long-password,1')]
  })
  const { 10913: probes, ...outcomes } = await other.probe(server)
  t.equal(probes, 'http: served', 'load balancers learn whether it leads')
  t.equal(Object.keys(outcomes).length, 12)
  for (const [port, outcome] of Object.entries(outcomes))
    t.notMatch(outcome, /served$|protected mode|^closed$/, `port ${port}: ${outcome}`)
})

t.test('sample secrets work from the own machine only', options(), async t => {
  const [server, other] = await Machine.pair(t)
  await server.start('mqnamesrv')
  const home = { ROCKETMQ_HOME: join(t.testdirName, 'home') }
  cpSync(join(root, 'conf'), join(home.ROCKETMQ_HOME, 'conf'), { recursive: true })
  await server.start('mqbroker', [...LOCAL, '-c', server.file('aclEnable=true')], home)
  await server.start('mqproxy', [...LOCAL, '-pc', server.file('{ "bindAddress": "0.0.0.0" }')])
  const dashboard = ['--host', '0.0.0.0', '-c', consoleFile(t, server, 'admin=admin,1')]
  await server.start('mqdashboard', [...LOCAL, ...dashboard])
  for (const [way, port] of Object.entries({ directly: 10_911, 'through the proxy': 8080 })) {
    const line = `updateTopic -n ${server.address}:9876 -b ${server.address}:${port} -t Salaries`
    t.match(await server.mqadmin(line), { status: 0 }, way)
    t.match(await other.mqadmin(line), { status: 1, text: /published sample password/ }, way)
  }
  const change = `updateAclConfig -n localhost:9876 -c DefaultCluster -a rocketmq2 -s another-secret -m true`
  t.match(await server.mqadmin(change), { status: 0, text: /success/ })
  const account = ['LEDGERMQ_ACCESS_KEY=rocketmq2', 'LEDGERMQ_SECRET_KEY=another-secret']
  const update = ['updateTopic', '-n', `${server.address}:9876`, '-c', 'DefaultCluster', '-t', 'T']
  t.has(await other.run('env', ...account, bin('mqadmin'), ...update), { status: 0 })
  const curl = [
    '-s',
    '-u',
    'admin:admin',
    '-w',
    ' %{http_code}',
    `${server.address}:8082/api/audit`
  ]
  t.notMatch((await server.run('curl', ...curl)).stdout, / 40[13]$/)
  t.match((await other.run('curl', ...curl)).stdout, /published sample password.* 403$/s)
})

t.test('a broker opens when it is told its published port, or by the image', options(), async t => {
  const [server, other] = await Machine.pair(t)
  const argv = [...LOCAL, '-c', server.file()]
  await server.start('mqnamesrv')
  const broker = await server.start('mqbroker', [...argv, '--enable-proxy'])
  const change = (key: string, value: string) =>
    server.mqadmin(`updateBrokerConfig -b localhost:10911 -k ${key} -v ${value}`)
  t.has(await change('brokerIP1', 'localhost'), { status: 0 })
  t.match(await other.probe(server), { 10911: closedBy('remoting'), 8081: /only its own machine/ })
  t.has(await change('listenPort', '32768'), { status: 0 })
  t.has(await other.probe(server), { 10911: 'remoting: served', 8081: 'grpc: served' })
  broker.child.kill()
  await broker.ended
  await server.start('mqbroker', LOCAL, { LEDGERMQ_PROTECTED_MODE: 'off' })
  t.has(await other.probe(server), { 10911: 'remoting: served' })
})
