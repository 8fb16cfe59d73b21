/** Starts both systems with the same settings. */
import { rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { freePorts, makeDirectory, until } from '../../../bench/harness/system.ts'
import { MASTER_CLUSTER, MASTER_NAME, RocketMqMaster } from '../../../bench/peers/rocketmqMaster.ts'
import { createRealPlatform, silentLogger } from '../../../src/platform/index.ts'
import { RequestCode, request } from '../../../src/protocol/index.ts'
import { RemotingClient } from '../../../src/remoting/index.ts'
import { Launcher, linesOf, nameServerSettings } from '../../helpers/launcher.ts'
import type { Release } from './comparison.ts'

export interface Addresses {
  readonly nameServer: string
  readonly broker: string
  readonly proxyPort: number
}

export interface Servers extends Addresses {
  stop(): Promise<void>
}

const START_TIMEOUT_MS = 300_000
/** Servers take seconds to open their ports, so runs at the same time must not look for the same. */
const PORTS_FROM = 27_000 + (process.pid % 40) * 40
const DAY_MS = '86400000'
/** Levels up to this one take a second; the last two never become due during a run. */
export const SHORT_LEVEL_MAX = 16

const platform = createRealPlatform()

export function newClient({ clock, network } = platform): RemotingClient {
  return new RemotingClient({ clock, network, logger: silentLogger, connectTimeoutMs: 60_000 })
}

function sharedSettings(release: Release): Record<string, string> {
  return {
    flushDiskType: 'ASYNC_FLUSH',
    enablePropertyFilter: 'true',
    recallMessageEnable: 'true',
    messageDelayLevel: `${'1s '.repeat(SHORT_LEVEL_MAX)}1d 2d`,
    timerPrecisionMs: '200',
    // Checks of transactions would arrive at different times.
    transactionTimeOut: DAY_MS,
    transactionCheckInterval: DAY_MS,
    useServerSideResetOffset: String(release !== '4.9.7')
  }
}

/** These keep RocketMQ small and cheap, and keep it from rejecting requests on a busy machine. */
export const FRUGAL = {
  mappedFileSizeConsumeQueue: '60000',
  maxHashSlotNum: '500000',
  maxIndexNum: '4000000',
  brokerFastFailureEnable: 'false',
  osPageCacheBusyTimeOutMills: '600000',
  diskMaxUsedSpaceRatio: '95',
  timerFlushIntervalMs: DAY_MS,
  // Its thread spins until the first interval has passed.
  transactionMetricFlushInterval: '1500',
  flushIntervalCommitLog: DAY_MS,
  flushIntervalConsumeQueue: DAY_MS,
  enableCompaction: 'false',
  reviveQueueNum: '2',
  serverSelectorThreads: '1',
  serverWorkerThreads: '1',
  timerGetMessageThreadNum: '1',
  timerPutMessageThreadNum: '1',
  registerBrokerTimeoutMills: '60000'
}
export const JAVA_OPTIONS = [
  '-XX:TieredStopAtLevel=1',
  '-XX:+UseSerialGC',
  '-XX:-UsePerfData',
  '-Xverify:none',
  '-Drmq.logback.configurationFile=test/programs/differential/logback.xml'
]
const PROXY_SETTINGS = { grpcClientConsumerMinLongPollingTimeoutMillis: 100 }

async function registered(nameServer: string): Promise<void> {
  const client = newClient()
  const route = (): ReturnType<typeof request> =>
    request(RequestCode.GET_ROUTEINFO_BY_TOPIC, { topic: 'TBW102' })
  try {
    await until(START_TIMEOUT_MS, async () =>
      (await client.invoke(nameServer, route(), 5000)).code === 0 ? true : null
    )
  } finally {
    await client.close()
  }
}

function listening(port: number): Promise<true> {
  const attempt = (): Promise<true> =>
    new Promise((resolve, reject) => {
      const socket = connect(port, '127.0.0.1', () => {
        socket.destroy()
        resolve(true)
      }).on('error', reject)
    })
  return until(START_TIMEOUT_MS, attempt)
}

export async function startRocketMq(release: Release, hasProxy: boolean): Promise<Servers> {
  const master = await RocketMqMaster.start(release, {
    heap: '512m',
    portsFrom: PORTS_FROM,
    settings: { ...sharedSettings(release), ...FRUGAL },
    javaOptions: JAVA_OPTIONS,
    // When 4.9 deletes a topic, it drops the queues of all unlisted topics, also while in use.
    ...(release === '4.9.7' ? { topics: ['RMQ_SYS_TRANS_HALF_TOPIC'] } : {})
  })
  const { nameServer, address, proxyPort } = master
  await registered(nameServer)
  if (hasProxy) {
    await master.startProxy(PROXY_SETTINGS)
    await listening(proxyPort)
  }
  return { nameServer, broker: address, proxyPort, stop: () => master.stop('SIGKILL') }
}

/** `changes` are settings that only LedgerMQ gets. */
export async function startLedgerMq(
  release: Release,
  hasProxy: boolean,
  changes: Readonly<Record<string, string>>
): Promise<Servers> {
  const directory = await makeDirectory('differential')
  const launcher = new Launcher(directory)
  const port = await freePorts(10, PORTS_FROM + 20)
  const nameServer = `127.0.0.1:${port}`
  // The broker also takes ports next to its own.
  const proxyPort = port + 9
  const env = { HOME: directory }
  launcher.serve('namesrv', 'mqnamesrv', linesOf(nameServerSettings(port, directory)), env)
  await listening(port)
  const broker = {
    brokerClusterName: MASTER_CLUSTER,
    brokerName: MASTER_NAME,
    brokerIP1: '127.0.0.1',
    listenPort: port + 3,
    namesrvAddr: nameServer,
    storePathRootDir: join(directory, 'store'),
    mappedFileSizeCommitLog: 67_108_864
  }
  const settings = { ...broker, ...sharedSettings(release), ...changes }
  launcher.serve('broker', 'mqbroker', linesOf(settings), env)
  const proxy = { namesrvAddr: nameServer, grpcServerPort: proxyPort, remotingListenPort: 0 }
  if (hasProxy)
    launcher.serve('proxy', 'mqproxy', JSON.stringify({ ...proxy, ...PROXY_SETTINGS }), env)
  await Promise.all([registered(nameServer), hasProxy && listening(proxyPort)])
  const stop = async (): Promise<void> => {
    await launcher.stopAll()
    await rm(directory, { recursive: true, force: true })
  }
  return { nameServer, broker: `127.0.0.1:${port + 3}`, proxyPort, stop }
}
