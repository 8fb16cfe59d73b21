// tier: thorough (starts many processes)
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { openBrokerConfig } from '../../src/launch/startup/brokerConfig.ts'
import { readEnvironment } from '../../src/launch/startup/environment.ts'
import { eventually, platform, TestClient, until } from '../broker/helpers.ts'
import { freePort, reserveDefaultPort } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import { bin, holdPort, mqadmin, Program, responses, runProgram } from './programs.ts'

/** Statuses of the original: -3 for a start that was rejected. */
const START_FAILED = 253

async function startNamesrv(t: Test): Promise<{ program: Program; port: number; file: string }> {
  const port = await freePort()
  const home = join(t.testdir(), 'namesrv')
  mkdirSync(home)
  const file = join(home, 'namesrv.properties')
  writeFileSync(file, `listenPort = ${port}\nkvConfigPath = ${home}/kv.json\n`)
  const program = new Program(t, bin('mqnamesrv'), ['-c', file])
  await program.says(/boot success/)
  return { program, port, file }
}

/** A broker's file in a directory of its own. */
async function brokerFile(t: Test, lines = ''): Promise<{ file: string; port: number }> {
  const home = join(t.testdirName, 'broker')
  mkdirSync(home, { recursive: true })
  const port = await freePort()
  const file = join(home, 'broker.conf')
  writeFileSync(
    file,
    `# a broker of its own\nbrokerName=broker-a\nlistenPort=${port}\nbrokerIP1=127.0.0.1\nstorePathRootDir=${home}/store\n` +
      `mappedFileSizeCommitLog=8388608\nflushDiskType=ASYNC_FLUSH\n${lines}`
  )
  return { file, port }
}

/** Waits until the name server has a route for the topic, which may be after the broker's boot. */
function routed(topic: string, namesrv: string): Promise<boolean> {
  return eventually(
    async () => (await mqadmin('topicRoute', '-t', topic, '-n', namesrv)).status === 0
  )
}

t.test('mqnamesrv', async t => {
  t.test('boots with the words of the original and ends gracefully at SIGTERM', async t => {
    const { program, port, file } = await startNamesrv(t)
    t.match(program.stdout, `load config properties file OK, ${file}\n`)
    t.match(program.stdout, /^The Name Server boot success\. serializeType=JSON$/m)
    t.equal(await responses(port), true)
    program.child.kill('SIGTERM')
    const { status, stderr } = await program.ended
    t.equal(status, 0)
    t.equal(stderr, '')
    const log = join(t.testdirName, 'logs', 'namesrv.log')
    t.match(readFileSync(log, 'utf8'), 'The Name Server boot success', 'where guides look for it')
    t.equal(await responses(port), false)
  })

  t.test('prints its settings', async t => {
    const { status, stdout } = await runProgram(t, bin('mqnamesrv'), ['-p'])
    t.equal(status, 0)
    t.match(stdout, /^listenPort=9876$/m)
    t.match(stdout, `kvConfigPath=${t.testdirName}/namesrv/kvConfig.json\n`)
  })

  t.test('helps', async t => {
    const { status, stdout } = await runProgram(t, bin('mqnamesrv'), ['-h'])
    t.equal(status, 0)
    for (const option of ['-c, --configFile', '-n, --namesrvAddr', '-p, --printConfigItem'])
      t.match(stdout, option)
  })

  t.test(
    'a file that is not there, a port that is taken, an option that is none',
    thorough(),
    async t => {
      const missing = await runProgram(t, bin('mqnamesrv'), ['-c', '/nowhere/ns.conf'])
      t.equal(missing.status, START_FAILED)
      t.equal(missing.stderr, '/nowhere/ns.conf does not exist.\n')
      const { port, file } = await startNamesrv(t)
      const second = await runProgram(t, bin('mqnamesrv'), ['-c', file])
      t.equal(second.status, START_FAILED)
      t.equal(second.stderr, `Port ${port} is in use by another program: set another listenPort.\n`)
      const unknown = await runProgram(t, bin('mqnamesrv'), ['--quick'])
      t.equal(unknown.status, 1)
      t.match(unknown.stderr, "unknown option '--quick'")
    }
  )
})

