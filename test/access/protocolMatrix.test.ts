// tier: thorough (a long series of cases)
import type rhea from 'rhea'
import t, { type Test } from 'tap'
import {
  protocolPermissions,
  protocolRuleOf,
  protocolRules,
  proxyRules
} from '../../src/access/index.ts'
import { ClientInstance, resolveOptions } from '../../src/client/parts.ts'
import { RequestCode, ResponseCode } from '../../src/protocol/index.ts'
import { UNARY, type UnaryName } from '../../src/proxy/handlers.ts'
import { ClientType, Code } from '../../src/proxy/wire/index.ts'
import { next, openCoordinator, openUnsubscribing, send } from '../amqp/amqpClient.ts'
import { serviceDefinition } from '../proxy/serviceDefinition.ts'
import { isDocumented } from './documented.ts'
import { keysOf, twoTeams } from './twoTeams.ts'

const teams = await twoTeams(t)
const USERS = ['', 'idle', 'alice', 'boss']

/** Names in a request, as alice sees them. */
const NAMINGS = {
  own: { topic: 'A', group: 'GA' },
  'foreign topic': { topic: 'B', group: 'GA' },
  'foreign group': { topic: 'A', group: 'GB' },
  'foreign retries': { topic: '%RETRY%GB', group: 'GA' },
  none: { topic: '', group: '' }
}
type Naming = keyof typeof NAMINGS
type Names = (typeof NAMINGS)[Naming]

/** Expected outcome of a row, written down apart from the rules that the servers use. */
const EXPECTED = {
  account: (user: string) => user !== '',
  client: (user: string) => user === 'alice' || user === 'boss',
  topic: (user: string, { topic }: Names) => user === 'boss' || (user === 'alice' && topic === 'A'),
  both: (user: string, names: Names) =>
    user === 'boss' || (user === 'alice' && names === NAMINGS.own),
  operator: (user: string) => user === 'boss'
}

/** Tries one row with every user and naming. `attempt` resolves to whether it was let in. */
async function row(
  t: Test,
  name: string,
  expected: keyof typeof EXPECTED,
  attempt: (user: string, names: Names) => Promise<boolean>,
  namings = Object.keys(NAMINGS) as Naming[]
): Promise<void> {
  const wrong: string[] = []
  for (const user of USERS)
    for (const naming of namings) {
      const isLetIn = await attempt(user, NAMINGS[naming])
      if (isLetIn !== EXPECTED[expected](user, NAMINGS[naming]))
        wrong.push(`${user || 'nobody'}, ${naming} names: ${isLetIn ? 'let in' : 'refused'}`)
    }
  t.strictSame(wrong, [], name)
}

t.test('gRPC calls', async t => {
  const served = [...Object.keys(UNARY), 'ReceiveMessage', 'Telemetry']
  t.strictSame(new Set(Object.keys(serviceDefinition())), new Set(served))
  t.strictSame(
    served.filter(name => !Object.hasOwn(protocolRules.grpc, name)),
    [],
    'every call has a rule'
  )
  t.equal(protocolRuleOf('grpc', 'toString'), 'operate', 'one without a rule is for operators')
  const expected: Record<UnaryName | 'ReceiveMessage', keyof typeof EXPECTED> = {
    QueryRoute: 'topic',
    Heartbeat: 'account',
    NotifyClientTermination: 'account',
    SendMessage: 'topic',
    EndTransaction: 'topic',
    RecallMessage: 'topic',
    QueryAssignment: 'both',
    ReceiveMessage: 'both',
    AckMessage: 'both',
    ChangeInvisibleDuration: 'both',
    ForwardMessageToDeadLetterQueue: 'both',
    SyncLiteSubscription: 'both'
  }
  const clients = new Map(USERS.map(user => [user, teams.grpc(t, user)]))
  const victim = teams.grpc(t, 'bob', 'of-bob')
  await victim.settle({ clientType: ClientType.PRODUCER, publishing: { topics: [{ name: 'B' }] } })
  const impostor = teams.grpc(t, 'alice', 'of-bob')
  for (const [name, expectation] of Object.entries(expected)) {
    const attempt = async (client: typeof victim, names: Names): Promise<boolean> => {
      const [topic, group] = [{ name: names.topic }, { name: names.group }]
      // Without a time to wait or to hide, no request lasts.
      const { status } =
        name === 'ReceiveMessage'
          ? (await client.receive({ group, messageQueue: { topic } }))[0]!
          : await client.call(name as UnaryName, { topic, group, messages: [{ topic }] } as never)
      return status?.code !== Code.UNAUTHORIZED
    }
    await row(t, name, expectation, (user, names) => attempt(clients.get(user)!, names))
    t.notOk(await attempt(impostor, NAMINGS.own), `${name} with another user's client id`)
  }
  const settles = (user: string, settings: Parameters<typeof victim.settle>[0], id?: string) =>
    teams
      .grpc(t, user, id)
      .settle(settings)
      .then(
        () => true,
        () => false
      )
  const producer = ({ topic }: Names) => ({ publishing: { topics: [{ name: topic }] } })
  const named: Naming[] = ['own', 'foreign topic', 'foreign group']
  await row(t, 'a producer', 'topic', (user, names) => settles(user, producer(names)), named)
  const consumer = (group: string, ...topics: string[]) => ({
    clientType: ClientType.SIMPLE_CONSUMER,
    subscription: {
      group: { name: group },
      subscriptions: topics.map(name => ({ topic: { name }, expression: { expression: '*' } }))
    }
  })
  await row(t, 'a consumer', 'both', (user, n) => settles(user, consumer(n.group, n.topic)), named)
  t.notOk(await settles('alice', consumer('GB')), 'a consumer without topics needs its group')
  t.notOk(await settles('alice', producer(NAMINGS.own), 'of-bob'), "another user's client id")
  t.match(await victim.call('Heartbeat', {}), { status: { code: Code.OK } }, 'which he keeps')
})

