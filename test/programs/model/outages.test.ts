// tier: thorough (a cluster for each case); needs: own-process
/** The leases that a proxy renews, over an outage of their broker group, on simulated time. */
import { tagSubscription } from '../../../src/client/message/subscription.ts'
import {
  ClientInstance,
  changeLiteSubscription,
  ITSELF,
  PopLeases,
  pop,
  popLite,
  resolveOptions
} from '../../../src/client/parts.ts'
import { MemoryShare, silentLogger } from '../../../src/platform/index.ts'
import { parseProxySettings } from '../../../src/proxy/index.ts'
import { Deliveries } from '../../../src/proxy/receive/deliveries.ts'
import { readReceipt, receiptText } from '../../../src/proxy/receive/receipts.ts'
import { LEASE_OPTIONS, Renewals } from '../../../src/proxy/receive/renewals.ts'
import { CLUSTER, NAME_SERVER } from './cluster.ts'
import type { Environment } from './environment.ts'
import { expect, scripted } from './scripted.ts'

const KINDS = {
  unordered: ['+message.type=NORMAL', {}],
  ordered: ['+message.type=FIFO', { shardingKey: 'k' }],
  keyed: ['+order.by=KEY', { shardingKey: 'k' }],
  lite: ['+message.type=LITE', { liteTopic: 'k' }]
} as const
type Kind = keyof typeof KINDS

const OWNER = { group: 'G', topic: 'T', user: '' }
const { settings } = parseProxySettings('{}')

/** Sends a job, and returns the parts of a proxy that lease it. gRPC itself is not simulated. */
async function prepare(environment: Environment, kind: Kind) {
  const [attribute, series] = KINDS[kind]
  const { platform } = environment.cluster
  await environment.updateTopic('T', 1, '-a', attribute)
  const binding = kind === 'lite' ? ['--attributes', '+lite.bind.topic=T'] : []
  await environment.mqadmin('updateSubGroup', '-c', CLUSTER, '-g', 'G', ...binding)
  const options = resolveOptions({ nameServers: NAME_SERVER, platform, logger: silentLogger })
  const backend = new ClientInstance(options, { producerGroups: [], consumer: null })
  const leases = new PopLeases(backend, LEASE_OPTIONS)
  const deliveries = new Deliveries(backend, leases)
  const renewals = new Renewals({
    ...{ logger: silentLogger, share: new MemoryShare(2 ** 30), leases, settings },
    hide: (owner, receipt, ms) => deliveries.changeInvisibility(owner, receipt, ms),
    isAlive: () => true
  })
  const requester = backend.actingFor(ITSELF)
  const target = { topic: 'T', brokerName: 'b' }
  const invisibleMs = settings.defaultInvisibleTimeMills
  const popOnce = async () => {
    const call = { maxMessages: 1, invisibleMs, waitMs: 1_000, attemptId: environment.nextName() }
    if (kind !== 'lite') {
      const group = { group: 'G', popFrom: 'first', orderly: kind !== 'unordered' } as const
      return await pop(requester, group, target, {
        ...call,
        subscription: tagSubscription('T', '*', 1)
      })
    }
    const change = { ...OWNER, clientId: 'c', liteTopicSet: ['k'], version: 0 }
    await changeLiteSubscription(requester, { ...change, action: 'PARTIAL_ADD' }, 0)
    return await popLite(requester, { group: 'G', clientId: 'c' }, target, call)
  }
  /** Polls until a message comes, or for so many ms. Resolves to its receipt, or to null. */
  const receive = async (withinMs: number): Promise<string | null> => {
    for (const endMs = environment.nowMs + withinMs; environment.nowMs < endMs; ) {
      const [message] = await popOnce().catch(() => [])
      if (message) return receiptText(message.handle, 0, 1, kind === 'lite' ? 'k' : null)
      await environment.pause(100)
    }
    return null
  }
  await environment.mq.send('T', 'job', series)
  return { renewals, deliveries, receive, receipt: (await receive(5_000))! }
}

/** Stops the only broker from before the first renewal until after the end of the lease. */
async function outage(environment: Environment): Promise<void> {
  await environment.pause(40_000)
  await environment.cluster.restartLeader('kill', 38_000)
}

for (const kind of Object.keys(KINDS) as Kind[]) {
  scripted(`${kind}: a running job is not delivered again after an outage`, async environment => {
    const { renewals, deliveries, receive, receipt } = await prepare(environment, kind)
    renewals.add('c', OWNER, receipt)
    await outage(environment)
    expect(await receive(30_000), 'null')
    const current = await renewals.pauseRenewal('c', receipt)
    await deliveries.acknowledge(OWNER, readReceipt(current, environment.nowMs))
    renewals.endPause('c', receipt, true)
    expect(await receive(70_000), 'null')
  })

  scripted(`${kind}: a job that nobody renews returns 10 s after an outage`, async environment => {
    const { receive } = await prepare(environment, kind)
    await outage(environment)
    expect(await receive(6_000), 'null')
    expect((await receive(6_000)) !== null, 'true')
  })
}

scripted('a new leader does not delay an ordered job that is released', async environment => {
  const { deliveries, receive, receipt } = await prepare(environment, 'ordered')
  await outage(environment)
  await deliveries.changeInvisibility(OWNER, readReceipt(receipt, 0), 1_000)
  expect((await receive(3_000)) !== null, 'true')
})
