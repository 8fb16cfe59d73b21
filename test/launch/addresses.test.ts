// tier: thorough (starts many processes)
import { execFileSync, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import t from 'tap'
import { Admin, Producer } from '../../src/client/index.ts'
import { freePort } from '../helpers/freePorts.ts'
import { BrokerGroup, TOPIC } from './brokerGroup.ts'
import { bin, mqadmin, Program, responses, root, runProgram } from './programs.ts'

/** An address for documentation (RFC 5737), which leads nowhere. */
const NOWHERE = '203.0.113.7'
const NAMESPACES = ['--map-root-user', '--net', '--pid', '--fork', '--kill-child']
const lacksNamespaces =
  spawnSync('unshare', [...NAMESPACES, 'ip', 'link', 'set', 'lo', 'up']).status !== 0 &&
  'this system has no network namespaces'
/** Runs in the container, and connects a socket file to each of its ports. */
const PUBLISH = `for (const port of [9876, 10911]) require('net').createServer(outer => {
  const inner = require('net').connect(port)
  for (const [a, b] of [[outer, inner], [inner, outer]]) a.on('error', () => b.destroy()).pipe(b)
}).listen(process.env.SOCKETS + port)`

t.test('the recipe for Testcontainers works', { skip: lacksNamespaces }, async t => {
  const guide = readFileSync(join(root, 'docs/guides/testcontainers.md'), 'utf8')
  const script = (name: string): string => new RegExp(`${name} = """([^]*?)"""`).exec(guide)![1]!
  // The path of a socket file has at most 107 bytes, which a folder in the checkout can exceed.
  const home = mkdtempSync(join(tmpdir(), 'ledgermq-ports-'))
  t.teardown(() => rmSync(home, { recursive: true }))
  const env = { PATH: `${root}/bin:${process.env['PATH']}`, SOCKETS: `${home}/`, PUBLISH }
  const start = `ip link set lo up; node -e "$PUBLISH" & ${script('START')}`
  const container = new Program(t, 'unshare', [...NAMESPACES, 'sh', '-c', start], { env })
  await container.says(/^The broker.*boot success/m)
  const exec = (...argv: string[]) => {
    const { pid } = container.child
    const first = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim()
    const enter = ['-t', first, '-U', '-n', '-p', '--preserve-credentials']
    return runProgram(t, 'nsenter', [...enter, ...argv], { env })
  }
  const publish = async (port: number): Promise<number> => {
    const published = await freePort()
    const server = createServer(outer => {
      const inner = connect(`${home}/${port}`)
      outer.on('error', () => inner.destroy()).pipe(inner)
      inner.on('error', () => outer.destroy()).pipe(outer)
    })
    await once(server.listen(published), 'listening')
    t.teardown(() => void server.close())
    return published
  }
  const [nameServers, port] = [`localhost:${await publish(9876)}`, await publish(10_911)]
  const advertise = ['sh', '-ec', script('ADVERTISE'), 'sh', 'localhost', String(port)]
  t.has(await exec(...advertise), { status: 0, stderr: '' })

  const admin = new Admin({ nameServers })
  const producer = new Producer({ nameServers, producerGroup: 'P' })
  t.teardown(() => Promise.all([admin.close(), producer.close()]))
  await producer.start()
  const send = () => producer.send({ topic: 'Orders', body: 'b' }, { retryWithinMs: 60_000 })
  const idStart = new RegExp(`^7F000001${port.toString(16).toUpperCase().padStart(8, '0')}`)
  t.match((await send()).offsetMessageId, idStart, 'tools find a message by its id')
  const { brokers } = await admin.route('Orders')
  t.strictSame([...brokers[0]!.addresses], [[0, `localhost:${port}`]])
  const inside = await exec('mqadmin', 'topicStatus', '-n', 'localhost:9876', '-t', 'Orders')
  t.equal(inside.status, 0, 'mqadmin works in the container')

  const brokerPid = /The broker.*pid=(\d+)/.exec(container.stdout + container.stderr)![1]!
  t.has(await exec('sh', '-c', `kill -9 ${brokerPid}`), { status: 0 })
  await container.says(/LMQ7011.*boot success/s)
  t.match((await send()).offsetMessageId, idStart, 'the published port works after a restart')
})

t.test('metrics are served although brokerIP1 is not an address of this machine', async t => {
  const home = t.testdir()
  const [port, metrics] = [await freePort(), await freePort()]
  const lines = `listenPort=${port}\nbrokerIP1=${NOWHERE}\nmetricsExporterType=PROM\nmetricsPromExporterPort=${metrics}`
  writeFileSync(join(home, 'broker.conf'), lines)
  await new Program(t, bin('mqbroker'), ['-c', join(home, 'broker.conf')]).says(/boot success/)
  t.ok(await responses(metrics))
})

t.test('servers and tools do not need the advertised addresses', async t => {
  const group = await BrokerGroup.start(t, [])
  const hidden = (id: string): string => group.address(id).replace('127.0.0.1', NOWHERE)
  const tool = (line: string) => mqadmin(...line.split(' '), '-n', group.nameServer)
  const listed = async (address: (id: string) => string): Promise<void> => {
    await group.until('the addresses in the route and at all members', async () => {
      const route = await group.admin.route(TOPIC).catch(() => null)
      const known = await Promise.all(group.ids.map(id => group.status(id)))
      return [
        [...(route?.brokers[0]?.addresses.values() ?? [])],
        ...known.map(({ members }) => members.map(({ brokerAddr }) => brokerAddr))
      ].every(all => all.length === 3 && group.ids.every(id => all.includes(address(id))))
    })
  }
  for (const id of group.ids)
    await group.admin.brokers.updateConfig(group.address(id), 'brokerIP1', NOWHERE)
  await listed(hidden)
  const follower = async (): Promise<string> => {
    const leader = await group.leader()
    return group.ids.find(id => id !== leader)!
  }

  t.test('a follower forwards to the leader', async t => {
    t.match(await tool(`updateTopic -b ${group.address(await follower())} -t Forwarded`), {
      status: 0,
      text: /success/
    })
  })

  t.test('mqadmin sends', async t => {
    t.match(await tool(`sendMessage -t ${TOPIC} -p body`), { status: 0, text: /SEND_OK/ })
  })

  t.test('a proxy serves clients', async t => {
    const port = await freePort()
    const file = join(t.testdir(), 'proxy.json')
    writeFileSync(file, JSON.stringify({ grpcServerPort: 0, remotingListenPort: port }))
    await new Program(t, bin('mqproxy'), ['-pc', file, '-n', group.nameServer]).says(/success/)
    const producer = new Producer({ nameServers: `127.0.0.1:${port}`, producerGroup: 'P' })
    t.teardown(() => producer.close())
    await producer.start()
    await t.resolves(producer.send({ topic: TOPIC, body: 'b' }, { retryWithinMs: 60_000 }))
  })

  t.test('the supervisor of a broker that is away relays to another member', async t => {
    const id = await follower()
    const file = group.path(`${id}.conf`)
    // The next broker waits for its configuration, so only a relay can respond.
    renameSync(file, `${file}.kept`)
    execFileSync('mkfifo', [file])
    group.crash(id)
    const pipe = await open(file, 'w')
    t.match(await tool(`updateTopic -b ${group.address(id)} -t Relayed`), { status: 0 })
    renameSync(`${file}.kept`, file)
    await pipe.writeFile(readFileSync(file))
    await pipe.close()
    await group.until('its return', async () => (await group.statusOrNull(id))?.selfId === id)
    await group.whole()
    await listed(hidden)
  })

  t.test('check names brokerIP1, and its advice works', async t => {
    const { status, text } = await tool('check')
    t.equal(status, 1, text)
    t.notMatch(text, 'raftRestore')
    const advice = [...text.matchAll(/mqadmin (updateBrokerConfig -b \S+ -k brokerIP1 -v) HOST/g)]
    t.equal(advice.length, 3)
    for (const [, line] of advice) await tool(`${line} 127.0.0.1`)
    await listed(id => group.address(id))
    await t.resolves(group.send('b'))
    t.notMatch((await tool('check')).text, 'brokerIP1')
  })

  t.test('a new listenPort is open at once, and members follow', async t => {
    const leader = await group.leader()
    const port = await freePort()
    await group.admin.brokers.updateConfig(group.address(leader), 'listenPort', String(port))
    await listed(id => (id === leader ? `127.0.0.1:${port}` : group.address(id)))
    t.ok(await responses(port))
    t.match(await tool(`updateTopic -b ${group.address(await follower())} -t Moved`), { status: 0 })
  })
})