t.test("requests for name servers at the proxy's remoting port", async t => {
  const address = `127.0.0.1:${teams.proxy.remotingPort}`
  const instances = new Map(
    USERS.map(user => {
      const options = resolveOptions({ nameServers: address, ...(user === '' ? {} : keysOf(user)) })
      const instance = new ClientInstance(options, { producerGroups: [], consumer: null })
      t.teardown(() => instance.close())
      return [user, instance]
    })
  )
  const expected = new Map<number, keyof typeof EXPECTED>([
    [RequestCode.GET_ROUTEINFO_BY_TOPIC, 'topic'],
    [RequestCode.GET_BROKER_CLUSTER_INFO, 'account'],
    [RequestCode.GET_KV_CONFIG, 'account'],
    [RequestCode.GET_KVLIST_BY_NAMESPACE, 'account'],
    [RequestCode.GET_ALL_TOPIC_LIST_FROM_NAMESERVER, 'operator'],
    [RequestCode.GET_TOPICS_BY_CLUSTER, 'operator'],
    // One of those that brokers check.
    [RequestCode.GET_MAX_OFFSET, 'topic']
  ])
  t.strictSame(
    [...proxyRules.keys()].filter(code => !expected.has(code)),
    []
  )
  for (const [code, expectation] of expected)
    await row(t, String(code), expectation, (user, { topic }) =>
      instances
        .get(user)!
        .caller.request(
          address,
          code as RequestCode,
          {
            topic,
            queueId: 0,
            cluster: 'C',
            namespace: 'n',
            key: 'k'
          } as never
        )
        .then(
          () => true,
          error => error.responseCode !== ResponseCode.NO_PERMISSION
        )
    )
})

const TOPICS: Naming[] = ['own', 'foreign topic']

t.test('MQTT packets', async t => {
  // MQTT 5, 2.1.2. AUTH needs a method of authentication, which CONNECT rejects.
  const ofClients =
    'connect publish puback pubrec pubrel pubcomp subscribe unsubscribe pingreq disconnect'
  t.strictSame(
    ofClients.split(' ').filter(name => !Object.hasOwn(protocolRules.mqtt, name)),
    [],
    'every packet has a rule'
  )
  type Client = Awaited<ReturnType<typeof teams.mqtt>>['client']
  const connected =
    (act: (client: Client, topic: string) => Promise<boolean>) =>
    async (user: string, { topic }: Names): Promise<boolean> => {
      const { client, reasonCode } = await teams.mqtt(t, user)
      return reasonCode === 0 && act(client, topic)
    }
  const connects = async (...given: Parameters<typeof teams.mqtt>) =>
    (await teams.mqtt(...given)).reasonCode === 0
  await row(t, 'connect', 'account', user => connects(t, user), ['none'])
  const will = (topic: string) => ({ will: { topic: `${topic}/w`, payload: Buffer.from('w') } })
  await row(t, 'a will', 'topic', (user, { topic }) => connects(t, user, will(topic)), TOPICS)
  const lasts = async (user: string): Promise<boolean> => {
    const properties = { sessionExpiryInterval: 100 }
    const response = await teams.mqtt(t, user, { properties })
    return response.reasonCode === 0 && response.properties?.sessionExpiryInterval !== 0
  }
  await row(t, 'a session that lasts', 'client', lasts, ['none'])
  await teams.mqtt(t, 'bob', { clientId: 'of-bob' })
  const takes = (user: string) => connects(t, user, { clientId: 'of-bob' })
  await row(t, "another user's client id", 'operator', takes, ['none'])
  const publishes = connected(
    async (client, topic) =>
      ((await client.publish(`${topic}/a`, 'x')) as { reasonCode?: number }).reasonCode === 0
  )
  await row(t, 'publish', 'topic', publishes, TOPICS)
  for (const prefix of ['', '$share/s/']) {
    const subscribes = connected(
      async (client, topic) => (await client.subscribe(`${prefix}${topic}/#`))[0] === 1
    )
    await row(t, `subscribe to ${prefix}…`, 'topic', subscribes, TOPICS)
  }
})

