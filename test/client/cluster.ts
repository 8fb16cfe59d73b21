import type { Test } from 'tap'
import type { Broker } from '../../src/broker/index.ts'
import {
  Admin,
  Producer,
  PushConsumer,
  type PushConsumerOptions,
  type ReceivedMessage
} from '../../src/client/index.ts'
import { ClientInstance, resolveOptions } from '../../src/client/parts.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { isSystemTopic } from '../../src/protocol/index.ts'
import {
  halt,
  memberSettings,
  newDirectory,
  OWN_TOPIC,
  platform,
  type Settings,
  type StartOptions,
  startBroker,
  TIMEOUT_MS,
  until
} from '../broker/helpers.ts'
import { clientOptions, followsChecklist, operators, SERVERS, TEAM } from '../helpers/checklist.ts'
import { startNameServer } from '../namesrv/helpers.ts'

export { TIMEOUT_MS, until }

/** Under the checklist, creates the gateways' user and the default quotas at a leader. */
export async function createTeam({ auth, quotas }: Broker): Promise<void> {
  if (!followsChecklist) return
  await until(() => auth.user(SERVERS.accessKey) !== undefined)
  const subject = `User:${TEAM.username}`
  // Tests choose any names, so no prefix covers them.
  const entry = { resource: 'Topic:*', actions: ['Pub', 'Sub'], sourceIps: [], decision: 'Allow' }
  await auth.putUser(TEAM.username, () => TEAM)
  await auth.putAcl(subject, { subject, policies: [{ policyType: 'Custom', entries: [entry] }] })
  await quotas.change('', () => ({
    storedBytes: 2 ** 32,
    sendBytesPerSecond: 2 ** 28,
    groups: 500
  }))
}

/** A name server and one broker, or three in one Raft group, in this process. */
export interface Cluster {
  readonly nameServer: string
  readonly brokers: Broker[]
  readonly admin: Admin
  leader(): Broker
  /** Makes a topic; resolves when the name server knows it of this broker group. */
  topic(name: string, queues: number): Promise<void>
  /** Ends a broker as a kill does for its clients: connections and port are gone at once. */
  kill(broker: Broker): Promise<void>
  /** Resolves when one broker is the leader and the name server lists it. */
  settled(): Promise<Broker>
}

/** With `namesrvAddr` among the settings, the group joins the cluster of that name server. */
export async function startCluster(
  t: Test,
  members: 1 | 3,
  given: Settings = {},
  options: StartOptions = {}
): Promise<Cluster> {
  const directory = newDirectory()
  const { initAuthenticationUser } = given
  const ownNameServer = async (): Promise<string> => {
    const { server } = await startNameServer(t, {
      directory: `${directory}/ns`,
      auditFiles: options.auditFiles,
      settings: followsChecklist && initAuthenticationUser ? { initAuthenticationUser } : {}
    })
    return `127.0.0.1:${server.port}`
  }
  const nameServer = given['namesrvAddr'] ?? (await ownNameServer())
  const common = { namesrvAddr: nameServer, ...given }
  const settings = members === 1 ? [common] : await memberSettings(members, common)
  const brokers = await Promise.all(settings.map(each => startBroker(t, each, options)))
  const admin = new Admin({ nameServers: nameServer, callTimeoutMs: TIMEOUT_MS, ...clientOptions })
  t.teardown(() => admin.close())
  const leader = (): Broker => {
    const found = brokers.find(broker => broker.term.isActive)
    if (found === undefined) throw new Error('nobody leads')
    return found
  }
  const settled = async (): Promise<Broker> => {
    await until(() => brokers.some(broker => broker.term.isActive))
    for (;;) {
      const route = await admin.route(OWN_TOPIC).catch(() => null)
      const published = new Set(route?.brokers.map(({ addresses }) => addresses.get(0)))
      const found = brokers.find(broker => broker.term.isActive && published.has(broker.address))
      if (found !== undefined) return found
      await new Promise(resolve => setTimeout(resolve, 5))
    }
  }
  const kill = async (broker: Broker): Promise<void> => {
    brokers.splice(brokers.indexOf(broker), 1)
    await halt(broker)
  }
  const topic = async (name: string, queues: number): Promise<void> => {
    const { topics, config } = leader()
    await topics.ensure({
      topicName: name,
      readQueueNums: queues,
      writeQueueNums: queues,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false
    })
    for (;;) {
      const route = await admin.route(name).catch(() => null)
      if (route?.queues.some(({ brokerName }) => brokerName === config.values.brokerName)) return
      await new Promise(resolve => setTimeout(resolve, 5))
    }
  }
  if (followsChecklist) {
    await createTeam(await settled())
    const provide = async (name: string): Promise<void> => {
      if (leader().topics.find(name) === undefined && !isSystemTopic(name)) await topic(name, 4)
    }
    // During a failover, tests send only to topics that exist.
    if (given['namesrvAddr'] === undefined)
      operators.set(nameServer, name => provide(name).catch(() => {}))
  }
  return { nameServer, brokers, admin, leader, kill, settled, topic }
}

