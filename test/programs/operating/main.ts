/**
 * Runs the recipes of docs/operating, line by line, on a cluster with TLS and accounts:
 * `scripts/suite.sh operating`. Only placeholders and example values are replaced. Needs iproute2, procps, OpenSSL
 * and namespaces.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { findProgram } from '../../helpers/needs.ts'
import { KEYS, ObjectStore } from '../../helpers/objectStores.ts'
import { isInside, runInside } from '../chaos/isolation.ts'
import { productionPage } from '../production/definition.ts'
import { Cluster } from './cluster.ts'
import { type Machine, until } from './machines.ts'
import { Page } from './pages.ts'

if (!isInside()) process.exit(await runInside())
const { default: t } = await import('tap')
t.setTimeout(3_600_000)
t.bail = true

const NAMES = ['backup', 'raft', 'second-site', 'scaling', 'tiered-storage'] as const
const pages = [productionPage, ...NAMES.map(name => new Page(name))]
const [production, backup, raft, site, scaling, tiered] = pages as [
  Page,
  Page,
  Page,
  Page,
  Page,
  Page
]
const troubleshooting = new Page('troubleshooting')
const STORE = '/var/lib/ledgermq/store'
const RECIPE = { timeout: 900_000 }

const directory = mkdtempSync(join(tmpdir(), 'ledgermq-recipes-'))
t.comment(`Logs: ${directory}`)
const cluster = await Cluster.open(directory)
const { workstation, machines, links } = cluster
const [m0, m1, m2, spare] = machines
const run = (script: string): Promise<string> => workstation.run(script)
const members = [m0, m1, m2]

async function wipe(machine: Machine): Promise<void> {
  await machine.kill('broker')
  await machine.run(`rm -rf ${STORE}`)
}

/** Waits until the temporary broker of a recipe is in its name server's routes. */
async function temporaryBroker(): Promise<void> {
  await until('its route', () => m0.run('mqadmin topicRoute -n 10.0.0.11:19876 -t Orders'))
}

t.test('three machines, step by step', RECIPE, async t => {
  await cluster.setUp()
  await cluster.send('first')
  t.strictSame(await cluster.bodies(), ['first'])
  const outsider = 'XDG_CONFIG_HOME=/none mqadmin sendMessage -n 10.0.0.11:9876 -t Orders -p no'
  t.not((await workstation.attempt(outsider)).status, 0, 'accounts are enforced')
  const plain = await workstation.attempt('JAVA_OPT_EXT= mqadmin check')
  t.match(plain.output, /TLS/, 'TLS is enforced')
  await run(new Page('monitoring').line('mqadmin check'))
  await run(new Page('upgrades').line('mqadmin raftStatus'))
  const followerReads = scaling.line('-k slaveReadEnable')
  t.match(await run(followerReads), /success/)
  await run(followerReads.replace('-v true', '-v false'))
})

t.test('a deleted topic is recovered from a backup', RECIPE, async t => {
  await run(production.line('mqadmin backup'))
  await cluster.send('second')
  const time = { '2026-12-24T18:30:00Z': new Date().toISOString() }
  await cluster.send('later')
  await run('mqadmin deleteTopic -c DefaultCluster -t Orders')
  await run(backup.line('-d /backups -k 14'))
  t.match(await m0.run(backup.block('old-store', time)), /as of .* UTC\+00:00/)
  await temporaryBroker()
  await m0.run(backup.block('copyMessages'))
  await m0.kill('jobs')
  t.strictSame(await cluster.bodies(), ['first', 'second'])
})

t.test("troubleshooting's remedies", RECIPE, async t => {
  const application = `import { connect, DeadLetter } from '${resolve('build/client/index.js')}'
    ${production.block('await connect', { 'clients-ca.pem': `${directory}/home/mq-certificates/clients-ca.pem` })}
    mq.on('deadLetter', () => process.exit(0))
    await mq.consume('Orders', { group: 'shop-billing' }, () => { throw new DeadLetter('no') })`
  writeFileSync(`${workstation.root}/application.mjs`, application)
  await run('SHOP_PASSWORD=of-shop timeout 100 node application.mjs')
  const values = { '<group>': 'shop-billing', '<topic>': 'Orders', 'yyyy-MM-dd#HH:mm:ss:SSS': '0' }
  const commands = ['check -n', 'skipAccumulated', 'resetOffset', 'resendDead', 'report']
  for (const command of commands)
    await t.resolves(run(troubleshooting.line(`mqadmin ${command}`, values)), command)
})

