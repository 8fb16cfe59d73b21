// tier: thorough (waits for timeouts in real time)
/**
 * Conditions that operators must know of reach the log, `mqadmin check`, metrics, alerts and
 * documentation.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import t from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { conditions, findings } from '../../../src/broker/admin/conditions/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { STORE_COMMANDS } from '../../../src/launch/commands/storeCommands.ts'
import { type Platform, pause, silentLogger, TLS_DEFAULTS } from '../../../src/platform/index.ts'
import { makeCertificate } from '../../../src/platform/tls/certificate.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { RecordingLogger } from '../../helpers/recordingLogger.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  newDirectory,
  platform,
  type Settings,
  serving,
  startBroker,
  TestClient,
  until
} from '../helpers.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** A machine whose wall clock the test moves. */
function machine(more: Partial<Platform> = {}): Platform & { aheadMs: number } {
  const clock = { ...platform.clock, wallMs: () => platform.clock.wallMs() + made.aheadMs }
  const made: Platform & { aheadMs: number } = { ...platform, clock, aheadMs: 0, ...more }
  return made
}

/** Returns the details of a condition; undefined if it does not hold. */
async function details(broker: Broker, name: string): Promise<string | undefined> {
  return (await findings(broker)).find(({ condition }) => condition.name === name)?.details
}

async function mqadmin(...argv: string[]): Promise<string> {
  let text = ''
  const write = (more: string): void => {
    text += more
  }
  await runMqadmin(argv, { stdout: write, stderr: write, env: {}, platform }, STORE_COMMANDS)
  return text
}

/** Returns the settings of three members. */
async function threeMembers(): Promise<Settings[]> {
  const ports = await freePorts(3)
  const dLegerPeers = ports.map((port, i) => `n${i}-127.0.0.1:${port}`).join(';')
  const group = { enableDLegerCommitLog: 'true', dLegerGroup: 'g', dLegerPeers }
  return ports.map((_, i) => ({ ...group, dLegerSelfId: `n${i}` }))
}

t.test('each condition has a row with its remedy in docs/operating/monitoring.md', async t => {
  const rows = readFileSync('docs/operating/monitoring.md', 'utf8')
    .split('\n')
    .map(line => line.split(' | '))
  for (const { name, says } of conditions) {
    const row = rows.find(cells => cells[0] === `| \`${says}\`` && cells[1] === `\`${name}\``)
    t.ok(row !== undefined && (row[2]?.length ?? 0) > 10, `${name}: ${says}`)
  }
})

t.test('codes, names and texts of conditions are unique', async t => {
  t.equal(new Set(conditions.map(({ code }) => code)).size, conditions.length)
  t.equal(new Set(conditions.map(({ name }) => name)).size, conditions.length)
  t.equal(new Set(conditions.map(({ says }) => says)).size, conditions.length)
})

t.test('a certificate for clients is watched until it has expired, or is gone', async t => {
  const directory = newDirectory()
  const certPath = `${directory}/server.pem`
  mkdirSync(directory)
  writeFileSync(certPath, (await makeCertificate({ days: 40 })).cert)
  const server = { ...TLS_DEFAULTS.server, certPath }
  const host = machine({ tls: { ...TLS_DEFAULTS, testMode: false, server } })
  const broker = await startBroker(t, {}, silentLogger, host)
  await serving(broker)
  const held = async (): Promise<string> =>
    (await findings(broker))
      .map(({ condition }) => condition.name)
      .filter(name => /certificate/i.test(name))
      .join()
  t.equal(await held(), '')
  host.aheadMs = 11 * DAY_MS
  t.equal(await held(), 'clientCertificateExpires')
  t.match(await details(broker, 'clientCertificateExpires'), `${certPath} is valid until`)
  broker.config.update([['certificateWarningDays', '14']])
  t.equal(await held(), '', 'a certificate that is renewed 30 days ahead is not due yet')
  host.aheadMs = 41 * DAY_MS
  t.equal(await held(), 'clientCertificateExpired')
  rmSync(certPath)
  t.equal(await held(), 'certificateUnreadable')
})

