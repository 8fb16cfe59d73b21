/**
 * The run with a moved clock: a name server, a broker, a proxy, both gateways and their clients in
 * this process, with an in-memory disk. Each day has one round of the workload. None of them is
 * ever restarted: restarts are measured on a copy of the store.
 */
import { join } from 'node:path'
import { AmqpGateway, parseAmqpSettings } from '../../../src/amqp/index.ts'
import { type Broker, LiveConfig, openBroker } from '../../../src/broker/index.ts'
import { MqttGateway, parseMqttSettings } from '../../../src/mqtt/index.ts'
import { NameServer, NamesrvConfig } from '../../../src/namesrv/index.ts'
import {
  createRealPlatform,
  type Disk,
  silentLogger as logger,
  type Platform,
  pause,
  TLS_DEFAULTS
} from '../../../src/platform/index.ts'
import { ProxyServer, parseProxySettings } from '../../../src/proxy/index.ts'
import { MemoryDisk } from '../../../src/testing/memoryDisk.ts'
import { MemoryState } from '../../../src/testing/memoryState.ts'
import { FakeClock } from '../../helpers/fakeClock.ts'
import { cpuMs, ownUsage } from './probe.ts'
import type { Sample, Values } from './samples.ts'
import { stateValues } from './state.ts'
import { Workload } from './workload.ts'

const HOST = '127.0.0.1'
const STORE = '/store'
export const SERIES = 'all in one process'
/** Time that passes in each event loop tick, so that the host's speed causes no timeout. */
const TICK_MS = 10
const DAY_MS = 86_400_000
/** The rest of a day passes in jumps, after each of which every overdue timer fires once. */
const JUMPS = 4
const AFTER_JUMP_MS = 300
const SAMPLE_DAYS = 5
export const SETTINGS = {
  brokerClusterName: 'Year',
  brokerName: 'year',
  brokerIP1: HOST,
  bindAddress: HOST,
  listenPort: '0',
  storePathRootDir: STORE,
  mappedFileSizeCommitLog: '262144',
  mappedFileSizeConsumeQueue: '4000',
  tailCacheBytes: '1048576',
  flushDiskType: 'ASYNC_FLUSH',
  deleteWhen: Array.from({ length: 24 }, (_, hour) => String(hour).padStart(2, '0')).join(';'),
  // Adds the statistics that only metrics need.
  metricsExporterType: 'PROM',
  metricsPromExporterPort: '0'
}

