/**
 * Repeatedly kills the leader (SIGKILL) while unmodified Java clients with default settings send
 * and consume:
 *
 *   scripts/suite.sh failover [--kills 20] [--pause 15] [--clients 4.9.8,5.5.0] [--machine] [--rocketmq]
 *   scripts/suite.sh failover --address haproxy|keepalived [--cut] [--kills 20] …
 *   scripts/suite.sh failover --replace 4.9.7|5.5.0|4.9.7-dledger|5.5.0-dledger [--stored MB] [--elect]
 *
 * Per client version, one process runs a plain, an ordered and a transactional producer, each with
 * a push consumer (test/programs/interop/failover). Prints the failed sends, the longest send and the
 * longest delivery gap, over all kills and for the median kill. `--machine`: the broker's parent
 * dies with it, and both restart after the pause. `--rocketmq`: RocketMQ's own DLedger group, whose
 * leader is killed once and stays down. `--address`: three machines (network namespaces) behind an
 * address that follows the leader; all the leader's processes are killed, or with `--cut` it is
 * partitioned. `--replace`: nothing is killed; a group replaces a running RocketMQ master or
 * DLedger group (docs/start/migration.md) that already stores that many MB; for a master, the
 * migration is then rolled back. `--elect`: the DLedger group loses its leader during the copy.
 * Exits 1 if an acknowledged message is missing. Needs JDK 17 and Maven.
 */
import { execFile } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { parseArgs, promisify } from 'node:util'
import { Admin } from '../../src/client/index.ts'
import { RemoteBroker } from '../../src/migration/index.ts'
import { createRealPlatform, silentLogger } from '../../src/platform/index.ts'
import { SYSTEM_GROUP_PREFIX } from '../../src/protocol/index.ts'
import { RemotingClient } from '../../src/remoting/index.ts'
import { Fixture, type Kind } from '../../test/deploy/fixture.ts'
import { missingForNamespaces, runInNamespaces } from '../../test/deploy/namespaces.ts'
import {
  buildDefaultClients,
  DefaultClients,
  prefixOf,
  topicsOf
} from '../../test/programs/interop/defaultClients.ts'
import { Brokers, CLUSTER } from '../brokers.ts'
import { runLoad, until } from '../harness/system.ts'
import { pause } from '../loads/rateLimitedSends.ts'
import {
  LEDGER_CLUSTER,
  LEDGER_NAME,
  VERSION as ROCKETMQ_VERSION,
  RocketMq
} from '../peers/rocketmq.ts'
import { MASTER_CLUSTER, MASTER_NAME, RocketMqMaster } from '../peers/rocketmqMaster.ts'

const { values: options } = parseArgs({
  options: {
    kills: { type: 'string', default: '20' },
    pause: { type: 'string', default: '15' },
    clients: { type: 'string', default: '4.9.8,5.5.0' },
    machine: { type: 'boolean', default: false },
    rocketmq: { type: 'boolean', default: false },
    address: { type: 'string' },
    cut: { type: 'boolean', default: false },
    replace: { type: 'string' },
    stored: { type: 'string', default: '0' },
    elect: { type: 'boolean', default: false }
  }
})

const QUEUES = 4
const WHOLE_MS = 60_000
const START_MS = 120_000
/** For 10 GB on a small machine. */
const COPY_MS = 20 * 60_000
/** Entries that a member may lack while sends go on. */
const BEHIND_MAX = 50
const SETTLE_MS = 5_000
/** An unmodified client asks for routes every 30 s. */
const ROUTES_MS = 40_000
/** How long clients use the RocketMQ master after the rollback. */
const AGAIN_MS = 15_000
/** End of a version whose DLedger group is replaced. */
const LEDGER_SUFFIX = '-dledger'
/** Bytes that a complete copy lacks while sends go on. */
const COPY_BEHIND_BYTES = 100_000

async function createTopics(nameServer: string, cluster: string): Promise<void> {
  const admin = new Admin({ nameServers: nameServer })
  for (const topic of versions.flatMap(topicsOf))
    await until(START_MS, () =>
      admin.createTopic(cluster, topic, { queues: QUEUES }).then(() => true)
    )
  await admin.close()
}

