// tier: thorough (starts many processes)
/** `bin/mqbrokercontainer`: several brokers on one machine, one process each. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { RequestCode, ResponseCode } from '../../src/protocol/index.ts'
import { exampleOf } from '../admin/examples.ts'
import { TestClient } from '../broker/helpers.ts'
import { freePort } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import { bin, mqadmin, Program, responses, runProgram } from './programs.ts'

t.test('a container starts, adds, removes and stops brokers', async t => {
  const home = t.testdir()
  const ports: Record<string, number> = {}
  const fileOf = async (name: string): Promise<string> => {
    const port = await freePort()
    ports[name] = port
    const file = join(home, `${name}.conf`)
    mkdirSync(join(home, name))
    writeFileSync(
      file,
      `brokerName=${name}\nlistenPort=${port}\nbrokerIP1=127.0.0.1\nstorePathRootDir=${home}/${name}\n` +
        'mappedFileSizeCommitLog=8388608\nflushDiskType=ASYNC_FLUSH\n'
    )
    return file
  }
  const port = await freePort()
  const file = join(home, 'container.conf')
  const paths = [await fileOf('a'), await fileOf('b')].join(':')
  // The account of conf/tools.yml.
  const account = 'initAuthenticationUser={"username":"rocketmq2","password":"12345678"}'
  writeFileSync(
    file,
    `listenPort=${port}   # of the container\nbrokerConfigPaths=${paths}\n${account}\n`
  )
  const container = new Program(t, bin('mqbrokercontainer'), ['-c', file])
  await container.says(/The broker container boot success/)
  t.match(container.stdout, /The broker\[a, 127.0.0.1:\d+\] boot success/)
  t.strictSame([await responses(ports['a']!), await responses(ports['b']!)], [true, true])

  const address = `127.0.0.1:${port}`
  const outsider = new TestClient(t, address)
  for (const code of [RequestCode.ADD_BROKER, RequestCode.REMOVE_BROKER])
    t.equal((await outsider.invoke(code)).code, ResponseCode.NO_PERMISSION)
  const third = await fileOf('c')
  t.match(await mqadmin(...exampleOf('addBroker', { c: address, b: third })), {
    status: 0,
    text: `add broker to ${address} success\n`
  })
  t.equal(await responses(ports['c']!), true, 'it serves when the command ends')
  t.match(await mqadmin('addBroker', '-c', address, '-b', third), {
    status: 1,
    text: /is already running/
  })
  t.match(await mqadmin(...exampleOf('removeBroker', { c: address, b: 'DefaultCluster:b:0' })), {
    status: 0,
    text: `remove broker from ${address} success\n`
  })
  t.equal(await responses(ports['b']!), false)
  t.match(await mqadmin('removeBroker', '-c', address, '-b', 'DefaultCluster:b:0'), {
    status: 1,
    text: /Broker not exist: DefaultCluster:b:0/
  })

  container.child.kill('SIGTERM')
  t.match(await container.ended, { status: 0, stderr: '' })
  t.strictSame([await responses(ports['a']!), await responses(ports['c']!)], [false, false])
})

t.test('brokers end with their container, even if it is killed', thorough(), async t => {
  const home = t.testdir()
  const port = await freePort()
  const file = join(home, 'a.conf')
  writeFileSync(file, `brokerName=a\nlistenPort=${port}\nstorePathRootDir=${home}/a\n`)
  const container = join(home, 'container.conf')
  writeFileSync(container, `listenPort=${await freePort()}\nbrokerConfigPaths=${file}\n`)
  const program = new Program(t, bin('mqbrokercontainer'), ['-c', container])
  await program.says(/The broker container boot success/)
  program.child.kill('SIGKILL')
  while (await responses(port)) await new Promise(resolve => setTimeout(resolve, 50))
  t.pass('its port is free')
})

t.test(
  'a broker that does not start ends the container, and the others with it',
  thorough(),
  async t => {
    const home = t.testdir()
    const file = join(home, 'wrong.conf')
    writeFileSync(file, `brokerName=wrong\nflushDiskType=NEVER\nstorePathRootDir=${home}/wrong\n`)
    const { status, stderr } = await runProgram(t, bin('mqbrokercontainer'), ['-b', file], {
      env: { JAVA_OPT_EXT: '' }
    })
    t.equal(status, 253)
    t.match(stderr, /flushDiskType/)
  }
)
