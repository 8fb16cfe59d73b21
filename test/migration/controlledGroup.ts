import type { Test } from 'tap'
import { type Socket, silentLogger } from '../../src/platform/index.ts'
import {
  getInt64,
  putInt32,
  putInt64,
  type RemotingCommand,
  RequestCode,
  response
} from '../../src/protocol/index.ts'
import { RemotingServer } from '../../src/remoting/index.ts'
import { platform } from '../broker/helpers.ts'
import { RocketMqMaster } from './rocketmqMaster.ts'

const [HANDSHAKE_BYTES, REPORT_BYTES] = [16, 12]
const SEND_MS = 5

export function json(value: unknown): RemotingCommand {
  return response(0, null, null, Buffer.from(JSON.stringify(value)))
}

/** Two brokers in controller mode that share a recorded log, and their controller. */
export class ControlledGroup {
  readonly brokers: readonly [RocketMqMaster, RocketMqMaster]
  readonly epochs = [{ epoch: 1, startOffset: 0 }]
  /** End of the slave's log; null if it has everything. */
  replicated: number | null = null
  /** The party that has removed the slave from the in-sync set. */
  removedBy: 'nobody' | 'master' | 'both' = 'nobody'
  /** Whether the controller has a master for the name. */
  hasMaster = true
  /** Whether the controller has recent heartbeats of the slave under the group's name. */
  isSlaveAlive = false
  /** Number of requests for the in-sync set. */
  polls = 0
  /** Further brokers that the controller knows. */
  readonly lost: string[] = []
  /** The learner flag of each handshake. */
  readonly learners: boolean[] = []
  master: RocketMqMaster
  readonly #sockets = new Set<Socket>()

  private constructor(brokers: [RocketMqMaster, RocketMqMaster]) {
    this.brokers = brokers
    this.master = brokers[0]
  }

  static async start(t: Test): Promise<ControlledGroup> {
    const { clock, network } = platform
    const first = await RocketMqMaster.start(t, 'master-5.3.3.tgz')
    const group = new ControlledGroup([first, await first.again(t, 'listenPort=0')])
    const controller = new RemotingServer({ clock, network, logger: silentLogger, port: 0 })
    controller.handle(RequestCode.CONTROLLER_GET_METADATA_INFO, () => response(0))
    controller.handle(RequestCode.CONTROLLER_GET_SYNC_STATE_DATA, () => group.#replicas())
    await controller.start()
    const ha = await network.listen({ host: '127.0.0.1', port: 0 }, socket => group.#serve(socket))
    t.teardown(() => {
      for (const socket of group.#sockets) socket.destroy()
      return Promise.all([controller.stop(), ha.close()])
    })
    for (const broker of group.brokers) {
      broker.settings.set('enableControllerMode', 'true')
      broker.settings.set('controllerAddr', `127.0.0.1:${controller.port}`)
      broker.settings.set('controllerHeartBeatTimeoutMills', '10')
      broker.settings.set('haListenPort', String(ha.port))
      broker.handle(RequestCode.GET_BROKER_EPOCH_CACHE, () => json({ epochList: group.epochs }))
      broker.handle(RequestCode.GET_BROKER_HA_STATUS, () => group.#status(broker))
    }
    group.#assignRoles()
    return group
  }

  get addresses(): string {
    return this.brokers.map(({ address }) => address).join(';')
  }

  /** Elects the slave, whose log ends at `startOffset`. */
  elect(startOffset = this.master.log.end): void {
    this.master = this.brokers.find(broker => broker !== this.master)!
    this.epochs.push({ epoch: this.epochs.length + 1, startOffset })
    this.#assignRoles()
    for (const socket of this.#sockets) socket.destroy()
  }

  #assignRoles(): void {
    for (const broker of this.brokers) {
      broker.settings.set('brokerRole', broker === this.master ? 'SYNC_MASTER' : 'SLAVE')
      broker.settings.set('brokerId', broker === this.master ? '0' : '2')
    }
  }

  #replicas(): RemotingCommand {
    this.polls += 1
    const list = (addresses: string[]) =>
      addresses.map(brokerAddress => ({
        brokerAddress,
        alive: this.isSlaveAlive || brokerAddress === this.master.address
      }))
    const info = {
      masterAddress: this.hasMaster ? this.master.address : null,
      masterEpoch: this.epochs.length,
      inSyncReplicas: list(this.addresses.split(';').slice(0, this.removedBy === 'both' ? 1 : 2)),
      notInSyncReplicas: list(this.lost)
    }
    return json({ replicasInfoTable: { 'broker-a': info } })
  }

  #status({ settings, log }: RocketMqMaster): RemotingCommand {
    const slave = { inSync: true, slaveAckOffset: this.replicated ?? log.end }
    const slaves = this.removedBy === 'nobody' ? [slave] : []
    return json({
      master: settings.get('brokerRole') !== 'SLAVE',
      masterCommitLogMaxOffset: log.end,
      inSyncSlaveNums: slaves.length,
      haConnectionInfo: slaves
    })
  }

  /** Sends the log as `AutoSwitchHAConnection` does, with a heartbeat if nothing is new. */
  #serve(socket: Socket): void {
    const { log } = this.master
    const received = Buffer.alloc(HANDSHAKE_BYTES + REPORT_BYTES)
    let filled = 0
    let from: number | null = null
    const send = (headBytes: number, state: number, offset: number, body: Buffer): void => {
      const head = Buffer.alloc(headBytes)
      putInt32(head, 0, state)
      putInt32(head, 4, body.length)
      putInt64(head, 8, offset)
      socket.write([Buffer.concat([head, body])])
    }
    socket.onData({
      nextSpace: () => (from === null ? received.subarray(filled) : received),
      received: bytes => {
        filled += bytes
        if (filled === HANDSHAKE_BYTES) {
          this.learners.push(received.readInt16BE(6) === 1)
          send(20, 1, log.end, Buffer.alloc(12 * this.epochs.length))
        } else if (filled === received.length) from = getInt64(received, HANDSHAKE_BYTES + 4)
      }
    })
    const timer = platform.clock.every(SEND_MS, () => {
      if (from === null) return
      send(36, 2, from, log.bytes.subarray(from, log.end))
      from = log.end
    })
    this.#sockets.add(socket)
    socket.onClose(() => timer.cancel())
  }
}