async function startClients(nameServer: string): Promise<DefaultClients[]> {
  const clients: DefaultClients[] = []
  // One after the other: a client that gets no route in time on a busy machine ends.
  for (const version of versions)
    clients.push(await until(START_MS, () => DefaultClients.start(version, nameServer)))
  await pause(SETTLE_MS)
  return clients
}

async function ours(): Promise<number> {
  const settings = { transactionCheckInterval: '5000', transactionTimeOut: '2000' }
  const brokers = await Brokers.start({ name: 'failover', members: 3, settings })
  try {
    await brokers.leader()
    await createTopics(brokers.namesrv, CLUSTER)
    const clients = await startClients(brokers.namesrv)
    for (let kill = 1; kill <= Number(options.kills); kill++) {
      const leader = await brokers.leader()
      for (const each of clients) each.mark()
      if (options.machine) await brokers.endMember(leader, 'SIGKILL')
      else process.kill(Number(brokers.pid(leader)), 'SIGKILL')
      await pause(Number(options.pause) * 1_000)
      if (options.machine) brokers.startMember(leader)
      await whole(brokers)
      process.stderr.write(`kill ${kill}: n${leader}\n`)
    }
    const killed = options.machine ? 'broker and parent' : 'broker'
    return await report(`LedgerMQ, ${killed} killed ${options.kills} times`, clients)
  } finally {
    await brokers.end()
  }
}

/** Resolves when all members follow one leader, and have what it has. */
async function whole(brokers: Brokers): Promise<void> {
  const admin = new Admin({ nameServers: brokers.namesrv })
  await until(WHOLE_MS, async () => {
    const states = await Promise.all(
      brokers.addresses.map(address => admin.brokers.raftStatus(address))
    )
    const lead = states.find(({ role }) => role === 'leader')?.commitIndex ?? Infinity
    return states.every(state => state.appliedIndex >= lead - BEHIND_MAX) || null
  })
  await admin.close()
}

async function behindAddress(kind: Kind): Promise<number> {
  const fixture = await Fixture.open(mkdtempSync(join(tmpdir(), 'ledgermq-')), kind)
  try {
    await fixture.leader()
    await createTopics(fixture.nameServer, LEDGER_CLUSTER)
    const clients = await startClients(fixture.nameServer)
    for (let death = 1; death <= Number(options.kills); death++) {
      const leader = await fixture.leader()
      for (const each of clients) each.mark()
      await fixture[options.cut ? 'cut' : 'kill'](leader)
      await pause(Number(options.pause) * 1_000)
      if (options.cut) await fixture.heal(leader)
      else fixture.start(leader)
      process.stderr.write(`death ${death}: ${leader}\n`)
    }
    const what = options.cut ? 'network cut' : 'processes killed'
    return await report(`${kind}, ${what} ${options.kills} times`, clients)
  } finally {
    await fixture.close()
  }
}

async function rocketMq(): Promise<number> {
  const system = new RocketMq()
  const reason = await system.start()
  if (reason !== null) throw new Error(reason)
  try {
    const { nameServer, leaderPid } = await system.target()
    await createTopics(nameServer, LEDGER_CLUSTER)
    const clients = await startClients(nameServer)
    for (const each of clients) each.mark()
    process.kill(leaderPid, 'SIGKILL')
    await pause(ROUTES_MS)
    return await report(`RocketMQ ${ROCKETMQ_VERSION}, DLedger group, leader killed once`, clients)
  } finally {
    await system.stop()
  }
}

/** Brokers that a group replaces. */
interface Original {
  readonly nameServer: string
  readonly clusterName: string
  readonly brokerName: string
  /** Value of rocketmqMaster. */
  readonly addresses: string
  /** Address of the broker that takes writes. */
  readonly leader: string
  /** Ends its brokers. */
  stopBrokers(): Promise<void>
  /** Lets another member lead; null if there is none. */
  readonly elect: (() => Promise<void>) | null
  /** Returns how much differs on the way back; null if there is none. */
  readonly wayBack: ((brokers: Brokers, leader: string) => Promise<number>) | null
  stop(): Promise<void>
}

