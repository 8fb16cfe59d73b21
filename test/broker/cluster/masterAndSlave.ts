import type { Test } from 'tap'
import type { Broker } from '../../../src/broker/index.ts'
import { type Logger, silentLogger } from '../../../src/platform/index.ts'
import { freePorts } from '../../helpers/freePorts.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import { kill, newDirectory, type Settings, startBroker, until } from '../helpers.ts'

/** A master, its slaves and a name server, configured as in RocketMQ. */
export class Pair {
  readonly nameServer: string
  readonly #t: Test
  readonly #ports: readonly number[]
  readonly #directory = newDirectory()

  private constructor(t: Test, nameServer: string, ports: readonly number[]) {
    this.#t = t
    this.nameServer = nameServer
    this.#ports = ports
  }

  static async of(t: Test): Promise<Pair> {
    const { server } = await startNameServer(t)
    return new Pair(t, `127.0.0.1:${server.port}`, await freePorts(4))
  }

  /** Starts the broker with this id; 0 is the master. It keeps its directory and its ports. */
  open(brokerId: number, more: Settings = {}, logger: Logger = silentLogger): Promise<Broker> {
    const settings = {
      namesrvAddr: this.nameServer,
      brokerId: String(brokerId),
      brokerRole: brokerId === 0 ? 'ASYNC_MASTER' : 'SLAVE',
      haListenPort: String(this.#ports[brokerId]),
      storePathRootDir: `${this.#directory}/${brokerId}`,
      ...more
    }
    return startBroker(this.#t, settings, { logger, isMortal: true })
  }

  directoryOf(brokerId: number): string {
    return `${this.#directory}/${brokerId}`
  }

  /** As `kill -9`. */
  kill(broker: Broker): Promise<void> {
    return kill(broker)
  }
}

/** Resolves when the slave has everything that its master has. */
export function caughtUp(slave: Broker, master: Broker): Promise<void> {
  return until(() => {
    const { membership, appliedIndex } = slave.store.raft.status()
    return membership === 'learner' && appliedIndex === master.store.raft.status().commitIndex
  })
}
