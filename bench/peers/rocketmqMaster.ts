import type { ChildProcess } from 'node:child_process'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Children, freePorts, makeDirectory } from '../harness/system.ts'
import { JAVA_17_FLAGS, resolveClassPath, writeLogging } from './rocketmq.ts'

export const MASTER_CLUSTER = 'DefaultCluster'
export const MASTER_NAME = 'broker-a'
/** A broker also listens on its configured port minus 2 and plus 1. The proxy needs two ports. */
const PORTS = 7

function portOf(address: string): string {
  return address.split(':')[1]!
}

export interface MasterOptions {
  /** A directory for the store, which is then kept. Default: a temporary one. */
  readonly directory?: string
  /** Largest heap of the broker. */
  readonly heap?: string
  /** Settings of the broker besides those that it needs here. */
  readonly settings?: Readonly<Record<string, string>>
  /** The lowest port to use. */
  readonly portsFrom?: number
  /** Options for each JVM. */
  readonly javaOptions?: readonly string[]
  /** Topics with one queue that exist from the start. They may be system topics. */
  readonly topics?: readonly string[]
}

/** RocketMQ with one name server and one master, from the artifacts in Maven Central. */
export class RocketMqMaster {
  readonly nameServer: string
  readonly address: string
  /** The gRPC port, after `startProxy`. */
  readonly proxyPort: number
  readonly #directory: string
  readonly #classPath: string
  readonly #children = new Children()
  readonly #heap: string
  readonly #settings: Readonly<Record<string, string>>
  readonly #javaOptions: readonly string[]
  #master: ChildProcess | null = null
  #isKept: boolean = false

  private constructor(
    directory: string,
    firstPort: number,
    classPath: string,
    { heap = '1g', settings = {}, javaOptions = [] }: MasterOptions
  ) {
    this.#directory = directory
    this.#classPath = classPath
    this.#heap = heap
    this.#settings = settings
    this.#javaOptions = javaOptions
    this.proxyPort = firstPort + 5
    this.nameServer = `127.0.0.1:${firstPort}`
    this.address = `127.0.0.1:${firstPort + 3}`
  }

  static async start(version: string, options: MasterOptions = {}): Promise<RocketMqMaster> {
    const classPath = await resolveClassPath(version)
    if ('reason' in classPath) throw new Error(classPath.reason)
    const directory = options.directory ?? (await makeDirectory('rocketmq-master'))
    await writeLogging(directory)
    const firstPort = await freePorts(PORTS, options.portsFrom)
    const system = new RocketMqMaster(directory, firstPort, classPath.text, options)
    system.#isKept = options.directory !== undefined
    await system.#java('namesrv.NamesrvStartup', '256m', {
      listenPort: portOf(system.nameServer),
      kvConfigPath: join(directory, 'kvConfig.json')
    })
    if (options.topics !== undefined) await system.#writeTopics(options.topics)
    await system.#startMaster()
    return system
  }

  /** Its storePathRootDir. */
  get store(): string {
    return join(this.#directory, 'store')
  }

  get pid(): string {
    return String(this.#master!.pid)
  }

  /** Starts the master, again with its first configuration. */
  async #startMaster(): Promise<void> {
    const { store } = this
    this.#master = await this.#java('broker.BrokerStartup', this.#heap, {
      brokerClusterName: MASTER_CLUSTER,
      brokerName: MASTER_NAME,
      brokerId: '0',
      brokerRole: 'ASYNC_MASTER',
      brokerIP1: '127.0.0.1',
      brokerIP2: '127.0.0.1',
      listenPort: portOf(this.address),
      namesrvAddr: this.nameServer,
      storePathRootDir: store,
      storePathCommitLog: join(store, 'commitlog'),
      mappedFileSizeCommitLog: '67108864',
      // It rejects what waits for 200 ms, which happens on a busy machine.
      waitTimeMillsInSendQueue: '10000',
      transactionCheckInterval: '5000',
      ...this.#settings
    })
  }

  /** Starts the proxy of 5.x in cluster mode. It exits unless the master has registered. */
  async startProxy(settings: Readonly<Record<string, unknown>> = {}): Promise<void> {
    const file = join(this.#directory, 'conf/rmq-proxy.json')
    const own = {
      rocketMQClusterName: MASTER_CLUSTER,
      namesrvAddr: this.nameServer,
      grpcServerPort: this.proxyPort,
      remotingListenPort: this.proxyPort + 1
    }
    await writeFile(file, JSON.stringify({ ...own, ...settings }))
    this.#spawn('proxy.ProxyStartup', this.#heap, '-pc', file)
  }

  async #writeTopics(names: readonly string[]): Promise<void> {
    const queues = { readQueueNums: 1, writeQueueNums: 1 }
    const topicConfigTable = Object.fromEntries(
      names.map(topicName => [topicName, { topicName, ...queues }])
    )
    await mkdir(join(this.store, 'config'), { recursive: true })
    await writeFile(join(this.store, 'config/topics.json'), JSON.stringify({ topicConfigTable }))
  }

  async #java(
    main: string,
    heap: string,
    settings: Readonly<Record<string, string>>
  ): Promise<ChildProcess> {
    const file = join(this.#directory, `${main}.conf`)
    const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
    await writeFile(file, lines.join(''))
    return this.#spawn(main, heap, '-c', file)
  }

  #spawn(main: string, heap: string, option: string, file: string): ChildProcess {
    const memory = [`-Xms${heap}`, `-Xmx${heap}`, `-Duser.home=${this.#directory}`]
    const program = ['-cp', this.#classPath, `org.apache.rocketmq.${main}`, option, file]
    const args = [...memory, ...JAVA_17_FLAGS, ...this.#javaOptions, ...program]
    return this.#children.spawn('java', args, `${file}.out`, { ROCKETMQ_HOME: this.#directory })
  }

  async stop(signal?: NodeJS.Signals): Promise<void> {
    await this.#children.stop(signal)
    if (!this.#isKept) await rm(this.#directory, { recursive: true, force: true })
  }
}
