import { z } from 'zod'
import { diagnose } from '../../admin/index.ts'
import { ClientError, parseNameServers } from '../../client/index.ts'
import type { ConsoleClientOptions } from '../../client/parts.ts'
import { TtlCache } from '../../client/parts.ts'
import { type Logger, Mutex, type Platform, reasonOf } from '../../platform/index.ts'
import type { Audit } from '../audit.ts'
import { NotFoundError, TextError } from '../errors.ts'
import { type Failure, failureOf } from '../failures.ts'
import { History } from '../history/history.ts'
import { Prometheus } from '../history/prometheus.ts'
import { Sampler } from '../history/sampler.ts'
import { JsonFile } from '../jsonFile.ts'
import type { Schemas } from '../schemas/schemas.ts'
import { ClusterSource, type Sources } from '../source.ts'
import type { TlsSwitch } from './tlsSwitch.ts'

/** Time for which the cause of a failure is kept, ms: finding it takes several connections. */
const DIAGNOSIS_MS = 10_000
/** Maximum number of entries. Each needs a client and chart samples. */
const ENTRIES_MAX = 50

export interface SourcesOptions {
  /** Options of the client, except `nameServers` and `platform`. */
  readonly client: ConsoleClientOptions
  /** Name servers as `host:port;host:port`. Viewers choose if there are several entries. */
  readonly nameServers: readonly string[]
  readonly platform: Platform
  readonly logger: Logger
  /** Directory of the audit log, the history for charts, and the file with accounts. */
  readonly directory: string
  /** `host:port` of proxies' ports for remoting clients, to show their state in the first entry. */
  readonly proxies?: readonly string[]
  /**
   * Address of a Prometheus server that has the history for charts. Default: the console keeps it.
   */
  readonly prometheus?: string | undefined
  /** Its network is that of `platform`. */
  readonly tls: TlsSwitch
  readonly audit: Audit
  readonly schemas: Schemas
}

interface Entry {
  readonly source: ClusterSource
  /** Directory of its charts; null if Prometheus has them. */
  readonly history: string | null
  close(): Promise<void>
}

/** The entries of the configuration, and those that administrators have added. */
export class KnownSources implements Sources {
  readonly #options: SourcesOptions
  readonly #file: JsonFile<string[]>
  readonly #entries = new Map<string, Entry>()
  readonly #added = new Set<string>()
  readonly #changes = new Mutex()
  readonly #failures: TtlCache<Failure>
  #first = ''

  private constructor(options: SourcesOptions) {
    const { platform, directory, tls } = options
    this.#options = options
    this.#failures = new TtlCache(platform.clock, DIAGNOSIS_MS, async text =>
      failureOf(await diagnose({ ...platform, tls: tls.settings }, text))
    )
    this.#file = new JsonFile(
      platform.disk,
      `${directory}/name-servers.json`,
      z.array(z.string()).max(ENTRIES_MAX)
    )
  }

  static async open(options: SourcesOptions): Promise<KnownSources> {
    const sources = new KnownSources(options)
    const kept = (await sources.#file.read()) ?? []
    const configured = options.nameServers.map(nameOf)
    sources.#first = configured[0]!
    for (const name of [...configured, ...kept]) {
      if (sources.#entries.has(name)) continue
      sources.#entries.set(name, await sources.#open(name))
      if (!configured.includes(name)) sources.#added.add(name)
    }
    return sources
  }

  async explain(error: unknown): Promise<Failure> {
    // RocketMQ's remarks end with a link to its FAQ.
    const text = reasonOf(error).split('\n')[0]!
    const isConnection =
      error instanceof ClientError && ['CONNECTION', 'NO_NAME_SERVER'].includes(error.code)
    if (isConnection || typeof error === 'string') return await this.#failures.get(text)
    // Other errors may quote a viewer's input, which must not choose where the console connects.
    return failureOf(await diagnose(null, text))
  }

  get names(): readonly string[] {
    return [...this.#entries.keys()]
  }

  find(name: string): ClusterSource | null {
    return this.#entries.get(name)?.source ?? null
  }

  get default(): ClusterSource {
    return this.#entries.get(this.#first)!.source
  }

  add(nameServers: string): Promise<void> {
    return this.#changes.run(async () => {
      const name = nameOf(nameServers)
      if (this.#entries.has(name)) return
      if (this.#entries.size >= ENTRIES_MAX) throw new TextError('The limit is {0}', [ENTRIES_MAX])
      await this.#file.write([...this.#added, name])
      this.#added.add(name)
      this.#entries.set(name, await this.#open(name))
    })
  }

  remove(name: string): Promise<void> {
    return this.#changes.run(async () => {
      const entry = this.#entries.get(name)
      if (entry === undefined) throw new NotFoundError('No name servers {0}', [name])
      if (!this.isAdded(name)) throw new TextError('{0} is in the configuration', [name])
      await this.#file.write([...this.#added].filter(each => each !== name))
      this.#added.delete(name)
      this.#entries.delete(name)
      if (this.#first === name) this.#first = this.names[0]!
      await entry.close()
      if (entry.history !== null) await this.#options.platform.disk.remove(entry.history)
    })
  }

  isAdded(name: string): boolean {
    return this.#added.has(name)
  }

  prefer(name: string): void {
    if (!this.#entries.has(name)) throw new NotFoundError('No name servers {0}', [name])
    this.#first = name
  }

  get usesTls(): boolean {
    return this.#options.tls.isOn
  }

  async useTls(usesTls: boolean): Promise<void> {
    this.#options.tls.isOn = usesTls
    this.#failures.clear()
    await Promise.all(Array.from(this.#entries.values(), ({ source }) => source.reconnect()))
  }

  async close(): Promise<void> {
    await Promise.all(Array.from(this.#entries.values(), entry => entry.close()))
  }

  async #open(name: string): Promise<Entry> {
    const { platform, logger, directory, audit, schemas, prometheus, proxies = [] } = this.#options
    const isFirst = name === this.#first
    const client = { ...this.#options.client, nameServers: name, platform, logger }
    const configured = {
      clock: platform.clock,
      audit,
      schemas,
      sources: this,
      proxies: isFirst ? proxies : []
    }
    if (prometheus !== undefined) {
      const clusters = async (): Promise<Iterable<string>> =>
        (await source.clusters()).clusters.keys()
      const source: ClusterSource = new ClusterSource(client, {
        ...configured,
        history: new Prometheus(prometheus, clusters)
      })
      return { source, history: null, close: () => source.admin.close() }
    }
    const folder = isFirst ? 'history' : `history-${encodeURIComponent(name)}`
    const path = `${directory}/${folder}`
    const history = await History.open(path, logger)
    const source = new ClusterSource(client, { ...configured, history })
    const sampler = new Sampler(source, history, logger)
    sampler.start()
    return {
      source,
      history: path,
      close: async () => {
        await source.admin.close()
        await sampler.close()
        await history.close()
      }
    }
  }
}

/** Returns the name of an entry. Throws BAD_ARGUMENT if the text has no address. */
export function nameOf(nameServers: string): string {
  return parseNameServers(nameServers).join(';')
}
