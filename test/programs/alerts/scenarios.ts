/** Accidents, each with the alerts that it must fire, and the repair that must end them. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { cpSync, readFileSync, renameSync, rmSync, statfsSync, statSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, DeadLetter } from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { makeCertificate } from '../../../src/platform/tls/certificate.ts'
import { type Cluster, DISK_MIB, IDS, type Labels, NAME_SERVERS, until } from './cluster.ts'

const HOUR_MS = 3_600_000

/** An alert without `LedgerMQ`, and labels that it must have. */
export type Alert = readonly [name: string, labels?: Labels]

export interface Fixture {
  readonly cluster: Cluster
  /** Members at the start of the fixture. */
  readonly leader: string
  readonly follower: string
  /**
   * Runs `inject` when none of the alerts fires, and resolves when all do. `repeated` runs meanwhile.
   * They must end after the fixture.
   */
  fire(alerts: Alert[], inject: () => unknown, repeated?: () => Promise<unknown>): Promise<void>
  /** Returns the alert of a member's condition, which must also be in its log and in the check. */
  condition(name: string, id?: string): Alert
}

const client = () => connect(NAME_SERVERS, { logger: silentLogger, retryWithinMs: 60_000 })

async function write({ producer }: Cluster, megabytes: number): Promise<void> {
  const body = Buffer.alloc(4_000_000)
  for (let sent = 0; sent < megabytes; sent += 4) await producer.send({ topic: 'T', body })
}

function resize(cluster: Cluster, ids: readonly string[], mib: number): void {
  for (const id of ids) execFileSync('mount', ['-o', `remount,size=${mib}m`, cluster.path(id)])
}

/** Returns the size at which a member's disk is 88 % full. */
function tightMib(cluster: Cluster, id: string): number {
  const { blocks, bfree, bsize } = statfsSync(cluster.path(id))
  return Math.ceil(((blocks - bfree) * bsize) / 2 ** 20 / 0.88)
}

/** Installs a certificate that expires soon on a member, then an expired one, then the original. */
async function certificateEnds(
  { cluster, fire, condition }: Fixture,
  id: string,
  [file, soon, ended]: readonly [string, string, string]
): Promise<void> {
  const read = (name: string): string => readFileSync(cluster.path(name), 'utf8')
  const own = { key: read(`${file}.key`), cert: read(`${file}.pem`) }
  const name = /^CN=(.*)/.exec(new X509Certificate(read('ca.pem')).subject)![1]!
  const write = async (days: number): Promise<void> => {
    const made = await makeCertificate({ name: id, days, issuer: { name, key: read('ca.key') } })
    cluster.writeCertificate(file, made)
  }
  await fire([condition(soon, id)], () => write(5))
  await fire([condition(ended, id)], () => write(-0.5))
  cluster.writeCertificate(file, own)
}