t.test('AMQP links', async t => {
  const connections = new Map<string, rhea.Connection | null>()
  for (const user of USERS) connections.set(user, await teams.amqp(t, user).catch(() => null))
  await row(t, 'open', 'account', async user => connections.get(user) !== null, ['none'])
  /** A rejected link is opened without source and target, and closed. */
  const opens =
    (open: (connection: rhea.Connection, topic: string) => rhea.Sender | rhea.Receiver) =>
    async (user: string, { topic }: Names): Promise<boolean> => {
      const connection = connections.get(user)!
      if (connection === null) return false
      const link = open(connection, topic)
      for (const name of ['sender_error', 'receiver_error']) link.on(name, () => {})
      await next(link, 'sender_open', 'receiver_open')
      const end = link.is_sender() ? link.target : link.source
      return (end as { value?: unknown } | null)?.value !== null && end !== null
    }
  const topics: Naming[] = [...TOPICS, 'foreign retries']
  await row(
    t,
    'send',
    'topic',
    opens((c, topic) => c.open_sender(topic)),
    topics
  )
  const sendsTo = async (user: string, to: string): Promise<boolean> => {
    const sender = connections.get(user)?.open_sender({ target: {} } as rhea.SenderOptions)
    return sender !== undefined && (await send(sender, { to, body: 'x' })) === 'accepted'
  }
  await row(t, 'send without a target', 'topic', (user, n) => sendsTo(user, n.topic), TOPICS)
  let names = 0
  for (const [name, source] of Object.entries({
    receive: {},
    browse: { distribution_mode: 'copy' as const },
    subscribe: { capabilities: ['topic'] },
    'subscribe durably': { capabilities: ['topic'], durable: 2 as const }
  })) {
    const open = opens((c, address) =>
      c.open_receiver({ name: `n${++names}`, source: { address, ...source }, credit_window: 0 })
    )
    await row(t, name, 'topic', open, TOPICS)
  }
  const temporary = opens(c => c.open_receiver({ source: { dynamic: true } as rhea.Source }))
  await row(t, 'create a temporary destination', 'client', temporary, ['none'])
  await row(t, 'send to one', 'client', user => sendsTo(user, 'temporary-queue:x'), ['none'])
  await row(t, 'begin a transaction', 'client', opens(openCoordinator), ['none'])
  const bob = await teams.amqp(t, 'bob')
  const source = { address: 'B', durable: 2 as const, capabilities: ['topic', 'global'] }
  const subscriber = bob.open_receiver({ name: 'of-bob', source })
  await next(subscriber, 'receiver_open')
  subscriber.detach()
  await next(subscriber, 'receiver_close')
  const unsubscribes = opens(connection => {
    const link = openUnsubscribing(connection, 'of-bob')
    Object.assign((link as unknown as { local: { attach: object } }).local.attach, {
      desired_capabilities: ['global']
    })
    return link
  })
  await row(t, "unsubscribe another user's subscription", 'operator', unsubscribes, ['none'])
})

t.test('the rules are documented', async t => {
  const titles = { grpc: 'gRPC call', mqtt: 'MQTT packet', amqp: 'JMS and AMQP' }
  const tables = Object.entries(protocolRules).map(([endpoint, rules]) => {
    const names = new Map<string, string[]>()
    for (const [name, kind] of Object.entries(rules)) {
      const { text } = protocolPermissions[kind as keyof typeof protocolPermissions]
      names.set(text, [...(names.get(text) ?? []), name])
    }
    const rows = Array.from(names, ([text, some]) => `| ${some.join('; ')} | ${text} |\n`)
    return `| ${titles[endpoint as keyof typeof titles]} | needs |\n|---|---|\n${rows.join('')}`
  })
  isDocumented(t, 'doorRules', tables.join('\n'))
})
