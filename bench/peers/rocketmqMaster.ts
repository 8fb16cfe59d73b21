import type { ChildProcess } from 'node:child_process'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Children, freePorts, makeDirectory } from '../harness/system.ts'
import { ended, JAVA_17_FLAGS, resolveClassPath, writeLogging } from './rocketmq.ts'

export const MASTER_CLUSTER = 'DefaultCluster'
export const MASTER_NAME = 'broker-a'
/** A broker also listens on its configured port minus 2 and plus 1. */
const PORTS = 5

function portOf(address: string): string {
  return address.split(':')[1]!
}

export interface MasterOptions {
  /** Largest heap of the broker. */
  readonly heap?: string
  /** Settings of the broker besides those that it needs here. */
  readonly settings?: Readonly<Record<string, string>>
}

/** RocketMQ with one name server and one master, from the artifacts in Maven Central. */
export class RocketMqMaster {
  readonly nameServer: string
  readonly address: string
  readonly #directory: string
  readonly #classPath: string
  readonly #children = new Children()
  readonly #heap: string
  readonly #settings: Readonly<Record<string, string>>
  #master: ChildProcess | null = null

  private constructor(
    directory: string,
    firstPort: number,
    classPath: string,
    { heap = '1g', settings = {} }: MasterOptions
  ) {
    this.#directory = directory
    this.#classPath = classPath
    this.#heap = heap
    this.#settings = settings
    this.nameServer = `127.0.0.1:${firstPort}`
    this.address = `127.0.0.1:${firstPort + 3}`
  }

  static async start(version: string, options: MasterOptions = {}): Promise<RocketMqMaster> {
    const classPath = await resolveClassPath(version)
    if ('reason' in classPath) throw new Error(classPath.reason)
    const directory = await makeDirectory('rocketmq-master')
    await writeLogging(directory)
    const firstPort = await freePorts(PORTS)
    const system = new RocketMqMaster(directory, firstPort, classPath.text, options)
    await system.#java('namesrv.NamesrvStartup', '256m', {
      listenPort: portOf(system.nameServer),
      kvConfigPath: join(directory, 'kvConfig.json')
    })
    await system.startMaster()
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
  async startMaster(): Promise<void> {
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

  async #java(
    main: string,
    heap: string,
    settings: Readonly<Record<string, string>>
  ): Promise<ChildProcess> {
    const file = join(this.#directory, `${main}.conf`)
    const lines = Object.entries(settings).map(([key, value]) => `${key}=${value}\n`)
    await writeFile(file, lines.join(''))
    const memory = [`-Xms${heap}`, `-Xmx${heap}`, `-Duser.home=${this.#directory}`]
    const program = ['-cp', this.#classPath, `org.apache.rocketmq.${main}`, '-c', file]
    const args = [...memory, ...JAVA_17_FLAGS, ...program]
    return this.#children.spawn('java', args, `${file}.out`, { ROCKETMQ_HOME: this.#directory })
  }

  /** Ends the master as `mqshutdown broker` does; the name server stays. */
  async stopMaster(): Promise<void> {
    if (this.#master !== null) await ended(this.#master, 'SIGTERM')
  }

  async stop(): Promise<void> {
    await this.#children.stop()
    await rm(this.#directory, { recursive: true, force: true })
  }
}
