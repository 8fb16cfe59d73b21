/**
 * Installs LedgerMQ outside the checkout in each way that the guides offer, and lets each
 * installation survive the loss of a leader: `installs.js [package] [archive] [git]`. The git URL
 * installs the last commit. Needs root and an npm registry.
 */
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import t from 'tap'

const LIMIT = { timeout: 1_800_000 }
const root = process.cwd()

const run = (cwd: string, program: string, ...argv: string[]): string =>
  execFileSync(program, argv, { cwd, encoding: 'utf8', stdio: 'pipe', ...LIMIT })

/** The paths of an installation, relative to its project. */
interface Installation {
  readonly home: string
  readonly programs: string
}

function npmInstall(project: string, source: string): Installation {
  writeFileSync(join(project, 'package.json'), '{}')
  run(project, 'npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', source)
  return { home: 'node_modules/ledgermq', programs: 'node_modules/.bin' }
}

const WAYS: Record<string, (project: string) => Installation> = {
  package(project) {
    // "prepack" would delete the build that other suites are using, and make the same again.
    run(root, 'npm', 'pack', '--ignore-scripts', '--pack-destination', project)
    return npmInstall(project, `./${readdirSync(project)[0]}`)
  },
  archive(project) {
    const archive = run(root, 'scripts/release/archive.sh').trim()
    run(project, 'tar', '-xzf', archive, '--strip-components=1')
    return { home: '.', programs: 'bin' }
  },
  git: project => npmInstall(project, `git+${pathToFileURL(root)}`)
}

/** An application that uses the installed client. It prints the messages that it has received. */
const APPLICATION = `
  import { execFileSync } from 'node:child_process'
  import { connect } from 'ledgermq'

  const mq = await connect('127.0.0.1:9876')
  await mq.send('Orders', 'before')
  execFileSync(process.argv[1], ['kill', 'machine', 'leader'])
  await mq.send('Orders', 'after')
  const received = new Set()
  for await (const { value } of mq.messages('Orders', { group: 'billing', consumeFrom: 'first' }))
    if (received.add(value).size === 2) break
  await mq.close()
  console.log('received', [...received].sort().join())`

/** Runs with the project as /mnt, a /tmp of its own, and an empty folder in place of the checkout. */
const TRIAL = `
  ip link set lo up
  mount --bind "$PWD" /mnt
  cd /mnt
  mount -t tmpfs tmpfs "$0"
  mount -t tmpfs tmpfs /tmp
  unset TMPDIR
  "$1/scripts/fast-try.sh" start
  "$2/mqadmin" updateTopic -n 127.0.0.1:9876 -c RaftCluster -t Orders
  node --input-type=module --eval "$3" "$1/scripts/fast-try.sh"
  "$2/mqadmin" check -n 127.0.0.1:9876 || true`
const NAMESPACES = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(WAYS)
t.setTimeout(LIMIT.timeout * names.length)
for (const name of names) {
  const install = WAYS[name]
  if (install === undefined) throw new Error(`${name}: use ${Object.keys(WAYS).join(', ')}`)
  t.test(`${name}: the installed programs and client survive a failover`, LIMIT, async t => {
    const project = mkdtempSync(join(tmpdir(), 'ledgermq-installed-'))
    t.teardown(() => rmSync(project, { recursive: true }))
    const { home, programs } = install(project)
    const trial = ['sh', '-ec', TRIAL, root, home, programs, APPLICATION]
    const output = run(project, 'unshare', ...NAMESPACES, ...trial)
    t.match(output, /received after,before\n/)
    t.match(output, /n\d is not connected/, 'a member stays down')
  })
}
