/**
 * Runs three members in one site and their slave in another, with a round trip of 50 ms (needs
 * Linux, root and a C compiler):
 *
 *   scripts/suite.sh sites [--rate 2000] [--seconds 10] [--size 1024] [--trip 50] [--witness]
 *
 * Under load, it measures the slave's lag and switches the group over and back. Then it cuts the
 * link, fails over to the slave, restores the link, and fails back. Exits 1 if offsets differ, or
 * if an acknowledged message is neither consumed nor reported as quarantined. The clients and the
 * witness are in the second site.
 */
import { execFile, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { Admin, connect } from '../../src/client/index.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { runInNamespaces } from '../../test/deploy/namespaces.ts'
import { Launcher } from '../../test/helpers/launcher.ts'
import { Children, makeDirectory, until } from '../harness/system.ts'

const outside = runInNamespaces()
if (outside !== null) process.exit(outside)

const { values: options } = parseArgs({
  options: {
    rate: { type: 'string', default: '2000' },
    seconds: { type: 'string', default: '10' },
    size: { type: 'string', default: '1024' },
    trip: { type: 'string', default: '50' },
    witness: { type: 'boolean', default: false }
  }
})
const FIRST = '10.9.0.1'
const SECOND = '10.9.0.2'
const NAME_SERVERS = `${SECOND}:9876;${FIRST}:9876`
const SLAVE = `${SECOND}:10911`
const MEMBERS = [0, 1, 2].map(at => `${FIRST}:${10_911 + 10 * at}`)
const TOPIC = 'Orders'
const GROUP = 'billing'
const TIMEOUT_MS = 120_000
const TICK_MS = 10
const OPEN_MAX = 2_000

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..', '..')
const directory = await makeDirectory('sites')
const children = new Children()
const launcher = new Launcher(directory, root)
const admin = new Admin({ nameServers: `${SECOND}:9876`, logger: silentLogger })
const show = (what: string, value: string | number): void => console.log(`${what}: ${value}`)
const secondsSince = (ms: number): string => `${((performance.now() - ms) / 1000).toFixed(1)} s`
const eventually = (holds: () => Promise<boolean> | boolean): Promise<boolean> =>
  until(TIMEOUT_MS, async () => (await holds()) || null)

/** This process is in the second site. Returns the link to the first. */
async function layLink(): Promise<ReturnType<typeof spawn>> {
  const program = join(directory, 'delayLink')
  execFileSync('cc', [
    '-O2',
    '-pthread',
    '-o',
    program,
    join(root, 'bench', 'scenarios', 'delayLink.c')
  ])
  const link = spawn(program, ['near', 'far', String(Number(options.trip) / 2)])
  children.add(link)
  await once(link.stdout, 'data')
  const script = `mount -t tmpfs tmpfs /run; ip netns add first; ip link set far netns first
    ip link set lo up; ip address add ${SECOND}/24 dev near; ip link set near up mtu 9000
    ip -n first link set lo up; ip -n first address add ${FIRST}/24 dev far; ip -n first link set far up mtu 9000`
  execFileSync('sh', ['-ec', script])
  return link
}

function start(host: string, program: string, name: string, lines: string[]): void {
  const prefix = host === FIRST ? ['ip', 'netns', 'exec', 'first'] : []
  launcher.serve(name, program, lines.join('\n'), {}, prefix)
}

async function startSites(): Promise<void> {
  for (const host of [FIRST, SECOND])
    start(host, 'mqnamesrv', host, [`kvConfigPath=${directory}/${host}.json`])
  const peers = MEMBERS.map((_, at) => `n${at}-${FIRST}:${40_911 + at}`).join(';')
  const broker = (name: string, address: string, own: string[]): void => {
    const [host, port] = address.split(':')
    start(host!, 'mqbroker', name, [
      'brokerClusterName=C',
      'brokerName=b',
      `brokerIP1=${host}`,
      `listenPort=${port}`,
      `namesrvAddr=${NAME_SERVERS}`,
      `storePathRootDir=${directory}/${name}/store`,
      'mappedFileSizeCommitLog=16777216',
      'shutdownGraceSeconds=0',
      `siteWitness=${options.witness ? `${SECOND}:9876` : ''}`,
      ...own
    ])
  }
  const group = ['enableDLegerCommitLog=true', 'dLegerGroup=b', `dLegerPeers=${peers}`]
  for (const [at, address] of MEMBERS.entries())
    broker(`n${at}`, address, [...group, `dLegerSelfId=n${at}`])
  broker('s10', SLAVE, ['brokerRole=SLAVE', 'brokerId=10'])
  await eventually(async () => (await admin.brokers.raftStatus(SLAVE)).membership === 'learner')
  await until(TIMEOUT_MS, () => admin.createTopic('C', TOPIC, { queues: 4 }).then(() => true))
}

async function mqadmin(...line: string[]): Promise<string> {
  const env = { ...process.env, NAMESRV_ADDR: `${SECOND}:9876` }
  const { stdout } = await promisify(execFile)(join(root, 'bin', 'mqadmin'), line, { env })
  console.log(`$ mqadmin ${line.join(' ')}\n${stdout.trimEnd()}`)
  return stdout
}

/** Returns the end and the consumer offset of each queue at this broker. */
async function offsetsAt(address: string): Promise<string> {
  const { offsetTable } = await admin.offsets.consumeStats(address, GROUP, TOPIC)
  const each = [...offsetTable].map(
    ([{ queueId }, { brokerOffset, consumerOffset }]) =>
      `${queueId}:${consumerOffset}/${brokerOffset}`
  )
  return each.sort((a, b) => (a < b ? -1 : 1)).join(' ')
}

async function measure(link: ReturnType<typeof spawn>): Promise<boolean> {
  const mq = await connect({ nameServers: `${SECOND}:9876`, logger: silentLogger })
  const padding = 'x'.repeat(Number(options.size))
  const acknowledged = new Set<number>()
  const consumed = new Set<number>()
  const load = { next: 0, open: 0, failed: 0, twice: 0, newest: -1, isOn: true }
  await mq.consume(TOPIC, { group: GROUP, consumeFrom: 'first' }, text => {
    const number = Number.parseInt(String(text), 10)
    if (consumed.has(number)) load.twice += 1
    consumed.add(number)
    load.newest = Math.max(load.newest, number)
  })
  const sending = setInterval(() => {
    const count = (Number(options.rate) * TICK_MS) / 1000
    for (let i = 0; i < count && load.isOn && load.open < OPEN_MAX; i++) {
      const number = load.next++
      load.open += 1
      void mq
        .send(TOPIC, `${number}${padding}`)
        .then(
          () => acknowledged.add(number),
          () => load.failed++
        )
        .finally(() => load.open--)
    }
  }, TICK_MS)
  await eventually(() => consumed.size > 0)

  const { leaderAddr } = await admin.brokers.raftStatus(SLAVE)
  const behind: number[] = []
  const began = { ms: performance.now(), sent: acknowledged.size }
  while (performance.now() - began.ms < Number(options.seconds) * 1000) {
    const { haConnectionInfo } = await admin.brokers.haStatus(leaderAddr)
    behind.push(haConnectionInfo.find(({ addr }) => addr === SLAVE)?.diff ?? Number.NaN)
  }
  const rate = ((acknowledged.size - began.sent) * 1000) / (performance.now() - began.ms)
  behind.sort((a, b) => a - b)
  show('messages a second', Math.round(rate))
  show('bytes behind, median and most', `${behind[behind.length >> 1]}, ${behind.at(-1)}`)

  for (const [command, id] of [
    ['siteTakeOver', 's10'],
    ['siteFailback', 'n0']
  ] as const) {
    const beganMs = performance.now()
    await mqadmin(command, '-c', 'C', '-i', id)
    show(`planned ${command}`, `${secondsSince(beganMs)}, ${load.failed} failed sends`)
  }
  await sleep(2_000)

  link.kill('SIGUSR1')
  const cutMs = performance.now()
  await eventually(async () => (await admin.brokers.raftStatus(SLAVE)).leaderId === '')
  const commandMs = performance.now()
  await mqadmin('siteTakeOver', '-c', 'C', '-i', 's10', '-y')
  show('forced siteTakeOver', secondsSince(commandMs))
  const firstNew = load.next
  await eventually(() => load.newest >= firstNew)
  show('from the cut until a new message is consumed', secondsSince(cutMs))

  link.kill('SIGUSR2')
  const repairedMs = performance.now()
  const report = await mqadmin('siteFailback', '-c', 'C', '-i', 'n0')
  show('from the repair until the first site leads', secondsSince(repairedMs))
  load.isOn = false
  await eventually(() => load.open === 0)
  clearInterval(sending)
  const last = Math.max(...[...acknowledged].slice(-OPEN_MAX))
  await eventually(async () => {
    const all = await Promise.all([SLAVE, ...MEMBERS].map(offsetsAt))
    const isConsumed = all[0]!.split(' ').every(text => /:(\d+)\/\1$/.test(text))
    return load.newest >= last && isConsumed && all.every(text => text === all[0])
  })
  show('offsets, equal at all four brokers', await offsetsAt(SLAVE))
  await mq.close()
  const counts = [...report.matchAll(/quarantined (\d+) messages/g)].map(found => Number(found[1]))
  const missing = [...acknowledged].filter(number => !consumed.has(number)).length
  show(
    'acknowledged; never consumed; consumed twice',
    `${acknowledged.size}; ${missing}; ${load.twice}`
  )
  show('set aside', Math.max(0, ...counts))
  return missing <= Math.max(0, ...counts)
}

let isRight = false
try {
  const link = await layLink()
  await startSites()
  isRight = await measure(link)
} catch (error) {
  console.error(error)
}
await Promise.all([children.stop(), launcher.stopAll()])
if (isRight) await rm(directory, { recursive: true })
else console.error(`Failed. The logs are in ${directory}.`)
process.exit(isRight ? 0 : 1)
