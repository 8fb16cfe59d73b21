/**
 * Takes clusters of `mqadmin init` through their life with the lines of docs/operating/production.md,
 * while applications send: `scripts/suite.sh life [PATTERN]`. Needs root, iproute2, procps, a
 * JDK 17 and Maven.
 */
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import type { Test } from 'tap'
import { resolveClassPath } from '../../../bench/peers/rocketmq.ts'
import { isInside } from '../chaos/isolation.ts'
import { ADMIN, NAME_SERVER, Source } from '../migration/source.ts'
import { Cluster, production, runWithArchive } from './cluster.ts'
import { grpcSender, javaSender, Load, nodeSender } from './load.ts'
import { until } from './machines.ts'

const ROCKETMQ = '5.5.1'
const only = new RegExp(process.argv[2] ?? '')
const MIGRATION = 'a DLedger group is adopted'
const LIFE = 'a new cluster is changed, upgraded and recovered'
const classPath = await resolveClassPath(ROCKETMQ)
if ('reason' in classPath) throw new Error(classPath.reason)
if (!isInside()) process.exit(await runWithArchive())
const { default: t } = await import('tap')
const LONG = { timeout: 3_600_000 }
t.setTimeout(LONG.timeout)
t.bail = true

const directory = mkdtempSync(join(tmpdir(), 'ledgermq-life-'))
t.comment(`Logs: ${directory}`)
const cluster = await Cluster.open(directory, 6)
const { workstation, machines } = cluster
const [first, second] = machines
const [members, spares] = [machines.slice(0, 3), machines.slice(3)]
const run = (script: string): Promise<string> => workstation.run(script)
const layout = () => JSON.parse(workstation.read('/home/prod/cluster.json'))

/** Adds a line to broker.conf in the folders that match. */
async function addSetting(line: string, folders = '*'): Promise<void> {
  await run(`for file in prod/${folders}/conf/broker.conf; do echo ${line} >>$file; done`)
}

async function assertNoneLost(t: Test, { acknowledged }: Load): Promise<void> {
  const stored = new Set(await until('the messages', () => cluster.bodies()))
  t.ok(acknowledged.length > 0)
  t.strictSame(
    acknowledged.filter(body => !stored.has(body)),
    [],
    'no acknowledged message is lost'
  )
}

/** Adds a test during which no send may fail. */
function step(t: Test, title: string, load: Load, act: (t: Test) => Promise<void>): void {
  t.test(title, LONG, async t => {
    await act(t)
    await load.flows()
    t.strictSame(load.failures, [], 'no send has failed')
  })
}

if (only.test(MIGRATION))
  t.test(MIGRATION, LONG, async t => {
    const source = new Source(ROCKETMQ, 'dledger', workstation, members)
    await source.start()
    for (const [n, { root }] of members.entries())
      copyFileSync(`${root}/conf/broker.conf`, `${workstation.root}/home/n${n}.conf`)
    const printed = await run(production.block('--adopt'))
    const commands = printed.match(/mqadmin migrate .*/g)!
    await until('RocketMQ', () => run('mqadmin updateTopic -c DefaultCluster -t Orders'))
    const access = { nameServers: NAME_SERVER, ...ADMIN }
    const load = await Load.start([
      await nodeSender(access),
      javaSender(access, classPath.text, directory)
    ])
    await load.flows()
    t.match(await run(commands.shift()!), 'broker-a')
    await cluster.install(members)
    for (const command of commands) await run(command)
    await load.flows()
    await source.stopBrokers()
    await run(production.line('--migrated'))
    await addSetting('shutdownGraceSeconds=5')
    await cluster.install(members)
    t.notMatch(first.read('/etc/ledgermq/broker.conf'), /^rocketmqMaster/m)
    await load.flows()
    await load.stop()
    await assertNoneLost(t, load)
    await source.stop()
    for (const machine of members) await cluster.discard(machine)
    await run('rm -r prod; mqadmin context prod -d')
  })

