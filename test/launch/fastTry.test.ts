// tier: default; needs: disk
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import process from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'
import t, { type Test } from 'tap'
import { parsePortOffset, RAFT_CONFS, readLayout } from '../../src/launch/fastTry/layout.ts'
import { localPlatform } from '../../src/launch/startup/environment.ts'
import { isListening } from '../../src/platform/index.ts'
import { freePortOffset } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import {
  bin,
  type Ended,
  fakeNode,
  holdPort,
  root,
  mqadmin as runMqadmin,
  runProgram
} from './programs.ts'

const script = `${root}/scripts/fast-try.sh`

const OFFSET = await freePortOffset()
const OTHER_OFFSET = await freePortOffset()
const [N0, N1, N2] = [30_911, 30_921, 30_931].map(port => port + OFFSET)
/** Each `status` starts a process, and an election takes about a second. */
const STATUS_PAUSE_MS = 700

function fastTry(t: Test, offset: number | string, ...argv: string[]): Promise<Ended> {
  return runProgram(t, script, argv, { env: { PORT_OFFSET: String(offset) } })
}

t.test('the life of a cluster', async t => {
  const state = `/tmp/rmqstore-${OFFSET}`
  const namesrv = `127.0.0.1:${9876 + OFFSET}`
  await fastTry(t, OFFSET, 'clean')
  t.teardown(() => fastTry(t, OFFSET, 'clean'))

  const verb = async (...argv: string[]): Promise<string> => {
    const { status, stdout, stderr } = await fastTry(t, OFFSET, ...argv)
    if (status !== 0) throw new Error(`fast-try.sh ${argv.join(' ')}: ${status} ${stdout}${stderr}`)
    return stdout
  }
  const mqadmin = async (...argv: string[]): Promise<string> => {
    const { status, text } = await runMqadmin(...argv, '-n', namesrv)
    if (status !== 0) throw new Error(`mqadmin ${argv.join(' ')}: ${status} ${text}`)
    return text
  }
  const leaderNow = async (): Promise<string> => {
    for (;;) {
      const name = /^(n\d) .*, leader$/m.exec(await verb('status'))?.[1]
      if (name !== undefined) return name
      await pause(STATUS_PAUSE_MS)
    }
  }
  const pidFile = (name: string): string => `${state}/run/${name}.pid`
  const pidOf = (name: string): number => Number(readFileSync(pidFile(name), 'utf8'))

  t.test('start: processes, leader, messages, the cluster list and what to try next', async t => {
    const text = await verb()
    for (const name of ['namesrv', 'n0', 'n1', 'n2'])
      t.match(text, new RegExp(`^${name} is up on port \\d+ \\(process \\d+\\)\\.$`, 'm'))
    t.match(
      text,
      new RegExp(`^The leader is n[012] on port (${N0}|${N1}|${N2}) \\(after \\d+ ms\\)\\.$`, 'm')
    )
    for (let i = 0; i < 5; i++) t.match(text, `Sent and received "Hello from message ${i}" (queue `)
    t.match(text, /^#Cluster Name +#Broker Name/m)
    t.equal(text.match(/^RaftCluster +RaftNode00 /gm)?.length, 3)
    t.match(text, `Point any RocketMQ client at the name server ${namesrv}.`)
    t.match(text, `PORT_OFFSET=${OFFSET} scripts/fast-try.sh kill leader`)
    t.match(text, `State and logs: ${state}`)
  })

  t.test('start s3 rejects a cluster with large segments, and leaves it running', async t => {
    const before = pidOf('n0')
    // The script would install SeaweedFS first.
    const argv = ['fastTry', 'start', 's3']
    const env = { PORT_OFFSET: String(OFFSET) }
    const { status, stderr } = await runProgram(t, `${root}/bin/runserver.sh`, argv, { env })
    t.equal(status, 1)
    t.match(stderr, /needs a new cluster.*Run "clean" first/)
    t.equal(pidOf('n0'), before)
    t.notOk(existsSync(`${state}/s3`), 'later starts do not use tiered storage')
  })

  t.test('start again finds everything running', thorough(), async t => {
    const before = ['namesrv', 'n0', 'n1', 'n2'].map(pidOf)
    const text = await verb('start')
    for (const name of ['namesrv', 'n0', 'n1', 'n2'])
      t.match(
        text,
        new RegExp(`^${name} is already running \\(process \\d+, port \\d+\\)\\.$`, 'm')
      )
    t.strictSame(['namesrv', 'n0', 'n1', 'n2'].map(pidOf), before)
    t.match(text, 'Sent and received "Hello from message 0"')
  })

  t.test('after kill leader another member leads, and the first one rejoins', async t => {
    const first = await leaderNow()
    const pid = pidOf(first)
    t.match(await verb('kill', 'leader'), new RegExp(`^${first} was killed \\(process \\d+\\)`))
    t.not(await leaderNow(), first)
    t.match(await verb('start'), `${first} is already running (process ${pid},`)
  })

  t.test('after kill machine a broker stays down until start', thorough(), async t => {
    const first = await leaderNow()
    const pid = pidOf(first)
    t.match(await verb('kill', 'machine', 'leader'), `${first} was killed.`)
    const second = await leaderNow()
    t.not(second, first)
    t.match(await verb('status'), new RegExp(`^${first} +port \\d+ +not running$`, 'm'))
    const text = await verb('start')
    t.match(text, new RegExp(`^${first} is up on port`, 'm'))
    t.match(text, `${second} is already running`)
    t.not(pidOf(first), pid)
  })

  t.test('restart of one broker, and a change by mqadmin that outlives it', thorough(), async t => {
    const address = new RegExp(`(\\S+):${N0} `).exec(await mqadmin('clusterList'))?.[1]
    await mqadmin(
      'updateBrokerConfig',
      '-b',
      `${address}:${N0}`,
      '-k',
      'fileReservedTime',
      '-v',
      '71'
    )
    const pid = pidOf('n0')
    const text = await verb('restart', 'n0')
    t.match(text, new RegExp(`^n0 has stopped\\.\nn0 is up on port ${N0}`, 'm'))
    t.not(pidOf('n0'), pid)
    const shown = await mqadmin('getBrokerConfig', '-b', `${address}:${N0}`)
    t.match(shown, /^fileReservedTime += +71$/m)
    const copy = readFileSync(`${state}/conf/broker-n0.conf`, 'utf8')
    const sample = readFileSync(`${root}/conf/dledger/broker-n0.conf`, 'utf8')
    t.match(copy, /^# Node n0 of a three-node group/)
    t.match(copy, /\nfileReservedTime=71\n$/)
    t.notMatch(sample, 'fileReservedTime')
  })

  const outside = localPlatform()
    .network.hostAddresses()
    .find(address => /^(?!127)\d+\./.test(address))
  const hasNetwork = outside === undefined ? { skip: 'this machine has no network' } : thorough()
  t.test('other machines are admitted between open and close', hasNetwork, async t => {
    const { network } = localPlatform()
    const openPorts = async (): Promise<number[]> => {
      const ports = [9876, 8080, 8081, 30_909, 30_911, 30_913, 40_911].map(port => port + OFFSET)
      const states = await Promise.all(ports.map(port => isListening(network, outside!, port)))
      return ports.filter((_, at) => states[at])
    }
    await verb('start', 'proxy')
    t.match(await verb('start'), 'scripts/fast-try.sh open ')
    t.strictSame(await openPorts(), [])
    t.match(await mqadmin('clusterList'), `127.0.0.1:${N0}`)
    t.match(await verb('open', outside!), `at ${outside}:${9876 + OFFSET}.`)
    t.equal((await openPorts()).length, 7)
    t.match(await mqadmin('clusterList'), `${outside}:`)
    await verb('close')
    t.strictSame(await openPorts(), [])
    t.match(
      readFileSync(`${state}/conf/broker-n0.conf`, 'utf8'),
      'fileReservedTime=71',
      'edits stay'
    )
    t.equal((await fastTry(t, OFFSET, 'open', 'host:1')).status, 1)
    await verb('kill', 'proxy')
    rmSync(`${state}/conf/rmq-proxy.json`)
  })

  t.test('stopping one member is idempotent', thorough(), async t => {
    t.equal(await verb('stop', 'n1'), 'n1 has stopped.\n')
    t.equal(await verb('stop', 'n1'), 'n1 is not running.\n')
    t.equal(await verb('kill', 'n1'), 'n1 is not running.\n')
    t.match(await verb('status'), new RegExp(`^n1 +port ${N1} +not running$`, 'm'))
  })

  t.test(
    'the pid file of a dead process counts for nothing, even if its number lives on',
    thorough(),
    async t => {
      writeFileSync(pidFile('n1'), `${process.pid}\n`)
      t.match(await verb('status'), new RegExp(`^n1 +port ${N1} +not running$`, 'm'))
      t.equal(await verb('kill', 'n1'), 'n1 is not running.\n')
      t.notOk(existsSync(pidFile('n1')))
      writeFileSync(pidFile('n1'), 'garbage')
      t.match(await verb('start', 'n1'), new RegExp(`^n1 is up on port ${N1}`))
    }
  )

  t.test('a broker that ends at its start is reported with its reason', thorough(), async t => {
    await verb('stop', 'n2')
    const file = `${state}/conf/broker-n2.conf`
    const text = readFileSync(file, 'utf8')
    writeFileSync(file, `${text}maxMessageSize=much\n`)
    const { status, stderr } = await fastTry(t, OFFSET, 'start', 'n2')
    t.equal(status, 1)
    t.match(stderr, 'n2 did not start: it exited with status 253.')
    t.match(stderr, 'maxMessageSize = much: use a whole number from')
    t.notMatch(stderr, /^\s+at /m)
    writeFileSync(file, text)
  })

  t.test('stop ends all, kill leader then has nobody to kill', async t => {
    const text = await verb('stop')
    for (const name of ['namesrv', 'n0', 'n1']) t.match(text, `${name} has stopped.`)
    const { status, stderr } = await fastTry(t, OFFSET, 'kill', 'leader')
    t.equal(status, 1)
    t.equal(stderr, 'The cluster has no leader: try again in a few seconds.\n')
  })

  t.test('a gateway that waits for brokers is not reported as up yet', thorough(), async t => {
    const connected = verb('start', 'mqtt').then(async text => {
      const socket = connect(Number(/on port (\d+)/.exec(text)?.[1]), '127.0.0.1')
      await once(socket, 'connect')
      socket.destroy()
    })
    for (const name of ['namesrv', 'n0', 'n1', 'n2']) await verb('start', name)
    await t.resolves(connected)
    await verb('kill')
  })

  t.test('clean removes data, logs and configuration', async t => {
    t.equal(await verb('clean'), `Removed ${state}.\n`)
    t.notOk(existsSync(state))
    t.equal(await verb('clean'), `Removed ${state}.\n`)
  })
})

t.test('rejections are one sentence and a status', async t => {
  t.test('a PORT_OFFSET that is none', async t => {
    const sentence = (offset: string): string =>
      `PORT_OFFSET=${offset}: use a whole number from 0 to 24620, for example 1000.`
    const { status, stderr } = await fastTry(t, 'abc', 'status')
    t.strictSame([status, stderr], [1, `${sentence('abc')}\n`])
    for (const offset of ['-1', '1.5', '99999'])
      t.throws(() => parsePortOffset(offset), { message: sentence(offset) })
  })

  t.test('unknown words', thorough(), async t => {
    for (const argv of [['begin'], ['start', 'n0', 'n1'], ['toString'], ['--groups', '7']]) {
      const { status, stdout, stderr } = await fastTry(t, OTHER_OFFSET, ...argv)
      t.equal(status, 1)
      t.equal(stderr, `Unexpected "${argv.at(-1)}": see scripts/fast-try.sh help.\n`)
      t.equal(stdout, '')
    }
    const { status, stderr } = await fastTry(t, OTHER_OFFSET, 'start', 'n7')
    t.equal(status, 1)
    t.equal(
      stderr,
      'Unknown name n7: use namesrv, n0, n1, n2, n3, n4, proxy, mqtt, amqp, dashboard, s3 or leader.\n'
    )
  })

  t.test('help exits successfully', async t => {
    const { status, stdout } = await fastTry(t, OTHER_OFFSET, 'help')
    t.equal(status, 0)
    t.match(stdout, 'PORT_OFFSET=1000')
  })

  t.test('a port that another program holds', thorough(), async t => {
    const port = 30_911 + OTHER_OFFSET
    await holdPort(t, port)
    t.after(() => fastTry(t, OTHER_OFFSET, 'clean'))
    const { status, stderr } = await fastTry(t, OTHER_OFFSET, 'start', 'n0')
    t.equal(status, 1)
    t.match(
      stderr,
      new RegExp(`^Port ${port}, which n0 needs, is in use by another program\\. .*PORT_OFFSET=`)
    )
    t.equal(stderr.trimEnd().split('\n').length, 1)
  })

  t.test("clean, where RocketMQ's own fast-try has its stores", async t => {
    const log = `/tmp/rmqstore-${OTHER_OFFSET}/node00/dledger-n0/data`
    mkdirSync(log, { recursive: true })
    t.after(() => rmSync(`/tmp/rmqstore-${OTHER_OFFSET}`, { recursive: true }))
    writeFileSync(`${log}/00000000000000000000`, 'messages')
    const { status, stderr } = await fastTry(t, OTHER_OFFSET, 'clean')
    t.equal(status, 1)
    t.match(stderr, 'node00 does not belong to this cluster: nothing was removed.')
    t.ok(existsSync(`${log}/00000000000000000000`))
  })

  t.test('a state directory that cannot be one', thorough(), async t => {
    const state = `/tmp/rmqstore-${OTHER_OFFSET}`
    rmSync(state, { recursive: true, force: true })
    writeFileSync(state, 'a file in its place')
    t.after(() => rmSync(state, { force: true }))
    const { status, stderr } = await fastTry(t, OTHER_OFFSET, 'start')
    t.equal(status, 1)
    t.match(stderr, new RegExp(`^Expected a directory at ${state}\\S*, found something else\\.\n$`))
  })

  t.test('an old Node.js', async t => {
    const PATH = `${fakeNode(t, 'v18.20.4')}:${process.env['PATH']}`
    for (const file of [script, bin('mqadmin'), bin('mqbroker')]) {
      const { status, stderr } = await runProgram(t, file, ['help'], { env: { PATH } })
      t.equal(status, 1)
      t.match(stderr, /^Node\.js 20\.15 or later is needed; this is v18\.20\.4 \(.*node\)\.\n$/)
    }
  })
})

t.test('--groups selects one, two or three groups of three members', async t => {
  const offset = await freePortOffset()
  const layouts = RAFT_CONFS.map(conf => readLayout(root, offset, localPlatform().disk, conf))
  t.same(
    (await Promise.all(layouts)).map(({ brokers }) => brokers.length),
    [3, 6, 9]
  )
})
