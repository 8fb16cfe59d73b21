/**
 * Runs the recipes of docs/operating, line by line, from the release archive: `scripts/suite.sh
 * operating`. Only placeholders and example values are replaced. Needs root, iproute2, procps, curl,
 * a JDK 17 and Maven.
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { findProgram } from '../../helpers/needs.ts'
import { KEYS, ObjectStore } from '../../helpers/objectStores.ts'
import { isInside } from '../chaos/isolation.ts'
import { buildDefaultClients, classPathOf, interopFolder } from '../interop/defaultClients.ts'
import { Cluster, production, runWithArchive } from './cluster.ts'
import type { Host } from './hosts.ts'
import { until } from './machines.ts'
import { Page } from './pages.ts'

const JAVA_CLIENT = '5.5.1'
if (!isInside()) {
  await buildDefaultClients(JAVA_CLIENT)
  process.exit(await runWithArchive())
}
const { default: t } = await import('tap')
t.setTimeout(3_600_000)
t.bail = true

const NAMES = ['backup', 'raft', 'second-site', 'scaling', 'tiered-storage'] as const
const others = NAMES.map(name => new Page(name))
const [backup, raft, site, scaling, tiered] = others as [Page, Page, Page, Page, Page]
const pages = [production, ...others]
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

async function wipe(machine: Host): Promise<void> {
  await machine.kill('broker')
  await machine.run(`rm -rf ${STORE}`)
}

/** Runs lines in the shell in which a recipe has started its temporary servers. */
function besideTemporary(script: string): Promise<string> {
  return m0.run(`${backup.line('export ROCKETMQ_HOME')}\n${script}`)
}

/** Waits until the temporary broker of a recipe is in its name server's routes. */
async function temporaryBroker(): Promise<void> {
  await until('its route', () => besideTemporary('mqadmin topicRoute -n 10.0.0.11:19876 -t Orders'))
}

/** Returns a program that sends one message with the `producer` that these lines create. */
function javaProgram(lines: string): string {
  return `import org.apache.rocketmq.acl.common.*;
    import org.apache.rocketmq.client.producer.*;
    import org.apache.rocketmq.common.message.Message;
    class Send {
      public static void main(String[] args) throws Exception {
        var password = "of-shop";
        ${lines}
        producer.setSendMsgTimeout(60_000);
        producer.setMqClientApiTimeout(60_000);
        try {
          producer.start();
          System.out.println(producer.send(new Message("Orders", "\\"first\\"".getBytes())));
        } finally {
          producer.shutdown();
        }
      }
    }`
}

t.test('a tried single broker becomes the first of three, with its messages', RECIPE, async t => {
  await run(`cp ledgermq-*.tar.gz ${m0.root}/home`)
  await m0.run(production.block('systemctl enable --now').replace(/^journalctl.*/m, ''))
  const send = `export NAMESRV_ADDR=localhost:9876; mqadmin updateTopic -c DefaultCluster -t Orders
    mqadmin sendMessage -t Orders -p '"tried"'`
  await until('a send', () => m0.run(send))
  await cluster.setUp()
  await cluster.reports(/^OK.* 3 of 3 members/)
  t.strictSame(await cluster.bodies(), ['tried'])
  for (const machine of members) await cluster.discard(machine)
  await run('rm -r prod; mqadmin context prod -d')
})

