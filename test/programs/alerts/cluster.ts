/** Two name servers, three brokers with a small disk each, and Prometheus, as real processes. */
import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createConnection } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { setTimeout as sleep } from 'node:timers/promises'
import { Admin, Producer } from '../../../src/client/index.ts'
import {
  createRealPlatform,
  silentLogger,
  writeMemberCertificates
} from '../../../src/platform/index.ts'
import { makeCertificate } from '../../../src/platform/tls/certificate.ts'
import { GroupLauncher, linesOf, localMembers } from '../../helpers/launcher.ts'
import { ObjectStore, tieredKeys } from '../../helpers/objectStores.ts'
import type { InjectOrder } from '../chaos/inject.ts'

export const IDS = ['n0', 'n1', 'n2']
export const NAME_SERVERS = '127.0.0.1:9876;127.0.0.1:9877'
export const DISK_MIB = 1024
const PROMETHEUS = '127.0.0.1:9090'
const TIMEOUT_MS = 150_000

export type Labels = Record<string, string>

/** Resolves to the first result that is not false or undefined. Failures count as not yet. */
export async function until<T>(
  what: string,
  check: () => Promise<T | false | undefined>
): Promise<T> {
  const endMs = performance.now() + TIMEOUT_MS
  let failure: unknown = ''
  while (performance.now() < endMs) {
    try {
      const found = await check()
      if (found !== false && found !== undefined) return found
    } catch (error) {
      failure = error
    }
    await sleep(500)
  }
  throw new Error(`waited in vain for ${what} ${failure}`)
}