export const scenes: Record<string, (fixture: Fixture) => Promise<void>> = {
  async 'a member dies'({ cluster, follower, fire }) {
    const alerts: Alert[] = [
      ['MemberDown', { member: follower }],
      ['BrokerDown', { instance: cluster.instance(follower) }],
      ['OneFailureFromStop']
    ]
    await fire(alerts, () => cluster.kill(follower))
    cluster.run(follower)
  },

  async 'all brokers die, and one comes back first, with a copy of its disk'({ cluster, fire }) {
    await fire([['GroupDown', { node_id: 'b' }]], () => cluster.kill(...IDS))
    const [store, copy] = [cluster.path('n2', 'store'), cluster.path('n2', 'copy')]
    cpSync(store, copy, { recursive: true })
    rmSync(store, { recursive: true })
    renameSync(copy, store)
    const impaired: Alert = ['MemberImpaired', { instance: cluster.instance('n2') }]
    await fire([['NoLeader'], impaired], () => cluster.run('n2'))
    cluster.run('n0')
    cluster.run('n1')
  },

  async 'one name server dies, then the other'({ cluster, leader, fire, condition }) {
    await fire([condition('nameServerFails', leader), ['ServerDown']], () => cluster.kill('ns1'))
    await fire([['Condition', { condition: 'leaderUnlisted' }]], () => cluster.kill('ns0'))
    assert.match(await cluster.mqadmin('check'), /^CRITICAL: no name server is reachable/)
    cluster.run('ns0')
    cluster.run('ns1')
  },

  "a member's certificate ends": fixture =>
    certificateEnds(fixture, fixture.follower, [
      fixture.follower,
      'certificateExpires',
      'certificateExpired'
    ]),

  'a certificate for clients ends': fixture =>
    certificateEnds(fixture, 'n0', [
      'n0-clients',
      'clientCertificateExpires',
      'clientCertificateExpired'
    ]),

  async 'a certificate is moved away'({ cluster, fire, condition }) {
    const [here, away] = [cluster.path('n0-clients.pem'), cluster.path('away.pem')]
    await fire([condition('certificateUnreadable', 'n0')], () => renameSync(here, away))
    renameSync(away, here)
  },

  async 'a member has the certificate of a stranger'({ cluster, follower, fire, condition }) {
    const read = (end: string): string => readFileSync(cluster.path(`${follower}.${end}`), 'utf8')
    const own = { key: read('key'), cert: read('pem') }
    const other = IDS.find(id => id !== follower)!
    await fire(
      [condition('memberRejected', follower), condition('memberRejected', other)],
      async () => {
        await cluster.kill(follower)
        cluster.writeCertificate(follower, await makeCertificate({ name: follower }))
        cluster.run(follower)
      }
    )
    const status = await cluster.mqadmin('raftStatus', '-b', cluster.address(other))
    assert.match(status, new RegExp(`${follower} is not connected: .*certificate`))
    cluster.writeCertificate(follower, own)
  },

  async "the leader's clock is an hour ahead"({ cluster, leader, fire, condition }) {
    const ahead = () => cluster.inject([leader], { clockOffsetMs: HOUR_MS })
    await fire([condition('clockSkew', leader)], ahead)
    const status = await cluster.mqadmin('raftStatus', '-c', 'C')
    assert.match(status, new RegExp(`${leader}.*ahead`))
    const names = (await cluster.firing()).map(({ labels }) => labels['alertname'])
    assert.ok(!names.includes('LedgerMQClockSkew'), 'the time of the group is right')
    await cluster.inject([leader], { clockOffsetMs: 0 })
  },

  async 'all clocks are a minute ahead'({ cluster, fire }) {
    await fire([['ClockSkew']], () => cluster.inject(IDS, { clockOffsetMs: 60_000 }))
    await cluster.inject(IDS, { clockOffsetMs: 0 })
  },

  async 'a message is given up'({ fire }) {
    await using mq = await client()
    await mq.consume('Bad', { group: 'picky' }, () => {
      throw new DeadLetter('no')
    })
    await fire([['DeadLetters', { consumer_group: 'picky' }]], () => mq.send('Bad', 1))
  },

  async 'nobody decides a transaction'({ cluster, fire, condition }) {
    await cluster.set('transactionCheckInterval', 1_000)
    await cluster.set('transactionCheckMax', 1)
    await using mq = await client()
    const send = mq.transactional('T', () => undefined, { producerGroup: 'unsure' })
    const fail = () => send(1, () => Promise.reject(new Error('lost'))).catch(() => {})
    await fire([condition('transactionsDiscarded')], fail)
    await cluster.set('lossWarningHours', 0)
  },

  async 'sends are rejected'({ cluster, fire }) {
    const body = Buffer.alloc(100_000)
    const send = () => cluster.producer.send({ topic: 'T', body }, { retryWithinMs: 1_000 })
    await fire([['SendsFail']], () => cluster.set('maxMessageSize', 65_536), send)
    await cluster.set('maxMessageSize', 4_194_304)
  },

  async 'the leader changes again and again'({ cluster, fire }) {
    const move = async (): Promise<void> => {
      const [leader] = await cluster.whole()
      await cluster.admin.brokers.raftTransferLeader(cluster.address(leader), '')
    }
    await fire([['ManyElections']], () => {}, move)
  },

  async 'a member stalls'({ cluster, follower, fire }) {
    const stalls: Alert = ['BrokerStalls', { instance: cluster.instance(follower) }]
    const stall = () => cluster.inject([follower], { stallMs: 400 })
    await fire([stalls], () => {}, stall)
  },

  async 'all disks are slow'({ cluster, fire }) {
    const disk = { operations: ['sync'] as const, path: '/raft/', code: null, delayMs: 600 }
    const send = () => cluster.producer.send({ topic: 'T', body: 'slow' })
    await fire([['SlowDisk'], ['SlowCommits']], () => cluster.inject(IDS, { disk }), send)
    await cluster.inject(IDS, { disk: null })
  },

  async "another program fills a follower's disk"({ cluster, follower, fire, condition }) {
    const file = cluster.path(follower, 'other')
    const fill = (share: number): void => {
      const { bfree, bsize } = statfsSync(cluster.path(follower))
      const missing = Math.round(bfree * bsize - (1 - share) * DISK_MIB * 2 ** 20)
      const size = statSync(file, { throwIfNoEntry: false })?.size ?? 0
      execFileSync('fallocate', ['-l', String(size + missing), file])
    }
    const instance = cluster.instance(follower)
    await fire([['DiskFullSoon', { instance }]], () => fill(0.5))
    await fire(
      [condition('diskFillsUp', follower), condition('otherFilesFillDisk', follower)],
      () => fill(0.87)
    )
    await fire([condition('diskFull', follower)], () => fill(0.99))
    await fire([['MemberLag', { member: follower }]], () => write(cluster, 300))
    rmSync(file)
  },

  async 'the disks are too small for the log'({ cluster, leader, follower, fire, condition }) {
    await write(cluster, 100)
    const lost = [condition('retentionCutShort'), condition('deletedUnconsumed')]
    const tight = tightMib(cluster, leader)
    await cluster.set('lossWarningHours', 24)
    await fire([condition('diskTooSmall', follower)], () => resize(cluster, [follower], tight))
    await fire(lost, () => resize(cluster, IDS, tight))
    resize(cluster, IDS, DISK_MIB)
    await cluster.set('lossWarningHours', 0)
  },

  async 'the bucket of the history is away until the disks fill'({ cluster, fire, condition }) {
    const { admin, objects, producer } = cluster
    await cluster.enableTieredStorage()
    const [leader, follower] = await cluster.whole()
    const logOffset = async (which: 'Min' | 'Max'): Promise<number> => {
      const info = await admin.brokers.runtimeInfo(cluster.address(leader))
      return Number(info.get(`commitLog${which}Offset`))
    }
    // A gap in the first upload, which ends where this is logged, would discard the old message.
    await until('the start of tiered storage', async () =>
      cluster.output(leader).includes('Tiered storage starts in a new folder')
    )
    // It will catch up from a snapshot, which does not include tiered storage.
    await cluster.kill(follower)
    const { queue, queueOffset } = await producer.send({ topic: 'T', body: 'old' })
    const position = await logOffset('Max')
    await write(cluster, 20)
    await until('the upload', async () => (await logOffset('Min')) > position)
    const read = () => admin.messages.pull(queue, queueOffset)
    const outage = async (): Promise<void> => {
      await objects.kill()
      await write(cluster, 100)
    }
    // Together, because the leader's own reads of the bucket can fail before the consumer's.
    const alerts = [
      condition('tieredUploadLag', leader),
      condition('objectStoreUnavailable', leader)
    ]
    await fire(alerts, outage, read)
    await fire([condition('tieredIndexing', follower)], () => cluster.run(follower))
    await cluster.whole()
    // Repeated, because the members first make space by deleting the segments that are uploaded.
    const shrink = async () => resize(cluster, IDS, tightMib(cluster, leader))
    await fire([condition('tieredBacklogFillsDisk', leader)], shrink, shrink)
    await cluster.set('lossWarningHours', 24)
    await fire([condition('tieredGap')], () => cluster.set('cleanFileForciblyEnable', 'true'))
    await cluster.set('cleanFileForciblyEnable', '')
    resize(cluster, IDS, DISK_MIB)
    await objects.start()
    assert.equal(String((await read()).messages[0]?.body), 'old')
    await cluster.set('lossWarningHours', 0)
  },

  // The last scenes move the clocks ahead for good.
  async "a group's last consumer is gone, then the leader dies"({ cluster, fire }) {
    await using mq = await client()
    await mq.send('Orders', 0)
    await (await mq.consume('Orders', { group: 'billing' }, () => {})).close()
    await mq.send('Orders', 1)
    const later = { clockOffsetMs: HOUR_MS }
    const alert: Alert = ['ConsumerLag', { consumer_group: 'billing', topic: 'Orders' }]
    await fire([alert], () => cluster.inject(IDS, later))
    const since = async (): Promise<string | undefined> =>
      (await cluster.firing()).find(({ labels }) => labels['consumer_group'] === 'billing')
        ?.activeAt
    const before = await since()
    const [leader] = await cluster.whole()
    await cluster.kill(leader)
    // Longer than the range of the rule: the new leader must report the lag.
    await sleep(40_000)
    assert.equal(await since(), before, 'the alert never ended')
    cluster.run(leader)
    await cluster.whole()
    await cluster.inject([leader], later)
    await mq.consume('Orders', { group: 'billing' }, () => {})
    await until('the end of the lag', async () => (await since()) === undefined)
  },

  async 'backups stop'({ cluster, fire, condition }) {
    const backUp = async (): Promise<void> => {
      const output = await cluster.mqadmin('backup', '-c', 'C', '-d', cluster.path('backups'))
      assert.match(output, /^b: everything up to/)
    }
    await backUp()
    const nextDay = () => cluster.inject(IDS, { clockOffsetMs: 28 * HOUR_MS })
    await fire([condition('backupStale')], nextDay)
    await backUp()
  }
}