t.test('three machines: one init, a copy and an install for each, and a check', RECIPE, async t => {
  const printed = await cluster.setUp()
  t.match(await run('mqadmin check'), /^OK: broker-a is led by n., 3 of 3 members are up\n$/)
  t.strictSame(
    members.map(machine => machine.services()),
    [['broker', 'console', 'namesrv'], ['broker', 'namesrv'], ['broker']]
  )
  t.match(await m2.run('ls /etc/systemd/system/multi-user.target.wants'), 'ledgermq-broker')
  t.equal(await m0.run('find /etc/ledgermq -type f -perm /077 ! -name "*.pem"'), '')
  const application = production.block('createUser')
  for (const line of application.trim().split('\n').slice(1)) t.match(printed, line)
  await run(`echo of-shop >shop-password.txt\n${application}`)
  const chinese = readFileSync('docs/zh-CN/production.md', 'utf8').replace(/^ +/gm, '')
  for (const block of [production.block('mqadmin init'), application]) t.match(chinese, block)

  const example = /^\/\/ (java .*)\n([^`]*)/m.exec(readFileSync('docs/start/clients.md', 'utf8'))!
  workstation.write('/home/Send.java', javaProgram(example[2]!))
  const classPath = classPathOf(interopFolder(`failover-${JAVA_CLIENT}`))
  const java = `cd prod; ${example[1]} -XX:TieredStopAtLevel=1 -cp ${classPath} ../Send.java`
  t.match(await until('a send from Java', () => run(java)), 'SEND_OK')
  t.strictSame(await cluster.bodies(), ['first'])

  await m0.hasStarted('console')
  const { passwords } = JSON.parse(workstation.read('/home/prod/cluster.json'))
  const topics = 'curl -sf http://127.0.0.1:8082/api/topics'
  t.match(await m0.run(`${topics} -u admin:${passwords.console}`), '"Orders"')
  t.not((await m0.attempt(topics)).status, 0, 'the console needs a login')
  const targets = workstation.read('/home/prod/prometheus.yml').match(/[\d.]+:5557/g)!
  for (const target of targets) t.match(await run(`curl -sf ${target}/metrics`), 'ledgermq_')

  const outsider = 'export XDG_CONFIG_HOME=$PWD/outsider; mqadmin'
  const plain = await workstation.attempt(`${outsider} check -n 10.0.0.11:9876`)
  t.match(plain.output, /TLS/, 'TLS is enforced')
  await run(`${outsider} context no -n 10.0.0.11:9876 --caFile prod/clients-ca.pem`)
  const anonymous = await workstation.attempt(`${outsider} sendMessage -t Orders -p no`)
  t.match(anonymous, { status: 1, output: /code 16|account/ }, 'accounts are enforced')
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
  await besideTemporary(backup.block('copyMessages'))
  await m0.kill('jobs')
  t.strictSame(await cluster.bodies(), ['first', 'second'])
})

t.test("troubleshooting's remedies", RECIPE, async t => {
  const application = `import { connect, DeadLetter } from '${resolve('build/client/index.js')}'
    ${production.block('await connect', { 'clients-ca.pem': 'prod/clients-ca.pem' })}
    mq.on('deadLetter', () => process.exit(0))
    await mq.consume('Orders', { group: 'shop-billing' }, () => { throw new DeadLetter('no') })`
  workstation.write('/home/application.mjs', application)
  await run('SHOP_PASSWORD=of-shop timeout 100 node application.mjs')
  const values = { '<group>': 'shop-billing', '<topic>': 'Orders', 'yyyy-MM-dd#HH:mm:ss:SSS': '0' }
  const commands = ['check -n', 'skipAccumulated', 'resetOffset', 'resendDead', 'report']
  for (const command of commands)
    await t.resolves(run(troubleshooting.line(`mqadmin ${command}`, values)), command)
})

t.test('a member is added, becomes the leader, and is removed', RECIPE, async t => {
  const three = 'mqadmin init -d prod -m 10.0.0.11,10.0.0.12,10.0.0.13'
  await run(`${three},10.0.0.14`)
  await cluster.install(spare)
  await run(raft.line('raftAddMember -c RaftCluster -i n3'))
  await run(raft.line('raftTransferLeader -c', { n2: 'n3' }))
  t.match(await run(raft.line('raftStatus -n')), /#Leader +n3/)
  await run(raft.line('raftRemoveMember -c', { n1: 'n3' }))
  await run(three)
  await cluster.discard(spare)
  await cluster.healthy()
})

t.test('a second site: a drill, then a loss, the failback and its quarantine', RECIPE, async t => {
  const authority = 'prod/authorities/members/broker-a'
  const conf = `prod/${spare.address}/conf`
  await run(`cp -r prod/${m2.address} prod/${spare.address}
    mqadmin raftCertificates -d ${authority} -i s10
    for part in key pem; do mv ${authority}/s10.$part ${conf}/member.$part; done`)
  const group = /^(enableDLegerCommitLog|dLegerPeers|dLegerSelfId)=.*\n/gm
  const file = `/home/${conf}/broker.conf`
  workstation.write(file, workstation.read(file).replace(group, '') + site.block('brokerRole'))
  await cluster.install(spare)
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
  await m0.run(site.block('raftRestore', { '<directory>': found[2]! }))
  await temporaryBroker()
  await besideTemporary(site.block('copyMessages', { 1798261200123: found[1]! }))
  await m0.kill('jobs')
  t.strictSame(await cluster.bodies(), ['first', 'second', 'third', 'unreplicated'])
  await run(raft.line('raftRemoveMember -c', { n1: 's10' }))
  await cluster.discard(spare)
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
  await run(production.line('-g broker-b -m', { '10.0.0.21,10.0.0.22,10.0.0.23': spare.address }))
  await cluster.install(spare)
  const values = { '<its brokerName>': 'broker-b', '<brokerName>': 'broker-b', Orders: 'Static' }
  await until('its registration', () => run(scaling.line('spreadTopics -b', values)))
  const groups = { ...values, 'RaftNode00,RaftNode01': 'broker-a' }
  await run(scaling.block('updateStaticTopic -c', groups))
  await t.resolves(run(`${scaling.line('drainBrokerGroup -b', values)} --routeWait 0`))
  await spare.kill()
  await until('its removal', () => run(scaling.line('removeBrokerGroup -b', values)))
  await run(production.line('-g broker-b --remove'))
  await cluster.discard(spare)
})

t.test('a machine is replaced by one with another address', RECIPE, async t => {
  const before = await cluster.bodies()
  await m0.kill()
  const [init, , update] = production.block('raftUpdateMember').split('\n')
  t.match(await run(init!), update!)
  await cluster.install(spare)
  await until('a leader', () => run('mqadmin topicStatus -t Orders'))
  await run(update!)
  cluster.edit(m1, text => `${text}shutdownGraceSeconds=30\n`)
  await cluster.install([m1, m2])
  t.match(m1.read('/etc/ledgermq/broker.conf'), /n0-10.0.0.14:.*shutdownGraceSeconds=30/s)
  t.notMatch(await cluster.reports(/3 of 3 members/), m0.address)
  t.strictSame(spare.services(), ['broker', 'console', 'namesrv'])
  t.strictSame(await cluster.bodies(), before)
})

t.test('certificates are renewed without a restart, and a proxy is added', RECIPE, async t => {
  const presented = (): Promise<string> =>
    run(`node -e "const socket = tls.connect(10911, '${m1.address}', { rejectUnauthorized: false },
      () => { console.log(socket.getPeerCertificate().serialNumber); process.exit() })"`)
  const [serial, pid] = [await presented(), m1.read('/var/lib/units/ledgermq-broker.pid')]
  await run(production.line('prod --renew'))
  await cluster.install(m1)
  await until('the new certificate', async () => (await presented()) !== serial)
  t.equal(m1.read('/var/lib/units/ledgermq-broker.pid'), pid)
  await run(production.line('-d prod --with proxy'))
  await cluster.install(m1)
  t.ok(await m1.hasStarted('proxy'))
  await cluster.reports(/3 of 3 members/)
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
  // The suite `life` runs those that change and recover a cluster.
  const isElsewhere = (line: string): boolean =>
    /(add|remove)Broker|raftMayStop|raftCaughtUp|--recover|--adopt/.test(line)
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