/** Returns the shipped rules with seconds for their minutes and hours. Thresholds stay. */
function shortRules(): string {
  return readFileSync('deploy/prometheus/ledgermq.rules.yml', 'utf8')
    .replace(/for: \w+$/gm, 'for: 4s')
    .replace(/(?<=\[|offset )(15m|2m)/g, '30s')
    .replace(/\[(5m|6h)\]/g, '[12s]')
}

export class Cluster extends GroupLauncher {
  readonly admin = new Admin({ nameServers: NAME_SERVERS, logger: silentLogger })
  readonly producer = new Producer({
    nameServers: NAME_SERVERS,
    logger: silentLogger,
    producerGroup: 'P',
    retryWithinMs: 60_000,
    sendTimeoutMs: 20_000,
    compressFromBytes: 2 ** 30
  })
  readonly objects = new ObjectStore('rclone', this.path('bucket'), 8333)
  #tieredKeys: Labels = {}

  constructor() {
    const members = localMembers(IDS.map((_, n) => [30911 + 10 * n, 40911 + n]))
    const group = { cluster: 'C', name: 'b', nameServers: NAME_SERVERS, members }
    super(mkdtempSync(join(tmpdir(), 'ledgermq-alerts-')), group)
  }

  async start(): Promise<void> {
    execFileSync('ip', ['link', 'set', 'lo', 'up'])
    await writeMemberCertificates(createRealPlatform().disk, this.directory, IDS, false)
    for (const id of IDS) {
      mkdirSync(this.path(id))
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MIB}m`, 'tmpfs', this.path(id)])
      this.writeCertificate(`${id}-clients`, await makeCertificate())
    }
    writeFileSync(this.path('rules.yml'), shortRules())
    const targets = IDS.map(id => this.instance(id))
    const config = {
      global: { scrape_interval: '2s', evaluation_interval: '1s' },
      rule_files: ['rules.yml'],
      scrape_configs: [{ job_name: 'ledgermq', static_configs: [{ targets }] }]
    }
    writeFileSync(this.path('prometheus.yml'), JSON.stringify(config))
    this.launch('prometheus', [
      'prometheus',
      `--config.file=${this.path('prometheus.yml')}`,
      `--storage.tsdb.path=${this.path('tsdb')}`,
      `--web.listen-address=${PROMETHEUS}`
    ])
    for (const name of ['ns0', 'ns1', ...IDS]) this.run(name)
    await this.whole()
    await until('a topic', () => this.admin.createTopic('C', 'T', { queues: 1 }).then(() => true))
    await this.producer.start()
  }

  /** Ends all programs, and removes their files unless `keepsLogs`. */
  async close(keepsLogs: boolean): Promise<void> {
    await Promise.all([this.producer.close(), this.admin.close()])
    await this.killAll()
    await this.objects.kill()
    for (const id of IDS) execFileSync('umount', ['-l', this.path(id)])
    if (!keepsLogs) rmSync(this.directory, { recursive: true })
  }

  /** Restarts the members with a bucket, for good. Segments leave the disks once it has them. */
  async enableTieredStorage(): Promise<void> {
    await this.objects.start()
    this.#tieredKeys = {
      ...tieredKeys(this.objects.url),
      fileReservedTime: '0',
      cleanFileForciblyEnable: ''
    }
    await this.kill(...IDS)
    for (const id of IDS) this.run(id)
  }

  /** Returns a member's label `instance`. */
  instance(id: string): string {
    return `127.0.0.1:${5557 + IDS.indexOf(id)}`
  }

  writeCertificate(name: string, { key, cert }: { key: string; cert: string }): void {
    writeFileSync(this.path(`${name}.key`), key)
    writeFileSync(this.path(`${name}.pem`), cert)
  }

  protected override configOf(id: string): string {
    const settings = {
      cleanFileForciblyEnable: true,
      mappedFileSizeCommitLog: 16 * 2 ** 20,
      flushDiskType: 'SYNC_FLUSH',
      raftTlsKeyPath: this.path(`${id}.key`),
      raftTlsCertPath: this.path(`${id}.pem`),
      raftTlsCaPath: this.path('ca.pem'),
      metricsExporterType: 'PROM',
      metricsPromExporterPort: this.instance(id).split(':')[1]!,
      ...this.#tieredKeys
    }
    return super.configOf(id) + linesOf(settings)
  }

  override run(name: string): void {
    const files = this.path(`${name}-clients`)
    const member = {
      JAVA_OPT_EXT: `-Dtls.test.mode.enable=false -Dtls.server.keyPath=${files}.key -Dtls.server.certPath=${files}.pem`,
      LEDGERMQ_NODE_OPTIONS: `--import=${resolve('build/test/programs/chaos/inject.js')}`,
      LEDGERMQ_CHAOS_SOCKET: this.path(`${name}.socket`)
    }
    const env = { HOME: this.directory, LEDGERMQ_LOG_DIR: '/dev/null' }
    super.run(name, IDS.includes(name) ? { ...env, ...member } : env)
  }

  /** Moves the clocks of these members, stalls them or slows their disks. */
  async inject(ids: readonly string[], order: InjectOrder): Promise<void> {
    for (const id of ids) {
      const socket = createConnection(this.path(`${id}.socket`)).resume()
      socket.write(JSON.stringify(order))
      await once(socket, 'close')
    }
  }

  /** Resolves to the leader and the followers, once all respond to the leader and have its log. */
  whole(): Promise<[leader: string, one: string, other: string]> {
    return until('a whole group', async () => {
      const all = await Promise.all(IDS.map(id => this.admin.brokers.raftStatus(this.address(id))))
      const leader = all.find(({ role }) => role === 'leader')
      if (leader === undefined || all.some(({ trouble }) => trouble !== '')) return false
      if (leader.members.some(({ active, lagEntries }) => !active || lagEntries > 9)) return false
      const [one, other] = IDS.filter(id => id !== leader.selfId)
      return [leader.selfId, one!, other!] as [string, string, string]
    })
  }

  /** Resolves to what the command printed, whatever its exit status. */
  mqadmin(...argv: string[]): Promise<string> {
    const env = { ...process.env, HOME: this.directory, NAMESRV_ADDR: NAME_SERVERS }
    return new Promise(done => {
      execFile('bin/mqadmin', argv, { env }, (_, out, err) => done(`${out}${err}`.trim()))
    })
  }

  /** Changes a setting of all members, until they restart. */
  async set(key: string, value: number | string): Promise<void> {
    await this.mqadmin('updateBrokerConfig', '-c', 'C', '-k', key, '-v', String(value))
  }

  /** Returns the alerts that Prometheus fires now. */
  async firing(): Promise<{ labels: Labels; annotations: Labels; activeAt: string }[]> {
    const response = await fetch(`http://${PROMETHEUS}/api/v1/alerts`)
    const { data } = (await response.json()) as {
      data: { alerts: { state: string; labels: Labels; annotations: Labels; activeAt: string }[] }
    }
    return data.alerts.filter(({ state }) => state === 'firing')
  }
}