async function originalMaster(version: string): Promise<Original> {
  const master = await RocketMqMaster.start(version)
  return {
    nameServer: master.nameServer,
    clusterName: MASTER_CLUSTER,
    brokerName: MASTER_NAME,
    addresses: master.address,
    leader: master.address,
    stopBrokers: () => master.stopMaster(),
    elect: null,
    wayBack: (brokers, leader) => wayBack(master, brokers, leader),
    stop: () => master.stop()
  }
}

async function originalGroup(version: string): Promise<Original> {
  const more = [
    'transactionCheckInterval=5000',
    // `--stored` fills faster than a majority stores on a busy machine.
    'waitTimeMillsInSendQueue=10000'
  ]
  const system = new RocketMq({ version, heap: '300m', more })
  const reason = await system.start().catch(async (error: unknown) => {
    await system.stop()
    throw error
  })
  if (reason !== null) throw new Error(reason)
  const { nameServer, address } = await system.target()
  return {
    nameServer,
    clusterName: LEDGER_CLUSTER,
    brokerName: LEDGER_NAME,
    addresses: system.addresses.join(';'),
    leader: address,
    stopBrokers: () => system.stopBrokers(),
    elect: () => system.elect(),
    wayBack: null,
    stop: () => system.stop()
  }
}

/** A group copies RocketMQ brokers and replaces them. They are stopped after a while. */
async function replace(version: string): Promise<number> {
  const original = version.endsWith(LEDGER_SUFFIX)
    ? await originalGroup(version.slice(0, -LEDGER_SUFFIX.length))
    : await originalMaster(version)
  let brokers: Brokers | null = null
  try {
    const { nameServer, clusterName, brokerName } = original
    await createTopics(nameServer, clusterName)
    const clients = await startClients(nameServer)
    await fill(original.leader, Number(options.stored))
    brokers = await Brokers.start({
      name: 'replace',
      members: 3,
      settings: {
        rocketmqMaster: original.addresses,
        shutdownGraceSeconds: '35',
        namesrvAddr: nameServer,
        brokerClusterName: clusterName,
        brokerName,
        transactionCheckInterval: '5000',
        transactionTimeOut: '2000'
      }
    })
    const beganMs = performance.now()
    let leader = await until(COPY_MS, () => caughtUp(brokers!.addresses, original.addresses))
    process.stderr.write(`copied after ${Math.round(performance.now() - beganMs)} ms\n`)
    if (options.elect) {
      await original.elect?.()
      await pause(ROUTES_MS)
      leader = await until(COPY_MS, () => caughtUp(brokers!.addresses, original.addresses))
    }
    for (const each of clients) each.mark()
    const { stdout } = await promisify(execFile)('bin/mqadmin', ['raftPromote', '-b', leader])
    process.stderr.write(stdout)
    await pause(SETTLE_MS)
    await original.stopBrokers()
    await pause(ROUTES_MS)
    const missing = await report(`RocketMQ ${version} replaced by a group`, clients)
    if (original.wayBack === null) return missing
    const wrong = await original.wayBack(brokers, leader)
    const again = await startClients(nameServer)
    for (const each of again) each.mark()
    await pause(AGAIN_MS)
    return missing + wrong + (await report(`RocketMQ ${version} in its place again`, again))
  } finally {
    await brokers?.end()
    await original.stop()
  }
}

/**
 * Rolls back to the old master. Returns how many queues and consumer offsets differ from the
 * group's final state.
 */
