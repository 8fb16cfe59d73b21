/** The clusters on which the cells run. */
import type { Test } from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import { Admin, connect } from '../../../src/client/index.ts'
import { commandIo } from '../../../src/launch/startup/environment.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { newDirectory, TIMEOUT_MS } from '../../broker/helpers.ts'
import { startCluster as startMembers } from '../../client/cluster.ts'
import { startProxy } from '../../proxy/rpcClient.ts'
import { CLUSTER, FIRST_GROUP, type Fixture } from './cell.ts'

const SETTINGS = { recallMessageEnable: 'true' }

/** Runs cleanups in reverse order, so that clients close before their servers. */
export class Cleanups {
  readonly #all: (() => unknown)[] = []

  teardown(cleanup: () => unknown): void {
    this.#all.unshift(cleanup)
  }

  async run(): Promise<void> {
    for (const cleanup of this.#all.splice(0)) await cleanup()
  }
}

export async function startTestCluster(
  cleanups: Cleanups,
  settings: Record<string, string> = {}
): Promise<TestCluster> {
  const cluster = await startCluster({ settings: { ...SETTINGS, ...settings } })
  cleanups.teardown(() => cluster.close())
  return cluster
}

/** Starts a group of three members. `failOver` kills its leader, and waits for the next one. */
export async function startGroup(cleanups: Cleanups) {
  const settings = { ...SETTINGS, brokerClusterName: CLUSTER, brokerName: FIRST_GROUP }
  const group = await startMembers(cleanups as unknown as Test, 3, settings)
  await group.settled()
  return {
    address: group.nameServer,
    advance(): never {
      throw new Error('the clocks of a group do not move')
    },
    async failOver(): Promise<void> {
      await group.kill(group.leader())
      await group.settled()
    }
  }
}

/** Starts the clients and the proxy of a cluster. */
export async function fixtureAt(cleanups: Cleanups, address: string): Promise<Fixture> {
  const proxy = await startProxy(cleanups as unknown as Test, address)
  const admin = new Admin({ nameServers: address, callTimeoutMs: TIMEOUT_MS })
  const mq = await connect(address, {
    callTimeoutMs: TIMEOUT_MS,
    sendTimeoutMs: TIMEOUT_MS,
    routePollIntervalMs: 1_000,
    compressFromBytes: Number.POSITIVE_INFINITY,
    logger: silentLogger,
    onError() {}
  })
  cleanups.teardown(() => Promise.all([mq.close(), admin.close()]))
  const env = { TMPDIR: newDirectory() }
  const mqadmin = async (...argv: string[]): Promise<string> => {
    let text = ''
    const print = (more: string): void => {
      text += more
    }
    const io = { ...commandIo(), stdout: print, stderr: print, env }
    if ((await runMqadmin([...argv, '-n', address], io)) !== 0) throw new Error(text.trim())
    return text
  }
  return { address, mq, admin, proxyPort: proxy.port, mqadmin }
}
