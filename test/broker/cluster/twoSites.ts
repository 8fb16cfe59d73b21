import type { Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import type { Broker } from '../../../src/broker/index.ts'
import { type Platform, type Socket, silentLogger } from '../../../src/platform/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import {
  halt,
  memberSettings,
  movedPlatform,
  newDirectory,
  platform,
  type Settings,
  type StartOptions,
  startBroker,
  TestClient
} from '../helpers.ts'

export const SLAVE = 's10'

/** A group of one or three in the first site; its slave, the name server and the operator outside. */
export class TwoSites {
  /** Running brokers by id. They restart when they ask for it, as under their supervisor. */
  readonly brokers = new Map<string, Broker>()
  readonly settings = new Map<string, Settings>()
  /** The clock of all brokers. */
  readonly moved = movedPlatform()
  readonly nameServer: string
  /** Warnings of all brokers. */
  readonly warnings: string[] = []
  readonly #t: Test
  readonly #firstPorts = new Set<number>()
  readonly #crossing = new Set<Socket>()
  readonly #options: StartOptions
  #isCut = false

  private constructor(t: Test, nameServer: string, options: StartOptions) {
    this.#options = options
    this.#t = t
    this.nameServer = nameServer
  }

  /** `more` gets the name server's address. */
  static async start(
    t: Test,
    members: 1 | 3,
    more: (nameServer: string) => Settings = () => ({}),
    options: StartOptions = {}
  ): Promise<TwoSites> {
    const { server } = await startNameServer(t, { directory: newDirectory() })
    const sites = new TwoSites(t, `127.0.0.1:${server.port}`, options)
    const first = members === 1 ? [{}] : await memberSettings(3, { dLegerGroup: 'b' })
    const all: Settings[] = [...first, { brokerRole: 'SLAVE', brokerId: '10' }]
    const ports = await freePorts(all.length)
    for (const [at, own] of all.entries()) {
      const port = ports[at]!
      sites.settings.set(at < members ? `n${at}` : SLAVE, {
        namesrvAddr: sites.nameServer,
        listenPort: String(port),
        storePathRootDir: newDirectory(),
        ...own,
        ...more(sites.nameServer)
      })
      const raftPorts = [...(own['dLegerPeers'] ?? '').matchAll(/:(\d+)/g)].map(found => found[1])
      if (at < members)
        for (const one of [port, port + 1, ...raftPorts]) sites.#firstPorts.add(Number(one))
    }
    await Promise.all([...sites.settings.keys()].map(id => sites.open(id)))
    return sites
  }

  of(id: string): Broker {
    return this.brokers.get(id)!
  }

  async open(id: string): Promise<Broker> {
    // A broker may ask for its restart before its start has ended.
    const onRestart = (): void => void starting.then(halt).then(() => this.open(id))
    const logger = { ...silentLogger, warn: (text: string) => void this.warnings.push(text) }
    const host = this.#in(this.moved, id !== SLAVE)
    const options = { ...this.#options, logger, platform: host, onRestart }
    const starting: Promise<Broker> = startBroker(this.#t, this.settings.get(id), options)
    this.brokers.set(id, await starting)
    return starting
  }

  async stop(id: string): Promise<void> {
    await halt(this.of(id))
    this.brokers.delete(id)
  }

  /** Cuts the first site off from everything else, or connects it again. */
  cut(isCut: boolean): void {
    this.#isCut = isCut
    for (const socket of this.#crossing) socket.destroy()
    this.#crossing.clear()
  }

  #in(host: Platform, isFirst: boolean): Platform {
    const real = host.network
    const connect: typeof real.connect = options => {
      if (this.#firstPorts.has(options.port) === isFirst) return real.connect(options)
      const socket = real.connect(this.#isCut ? { ...options, port: 1 } : options)
      this.#crossing.add(socket)
      return socket
    }
    const network = {
      connect,
      listen: real.listen.bind(real),
      hostAddresses: real.hostAddresses.bind(real),
      addressOf: real.addressOf.bind(real)
    }
    return { ...host, network }
  }

  async mqadmin(...line: string[]): Promise<{ status: number; text: string }> {
    let text = ''
    const print = (part: string): void => {
      text += part
    }
    const env = { NAMESRV_ADDR: this.nameServer }
    const io = { platform: this.#in(platform, false), env, stdout: print, stderr: print }
    return { status: await runMqadmin(line, io), text }
  }

  /** Returns a client beside this broker, which no cut affects. */
  client(id: string): TestClient {
    return new TestClient(this.#t, this.of(id).address)
  }

  async bodies(id: string): Promise<string[]> {
    return (await this.client(id).read('T', 0)).map(({ body }) => body.toString())
  }

  /** Returns the ids of the voters, as this broker knows them. */
  voters(id: string): string[] {
    const { members } = this.of(id).store.raft.status()
    return members.flatMap(member => (member.role === 'voter' ? member.id : [])).sort()
  }
}
