/** Three brokers behind a gRPC proxy, ours or RocketMQ's. */
import type { ChildProcess } from 'node:child_process'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Brokers, CLUSTER } from '../brokers.ts'
import { type Children, freePorts, until } from '../harness/system.ts'
import { LEDGER_CLUSTER, RocketMq, resolveClassPath } from '../peers/rocketmq.ts'

const START_TIMEOUT_MS = 120_000
/** Above the brokers' ports: a follower that still starts has not opened all of its own. */
const PROXY_PORT_MIN = 25_000

/** A cluster that runs. */
export interface Cluster {
  readonly name: string
  readonly cluster: string
  readonly nameServer: string
  /** Address of the leader. */
  readonly address: string
  /** Program and arguments that start its proxy; the options are the same. */
  readonly proxy: readonly string[]
  readonly brokerPids?: readonly string[]
  stop(): Promise<void>
}

/** `checkout` is another built one. */
export async function ours(checkout?: string): Promise<Cluster> {
  const settings = { flushDiskType: 'SYNC_FLUSH' }
  const brokers = await Brokers.start({ name: 'grpc', members: 3, settings, checkout })
  return {
    name: checkout ?? 'LedgerMQ',
    cluster: CLUSTER,
    nameServer: brokers.namesrv,
    address: brokers.addresses[await brokers.leader()]!,
    proxy: [join(checkout ?? '.', 'bin/mqproxy')],
    get brokerPids() {
      return brokers.addresses.map((_, member) => brokers.pid(member))
    },
    stop: () => brokers.end()
  }
}

/** Its proxy writes logs into `directory`. */
export async function theirs(
  version: string,
  directory: string,
  mode: 'dledger' | 'controller' = 'dledger'
): Promise<Cluster> {
  // It rejects what waits for 200 ms, which happens on a busy machine.
  const more = ['waitTimeMillsInSendQueue=10000']
  const system = new RocketMq({ version, mode, heap: '768m', more })
  const reason = await system.start()
  const classPath = await resolveClassPath(version)
  if (reason !== null || 'reason' in classPath) throw new Error(reason ?? 'no class path')
  const { nameServer, address } = await system.target()
  const main = 'org.apache.rocketmq.proxy.ProxyStartup'
  return {
    name: system.name,
    cluster: LEDGER_CLUSTER,
    nameServer,
    address,
    proxy: ['java', '-Xmx768m', `-Duser.home=${directory}`, '-cp', classPath.text, main],
    stop: () => system.stop()
  }
}

/** Resolves when the cluster's proxy serves. Its files go into `directory`. */
export async function startProxy(
  cluster: Cluster,
  children: Children,
  directory: string
): Promise<{ port: number; proxy: ChildProcess }> {
  const { nameServer } = cluster
  const port = await freePorts(2, PROXY_PORT_MIN)
  const home = join(directory, cluster.cluster)
  const config = {
    rocketMQClusterName: cluster.cluster,
    proxyClusterName: cluster.cluster,
    grpcServerPort: port,
    remotingListenPort: port + 1
  }
  await writeFile(`${home}.json`, JSON.stringify(config))
  const [program = '', ...args] = cluster.proxy
  const words = [...args, '-pm', 'cluster', '-n', nameServer, '-pc', `${home}.json`]
  const proxy = children.spawn(program, words, `${home}.out`, { RMQ_PROXY_HOME: directory })
  await until(START_TIMEOUT_MS, async () =>
    (await readFile(`${home}.out`, 'utf8')).includes('startup successfully') ? true : null
  )
  return { port, proxy }
}
