// tier: thorough (runs other programs); needs: npm, tar
import { execFileSync, spawnSync } from 'node:child_process'
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import t from 'tap'
import { freePort } from '../helpers/freePorts.ts'
import { Program, root, runProgram, writeFile } from './programs.ts'

/** Options of `unshare` for mounts that nobody else sees. */
const NAMESPACES = ['--user', '--map-root-user', '--mount']
const noNamespaces =
  spawnSync('unshare', [...NAMESPACES, 'true']).status !== 0 && 'this system has no user namespaces'

t.test('the release archive serves after unpacking, with Node.js and a shell only', async t => {
  const parent = mkdtempSync(join(tmpdir(), 'ledgermq-release-'))
  t.after(() => rmSync(parent, { recursive: true }))
  const folder = join(parent, 'unpacked')
  execFileSync(join(root, 'scripts/release/archive.sh'), [folder])
  t.match(spawnSync(join(folder, 'scripts/test.sh'), { encoding: 'utf8' }), {
    status: 2,
    stderr: /^A release has no tests: run them in a clone/
  })
  t.test('its install script makes units that name installed files', t => {
    const DESTDIR = join(parent, 'installed')
    const program = join(DESTDIR, 'opt/ledgermq')
    // The second time by the installed script, which must not replace the program with a link to itself.
    for (const from of [folder, program]) {
      const command = ['-c', 'umask 027 && exec "$0"', join(from, 'scripts/install.sh')]
      execFileSync('sh', command, { env: { ...process.env, DESTDIR } })
    }
    for (const file of ['', 'bin/mqbroker', 'build/launch'])
      t.equal(statSync(join(program, file)).mode & 0o55, 0o55, `every user can run /${file}`)
    const units = join(DESTDIR, 'etc/systemd/system')
    t.equal(readdirSync(units).length, 6)
    for (const unit of readdirSync(units)) {
      const [, command] = /^ExecStart=(.+)$/m.exec(readFileSync(join(units, unit), 'utf8'))!
      for (const file of command!.split(' ').filter(word => word.startsWith('/')))
        t.ok(existsSync(join(DESTDIR, file)), file)
    }

    const argv = [join(program, 'scripts/install.sh'), '--remove']
    execFileSync('sh', argv, { env: { ...process.env, DESTDIR } })
    t.strictSame([readdirSync(units), readdirSync(join(DESTDIR, 'opt'))], [[], []])
    t.ok(existsSync(join(DESTDIR, 'etc/ledgermq/broker.conf')), 'settings stay')
    t.end()
  })

  t.test('its install script stops the services that are there', { skip: noNamespaces }, t => {
    const DESTDIR = join(parent, 'removed')
    const install = join(folder, 'scripts/install.sh')
    execFileSync(install, { env: { ...process.env, DESTDIR } })
    const tools = join(parent, 'systemctl')
    mkdirSync(tools)
    const calls = join(parent, 'calls')
    writeFile(join(tools, 'systemctl'), `#!/bin/sh\necho "$*" >>${calls}\n`)
    chmodSync(join(tools, 'systemctl'), 0o755)
    // Only this script sees the installed files at their locations, and a running systemd.
    const script = `set -e
      mount -t tmpfs tmpfs /run && mkdir -p /run/systemd/system
      mount --bind ${DESTDIR}/opt /opt
      mount --bind ${DESTDIR}/etc /etc
      PATH=${tools}:$PATH
      /opt/ledgermq/scripts/install.sh --remove
      ${install} --remove`
    execFileSync('unshare', [...NAMESPACES, 'sh', '-c', script])
    const names = ['amqp', 'console', 'mqtt', 'proxy', 'broker', 'namesrv']
    const stops = names.map(name => `disable --now ledgermq-${name}.service`)
    const expected = [...stops, 'daemon-reload', 'daemon-reload', '']
    t.equal(readFileSync(calls, 'utf8'), expected.join('\n'), 'brokers stop after their clients')
    t.strictSame(readdirSync(join(DESTDIR, 'opt')), [])
    t.end()
  })

  const tools = join(folder, 'tools')
  mkdirSync(tools)
  for (const name of ['sh', 'dirname', 'readlink', 'sed'])
    symlinkSync(execFileSync('which', [name], { encoding: 'utf8' }).trim(), join(tools, name))
  symlinkSync(process.execPath, join(tools, 'node'))

  const port = await freePort()
  const env = { PATH: tools, NAMESRV_ADDR: `127.0.0.1:${port}` }
  const start = (name: string, ...argv: string[]): Program =>
    new Program(t, join(folder, 'bin', name), argv, { cwd: folder, env })
  writeFile(join(folder, 'namesrv.conf'), `listenPort=${port}\nkvConfigPath=${folder}/kv\n`)
  const broker = [
    'brokerIP1=127.0.0.1',
    `listenPort=${await freePort()}`,
    `storePathRootDir=${folder}/store`,
    'mappedFileSizeCommitLog=8388608'
  ]
  writeFile(join(folder, 'broker.conf'), broker.join('\n'))
  const proxy = { grpcServerPort: await freePort(), remotingListenPort: 0 }
  writeFile(join(folder, 'proxy.json'), JSON.stringify(proxy))

  await start('mqnamesrv', '-c', 'namesrv.conf').says(/boot success/)
  await start('mqproxy', '-pm', 'local', '-bc', 'broker.conf', '-pc', 'proxy.json').says(
    /boot success/
  )
  await start('mqdashboard', '-p', String(await freePort())).says(/dashboard is at/)
  const mqadmin = (...argv: string[]): ReturnType<typeof runProgram> =>
    runProgram(t, join(folder, 'bin/mqadmin'), argv, { cwd: folder, env })
  t.match(await mqadmin('updateTopic', '-c', 'DefaultCluster', '-t', 'T'), { status: 0 })
  t.match(await mqadmin('sendMessage', '-t', 'T', '-p', 'body'), { status: 0, stdout: /SEND_OK/ })
})