async function wayBack(master: RocketMqMaster, brokers: Brokers, leader: string): Promise<number> {
  const { clock, network } = createRealPlatform()
  const client = new RemotingClient({ clock, network, logger: silentLogger })
  const state = async (address: string): Promise<Map<string, number>> => {
    const broker = new RemoteBroker(address, client, null)
    const { topics, offsets } = await broker.shared()
    const found = new Map<string, number>()
    for (const { group, topic, queueId, offset } of offsets)
      if (!group.startsWith(SYSTEM_GROUP_PREFIX)) found.set(`${topic}/${queueId}@${group}`, offset)
    for (const [name, topic] of topics)
      if (/^V\d/.test(name))
        for (const [queueId, { end }] of await broker.ranges(topic))
          found.set(`${name}/${queueId}`, end)
    return found
  }
  const before = await state(leader)
  const back = ['exportStore', '-s', master.store, '-b', leader]
  const { stdout } = await promisify(execFile)('bin/mqadmin', back)
  process.stderr.write(stdout)
  await brokers.end()
  await master.startMaster()
  const after = await until(START_MS, () => state(master.address))
  await client.close()
  const wrong = [...before].filter(([name, offset]) => after.get(name) !== offset)
  console.log(`\nway back: ${before.size} queues and offsets, ${wrong.length} of them differ`)
  for (const [name, offset] of wrong) console.log(`${name}: ${after.get(name)}, not ${offset}`)
  return wrong.length
}

/** Stores `megabytes` in messages of 16 KiB. */
async function fill(address: string, megabytes: number): Promise<void> {
  if (megabytes === 0) return
  const messages = String(megabytes * 64)
  await runLoad('loads/sendLoad.js', [
    '--address',
    address,
    '--size',
    '16384',
    '--messages',
    messages
  ])
}

/** Returns the leader when its copy is complete but for what is being sent, else null. */
async function caughtUp(addresses: readonly string[], originals: string): Promise<string | null> {
  const admin = new Admin({ nameServers: addresses[0]! })
  try {
    const { leaderAddr } = await admin.brokers.raftStatus(addresses[0]!)
    const { haClientRuntimeInfo: copy } = await admin.brokers.haStatus(leaderAddr)
    // A broker that is not copying reports its own log.
    const isComplete =
      originals.split(';').some(address => address === copy.masterAddr) &&
      // 0 if it did not respond.
      copy.masterFlushOffset > 0 &&
      copy.masterFlushOffset - copy.maxOffset < COPY_BEHIND_BYTES
    return isComplete ? leaderAddr : null
  } finally {
    await admin.close()
  }
}

/** Prints the table. Returns how many acknowledged messages are missing. */
async function report(title: string, clients: readonly DefaultClients[]): Promise<number> {
  console.log(`\n${title}\n`)
  console.log(
    '| client | application | sent | failed sends | longest send, median kill | consumer silent for, median kill | latest delivery, median kill | missing | out of order | delivered twice |'
  )
  console.log('|---|---|---|---|---|---|---|---|---|---|')
  let missing = 0
  for (const each of clients) {
    for (const result of await each.results()) {
      const flow = result.topic.replace(prefixOf(each.version), '').toLowerCase()
      // The first interval ends with the first kill.
      const sends = ms(result.sendsMs.slice(1))
      const silences = ms(result.silencesMs.slice(1))
      const deliveries = ms(result.deliveriesMs.slice(1))
      console.log(
        `| ${each.version} | ${flow} | ${result.sent} | ${result.failed} | ${sends} | ${silences} | ${deliveries} | ${result.missing} | ${result.disorders} | ${result.repeated} |`
      )
      if (result.failure !== '') process.stderr.write(`${result.topic}: ${result.failure}\n`)
      process.stderr.write(`${result.topic}: ${result.sendsMs} / ${result.silencesMs}\n`)
      missing += result.missing
    }
  }
  return missing
}

function ms(values: readonly number[]): string {
  const sorted = [...values].sort((a, b) => a - b)
  return `${sorted.at(-1)} ms, ${sorted[Math.floor(sorted.length / 2)]} ms`
}

function run(): Promise<number> {
  if (options.replace !== undefined) return replace(options.replace)
  if (options.rocketmq) return rocketMq()
  return options.address === undefined ? ours() : behindAddress(options.address as Kind)
}

const versions = options.clients.split(',')
for (const version of versions) await buildDefaultClients(version)
if (options.address !== undefined) {
  const reason = missingForNamespaces()
  if (reason !== null) throw new Error(reason)
  const status = runInNamespaces()
  if (status !== null) process.exit(status)
}
const missing = await run()
process.exitCode = missing > 0 ? 1 : 0