t.test('backups are watched from the first one on', async t => {
  const host = machine()
  const broker = await startBroker(t, {}, silentLogger, host)
  await serving(broker)
  const backUp = () =>
    mqadmin('backup', '-n', '127.0.0.1:1', '-b', broker.address, '-d', newDirectory())
  host.aheadMs = 30 * HOUR_MS
  t.equal(await details(broker, 'backupStale'), undefined)
  t.match(await backUp(), /^b: everything up to/m)
  host.aheadMs += 27 * HOUR_MS
  t.match(await details(broker, 'backupStale'), /^27 hours/)
  await backUp()
  t.equal(await details(broker, 'backupStale'), undefined)
  host.aheadMs += 27 * HOUR_MS
  broker.config.update([['backupMaxAgeHours', '0']])
  t.equal(await details(broker, 'backupStale'), undefined)
})

t.test('one of two name servers is missed', async t => {
  const [one, other] = [await startNameServer(t), await startNameServer(t)]
  const [stays, goes] = [one, other].map(({ server }) => `127.0.0.1:${server.port}`)
  const broker = await startBroker(t, { namesrvAddr: `${stays};${goes}` })
  await serving(broker)
  await other.stop()
  await until(() => broker.registration.failures.length > 0)
  t.match(await details(broker, 'nameServerFails'), goes)
  t.equal(await details(broker, 'leaderUnlisted'), undefined)
})

t.test('a wrong clock is named, and changes no lag in time', async t => {
  const { server } = await startNameServer(t)
  const namesrvAddr = `127.0.0.1:${server.port}`
  const hosts = [machine(), machine(), machine()]
  const brokers = await Promise.all(
    (await threeMembers()).map((own, i) =>
      startBroker(t, { ...own, namesrvAddr }, silentLogger, hosts[i])
    )
  )
  await until(() =>
    brokers.some(broker => broker.term.isActive && broker.topics.find('TBW102') !== undefined)
  )
  const at = brokers.findIndex(broker => broker.term.isActive)
  const leader = brokers[at]!
  const client = new TestClient(t, leader.address)
  await client.heartbeat('G', { T: {} })
  await client.send('T', 'x')
  const ahead = (): (number | null)[] =>
    leader.store.raft.status().members.map(member => member.clockAheadMs)
  await until(() => !ahead().includes(null))
  hosts[at]!.aheadMs = HOUR_MS
  await until(() => ahead()[at]! > 0)
  const lag = (await leader.metrics()).find(({ name }) => name.endsWith('lag_latency_milliseconds'))
  t.ok(lag!.values[0]!.value < HOUR_MS / 2)
  t.match(
    await mqadmin('check', '-n', namesrvAddr),
    `${leader.address}: LMQ4028: The clock differs`
  )
  t.match(
    await mqadmin('raftStatus', '-n', namesrvAddr, '-b', leader.address),
    new RegExp(`n${at}.*ahead`)
  )
})

t.test('both sides warn of a wrong member certificate, also before the first start', async t => {
  const directory = newDirectory()
  mkdirSync(directory)
  // Each of the two trusts only itself.
  const members = (await threeMembers()).slice(0, 2).map(async (own, i) => {
    const { key, cert } = await makeCertificate({ name: `n${i}`, isAuthority: true })
    const [raftTlsKeyPath, pem] = [`${directory}/${i}.key`, `${directory}/${i}.pem`]
    writeFileSync(raftTlsKeyPath, key)
    writeFileSync(pem, cert)
    const logger = new RecordingLogger()
    const files = { raftTlsKeyPath, raftTlsCertPath: pem, raftTlsCaPath: pem }
    return { logger, broker: await startBroker(t, { ...own, ...files }, logger) }
  })
  for (const { broker, logger } of await Promise.all(members)) {
    await until(() =>
      logger.lines.some(line => line.level === 'warn' && /TLS|certificate/.test(line.message))
    )
    const asks = [
      () => details(broker, 'memberRejected'),
      () => mqadmin('raftStatus', '-n', '127.0.0.1:1', '-b', broker.address)
    ]
    for (const invoke of asks) {
      // Both name the last attempt's problem, which is a timeout after a stall.
      let text = await invoke()
      for (let left = 600; left > 0 && !text?.includes('certificate'); left--)
        text = await pause(platform.clock, 50).then(invoke)
      t.match(text, /certificate/)
    }
  }
})