t.test('mqbroker', async t => {
  t.test(
    'standalone, with a name server: messages are sent and received, changes persist in its file',
    async t => {
      const { port: namesrvPort } = await startNamesrv(t)
      const namesrv = `127.0.0.1:${namesrvPort}`
      const metricsPort = await freePort()
      const metrics = `metricsExporterType=PROM\nmetricsPromExporterPort=${metricsPort}\n`
      const { file, port } = await brokerFile(t, `${metrics}colour=green\n`)
      const program = new Program(t, bin('mqbroker'), ['-c', file], {
        env: { NAMESRV_ADDR: namesrv, JAVA_OPT: undefined }
      })
      const [line] = await program.says(/^The broker\[.*$/m)
      t.equal(
        line,
        `The broker[broker-a, 127.0.0.1:${port}] boot success. serializeType=JSON and name server is ${namesrv}`
      )
      t.equal(program.stdout.match(/colour/g)?.length, 1, 'warned of once')
      t.match(program.stdout, /WARN broker - LMQ3037: Unknown key in the configuration: colour/)

      t.equal(await responses(port - 2), true, 'clients with vipChannelEnabled')
      const response = await fetch(`http://127.0.0.1:${metricsPort}/metrics`)
      t.match(
        await response.text(),
        /^rocketmq_broker_permission\{cluster="DefaultCluster",.*\} 6$/m
      )
      await routed('TBW102', namesrv)
      const env = { NAMESRV_ADDR: namesrv }
      const list = await runProgram(t, bin('mqadmin'), ['clusterList'], { env })
      t.match(
        list.stdout,
        new RegExp(`^DefaultCluster +broker-a +0 +127\\.0\\.0\\.1:${port} `, 'm')
      )

      for (const body of ['one', 'two', 'three'])
        t.equal(
          (await mqadmin('sendMessage', '-t', 'TopicTest', '-p', body, '-n', namesrv)).status,
          0
        )

      const update = ['updateBrokerConfig', '-b', `127.0.0.1:${port}`, '-k', 'fileReservedTime']
      const updated = await mqadmin(...update, '-v', '71', '-n', namesrv)
      t.equal(updated.status, 0)
      t.match(
        readFileSync(file, 'utf8'),
        /^# a broker of its own\nbrokerName=broker-a\nlistenPort=\d+\n(.*\n)*colour=green\nfileReservedTime=71\n$/
      )

      program.child.kill('SIGINT')
      // A producer that went away is none to wait for.
      program.child.kill('SIGINT')
      t.equal((await program.ended).status, 0)

      const again = new Program(t, bin('mqbroker'), ['-c', file, '-n', namesrv])
      await again.says(/boot success/)
      const shown = await mqadmin('getBrokerConfig', '-b', `127.0.0.1:${port}`, '-n', namesrv)
      t.match(shown.text, /^fileReservedTime += +71$/m)
      await routed('TopicTest', namesrv)
      const status = await mqadmin('topicStatus', '-t', 'TopicTest', '-n', namesrv)
      const counts = [...status.text.matchAll(/^broker-a +\d+ +0 +(\d+) /gm)].map(row =>
        Number(row[1])
      )
      t.equal(
        counts.reduce((sum, count) => sum + count, 0),
        3,
        'what was stored is there again'
      )
      again.child.kill('SIGTERM')
      t.equal((await again.ended).status, 0)
    }
  )

  t.test("RocketMQ's quick start sends and receives its messages", thorough(), async t => {
    const env = { NAMESRV_ADDR: `127.0.0.1:${(await startNamesrv(t)).port}` }
    const { file } = await brokerFile(t)
    await new Program(t, bin('mqbroker'), ['-c', file], { env }).says(/boot success/)
    await routed('TBW102', env.NAMESRV_ADDR)
    const produced = await runProgram(
      t,
      bin('tools.sh'),
      ['org.apache.rocketmq.example.quickstart.Producer'],
      { env }
    )
    t.equal(produced.status, 0)
    t.equal(produced.stdout.match(/^SendResult \[sendStatus=SEND_OK, msgId=/gm)?.length, 1000)
    const consumer = new Program(
      t,
      bin('tools.sh'),
      ['org.apache.rocketmq.example.quickstart.Consumer'],
      { env }
    )
    await consumer.says(/^Consumer Started\.$/m)
    t.match(
      produced.stdout,
      /^SendResult \[sendStatus=SEND_OK, msgId=[0-9A-F]{32}, offsetMsgId=[0-9A-F]{32}, messageQueue=MessageQueue \[topic=TopicTest, brokerName=broker-a, queueId=\d\], queueOffset=\d+\]\n/
    )
    await consumer.says(
      /^ConsumeMessageThread_please_rename_unique_group_name_4_1 Receive New Messages: \[MessageExt \[brokerName=broker-a, .*\]\] $/m
    )
    while (new Set(consumer.stdout.match(/UNIQ_KEY=[0-9A-F]{32}/g)).size < 1000)
      await once(consumer.child.stdout!, 'data')
    t.strictSame([produced.stderr, consumer.stderr], ['', ''])
  })

  const taken = (await reserveDefaultPort()) ? false : 'port 10911 is taken on this machine'
  const title = 'without any file: the single broker of DefaultCluster on port 10911'
  t.test(title, { skip: taken }, async t => {
    const program = new Program(t, bin('mqbroker'), ['-n', '127.0.0.1:1'])
    const [line] = await program.says(/^The broker\[.*$/m)
    t.match(
      line,
      /^The broker\[[^ ]+, [^ ]+:10911\] boot success\. serializeType=JSON and name server is 127\.0\.0\.1:1$/
    )
    t.ok(existsSync(join(t.testdirName, 'store')))
    program.child.kill('SIGTERM')
    const { status, stderr } = await program.ended
    t.equal(status, 0)
    t.equal(stderr, '')
    const log = readFileSync(join(t.testdirName, 'logs', 'broker.log'), 'utf8')
    t.match(log, /The broker\[[^ ]+, [^ ]+:10911\] boot success/)
  })

  t.test('-p prints all settings, -m those that matter most', async t => {
    const { file, port } = await brokerFile(t)
    const all = await runProgram(t, bin('mqbroker'), ['-c', file, '-n', '127.0.0.1:9', '-p'])
    t.equal(all.status, 0)
    for (const line of [`listenPort=${port}`, 'namesrvAddr=127.0.0.1:9', 'maxMessageSize=4194304'])
      t.match(all.stdout, new RegExp(`^${line}$`, 'm'))
    const some = await runProgram(t, bin('mqbroker'), ['-c', file, '-m'])
    t.equal(some.status, 0)
    t.match(some.stdout, new RegExp(`^listenPort=${port}$`, 'm'))
    t.match(some.stdout, /^autoCreateTopicEnable=true$/m)
    t.notMatch(some.stdout, 'maxMessageSize')
    const names = (text: string): string[] => text.match(/^\w+(?==)/gm) ?? []
    const known = new Set(names(all.stdout))
    t.strictSame(
      names(some.stdout).filter(name => !known.has(name)),
      []
    )
    t.notOk(existsSync(join(t.testdirName, 'broker', 'store')), 'nothing was opened')
  })

  t.test('helps', async t => {
    const { status, stdout } = await runProgram(t, bin('mqbroker'), ['-h'])
    t.equal(status, 0)
    for (const option of ['-c, --configFile', '-n, --namesrvAddr', '-p, --printConfigItem', '-m, '])
      t.match(stdout, option)
  })

  t.test('rejects what it cannot use, with all of the reasons', async t => {
    const { file } = await brokerFile(t, 'maxMessageSize=much\nflushDiskType=SOMETIMES\n')
    const bad = await runProgram(t, bin('mqbroker'), ['-c', file])
    t.equal(bad.status, START_FAILED)
    t.match(bad.stderr, /^maxMessageSize = much: use a whole number from \d+ to \d+$/m)
    t.match(bad.stderr, /^flushDiskType = SOMETIMES: use one of SYNC_FLUSH, ASYNC_FLUSH$/m)
  })

  t.test('rejects a missing file, a wrong address and a wrong log level', thorough(), async t => {
    const missing = await runProgram(t, bin('mqbroker'), ['-c', '/nowhere/broker.conf'])
    t.equal(missing.status, START_FAILED)
    t.equal(missing.stderr, '/nowhere/broker.conf does not exist.\n')
    const address = await runProgram(t, bin('mqbroker'), ['-n', 'nobody'])
    t.equal(address.status, START_FAILED)
    t.match(address.stderr, /^namesrvAddr = nobody: use host:port/)
    const level = await runProgram(t, bin('mqbroker'), [], { env: { LEDGERMQ_LOG_LEVEL: 'loud' } })
    t.equal(level.status, START_FAILED)
    t.equal(level.stderr, 'LEDGERMQ_LOG_LEVEL=loud: use one of error, warn, info, debug\n')
  })

  t.test('a port in use is reported before anything else is done', async t => {
    const raftPort = await freePort()
    await holdPort(t, raftPort)
    const group = `enableDLegerCommitLog=true\ndLegerGroup=g\ndLegerPeers=n0-127.0.0.1:${raftPort}\ndLegerSelfId=n0\n`
    const { file } = await brokerFile(t, group)
    const { status, stdout, stderr } = await runProgram(t, bin('mqbroker'), ['-c', file])
    t.equal(status, START_FAILED)
    t.equal(stderr, `Port ${raftPort} is in use by another program: set another dLegerPeers.\n`)
    t.notMatch(stdout, 'Became leader')
    t.notOk(existsSync(join(t.testdirName, 'broker', 'store')))
  })

  const namespace = ['--user', '--map-root-user', '--mount', 'sh', '-c']
  const tried = await runProgram(t, 'unshare', [...namespace, 'mount -t tmpfs none /mnt']).catch(
    () => null
  )
  const skip = thorough().skip || (tried?.status !== 0 && 'nobody may mount here')
  t.test('a store on a file system that is read-only', { skip }, async t => {
    const { file } = await brokerFile(t)
    const home = join(t.testdirName, 'broker')
    const mount = `mount -t tmpfs -o ro none "${home}/volume"`
    mkdirSync(join(home, 'volume'), { recursive: true })
    writeFileSync(file, `listenPort=0\nstorePathRootDir=${home}/volume/store\n`)
    const { status, stderr } = await runProgram(t, 'unshare', [
      ...namespace,
      `${mount} && "${bin('mqbroker')}" -c "${file}"`
    ])
    t.equal(status, START_FAILED)
    t.equal(
      stderr,
      `The file system is read-only at ${home}/volume/store: set another storePathRootDir.\n`
    )
  })

  t.test(
    "a container's user: unknown, without a home, or with one that is not his",
    thorough(),
    async t => {
      const { file } = await brokerFile(t)
      const unknown = { HOME: '/dev/null', LEDGERMQ_LOG_DIR: undefined }
      const program = new Program(t, bin('mqbroker'), ['-c', file], { env: unknown })
      await program.says(/boot success/)
      t.equal(program.stdout.match(/WARN broker - LMQ7030: Log file cannot be written/g)?.length, 1)
    }
  )

  t.test('-Duser.home moves everything that has no path of its own', thorough(), async t => {
    const env = { JAVA_OPT_EXT: '-Xms1g -Duser.home=/opt -server', HOME: '/root' }
    const broker = await runProgram(t, bin('mqbroker'), ['-p'], { env })
    t.match(broker.stdout, /^storePathRootDir=\/opt\/store$/m)
    const namesrv = await runProgram(t, bin('mqnamesrv'), ['-p'], { env })
    t.match(namesrv.stdout, /^kvConfigPath=\/opt\/namesrv\/kvConfig.json$/m)
  })

  t.test('a path in the file may begin with the home directory', async t => {
    const environment = { ...readEnvironment(), userHome: '/opt' }
    const root = t.testdir({
      tilde: 'storePathRootDir=~/a\r\n',
      java: `storePathRootDir=\${user.home}/a`,
      other: 'storePathRootDir=/a/~/b'
    })
    for (const [file, path] of [
      ['tilde', '/opt/a'],
      ['java', '/opt/a'],
      ['other', '/a/~/b']
    ]) {
      const config = await openBrokerConfig(`${root}/${file}`, undefined, environment, platform)
      t.equal(config.values.storePathRootDir, path)
    }
  })

  t.test(
    "RocketMQ's own properties of Java are keys of the file, or reported like unknown ones",
    async t => {
      const properties = {
        'rocketmq.broker.diskSpaceWarningLevelRatio': '0.98',
        'rocketmq.acl.plain.file': '/conf/accounts.yml',
        'rocketmq.broker.multiPathSplitter': ';',
        'rocketmq.client.logUseSlf4j': 'true'
      }
      const environment = {
        ...readEnvironment(),
        javaProperties: new Map(Object.entries(properties))
      }
      const { file } = await brokerFile(t, 'diskSpaceWarningLevelRatio=70\n')
      const config = await openBrokerConfig(file, undefined, environment, platform)
      t.equal(config.settings.diskFullPercent, 98)
      t.equal(config.values.aclPlainFile, '/conf/accounts.yml')
      t.strictSame(config.unknown, ['-Drocketmq.broker.multiPathSplitter'])
    }
  )

  t.test('a second signal hurries a leader that waits for its clients', thorough(), async t => {
    const { file, port } = await brokerFile(t, 'shutdownGraceSeconds=300\n')
    const program = new Program(t, bin('mqbroker'), ['-c', file])
    await program.says(/boot success/)
    t.match(await new TestClient(t, `127.0.0.1:${port}`).heartbeat('G', { T: {} }), { code: 0 })
    program.child.kill('SIGTERM')
    await program.says(/Broker stopping/)
    program.child.kill('SIGTERM')
    t.equal((await program.ended).status, 0)
  })

  t.test('goes on serving when the reader of its output goes away', thorough(), async t => {
    const { file, port } = await brokerFile(t)
    const program = new Program(t, bin('mqbroker'), ['-c', file])
    await program.says(/boot success/)
    program.child.stdout!.destroy()
    program.child.stderr!.destroy()
    const update = ['updateBrokerConfig', '-b', `127.0.0.1:${port}`, '-k', 'fileReservedTime', '-v']
    for (const value of ['70', '71'])
      t.equal((await mqadmin(...update, value, '-n', '127.0.0.1:1')).status, 0)
    t.equal(program.child.exitCode, null)
    t.equal(await responses(port), true)
    const log = (): string => readFileSync(join(t.testdirName, 'logs', 'broker.log'), 'utf8')
    await until(() => /Configuration changed .*fileReservedTime[\s\S]*fileReservedTime/.test(log()))
  })
})