export async function runYear(
  { days, perKind }: { readonly days: number; readonly perKind: number },
  add: (sample: Sample) => void
): Promise<void> {
  const clock = new FakeClock()
  const tick = (): void => {
    ticking = setImmediate(tick)
    clock.stall(TICK_MS)
  }
  let ticking = setImmediate(tick)
  const tls = { ...TLS_DEFAULTS, mode: 'disabled' } as const
  const platform = { ...createRealPlatform(tls), clock, disk: new MemoryDisk(clock) }
  const home = { userHome: '/home', rocketmqHome: '/home' }
  const entries = new Map(Object.entries({ listenPort: '0', bindAddress: HOST }))
  const nameServer = new NameServer(NamesrvConfig.parse(entries, home), platform, logger)
  await nameServer.start()
  const nameServers = `${HOST}:${nameServer.port}`
  const state = new MemoryState()
  const broker = await startBroker(platform, state, nameServers)
  const common = { nameServers, platform, logger, tls }
  const proxy = new ProxyServer({
    ...common,
    ...parseProxySettings('{"grpcServerPort":0,"remotingListenPort":0}')
  })
  const mqtt = new MqttGateway({
    ...common,
    ...parseMqttSettings('mqttPort=0\nmqttTlsPort=0\nmqttWebSocketPort=0'),
    secure: platform.network
  })
  const amqp = new AmqpGateway({ ...common, ...parseAmqpSettings('amqpPort=0') })
  for (const server of [proxy, mqtt, amqp]) await server.start()
  const ports = { grpc: proxy.port, mqtt: mqtt.port, amqp: amqp.port }
  const workload = new Workload({ cluster: 'Year', nameServers, ports, platform, perKind })
  await workload.start()

  const { checker } = workload
  const startMs = clock.monotonicMs()
  let before = { cpuMs: cpuMs(), messages: 0 }
  for (let day = 1; day <= days; day++) {
    const lost = await workload.round(day - 1)
    if (lost.length > 0) add({ at: day, problem: `lost: ${lost.join(', ')}` })
    for (let left = JUMPS; left > 0; left--) {
      clock.stall((startMs + day * DAY_MS - clock.monotonicMs()) / left)
      await pause(clock, AFTER_JUMP_MS)
    }
    if (day % SAMPLE_DAYS !== 0) continue
    const cpu = (1000 * (cpuMs() - before.cpuMs)) / (checker.acknowledged - before.messages)
    const { heap, descriptors } = ownUsage()
    const records = [...state.pairs].map(
      ([key, value]) => [Buffer.from(key, 'hex'), value] as const
    )
    const values = {
      heap: { [SERIES]: heap },
      descriptors: { [SERIES]: descriptors },
      cpu: { [SERIES]: cpu },
      ...stateValues(SERIES, records),
      ...(await restartCopy(platform, state))
    }
    const trimmedBytes = broker.store.tables.keptFrom(0)
    add({ at: day, values, counts: checker.counts, trimmedBytes })
    before = { cpuMs: cpuMs(), messages: checker.acknowledged }
  }
  add({ at: days, counts: checker.counts, isLast: true })
  await workload.close()
  for (const server of [proxy, mqtt, amqp]) await server.stop()
  await stop(broker)
  await nameServer.stop()
  clearImmediate(ticking)
}

async function startBroker(
  platform: Platform,
  state: MemoryState,
  namesrvAddr = ''
): Promise<Broker> {
  const config = new LiveConfig(Object.entries({ ...SETTINGS, namesrvAddr }), {}, platform)
  const adapters = { openState: async () => state }
  const broker = await openBroker(config, platform, logger, { adapters })
  await broker.start()
  while (!broker.term.isActive) await pause(platform.clock, TICK_MS)
  return broker
}

export async function stop(broker: Broker): Promise<void> {
  // The second call ends it without waiting for clients.
  await Promise.all([broker.stop(), broker.stop()])
}

/** Starts a broker on a copy of the store, as after a crash, and measures both. */
async function restartCopy(platform: Platform, state: MemoryState): Promise<Values> {
  const copy = new MemoryState()
  copy.pairs = new Map(state.pairs)
  const disk = new MemoryDisk(platform.clock)
  const sizes = await copyFolder(platform.disk, disk, STORE)
  const beforeMs = cpuMs()
  const broker = await startBroker({ ...platform, disk }, copy)
  const restartMs = cpuMs() - beforeMs
  await stop(broker)
  return {
    disk: { [SERIES]: sizes.reduce((sum, bytes) => sum + bytes, 0) / 1e6 },
    files: { [SERIES]: sizes.length },
    restart: { [SERIES]: restartMs }
  }
}

/** Resolves to the sizes of all files and folders. All reads are in one event loop tick. */
async function copyFolder(from: Disk, to: Disk, folder: string): Promise<number[]> {
  await to.makeDirectory(folder)
  const copies = (await from.list(folder)).map(async ({ name, isDirectory, bytes }) => {
    const path = join(folder, name)
    if (isDirectory) return [0, ...(await copyFolder(from, to, path))]
    // A file may be deleted meanwhile.
    const content = await from.readFile(path).catch(() => null)
    if (content !== null) await to.writeFileAtomic(path, content)
    return [bytes]
  })
  return (await Promise.all(copies)).flat()
}