/** Under the checklist, creates topics that a test's first messages would create otherwise. */
export async function provide({ nameServer }: Cluster, ...topics: string[]): Promise<void> {
  for (const topic of topics) await operators.get(nameServer)?.(topic)
}

/** A gateway's client that sees new routes soon. Its clock is a minute ahead. */
export function backendOf(t: Test, { nameServer }: Cluster): ClientInstance {
  const clock = { ...platform.clock, wallMs: () => platform.clock.wallMs() + 60_000 }
  const backend = new ClientInstance(
    resolveOptions({
      nameServers: nameServer,
      platform: { ...platform, clock },
      logger: silentLogger,
      routePollIntervalMs: 100,
      ...clientOptions
    }),
    { producerGroups: [], consumer: null }
  )
  t.teardown(() => backend.close())
  return backend
}

/** Collects a listener's messages, and wakes callers that wait for a count. */
export class Collector<T> {
  readonly items: T[] = []
  #waiting: { count: number; resolve: () => void }[] = []

  add(item: T): void {
    this.items.push(item)
    for (const waiting of this.#waiting.filter(w => w.count <= this.items.length)) waiting.resolve()
    this.#waiting = this.#waiting.filter(w => w.count > this.items.length)
  }

  /** Rejects after a time limit with what is missing. */
  async reach(count: number, timeoutMs = TIMEOUT_MS): Promise<T[]> {
    if (this.items.length >= count) return this.items
    let timer: NodeJS.Timeout | undefined
    await Promise.race([
      new Promise<void>(resolve => this.#waiting.push({ count, resolve })),
      new Promise<never>((_, reject) => {
        timer = setTimeout(
          () => reject(new Error(`${this.items.length} of ${count} came within ${timeoutMs} ms`)),
          timeoutMs
        )
      })
    ])
    clearTimeout(timer)
    return this.items
  }
}

type Tap = Pick<Test, 'teardown'>

export async function producerOf(
  test: Tap,
  cluster: Cluster,
  given: Partial<ConstructorParameters<typeof Producer>[0]> = {}
): Promise<Producer> {
  const producer = new Producer({
    producerGroup: 'PG',
    nameServers: cluster.nameServer,
    ...clientOptions,
    ...given
  })
  test.teardown(() => producer.close())
  await producer.start()
  return producer
}

export async function consume(
  test: Tap,
  cluster: Cluster,
  topic: string,
  given: Partial<PushConsumerOptions> = {}
): Promise<{ consumer: PushConsumer; got: Collector<ReceivedMessage> }> {
  const got = new Collector<ReceivedMessage>()
  if (followsChecklist) await cluster.leader().groups.ensure(given.group ?? `G_${topic}`)
  const consumer = new PushConsumer({
    group: `G_${topic}`,
    nameServers: cluster.nameServer,
    consumeFrom: 'first',
    listener: messages => {
      for (const message of messages) got.add(message)
    },
    ...clientOptions,
    ...given
  })
  test.teardown(() => consumer.close())
  consumer.subscribe(topic)
  await consumer.start()
  return { consumer, got }
}
