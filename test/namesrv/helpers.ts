import { readFileSync } from 'node:fs'
import type { Test } from 'tap'
import type { AuditFiles } from '../../src/access/index.ts'
import { NameServer, NamesrvConfig } from '../../src/namesrv/index.ts'
import {
  createRealPlatform,
  type Disk,
  type Logger,
  silentLogger
} from '../../src/platform/index.ts'
import {
  type DataVersion,
  RegisterBrokerBody,
  type RemotingCommand,
  RequestCode,
  request,
  TopicConfig,
  TopicConfigSerializeWrapper,
  TopicRouteData
} from '../../src/protocol/index.ts'
import { serverAccounts } from '../helpers/checklist.ts'
import type { FakeClock } from '../helpers/fakeClock.ts'
import { enforcing } from '../helpers/platform.ts'
import { RawPeer } from '../helpers/rawPeer.ts'

/** Shared by all name servers: each platform that listens spends 0.3 s on a key for TLS. */
const machine = createRealPlatform()

export interface Running {
  server: NameServer
  directory: string
  /** A client of its own; closed with the test. */
  connect(): Promise<RawPeer>
  stop(): Promise<void>
}

export async function startNameServer(
  t: Test,
  options: {
    settings?: Record<string, string>
    clock?: FakeClock
    disk?: Disk
    logger?: Logger
    directory?: string
    memoryBytes?: number
    auditFiles?: AuditFiles | undefined
  } = {}
): Promise<Running> {
  const directory = options.directory ?? t.testdir()
  const entries = new Map(
    Object.entries({
      listenPort: '0',
      bindAddress: '127.0.0.1',
      kvConfigPath: `${directory}/kv/kvConfig.json`,
      waitSecondsForService: '0',
      ...serverAccounts,
      ...options.settings
    })
  )
  const config = NamesrvConfig.parse(entries, {
    userHome: directory,
    rocketmqHome: '/opt/rmq',
    configFile: `${directory}/namesrv.conf`
  })
  const platform = { ...machine, ...enforcing }
  if (options.clock !== undefined) platform.clock = options.clock
  if (options.disk !== undefined) platform.disk = options.disk
  const { memoryBytes } = options
  if (memoryBytes !== undefined) platform.host = { ...machine.host, memoryBytes: () => memoryBytes }
  const server = new NameServer(
    config,
    platform,
    options.logger ?? silentLogger,
    options.auditFiles
  )
  await server.start()
  const { port } = server
  const peers: RawPeer[] = []
  const stop = async (): Promise<void> => {
    for (const peer of peers) peer.destroy()
    await server.stop()
  }
  t.teardown(stop)
  const connect = async (): Promise<RawPeer> => {
    const peer = await RawPeer.connect(port)
    peers.push(peer)
    return peer
  }
  return { server, directory, connect, stop }
}

let opaque = 1_000

export function invoke(
  peer: RawPeer,
  code: number,
  fields: Record<string, string> | null = null,
  body: Buffer | string | null = null,
  language?: number
): Promise<RemotingCommand> {
  const command = request(code, fields, typeof body === 'string' ? Buffer.from(body) : body)
  return peer.invoke({ ...command, opaque: opaque++, language: language ?? command.language })
}

export interface BrokerClaim {
  id: number
  addr: string
  name?: string
  cluster?: string
  version?: Partial<DataVersion>
  topics?: Record<string, Partial<TopicConfig>>
  fields?: Record<string, string>
}

export function registration(claim: BrokerClaim): {
  fields: Record<string, string>
  body: Buffer
} {
  const body = RegisterBrokerBody.of({
    topicConfigSerializeWrapper: TopicConfigSerializeWrapper.of({
      dataVersion: { counter: 1, timestamp: 1, stateVersion: 0, ...claim.version },
      topicConfigTable: new Map(
        Object.entries(claim.topics ?? {}).map(([topicName, config]) => [
          topicName,
          TopicConfig.of({ topicName, readQueueNums: 4, writeQueueNums: 4, ...config })
        ])
      )
    })
  })
  const fields = {
    brokerName: claim.name ?? 'b',
    brokerAddr: claim.addr,
    clusterName: claim.cluster ?? 'C',
    haServerAddr: `${claim.addr}0`,
    brokerId: String(claim.id),
    compressed: 'false',
    bodyCrc32: '0',
    ...claim.fields
  }
  return { fields, body: RegisterBrokerBody.encode(body) }
}

export function register(peer: RawPeer, claim: BrokerClaim): Promise<RemotingCommand> {
  const { fields, body } = registration(claim)
  return invoke(peer, RequestCode.REGISTER_BROKER, fields, body)
}

/**
 * Returns a client's view of a topic: `id=address …` of its first broker and `perm queues`, or the
 * error code.
 */
export async function seen(peer: RawPeer, topic: string): Promise<string> {
  const response = await invoke(peer, RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic })
  if (response.code !== 0) return `code ${response.code}`
  const { brokerDatas, queueDatas } = TopicRouteData.decode(response.body)
  const ids = [...brokerDatas[0]!.brokerAddrs].map(([id, addr]) => `${id}=${addr}`).join(' ')
  const { perm, writeQueueNums } = queueDatas[0]!
  return `${ids} / perm ${perm} queues ${writeQueueNums}`
}

export interface Exchange {
  from: string
  header: string
  request: { header: RemotingCommand; frame: string; bodyText?: string }
  response: { header: RemotingCommand; frame: string; bodyText?: string } | null
}

export function recorded(name: string): Exchange[] {
  return JSON.parse(readFileSync(`test/vectors/remoting/${name}.json`, 'utf8')) as Exchange[]
}