if (only.test(LIFE))
  t.test(LIFE, LONG, async t => {
    await cluster.setUp({ '-d prod': '-d prod --with proxy' })
    await run(`echo of-shop >shop-password.txt\n${production.block('createUser')}`)
    const access = {
      nameServers: '10.0.0.11:9876;10.0.0.12:9876',
      trustCertPath: `${workstation.root}/home/prod/clients-ca.pem`,
      accessKey: 'shop',
      secretKey: 'of-shop'
    }
    const load = await Load.start([
      await nodeSender(access),
      javaSender(access, classPath.text, directory),
      grpcSender(access, ['10.0.0.11:8081', '10.0.0.12:8081'])
    ])

    step(t, 'a wrong value stops the loop before anything changes', load, async t => {
      await addSetting('flushDiskType=SYNC')
      t.match(
        await cluster.loop(members),
        /^broker.conf: .*flushDiskType.*Nothing was installed.\n$/s
      )
      await run("sed -i '/^flushDiskType/d' prod/*/conf/broker.conf")
    })

    step(t, 'after a broker has failed to start, no other one stops', load, async t => {
      await addSetting('shutdownGraceSeconds=5')
      // This address passes the validation, but the machine does not have it.
      await addSetting('bindAddress=10.0.0.99', first.address)
      t.match(await cluster.loop([first], '--wait 5'), 'This machine is not ready')
      t.match(
        await cluster.loop([second], '--wait 1'),
        /lose its majority without n1.*Nothing was/s
      )
      const [mayStop, caughtUp] = production.block('raftMayStop', { '-w 120': '' }).split('\n')
      t.match(await workstation.attempt(mayStop!), { status: 1, output: /n0 is not connected/ })
      t.match(await workstation.attempt(caughtUp!), { status: 0 })
      await run("sed -i '/^bindAddress/d' prod/*/conf/broker.conf")
    })

    step(t, 'a setting changes, and only the brokers restart', load, async t => {
      const output = await cluster.install(members)
      t.strictSame(output.match(/^Starting.*/gm), Array(3).fill('Starting: ledgermq-broker'))
      t.match(await run('mqadmin getBrokerConfig -b 10.0.0.13:10911'), /shutdownGraceSeconds *= *5/)
    })

    step(
      t,
      'one pass rotates the secrets and upgrades, with both archives there',
      load,
      async t => {
        const old = layout().passwords.inner
        const asOld = `LEDGERMQ_ACCESS_KEY=inner LEDGERMQ_SECRET_KEY=${old} mqadmin raftStatus -n 10.0.0.11:9876 -c DefaultCluster`
        await run(`cp -R ${directory}/archive ledgermq-99.0.0
        sed -i 's/^  "version": .*/  "version": "99.0.0",/' ledgermq-99.0.0/package.json
        tar -cf - ledgermq-99.0.0 | gzip -1 >ledgermq-99.0.0.tar.gz`)
        await run(production.line('--rotate'))
        const revoke = 'mqadmin init -d prod --revokeOld'
        t.match(await workstation.attempt(revoke), { status: 1, output: /install them first/ })
        await cluster.install([first])
        // The second name server knows only the old password, and this leader signs with the new one.
        await run('mqadmin raftTransferLeader -c DefaultCluster -i n0')
        await until('the route', async () =>
          /"?0"?: ?"10.0.0.11:10911/.test(
            await run('mqadmin topicRoute -n 10.0.0.12:9876 -t Orders')
          )
        )
        await cluster.install(members.slice(1))
        t.equal(await second.run('readlink /opt/ledgermq'), 'ledgermq-99.0.0\n')
        await t.resolves(run(asOld))
        await run(revoke)
        t.not((await workstation.attempt(asOld)).status, 0, 'the old password is revoked')
        await cluster.healthy()
      }
    )

    step(t, 'a second group runs on the same machines, with another leader', load, async t => {
      const printed = await run(production.line('--groups 2'))
      await cluster.install(members)
      await run(/mqadmin spreadTopics.*/.exec(printed)![0])
      await cluster.reports(
        /^OK(?=.*broker-a is led by n0, 3 of 3)(?=.*broker-b is led by n1, 3 of 3)/
      )
      t.match(second.services(), ['broker', 'broker@broker-b'])
    })

    t.test('the backup serves at new addresses', LONG, async t => {
      await load.stop()
      await run(production.line('mqadmin backup'))
      for (const machine of members) await machine.kill()
      await run(production.block('--recover'))
      const key = 'prod/10.0.0.14/conf/secrets.key'
      await run(`cp ${key} right.key; head -c 32 /dev/urandom | base64 >${key}`)
      const restore = `--restore ${directory}/backups`
      t.match(await cluster.loop(spares, restore), /encrypted with the key.*was not restored/s)
      await run(`mv right.key ${key}`)
      await cluster.install(spares, restore)
      await cluster.reports(
        /^OK(?=.*broker-a is led by n0, 3 of 3)(?=.*broker-b is led by n1, 3 of 3)/
      )
      await assertNoneLost(t, load)
    })
  })

t.teardown(async () => {
  for (const machine of machines) await machine.kill()
  if (t.passing()) rmSync(directory, { recursive: true })
})
