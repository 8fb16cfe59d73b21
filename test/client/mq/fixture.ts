import type { Test } from 'tap'
import { Admin, type Client, connect } from '../../../src/client/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { Collector, TIMEOUT_MS } from '../cluster.ts'

export const HOUR_MS = 3_600_000

/** Starts a cluster with a clock that the test moves, and clients that end with the test. */
export async function startFixture(t: Test, settings: Record<string, string> = {}) {
  const cluster = await startCluster({ settings })
  const problems = new Collector<string>()
  const clients: Client[] = []
  const client = async (): Promise<Client> => {
    const timeouts = { callTimeoutMs: TIMEOUT_MS, sendTimeoutMs: TIMEOUT_MS }
    const onError = (error: Error): void => problems.add(error.message)
    clients.push(await connect(cluster.address, { ...timeouts, onError }))
    return clients.at(-1)!
  }
  const admin = new Admin({ nameServers: cluster.address, callTimeoutMs: TIMEOUT_MS })
  t.teardown(async () => {
    await Promise.all([admin.close(), ...clients.map(each => each.close())])
    await cluster.close()
  })
  return { cluster, admin, problems, client, mq: await client() }
}

/** A promise that the test resolves, to hold a handler. */
export function newGate(): { readonly opened: Promise<void>; open(): void } {
  let open = (): void => {}
  const opened = new Promise<void>(resolve => {
    open = resolve
  })
  return { opened, open }
}
