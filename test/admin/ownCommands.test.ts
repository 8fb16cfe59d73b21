// tier: thorough (a long series of cases)
/** Commands that RocketMQ does not have, against a real broker. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { unzipSync } from 'fflate'
import t from 'tap'
import { COMMANDS, runMqadmin } from '../../src/admin/index.ts'
import { createRealPlatform, type Platform } from '../../src/platform/index.ts'
import { startCluster, until } from '../client/cluster.ts'
import { Mortal } from '../raft/node/killablePlatform.ts'
import { exampleOf } from './examples.ts'

const platform = createRealPlatform()

interface Ran {
  readonly status: number
  readonly out: string
  readonly err: string
}

t.test('mqadmin for every day (1 broker)', async t => {
  const cluster = await startCluster(t, 1, { raftSecret: 'not for the report, at all' })
  await cluster.settled()
  const directory = t.testdir({
    lines: 'one\ntwo\n\nthree',
    logs: { 'broker.log': 'Broker started\nsecretKey=hunter2 password: hunter2\n' }
  })
  const path = (name: string): string => join(directory, name)
  const home = { HOME: directory }
  const run = async (
    argv: readonly string[],
    more: {
      env?: Record<string, string>
      stdin?: string
      told?: (out: string) => void
      platform?: Platform
    } = {}
  ): Promise<Ran> => {
    let out = ''
    let err = ''
    const status = await runMqadmin(argv, {
      stdout: text => {
        out += text
        more.told?.(out)
      },
      stderr: text => {
        err += text
      },
      env: { NAMESRV_ADDR: cluster.nameServer, ...home, ...more.env },
      stdin: Readable.from([Buffer.from(more.stdin ?? '')]),
      platform: more.platform ?? platform
    })
    return { status, out, err }
  }
  /** The output of a command that must succeed. */
  const output = async (...argv: string[]): Promise<string> => {
    const { status, out, err } = await run(argv)
    t.equal(status, 0, err)
    return out
  }
  const json = async (...argv: string[]): Promise<Record<string, unknown>[]> =>
    JSON.parse(await output(...argv, '--format', 'json'))
  const bodies = async (topic: string): Promise<unknown[]> =>
    (await json('printMsg', '-t', topic)).map(({ body }) => body).filter(body => body !== undefined)

  t.test('a password need not be in the command line', async t => {
    const user = ['-c', 'C', '-u', 'shop']
    const password = (): string | undefined => cluster.leader().auth.user('shop')?.password
    await run(['createUser', ...user, '-p', '-'], { stdin: 'from a pipe\r\n' })
    t.equal(password(), 'from a pipe')
    await output('updateUser', ...user, '--passwordFile', path('lines'))
    t.equal(password(), 'one')
    t.match(await run(['updateUser', ...user, '-p', '-']), { err: /standard input is empty/ })
    t.match(await run(['createUser', '-c', 'C', '-u', 'other']), { err: /specify -p or -f/ })
  })

  t.test('a file, standard input and a count are many messages', async t => {
    await cluster.topic('Many', 1)
    t.equal(await output('sendMessage', '-t', 'Many', '-f', path('lines')), 'Messages sent: 3\n')
    await run(['sendMessage', '-t', 'Many', '-f', '-'], { stdin: 'four\r\nfive\n' })
    await run(['sendMessage', '-t', 'Many', '-f', '-', '--whole'], { stdin: 'six\nseven\n' })
    await output('sendMessage', '-t', 'Many', '-p', 'no {{count}}')
    await output(
      'sendMessage',
      '-t',
      'Many',
      '-p',
      'n{{count}}',
      '-k',
      'k{{count}}',
      '--count',
      '300'
    )
    const found = await bodies('Many')
    t.strictSame(found.slice(0, 7), [
      'one',
      'two',
      'three',
      'four',
      'five',
      'six\nseven\n',
      'no {{count}}'
    ])
    t.strictSame(
      found.slice(7),
      Array.from({ length: 300 }, (_, at) => `n${at + 1}`)
    )
    t.match(await output('queryMsgByKey', '-t', 'Many', '-k', 'k300'), / 0 +306\n/)
    const twice = await run(['sendMessage', '-t', 'Many', '-f', '-', '--count', '2'])
    t.match(twice, { status: 1, err: /only once/ })
  })

  t.test('a topic is copied to another cluster, message by message', async t => {
    const other = await startCluster(t, 1)
    await other.settled()
    for (const each of [cluster, other]) await each.topic('Copied', 2)
    const queue = ['-t', 'Copied', '-b', cluster.leader().config.values.brokerName, '-i', '1']
    const lines = ['sendMessage', ...queue, '-f', '-', '--whole', '-k', 'key1', '-c', 'tagA']
    await run(lines, { stdin: 'a\nb\n' })
    await output('sendMessage', ...queue, '-p', 'n{{count}}', '--count', '100')
    const copied = await output('copyMessages', '-t', 'Copied', '-d', other.nameServer)
    t.match(copied, /^Messages copied: 101$/m)
    const found = await json('printMsg', '-n', other.nameServer, '-t', 'Copied')
    const messages = found.filter(({ body }) => body !== undefined)
    t.match(messages[0], { body: 'a\nb\n', keys: ['key1'], tag: 'tagA', queueId: 1 })
    t.strictSame(
      messages.slice(1).map(({ body }) => body),
      Array.from({ length: 100 }, (_, at) => `n${at + 1}`)
    )
    t.match(await run(['copyMessages', '-t', 'Copied']), { status: 1, err: /-d .* is missing/ })
  })

  t.test('messages are followed as they arrive', async t => {
    await cluster.topic('Followed', 2)
    let seen = ''
    const argv = ['consumeMessage', '-t', 'Followed', '--follow', '-s', '0']
    // It ends with its process only.
    const process = new Mortal(platform, 'boot')
    t.teardown(() => process.kill())
    const reported = (out: string): void => {
      seen = out
    }
    void run(argv, { platform: process, told: reported })
    await output('sendMessage', '-t', 'Followed', '-p', 'hello', '-c', 'tagA', '-k', 'key1')
    await until(() => seen.includes('\n'))
    t.match(seen, /^[-\d]+ [\d:,]+ Followed b\/\d@0 \[tagA\] \[key1\] hello\n$/)
  })

  t.test('every command prints values for programs', async t => {
    await cluster.topic('Json', 1)
    t.strictSame(await json('topicStatus', '-t', 'Json'), [
      { brokerName: 'b', queueId: 0, minOffset: 0, maxOffset: 0, lastUpdated: null }
    ])
    t.ok((await json('topicList')).includes('Json' as never))
    t.match(await json('topicRoute', '-t', 'Json'), [{ queueDatas: [{ brokerName: 'b' }] }])
    t.match(await json('clusterList'), [{ clusterName: 'C', brokerName: 'b', brokerId: 0 }])
    const { address } = cluster.leader()
    const [status, ...more] = await json('brokerStatus', '-b', address)
    t.strictSame(more, [])
    t.equal(status!['brokerActive'], true)
    t.match(await json('getBrokerConfig', '-b', address), [
      { brokerAddr: address, brokerName: 'b' }
    ])
    t.match(await json('raftStatus', '-b', address), [{ leader: 'n0', members: [{ id: 'n0' }] }])
    t.match(await json('haStatus', '-b', address), [{ masterAddr: address, slaveNum: 0 }])
    t.match(await json('getBrokerEpoch', '-c', 'C'), [{ brokerName: 'b', epochs: [{ epoch: 1 }] }])
    t.match(await json('check'), [{ status: 'OK' }])
    const failed = await run(['topicStatus', '-t', 'typo', '--format', 'json'])
    t.match(failed, { status: 1, out: '' })
    t.match(await run(['topicList', '--format', 'xml']), { status: 1, err: /json/ })
  })

  t.test('a healthy cluster is one line and status 0, a missing one is critical', async t => {
    const { status, out } = await run(['check'])
    t.equal(status, 0, out)
    t.match(out, /^OK: b is led by n0, 1 of 1 members are up\n$/)
    const gone = await run(['check', '-n', '127.0.0.1:1'])
    t.equal(gone.status, 2)
    t.match(gone.out, /^CRITICAL: no name server is reachable/)
    t.equal((await run(['check', '-z'])).status, 3)
  })

  t.test('a report has everything but messages and secrets', async t => {
    await cluster.topic('Report', 1)
    await output('sendMessage', '-t', 'Report', '-p', 'a body of somebody')
    const file = path('report.zip')
    t.match(await output('report', '-f', file, '-l', path('logs')), /Review it/)
    const files = unzipSync(await platform.disk.readFile(file))
    const text = Object.values(files)
      .map(bytes => Buffer.from(bytes).toString())
      .join('\n')
    for (const part of ['ledgermqVersion', 'configurationVersion', 'Broker started', 'raftSecret'])
      t.match(text, part)
    for (const secret of ['not for the report', 'hunter2', 'a body of somebody'])
      t.notMatch(text, secret)

    const denied = Object.assign(new Error('EACCES'), { code: 'EACCES', path: 'report.zip.tmp' })
    const disk = { ...platform.disk, writeFileAtomic: () => Promise.reject(denied) }
    t.match(await run(['report', '-l', path('logs')], { platform: { ...platform, disk } }), {
      status: 1,
      err: `No permission for ${process.cwd()}/report.zip: name another file with -f`
    })
  })

  t.test('clusters have names', async t => {
    const env = { NAMESRV_ADDR: '' }
    const invoke = (...argv: string[]): Promise<Ran> => run(argv, { env })
    t.match(await invoke('topicList'), { status: 1, err: /mqadmin context/ })
    t.match(await invoke('context', 'here'), { status: 1, err: /no context here/ })
    t.match(await invoke('context', 'here', '-n', cluster.nameServer), {
      status: 0,
      out: /now use here/
    })
    t.match(await invoke('context', 'far', '-n', '127.0.0.1:1', '-a', 'me', '-s', 'x'), {
      status: 0
    })
    t.match(await invoke('topicList'), { status: 1 })
    t.match(await invoke('topicList', '--context', 'here'), { status: 0 })
    t.match(await invoke('context', 'here'), { status: 0 })
    t.match(await invoke('topicList'), { status: 0 })
    t.match((await invoke('context')).out, /^\* here +127/m)
    t.strictSame(JSON.parse((await invoke('context', '--format', 'json')).out), [
      { name: 'here', nameServers: cluster.nameServer, selected: true },
      { name: 'far', nameServers: '127.0.0.1:1', selected: false }
    ])
    t.match(await invoke('context', 'here', '-d'), { status: 0 })
    t.notMatch((await invoke('context')).out, /here/)
  })

  t.test('the shell completes commands and options', async t => {
    const text = await output('completion', 'bash')
    const complete = (...words: string[]): string[] => {
      const script = `${text}\nCOMP_WORDS=(${words.join(' ')}); COMP_CWORD=${words.length - 1}; _mqadmin; echo "\${COMPREPLY[@]}"`
      return execFileSync('bash', ['-c', script]).toString().trim().split(' ')
    }
    t.strictSame(complete('mqadmin', 'topicR'), ['topicRoute'])
    t.ok(complete('mqadmin', 'topicRoute', '--').includes('--format'))
    const zsh = await output('completion', 'zsh')
    for (const { name } of COMMANDS) t.ok(zsh.includes(`'${name}:`), name)
    t.match(await run(['completion', 'fish']), { status: 1, err: /bash or zsh/ })
  })

  t.test('a topic is measured', async t => {
    await cluster.topic('Bench', 1)
    const rows = await json('bench', '-t', 'Bench', '-d', '1', '-s', '100')
    t.equal(rows.length, 2)
    for (const row of rows) t.ok(Number(row['messagesPerSecond']) > 0, JSON.stringify(row))
    t.match(await output('topicList'), /^Bench$/m, 'a topic that was there stays')
    t.match(await run(['bench', '-t', 'Unrouted', '-d', '1']), { status: 1 }, 'nor is one made')
  })

  t.test('a measurement without a topic makes one, and leaves none', async t => {
    t.equal((await json(...exampleOf('bench', { d: '1' }), '-o', '1')).length, 2)
    t.notMatch(await output('topicList'), /Bench-/)
  })
})
