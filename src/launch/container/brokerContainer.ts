import { type ChildProcess, spawn } from 'node:child_process'
import { devNull } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import type { LiveConfig } from '../../broker/index.ts'
import type { Logger } from '../../platform/index.ts'
import { MEMORY_MIB_MIN, MEMORY_VARIABLE } from '../startup/memory.ts'

const MIB = 1024 * 1024
/** The line with which a broker reports that it is serving. */
const BOOT_SUCCESS = /boot success/

export interface ContainerOptions {
  readonly logger: Logger
  /** Directory with `bin`. */
  readonly home: string
  /** Each broker has its own subdirectory. */
  readonly logDirectory: string
  /** Name servers for brokers whose files name none; undefined if unknown. */
  readonly nameServers: string | undefined
  /** Memory of all brokers together. */
  readonly memoryBytes: number
  /** Number of brokers that start with the container, and get equal parts of that memory. */
  readonly initialBrokers: number
  /** Reads a broker's configuration. Rejects with an explanation if it is invalid. */
  readonly readConfig: (file: string) => Promise<LiveConfig>
}

interface ContainedBroker {
  readonly file: string
  readonly memoryMib: number
  readonly child: ChildProcess
  readonly ended: Promise<void>
}

/**
 * Runs several brokers on one machine, like RocketMQ's `BrokerContainer`, but each in its own
 * process, so that they use more than one core and a crash affects only one of them.
 */
export class BrokerContainer {
  readonly #options: ContainerOptions
  /** By identity, `cluster:name:id`. */
  readonly #brokers = new Map<string, ContainedBroker>()
  #isStopping: boolean = false

  constructor(options: ContainerOptions) {
    this.#options = options
  }

  /**
   * Starts a broker. Resolves to its identity once it is serving; rejects with the reason if it
   * exits.
   */
  async add(file: string): Promise<string> {
    const config = await this.#options.readConfig(file)
    const identity = identityOf(config)
    const known = this.#brokers.get(identity)
    if (known !== undefined) throw new Error(`${identity} is already running, from ${known.file}`)
    if (this.#isStopping) throw new Error('the container is stopping')
    const { home, logDirectory, nameServers, logger } = this.#options
    const memoryMib = this.#nextMemoryMib()
    const child = spawn(join(home, 'bin', 'mqbroker'), ['-c', file], {
      // The IPC channel terminates the broker when this process dies.
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
      env: {
        ...process.env,
        [MEMORY_VARIABLE]: String(memoryMib),
        LEDGERMQ_LOG_DIR:
          logDirectory === devNull ? devNull : join(logDirectory, identity.replaceAll(':', '-')),
        ...(nameServers === undefined ? {} : { NAMESRV_ADDR: nameServers })
      }
    })
    const ended = new Promise<void>(resolve => child.once('close', () => resolve()))
    this.#brokers.set(identity, { file, memoryMib, child, ended })
    child.stdout!.pipe(process.stdout, { end: false })
    try {
      await waitUntilServing(child)
    } catch (error) {
      this.#brokers.delete(identity)
      throw error
    }
    child.once('exit', (status, signal) => {
      if (!this.#brokers.delete(identity)) return
      logger.error('LMQ7002: Broker exited', { broker: identity, status, signal })
    })
    logger.info('Broker added', { broker: identity, file, memoryMib })
    return identity
  }

  /** Returns an equal part of the memory. The budgets of running brokers cannot shrink. */
  #nextMemoryMib(): number {
    const { memoryBytes, initialBrokers, logger } = this.#options
    const memoryMib = Math.floor(memoryBytes / MIB)
    const count = Math.max(initialBrokers, this.#brokers.size + 1)
    const partMib = Math.max(MEMORY_MIB_MIN, Math.floor(memoryMib / count))
    const budgetsMib = [...this.#brokers.values()].reduce(
      (sum, each) => sum + each.memoryMib,
      partMib
    )
    if (budgetsMib > memoryMib)
      logger.warn("LMQ7071: The brokers' memory budgets exceed the container's memory", {
        budgetsMib,
        memoryMib
      })
    return partMib
  }

  /** Stops a broker gracefully. Returns false if there is none of this identity. */
  async remove(identity: string): Promise<boolean> {
    const broker = this.#brokers.get(identity)
    if (broker === undefined) return false
    this.#brokers.delete(identity)
    broker.child.kill('SIGTERM')
    await broker.ended
    this.#options.logger.info('Broker removed', { broker: identity })
    return true
  }

  /** Stops all brokers concurrently. A second call expedites the shutdown. */
  async stop(): Promise<void> {
    if (this.#isStopping) for (const { child } of this.#brokers.values()) child.kill('SIGTERM')
    this.#isStopping = true
    const brokers = [...this.#brokers.values()]
    for (const { child } of brokers) child.kill('SIGTERM')
    await Promise.all(brokers.map(({ ended }) => ended))
  }
}

/** Returns `cluster:name:id`; in a group the id is the number in `dLegerSelfId`, as in RocketMQ. */
function identityOf({ settings, values }: LiveConfig): string {
  const id = settings.part === 'member' ? settings.selfId.replace(/\D/g, '') : values.brokerId
  return `${settings.clusterName}:${settings.brokerName}:${id}`
}

function waitUntilServing(child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    let output = ''
    const onData = (text: Buffer): void => {
      output = (output + text.toString()).slice(-1_000)
      if (!BOOT_SUCCESS.test(output)) return
      child.stdout!.off('data', onData)
      resolve()
    }
    child.stdout!.on('data', onData)
    child.once('error', reject)
    child.once('close', status =>
      reject(new Error(`the broker exited with status ${status}; see its output for the reason`))
    )
  })
}