t.test('a member is added, becomes the leader, and is removed', RECIPE, async t => {
  await cluster.install(spare, 'n3')
  cluster.edit(spare, text => text.replace(/^dLegerPeers=.*/m, '$&;n3-10.0.0.14:40911'))
  await spare.start('broker')
  await run(raft.line('raftAddMember -c RaftCluster -i n3'))
  await run(raft.line('raftTransferLeader -c', { n2: 'n3' }))
  t.match(await run(raft.line('raftStatus -n')), /#Leader +n3/)
  await run(raft.line('raftRemoveMember -c', { n1: 'n3' }))
  await wipe(spare)
  await cluster.healthy()
})

t.test('a second site: a drill, then a loss, the failback and its quarantine', RECIPE, async t => {
  await cluster.install(spare, 's10')
  const group = /^(enableDLegerCommitLog|dLegerPeers|dLegerSelfId)=.*\n/gm
  cluster.edit(spare, text => text.replace(group, '') + site.block('brokerRole'))
  await spare.start('broker')
  await cluster.reports(/4 of 4 members/)
  await run(site.line('mqadmin haStatus'))
  await run(site.block('siteFailback'))

  for (const name of ['m0', 'm1', 'm2']) await links.cut(name, 'm3')
  await cluster.send('unreplicated')
  for (const machine of members) await machine.kill('broker')
  await links.heal()
  await cluster.reports(/no leader.*siteTakeOver -b 10\.0\.0\.14:10911/)
  const failover = site.line('mqadmin siteTakeOver').replace(/#.*/, '')
  t.match((await workstation.attempt(failover)).output, /add -y/)
  await run(`${failover} -y`)
  t.notMatch((await workstation.attempt('mqadmin check')).output, /another brokerName/)
  await cluster.send('third')

  await Promise.all(members.map(machine => machine.start('broker')))
  const report = await run(site.line('mqadmin siteFailback'))
  const found = /n0 .*Orders 1.*?\((\d{13})\).*: (\S+)$/m.exec(report)
  if (found === null) throw new Error(report)
  t.strictSame(await cluster.bodies(), ['first', 'second', 'third'])
  await m0.run(site.block('raftRestore', { '<directory>': found[2]!.replace(m0.root, '') }))
  await temporaryBroker()
  await m0.run(site.block('copyMessages', { 1798261200123: found[1]! }))
  await m0.kill('jobs')
  t.strictSame(await cluster.bodies(), ['first', 'second', 'third', 'unreplicated'])
  await run(raft.line('raftRemoveMember -c', { n1: 's10' }))
  await wipe(spare)
  for (const machine of members) await machine.run(`rm -rf ${STORE}/ahead-*`)
})

t.test('a message that is damaged on all members is written off', RECIPE, async t => {
  // A shutdown writes a checkpoint, so that the state has the entry's effects.
  await Promise.all(members.map(machine => machine.stop('broker')))
  for (const machine of members)
    await machine.run(`LC_ALL=C sed -i 's/"third"/"thirt"/' ${STORE}/raft/data/0*`)
  await Promise.all(members.map(machine => machine.start('broker')))
  await cluster.send('fourth')
  // The read finds the damage.
  await workstation.attempt('timeout 20 mqadmin printMsg -t Orders')
  await cluster.reports(/no member has repaired them/)
  const writeOff = raft.block('raftWriteOff -b', { '192.0.2.1:30911': `${m0.address}:10911` })
  t.match(await run(writeOff), /wrote off entries.*Orders: 1 message/s)
  t.strictSame(await cluster.bodies(), ['first', 'fourth', 'second', 'unreplicated'])
})

/** Starts n0, which is a group of one, and adds the others with empty stores. */
async function regrow(): Promise<void> {
  await m0.start('broker')
  await Promise.all([m1, m2].map(machine => machine.start('broker')))
  await until('a leader', () => run(raft.line('mqadmin raftStatus -c <clusterName>')))
  await run(raft.block('raftAddMember -c <clusterName>'))
  await cluster.reports(/3 of 3 members|backup/)
}

t.test('disaster: two disks are lost', RECIPE, async t => {
  await run(raft.line('raftTransferLeader -c', { n2: 'n0' }))
  const before = await cluster.bodies()
  await m0.kill('broker')
  for (const machine of [m1, m2]) await wipe(machine)
  const values = { '<storePathRootDir>': STORE, '10.0.0.10': m0.address }
  await m0.attempt(raft.line('checkStore -p', values))
  const restore = raft.line('raftRestore -p', values)
  t.match((await m0.attempt(restore)).output, /-y/)
  await m0.run(`${restore} -y`)
  await regrow()
  t.strictSame(await cluster.bodies(), before)
})

t.test('the whole group is restored from a backup', RECIPE, async t => {
  await run('rm -r /backups')
  await run(production.line('mqadmin backup'))
  const before = await cluster.bodies()
  for (const machine of members) await wipe(machine)
  const file = { 'conf/dledger/broker-n0.conf': '/etc/ledgermq/broker.conf' }
  const [dryRun, restore] = backup.block('broker-n0.conf -y', file).split('\n')
  t.match((await m0.attempt(dryRun!)).output, /add -y/)
  await m0.run(restore!)
  await regrow()
  t.strictSame(await cluster.bodies(), before)
})

t.test('a group is added, and gets queues of a static topic', RECIPE, async t => {
  await cluster.install(spare, 'n3')
  const own = (text: string) =>
    text
      .replaceAll('broker-a', 'broker-b')
      .replace(/^dLegerPeers=.*/m, 'dLegerPeers=n3-10.0.0.14:40911')
  cluster.edit(spare, own)
  await spare.start('broker')
  const values = { '<its brokerName>': 'broker-b', '<brokerName>': 'broker-b', Orders: 'Static' }
  await until('its registration', () => run(scaling.line('spreadTopics -b', values)))
  const groups = { ...values, 'RaftNode00,RaftNode01': 'broker-a' }
  await run(scaling.block('updateStaticTopic -c', groups))
  await t.resolves(run(`${scaling.line('drainBrokerGroup -b', values)} --routeWait 0`))
  await wipe(spare)
  await until('its removal', () => run(scaling.line('removeBrokerGroup -b', values)))
})

t.test('a machine is replaced by one with another address', RECIPE, async t => {
  const before = await cluster.bodies()
  await m0.kill()
  await cluster.install(spare, 'n0')
  cluster.edit(spare, text => text.replace(m0.address, spare.address))
  const environment = spare.read('/etc/ledgermq/environment')
  spare.write('/etc/ledgermq/environment', environment.replace(m0.address, spare.address))
  await spare.start('namesrv')
  await spare.start('broker')
  await until('a leader', () => run('mqadmin topicStatus -t Orders'))
  await run(production.block('raftUpdateMember'))
  await cluster.reports(/3 of 3 members/)
  t.strictSame(await cluster.bodies(), before)
})

const hasStore = findProgram('weed') !== undefined
t.test(
  'S3: a backup, tiered storage, and a restore from it',
  { ...RECIPE, skip: !hasStore && 'no weed' },
  async t => {
    const store = new ObjectStore('seaweedfs', `${directory}/s3`, 8333)
    await store.start()
    t.teardown(() => store.kill())
    // The store listens on the workstation's loopback address.
    const endpoint = await relayTo(store.port)
    const keys = `AWS_ACCESS_KEY_ID=${KEYS.accessKeyId} AWS_SECRET_ACCESS_KEY=${KEYS.secretAccessKey}`
    const values = {
      'AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=…': keys,
      'https://minio.example.com:9000': endpoint,
      's3://backups/mq': 's3://history/backups',
      's3://my-bucket': 's3://history',
      'AccessKey=…': `AccessKey=${KEYS.accessKeyId}`,
      'SecretKey=…': `SecretKey=${KEYS.secretAccessKey}`,
      'https://s3.example.com': endpoint,
      'new-broker.conf': '/etc/ledgermq/broker.conf',
      '-c broker.conf': '-c /etc/ledgermq/broker.conf'
    }
    await run(
      `${backup.block('AWS_ACCESS_KEY_ID', values)}${backup.line('checkBucket -d', values)}`
    )
    const settings = `${tiered.block('SecretKey=', values)}${tiered.line('Endpoint=https', values)}\n`
    const group = [spare, m1, m2]
    for (const machine of group) {
      cluster.edit(machine, text => `${text}${settings}tieredStoreRestorePointMinutes=1\n`)
      await machine.kill('broker')
    }
    await spare.run(tiered.line('checkBucket -c', values))
    await Promise.all(group.map(machine => machine.start('broker')))
    await cluster.send('tiered')
    await run(tiered.line('updateBrokerConfig'))
    const before = await cluster.bodies()
    const time = { ...values, '2026-12-24T18:30:00Z': new Date().toISOString() }
    await cluster.send('too-late')
    // A dry run shows whether there is a restore point after that time.
    const dryRun = `${tiered.line('mqadmin restore', time).replace(' -y', ' -f')} 2>&1 || true`
    await spare.run(`sed 's|^storePathRootDir=.*|&-new|' /etc/ledgermq/broker.conf >new.conf`)
    await until('the upload', async () => {
      const output = await spare.run(dryRun.replace('/etc/ledgermq/broker.conf', 'new.conf'))
      if (!output.includes('add -y') || output.includes('nothing closer')) throw new Error(output)
      return true
    })
    for (const machine of group) await wipe(machine)
    await spare.run(tiered.line('mqadmin restore', time))
    await spare.start('broker')
    t.strictSame(await until('the route', () => cluster.bodies()), before)
  }
)

/** Makes a port of the workstation's loopback address reachable. Resolves to its URL. */
async function relayTo(port: number): Promise<string> {
  const { connect, createServer } = await import('node:net')
  const { pipeline } = await import('node:stream')
  createServer(client => pipeline(client, connect(port, '127.0.0.1'), client, () => {}))
    .listen(9000, workstation.address)
    .unref()
  return `http://${workstation.address}:9000`
}

t.test('no command of these pages was left out', async t => {
  // test/launch/container.test.ts runs the commands of broker containers.
  const isElsewhere = (line: string): boolean => /(add|remove)Broker/.test(line)
  for (const page of hasStore ? pages : [production, raft, site, scaling])
    t.strictSame(
      page.untaken().filter(line => !isElsewhere(line)),
      [],
      page.name
    )
})

t.teardown(async () => {
  for (const machine of machines) await machine.kill()
  if (t.passing()) rmSync(directory, { recursive: true })
})
