/** The processes of the run in real time: those of the chaos test, a proxy and both gateways. */
import { execFileSync } from 'node:child_process'
import { appendFileSync, cpSync, rmSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { Level } from 'level'
import { Nodes } from '../chaos/nodes.ts'
import { BROKERS, openSystem, SECOND_BROKERS, type System } from '../chaos/systems.ts'
import { populate } from '../production/contents.ts'
import { INNER } from '../production/definition.ts'
import { IS_PRODUCTION, SERVER_ENV } from '../production/environment.ts'
import { SURVIVOR } from './faults.ts'
import { type Usage, usageAt } from './probe.ts'
import type { GatewayPorts } from './protocols.ts'
import type { Values } from './samples.ts'
import { stateValues } from './state.ts'

export const PORTS: GatewayPorts = { grpc: 8081, mqtt: 1883, amqp: 5672 }
const SEGMENT_BYTES = 1_048_576
/** Retention has its defaults: small disks cause the trims. */
const SETTINGS = [
  // Restores the default: the chaos test forbids the deletion of unexpired segments.
  'cleanFileForciblyEnable=',
  // These would otherwise keep growing for longer than the run lasts.
  'autoDeleteUnusedStats=true',
  'tailCacheBytes=4194304'
]
const ACCOUNT = IS_PRODUCTION ? `accessKey=${INNER.accessKey}\nsecretKey=${INNER.secretKey}\n` : ''
const PROXY = {
  grpcServerPort: PORTS.grpc,
  remotingListenPort: 0,
  ...(IS_PRODUCTION && { innerClientAuthenticationCredentials: JSON.stringify(INNER) })
}
const GATEWAYS = {
  proxy: ['mqproxy', JSON.stringify(PROXY)],
  mqtt: ['mqmqtt', `mqttPort=${PORTS.mqtt}\nmqttTlsPort=0\nmqttWebSocketPort=0\n${ACCOUNT}`],
  amqp: ['mqamqp', `amqpPort=${PORTS.amqp}\n${ACCOUNT}`]
} as const

export class Servers {
  readonly nodes: Nodes
  nameServers = ''
  /** Client addresses by member. */
  readonly addresses = new Map<string, string>()
  readonly #root: string

  private constructor(system: System, root: string) {
    this.#root = root
    const prepare: System['prepare'] = async (node, positions) => {
      const command = await system.prepare(node, positions)
      if (!node.startsWith('ns')) appendFileSync(command.args[1]!, `${SETTINGS.join('\n')}\n`)
      const { LEDGERMQ_CHAOS_SOCKET: _, ...env } = command.env
      return { ...command, env: { ...env, ...this.#probed(node) } }
    }
    const { name, startTimeoutMs } = system
    this.nodes = new Nodes({ name, startTimeoutMs, logFolders: () => [], prepare }, root)
  }

  /** Starts all. They end with the namespaces of this process. */
  static async start(root: string, diskMb: number): Promise<Servers> {
    const servers = new Servers(await openSystem('ledgermq', 'SYNC_FLUSH', SEGMENT_BYTES), root)
    const options = { episode: 0, smallDisks: true, encrypted: false }
    const { nameServers, brokers } = await servers.nodes.open(options)
    servers.nameServers = nameServers
    for (const [address, name] of Object.entries(brokers)) servers.addresses.set(name, address)
    for (const name of [...BROKERS, ...SECOND_BROKERS])
      execFileSync('mount', ['-o', `remount,size=${diskMb}m`, servers.#store(name)])
    // Each round of the load has topics and groups with new names.
    if (IS_PRODUCTION) await populate(nameServers, ['Topic:*', 'Group:*'])
    for (const [name, [program, config]] of Object.entries(GATEWAYS)) {
      const env = { ...servers.#probed(name), NAMESRV_ADDR: nameServers }
      servers.nodes.launcher.serve(name, program, config, env)
    }
    return servers
  }

  usage(name: string): Promise<Usage> {
    return usageAt(this.#socket(name))
  }

  /** Returns the processes that have ended by themselves. */
  ended(): string[] {
    const gateways = Object.keys(GATEWAYS).filter(name => !this.nodes.launcher.isRunning(name))
    return [...Object.keys(this.nodes.ended()), ...gateways]
  }

  /** Measures the files of a member. */
  async diskValues(name: string): Promise<Values> {
    const store = this.#store(name)
    const paths = await readdir(store, { recursive: true })
    let bytes = 0
    // A file may be deleted meanwhile.
    for (const path of paths)
      bytes += 512 * ((await stat(join(store, path)).catch(() => null))?.blocks ?? 0)
    return { disk: { [name]: bytes / 1e6 }, files: { [name]: paths.length } }
  }

  /** Measures the state of a stopped member, on a copy. */
  async stateValues(name: string, series: string): Promise<Values> {
    const copy = join(this.#root, 'state')
    rmSync(copy, { recursive: true, force: true })
    cpSync(join(this.#store(name), 'state'), copy, { recursive: true })
    const state = new Level<Buffer, Buffer>(copy, {
      keyEncoding: 'buffer',
      valueEncoding: 'buffer'
    })
    try {
      return stateValues(series, await state.iterator().all())
    } finally {
      await state.close()
    }
  }

  #probed(name: string): Record<string, string> {
    const options = [
      `--import=${new URL('probe.js', import.meta.url)}`,
      '--heapsnapshot-signal=SIGPWR',
      `--diagnostic-dir=${this.#root}`,
      // At this load V8 optimizes for hours, and the probe cannot subtract the deoptimization data.
      ...(name === SURVIVOR ? ['--no-opt'] : [])
    ]
    return {
      LEDGERMQ_NODE_OPTIONS: options.join(' '),
      LEDGERMQ_SOAK_SOCKET: this.#socket(name),
      // Without a certificate, each start would spend 0.4 s on a key.
      ...(IS_PRODUCTION ? SERVER_ENV : { JAVA_OPT: '-Dtls.server.mode=disabled' })
    }
  }

  #socket(name: string): string {
    return join(this.#root, `${name}.sock`)
  }

  #store(name: string): string {
    return join(this.#root, 'episode-0', name, 'store')
  }
}
