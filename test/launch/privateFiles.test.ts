// tier: thorough (starts many processes)
import { execFileSync } from 'node:child_process'
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Producer } from '../../src/client/index.ts'
import { freePorts } from '../helpers/freePorts.ts'
import { thorough } from '../helpers/needs.ts'
import { bin, Program } from './programs.ts'

/** Returns the files and folders that another user can read, write or enter. */
function openOnes(...folders: string[]): string[] {
  const found = execFileSync('find', [...folders, '!', '-type', 'l', '-perm', '/077'])
  return found.toString().split('\n').filter(Boolean)
}

async function startBroker(t: Test, conf: string): Promise<Program> {
  const broker = new Program(t, bin('mqbroker'), ['-c', conf])
  await broker.says(/boot success/)
  return broker
}

t.test('no other user of the machine can read what servers write', async t => {
  const home = t.testdir()
  const [nameServer, port] = await freePorts(2)
  const store = join(home, 'data/store')
  const namesrvConf = join(home, 'namesrv.conf')
  writeFileSync(namesrvConf, `listenPort=${nameServer}\nkvConfigPath=${home}/namesrv/kv.json\n`)
  await new Program(t, bin('mqnamesrv'), ['-c', namesrvConf]).says(/boot success/)
  const conf = join(home, 'broker.conf')
  writeFileSync(
    conf,
    `brokerName=b\nbrokerIP1=127.0.0.1\nlistenPort=${port}\nstorePathRootDir=${store}\nnamesrvAddr=127.0.0.1:${nameServer}\nmappedFileSizeCommitLog=8388608\n`
  )
  const first = await startBroker(t, conf)
  const producer = new Producer({ nameServers: `127.0.0.1:${nameServer}`, producerGroup: 'P' })
  await producer.start()
  // Until the broker has registered, no route exists for the topic.
  const sent = (): Promise<boolean> =>
    producer.send({ topic: 'Private', body: Buffer.from('x') }).then(
      () => true,
      () => false
    )
  while (!(await sent())) await new Promise(resolve => setTimeout(resolve, 50))
  await producer.close()
  t.strictSame(openOnes(store, join(home, 'logs')), [])

  first.child.kill('SIGTERM')
  await first.ended

  await t.test(
    'a store that an older version or a copy left open is closed',
    thorough(),
    async t => {
      execFileSync('chmod', ['-R', 'a+rX', store])
      const second = await startBroker(t, conf)
      t.strictSame(openOnes(store), [])

      // A folder that also contains other files is left unchanged.
      second.child.kill('SIGTERM')
      await second.ended
      mkdirSync(join(store, 'photos'))
      execFileSync('chmod', ['-R', 'a+rX', store])
      chmodSync(join(store, 'photos'), 0o755)
      const third = await startBroker(t, conf)
      t.strictSame(new Set(openOnes(store)), new Set([store, join(store, 'photos')]))
      // It would write while its directory is removed.
      third.child.kill('SIGTERM')
      await third.ended
    }
  )
})
