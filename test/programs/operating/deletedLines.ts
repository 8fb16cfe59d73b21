/**
 * Deletes each line that `mqadmin init` has written for one machine, in turn: `scripts/suite.sh
 * deleted-lines [PATTERN]`. The start or `mqadmin check` must name the line, or nothing may change.
 * Needs root, iproute2 and procps.
 */

import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import type { Test } from 'tap'
import { isInside } from '../chaos/isolation.ts'
import { Cluster, runWithArchive } from './cluster.ts'
import { STARTED } from './hosts.ts'
import { until } from './machines.ts'

if (!isInside()) process.exit(await runWithArchive())
const { default: t } = await import('tap')
t.setTimeout(3_600_000)

const CONF = '/etc/ledgermq'
/** The service that is restarted for a file. */
const READERS: Readonly<Record<string, string>> = {
  [`${CONF}/environment`]: 'broker',
  [`${CONF}/tls.conf`]: 'broker',
  [`${CONF}/secrets.key`]: 'broker',
  [`${CONF}/broker.conf`]: 'broker',
  [`${CONF}/namesrv.conf`]: 'namesrv',
  [`${CONF}/console.properties`]: 'console',
  [`${CONF}/rmq-proxy.json`]: 'proxy',
  [`${CONF}/mqtt.conf`]: 'mqtt',
  [`${CONF}/amqp.conf`]: 'amqp',
  '/var/lib/ledgermq/rocketmq-console/data/users.properties': 'console'
}
/** Lines that restate a default, with a command whose output shows their effect. */
const WITHOUT_EFFECT: Readonly<Record<string, string>> = {
  brokerName: 'mqadmin getBrokerConfig -b 10.0.0.11:10911 | grep -w brokerName',
  storePathRootDir: 'mqadmin getBrokerConfig -b 10.0.0.11:10911 | grep -w storePathRootDir',
  grpcServerPort: "ss -Hltn 'sport = 8081' | wc -l",
  remotingListenPort: "ss -Hltn 'sport = 8080' | wc -l"
}
const only = new RegExp(process.argv[2] ?? '')

const directory = mkdtempSync(join(tmpdir(), 'ledgermq-lines-'))
t.comment(`Logs: ${directory}`)
const cluster = await Cluster.open(directory)
const members = cluster.machines.slice(0, 3)
const [machine] = cluster.machines
await cluster.setUp({ '-d prod': '-d prod -c Shop --with proxy,mqtt,amqp' })
// A gateway whose topic exists gets further before it is denied.
await machine.hasStarted('mqtt')
// Only the first machine's gateways take part, each in its own tests.
for (const each of members) await each.kill('proxy', 'mqtt', 'amqp', 'console')

const texts = readdirSync(machine.root + CONF).filter(name => !/^\.|\.pem$|r\.key$/.test(name))
t.strictSame(
  texts.filter(name => !(`${CONF}/${name}` in READERS)),
  [],
  'each file is covered'
)

/** Restarts a service. With `isFirstStart`, the whole group begins with empty stores. */
async function restart(service: string, isFirstStart: boolean): Promise<void> {
  const affected = isFirstStart ? members : [machine]
  for (const each of affected) await each.kill(service)
  if (isFirstStart) {
    for (const each of members) await each.kill('namesrv')
    for (const each of members) await each.run('rm -rf /var/lib/ledgermq/{store,namesrv}')
    await Promise.all(members.slice(0, 2).map(each => each.start('namesrv')))
  }
  await Promise.all(affected.map(each => each.run(`systemctl start ledgermq-${service}`)))
}

/** Resolves to the lines of the start's problems, or of `check`, that have one of these names. */
async function complaint(service: string, names: readonly string[]): Promise<string> {
  return await until(`a complaint about ${names[0]}`, async () => {
    // A gateway that the brokers deny warns, and starts once they allow it.
    const sign = new RegExp(`${STARTED.source}| WARN .*${names[0]}`)
    const isUp = await machine.hasStarted(service, sign)
    const lines = machine.journal(service).split('\n')
    const problems = lines.filter(line => (isUp ? / (WARN|ERROR) / : /^(?!.* INFO )/).test(line))
    const naming = (all: string[]) => all.find(line => names.some(name => line.includes(name)))
    const fromStart = naming(problems)
    if (fromStart !== undefined) return `${isUp ? 'the start warns' : 'no start'}: ${fromStart}`
    const { status, output } = await cluster.workstation.attempt('mqadmin check')
    if (status !== 0 && naming([output]) !== undefined) return `check: ${output}`
    if (!isUp) return `UNNAMED: ${problems.join('\n')}`
    throw new Error(`${problems.join('\n')}\n${output}`)
  })
}

async function withoutLine(t: Test, path: string, line: string, isFirstStart: boolean) {
  const service = READERS[path]!
  const text = machine.read(path)
  const key = /^\s*"?([\w.]+)(?:=.|":)/.exec(line)?.[1]
  const probe = WITHOUT_EFFECT[key ?? '']
  if (probe !== undefined) await machine.start(service)
  const before = probe === undefined ? '' : await machine.run(probe)
  machine.write(path, text.replace(`${line}\n`, ''))
  try {
    await restart(service, isFirstStart)
    if (probe === undefined) {
      // A file that is empty or no longer JSON is named instead.
      const isFileNamed = key === undefined || /\.json$|users|\.key$/.test(path)
      const names = key === 'NAMESRV_ADDR' ? [key, 'namesrvAddr'] : [key!]
      const found = await complaint(service, isFileNamed ? [path.split('/').at(-1)!] : names)
      t.notMatch(found, /^UNNAMED/, found.trim())
    } else {
      t.ok(await machine.hasStarted(service))
      await cluster.healthy()
      t.equal(await machine.run(probe), before, 'nothing changes')
    }
  } finally {
    machine.write(path, text)
    if (service !== 'broker' && service !== 'namesrv') await machine.kill(service)
    else {
      await restart(service, isFirstStart)
      await cluster.healthy()
    }
  }
}

for (const isFirstStart of [false, true])
  for (const [path, service] of Object.entries(READERS)) {
    // Only a broker has state, and reads these two files differently without it.
    if (isFirstStart && !/broker\.conf|secrets\.key/.test(path)) continue
    for (const [index, line] of machine.read(path).split('\n').entries()) {
      const name = /^[^=:]*/.exec(path.endsWith('.key') ? 'the key' : line)![0].trim()
      const title = `${path}:${index + 1} ${name}, ${isFirstStart ? 'first start' : 'restart'} of ${service}`
      if (!/^(#|$)/.test(line) && only.test(title))
        t.test(title, { timeout: 600_000 }, t => withoutLine(t, path, line, isFirstStart))
    }
  }

t.teardown(async () => {
  for (const each of members) await each.kill()
  if (t.passing()) rmSync(directory, { recursive: true })
})
