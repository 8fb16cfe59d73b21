// tier: thorough (starts many brokers); needs: disk
/** The steps of the chart's hooks, with real brokers and Kubernetes' objects in memory. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { pipeline } from 'node:stream'
import t from 'tap'
import { runMqadmin } from '../../../src/admin/index.ts'
import {
  type Configs,
  isConsistent,
  planMoves,
  planQueues
} from '../../../src/admin/topics/staticTopics.ts'
import { recordedGroups } from '../../../src/broker/cluster/registration/storedGroups.ts'
import { Admin, Producer } from '../../../src/client/index.ts'
import type { KubernetesApi } from '../../../src/launch/kubernetes/api.ts'
import type { DesiredSet, Plan, Protection } from '../../../src/launch/kubernetes/hook.ts'
import { chartSteps } from '../../../src/launch/kubernetes/steps.ts'
import { Kubernetes } from '../../../src/launch/kubernetes.ts'
import type { Platform } from '../../../src/platform/index.ts'
import { DEFAULT_PULL_LIMITS } from '../../../src/store/read/pull.ts'
import { eventually, halt, platform, serving, startBroker } from '../../broker/helpers.ts'
import { TIMEOUT_MS } from '../../client/cluster.ts'
import { startNameServer } from '../../namesrv/helpers.ts'
import { type Manifest, until } from './controlPlane.ts'

/** Shortens a step's polling interval, but no timeout. */
const eager: Platform = {
  ...platform,
  clock: {
    ...platform.clock,
    after: (delayMs, callback) => platform.clock.after(delayMs === 1_000 ? 5 : delayMs, callback)
  }
}

const NO_PROTECTION: Protection = {
  accounts: false,
  requiresRaftSecret: false,
  usesTls: false,
  verifiesTls: false,
  requiresMemberTls: false,
  guessesClients: false
}

const claimOf = (storage: string) => ({
  metadata: { name: 'store' },
  spec: { resources: { requests: { storage } } }
})
const expected = (storage: string, replicas = 3): DesiredSet[] => [
  { name: 'mq', replicas, isReplicated: true, claim: claimOf(storage) }
]
const podOf = (isReady: boolean, volume = 'store', uid = 'old') => ({
  metadata: { uid },
  spec: { volumes: [{ name: volume }] },
  status: { conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }] }
})

/** A set of three ready pods. A claim has grown by the second time that it is polled. */
class Objects implements KubernetesApi {
  readonly all = new Map<string, Manifest>()
  readonly changes: string[] = []
  canExpand: boolean = true
  readonly #growing = new Map<string, () => void>()

  constructor(storage: string | null) {
    const managedFields = [
      { manager: 'controller', fieldsV1: { 'f:status': {} } },
      { manager: 'installer', fieldsV1: { 'f:spec': { 'f:serviceName': {} } } }
    ]
    this.all.set('statefulsets/mq', {
      metadata: { name: 'mq', uid: 'first', annotations: { release: 'mq' }, managedFields },
      spec: {
        replicas: 3,
        template: { spec: {} },
        volumeClaimTemplates: storage === null ? [] : [claimOf(storage)]
      },
      status: { currentRevision: '1', updateRevision: '1' }
    })
    for (const ordinal of [0, 1, 2]) {
      this.all.set(`pods/mq-${ordinal}`, podOf(true, storage === null ? 'tmp' : 'store'))
      if (storage === null) continue
      const claim = { ...claimOf(storage), status: { capacity: { storage } } }
      this.all.set(`persistentvolumeclaims/store-mq-${ordinal}`, claim)
    }
  }

  async find<T>(resource: string): Promise<T | null> {
    if (resource.includes('?')) {
      const [kind, selector = ''] = decodeURIComponent(resource).split('?labelSelector=')
      const [label = '', value] = selector.split('=')
      const listed = [...this.all].filter(
        ([key, object]) =>
          key.startsWith(`${kind}/`) && object['metadata']?.labels?.[label] === value
      )
      return structuredClone({ items: listed.map(([, object]) => object) }) as T
    }
    const found = structuredClone(this.all.get(resource) ?? null)
    this.#growing.get(resource)?.()
    this.#growing.delete(resource)
    return found as T | null
  }

  async patch(resource: string, change: unknown): Promise<void> {
    const isClaim = resource.startsWith('persistentvolumeclaims/')
    if (isClaim && !this.canExpand)
      throw new Error('403 the storageclass that provisions the pvc must support resize')
    this.changes.push(`patch ${resource}`)
    const metadata = { ...this.all.get(resource)!['metadata'], ...(change as Manifest)['metadata'] }
    const claim = Object.assign(this.all.get(resource)!, change, { metadata })
    if (!isClaim) return
    this.#growing.set(resource, () => {
      claim['status'].capacity = claim['spec'].resources.requests
      this.changes.push('grown')
    })
  }

  async apply(resource: string, object: unknown, manager: string): Promise<void> {
    this.changes.push(`apply ${resource} as ${manager}`)
    this.all.set(resource, { ...(object as Manifest), status: {} })
  }

  async remove(resource: string): Promise<void> {
    this.changes.push(`remove ${resource}`)
    if (resource.startsWith('pods/')) this.all.set(resource, podOf(true, 'store', 'new'))
    else this.all.delete(resource)
  }
}

/** Runs a step or a command of mqadmin. Resolves to its output, or rejects with its error. */
async function run(line: string, api: Objects, given: Partial<Plan>, env = {}): Promise<string> {
  const empty = { credentials: '', sets: [], deployments: [], groups: [], topics: [], users: [] }
  const plan: Plan = {
    ...empty,
    certificates: [],
    protection: NO_PROTECTION,
    selector: '',
    healthySeconds: 1e-6,
    timeoutSeconds: 600,
    ...given
  }
  let out = ''
  const write = (text: string): void => {
    out += text
  }
  const io = { stdout: write, stderr: write, platform: eager }
  const all = { ...env, LEDGERMQ_PLAN: JSON.stringify(plan) }
  if ((await runMqadmin(line.split(' '), { ...io, env: all }, chartSteps(api))) !== 0)
    throw new Error(out)
  return out
}

t.test('claims grow one after the other, then the set is replaced, and only once', async t => {
  const api = new Objects('512Gi')
  await run('prepare', api, { sets: expected('1.5Ti') })
  t.strictSame(api.changes.splice(0), [
    ...[0, 1, 2].flatMap(n => [`patch persistentvolumeclaims/store-mq-${n}`, 'grown']),
    'remove statefulsets/mq',
    'apply statefulsets/mq as installer'
  ])
  t.hasStrict(api.all.get('statefulsets/mq'), {
    metadata: { annotations: { release: 'mq' } },
    spec: { replicas: 3, volumeClaimTemplates: [claimOf('1.5Ti')] }
  })
  await run('prepare', api, { sets: expected('1536Gi') })
  t.strictSame(api.changes, [])
})

t.test('an upgrade rejects smaller volumes; a rollback leaves the claims as they are', async t => {
  const api = new Objects('1Gi')
  await t.rejects(run('prepare', api, { sets: expected('1G') }), /cannot shrink to 1G:/)
  t.strictSame(api.changes, [])
  api.all.set('pods/mq-0', podOf(false))
  await run('revert', api, { sets: expected('1G') })
  t.strictSame(api.changes, ['remove statefulsets/mq', 'apply statefulsets/mq as installer'])
})

t.test('claims that cannot expand are replaced, one member at a time', async t => {
  const fixed = () => Object.assign(new Objects('1Gi'), { canExpand: false })
  const api = fixed()
  await run('prepare', api, { sets: expected('2Gi') })
  t.strictSame(api.changes, [
    'remove statefulsets/mq',
    'apply statefulsets/mq as installer',
    ...[0, 1, 2].flatMap(n => [
      `remove persistentvolumeclaims/store-mq-${n}`,
      `remove pods/mq-${n}`
    ])
  ])

  const degraded = fixed()
  degraded.all.set('pods/mq-2', podOf(false))
  const hurried = { sets: expected('2Gi'), healthySeconds: 0, timeoutSeconds: 0 }
  await t.rejects(run('prepare', degraded, hurried), /mq-2 is not ready/)
  t.notMatch(degraded.changes.join(), /remove (pods|persistent)/)

  const pair = fixed()
  pair.all.get('statefulsets/mq')!['spec'].replicas = 2
  await t.rejects(run('prepare', pair, { sets: expected('2Gi') }), /Scale mq to 3 members first/)
  const nameServers = [{ ...expected('2Gi')[0]!, isReplicated: false }]
  await t.rejects(run('prepare', pair, { sets: nameServers }), /cannot replicate/)
  t.strictSame(pair.changes, [])
})

t.test('an upgrade takes the number of pods back from kubectl scale', async t => {
  const api = new Objects('1Gi')
  const managersOf = () =>
    api.all
      .get('statefulsets/mq')!
      ['metadata'].managedFields.map((each: Manifest) => each['manager'])
  const scale = { manager: 'kubectl', subresource: 'scale' }
  api.all.get('statefulsets/mq')!['metadata'].managedFields.push(scale)
  t.match(await run('prepare', api, { sets: expected('1Gi', 5) }), /scaled to 3 pods; .* to 5/)
  t.strictSame(managersOf(), ['controller', 'installer'])
})

t.test('a hook finds the leader after its Service has moved', async t => {
  const { server } = await startNameServer(t)
  const namesrvAddr = `127.0.0.1:${server.port}`
  const broker = await startBroker(t, { brokerName: 'a', namesrvAddr })
  await serving(broker)
  // The first connection reaches a server that is not the leader, and stays open.
  const ports = [server.port]
  const service = createServer(client => {
    const socket = connect(ports.pop() ?? Number(broker.address.split(':')[1]), '127.0.0.1')
    pipeline(client, socket, client, () => {})
  }).listen(0, '127.0.0.1')
  t.teardown(() => void service.close())
  await once(service, 'listening')
  const address = `127.0.0.1:${(service.address() as AddressInfo).port}`
  const groups = [{ name: 'a', members: 1, address, spreads: false }]
  const plan = { groups, timeoutSeconds: 30 }
  t.match(
    await run('finish', new Objects('1Gi'), plan, { NAMESRV_ADDR: namesrvAddr }),
    /is healthy/
  )
})

t.test('a leader that cannot label its pod advertises its own address meanwhile', async t => {
  const { server } = await startNameServer(t)
  const namesrvAddr = `127.0.0.1:${server.port}`
  const leaderAddress = '127.0.0.9:10911'
  const clock: Platform['clock'] = {
    ...platform.clock,
    monotonicMs: () => platform.clock.monotonicMs() * 50
  }
  const broker = await startBroker(t, { brokerName: 'a', namesrvAddr, leaderAddress })
  await serving(broker)
  const admin = new Admin({ nameServers: namesrvAddr, callTimeoutMs: TIMEOUT_MS })
  t.teardown(() => admin.close())
  const routesTo = (address: string) =>
    until(
      'the route',
      async () => (await admin.route('TBW102')).brokers[0]?.addresses.get(0) === address
    )
  await routesTo(leaderAddress)
  const api = new Objects('1Gi')
  api.all.delete('pods/mq-0')
  const kubernetes = new Kubernetes(broker, broker.logger, { api, podName: 'mq-0', clock })
  t.teardown(() => kubernetes.stop())
  kubernetes.start()
  await t.resolves(routesTo(broker.address))
  api.all.set('pods/mq-0', { ...podOf(true), metadata: { name: 'mq-0' } })
  await t.resolves(routesTo(leaderAddress))
})

t.test('pods without a volume are restarted, the lowest first', async t => {
  const api = new Objects(null)
  await run('prepare', api, { sets: expected('1Gi') })
  t.strictSame(api.changes.slice(2), ['remove pods/mq-0', 'remove pods/mq-1', 'remove pods/mq-2'])
})

t.test('a pod that is down stops an upgrade, unless that may repair it', async t => {
  const prepare = (down: number[], more: Partial<Plan> = {}, updateRevision = '1') => {
    const api = new Objects('1Gi')
    api.all.get('statefulsets/mq')!['status'].updateRevision = updateRevision
    for (const ordinal of down) api.all.set(`pods/mq-${ordinal}`, podOf(false))
    return run('prepare', api, { sets: expected('1Gi'), ...more })
  }
  await t.rejects(prepare([2]), /not ready: mq-2\. Nothing was changed/)
  await t.rejects(prepare([1], {}, '2'), /not ready: mq-1/)
  await t.resolves(prepare([2], {}, '2'), 'the last update has stopped at this pod')
  await t.resolves(prepare([0, 1, 2]), 'no pod runs')
  await t.resolves(prepare([2], { sets: expected('1Gi', 2) }), 'the pod is to go')
  await t.resolves(prepare([2], { healthySeconds: 0 }))
})

t.test('a release removes a group only after its drain, and can cancel that', async t => {
  const { server } = await startNameServer(t)
  const namesrvAddr = `127.0.0.1:${server.port}`
  const api = new Objects('1Gi')
  const start = async (name: string) => {
    const broker = await startBroker(t, { brokerName: name, namesrvAddr })
    await serving(broker)
    const labels = { 'app.kubernetes.io/component': `broker-${name}` }
    api.all.set(`statefulsets/${name}`, {
      metadata: { name, labels },
      spec: { template: { spec: {} } }
    })
    return [{ name, members: 1, address: broker.address, spreads: false }, broker] as const
  }
  const [a] = await start('a')
  const [b, broker] = await start('b')
  const admin = new Admin({ nameServers: namesrvAddr, callTimeoutMs: TIMEOUT_MS })
  t.teardown(() => admin.close())
  const step = (line: string, ...groups: Plan['groups']) =>
    run(line, api, { groups }, { NAMESRV_ADDR: namesrvAddr })
  const reaches = (state: string) =>
    until(
      state,
      async () => (await admin.nameServers.membership()).records.get('b')?.state === state
    )
  const draining = { ...b, drains: true }
  const drain = async () => {
    // The hook's own drain would wait for the routes of clients.
    await step('drainBrokerGroup -b b --routeWait 0')
    await step('finish', a, draining)
  }
  await reaches('active')
  await until('b knows a', async () => recordedGroups(broker).has('a'))
  for (const line of ['prepare', 'revert']) await t.rejects(step(line, a), /group b would take/)
  await t.rejects(step('prepare', a, { ...draining, members: 0 }), /group b would take/)
  await t.resolves(step('prepare', a, { ...b, members: 0 }), 'a group may pause')

  await drain()
  await t.rejects(step('finish', { ...a, drains: true }, draining), /-b a .* has not finished/)
  await t.rejects(step('prepare', b), /group a would take/)
  await step('finish', a, b)
  await reaches('active')
  await t.rejects(step('prepare', a), /group b would take/)

  await drain()
  for (const line of ['prepare', 'revert']) await t.resolves(step(line, a))
  await halt(broker)
  await until('b is gone', async () => !(await admin.nameServers.clusters()).brokers.has('b'))
  await step('finish', a)
  await t.resolves(reaches('removed'))
})

t.test('passwords are made once, and differ', async t => {
  const api = new Objects('1Gi')
  await run('prepare', api, { credentials: 'passwords' })
  await run('prepare', api, { credentials: 'passwords' })
  t.strictSame(api.changes, ['apply secrets/passwords as ledgermq'])
  t.equal(new Set(Object.values(api.all.get('secrets/passwords')!['data'])).size, 3)
})

t.test('only a new group with accounts gets an encryption key', async t => {
  const protection = { ...NO_PROTECTION, accounts: true }
  for (const name of ['mq', 'new']) {
    const api = new Objects('1Gi')
    const groups = [{ name, members: 3, address: '', spreads: false }]
    await run('secrets', api, { credentials: 'passwords', protection, groups })
    t.equal('secrets.key' in api.all.get('secrets/passwords')!['data'], name === 'new', name)
  }
})

t.test('a certificate is renewed for new names and with age, under the same authority', async t => {
  const api = new Objects('1Gi')
  const secret = (): Manifest => api.all.get('secrets/tls')!
  const upgrade = async (...hosts: string[]): Promise<Manifest> => {
    await run('prepare', api, { certificates: [{ secret: 'tls', purpose: 'servers', hosts }] })
    return secret()['data']
  }
  const first = await upgrade('a.svc')
  t.strictSame(await upgrade('a.svc'), first)
  const second = await upgrade('a.svc', '10.0.0.1')
  secret()['metadata'].annotations['ledgermq/issued'] = '2020-01-01T00:00:00Z'
  const third = await upgrade('a.svc', '10.0.0.1')
  t.not(third['tls.crt'], second['tls.crt'])
  for (const data of [second, third]) {
    const certificate = new X509Certificate(atob(data['tls.crt']))
    t.equal(data['ca.crt'], first['ca.crt'])
    t.ok(certificate.verify(new X509Certificate(atob(first['ca.crt'])).publicKey))
    t.ok(certificate.checkHost('a.svc') && certificate.checkIP('10.0.0.1'))
  }
  delete secret()['data']['ca.key']
  await t.rejects(upgrade('b.svc'), /lacks ca.key/)
})

t.test('groups get their users and topics, and a new one its share', async t => {
  const { server } = await startNameServer(t)
  const nameServers = `127.0.0.1:${server.port}`
  const account = { accessKey: 'admin', secretKey: 'password' }
  const env = {
    NAMESRV_ADDR: nameServers,
    LEDGERMQ_ACCESS_KEY: account.accessKey,
    LEDGERMQ_SECRET_KEY: `${account.secretKey}\n`,
    PASSWORD_0: 'of the shop',
    TMPDIR: t.testdirName
  }
  const start = async (name: string) => {
    const broker = await startBroker(t, {
      brokerName: name,
      namesrvAddr: nameServers,
      authenticationEnabled: 'true',
      authorizationEnabled: 'true',
      innerClientAuthenticationCredentials: JSON.stringify(account)
    })
    await serving(broker)
    // Each message is at once too old to be the start of a group without an offset.
    broker.store.configure({ pullLimits: { ...DEFAULT_PULL_LIMITS, hotDataBytes: 0 } })
    return { name, members: 1, address: broker.address, spreads: name !== 'a' }
  }
  const admin = new Admin({ nameServers, ...account, callTimeoutMs: TIMEOUT_MS })
  t.teardown(() => admin.close())
  const api = new Objects('1Gi')
  const step = (line: string, plan: Partial<Plan> = {}) => run(line, api, plan, env)
  const resourcesAt = async (at: string) =>
    (await admin.auth.acl(at, 'User:shop'))?.policies[0]?.entries.map(({ resource }) => resource)
  const usersWith = (...resources: string[]) => [
    { name: 'shop', policies: [{ resources, actions: ['Pub'] }] }
  ]

  const a = await start('a')
  const topics = [
    { name: 'Plain', queues: 4 },
    { name: 'Static', queues: 4, static: true },
    { name: 'Fifo', attributes: { 'message.type': 'FIFO' } }
  ]
  await step('finish', { groups: [a], topics, users: usersWith('Topic:Plain', 'Topic:Old') })
  const fewer = [{ name: 'Plain', queues: 2 }, ...topics.slice(1)]
  await step('finish', { groups: [a], topics: fewer, users: usersWith('Topic:Plain') })
  t.strictSame(await resourcesAt(a.address), ['Topic:Plain'])
  t.hasStrict(await admin.topics.config(a.address, 'Plain'), {
    readQueueNums: 4,
    writeQueueNums: 2
  })
  await t.rejects(
    step('finish', { groups: [a], topics: [{ name: 'Plain', static: true }] }),
    /set its static to false/
  )
  await t.rejects(
    step('finish', { groups: [{ ...a, members: 3 }], timeoutSeconds: 0 }),
    /a has 1 of 3 members/
  )

  await admin.topics.put(a.address, { topicName: 'MQTT_GATEWAY' })
  const attributes = new Map([['+key.max.rate', '5']])
  await admin.topics.putGroup(a.address, { groupName: 'billing', attributes })
  const plainAt = (brokerName: string) => ({ topic: 'Plain', brokerName, queueId: 1 })
  await admin.offsets.set(a.address, 'billing', plainAt('a'), 0)
  const b = await start('b')
  api.all.set('services/b', { metadata: { uid: 'of b' } })
  const groups = [a, b]
  t.match(await step('finish', { groups, topics: fewer }), /topic Fifo stays where it is/)
  const namesAtB = async () => {
    const present = await admin.topics.all(b.address)
    return ['Plain', 'Fifo', 'MQTT_GATEWAY', 'a', 'Later'].filter(name => present.has(name))
  }
  t.strictSame(await namesAtB(), ['Plain'])
  t.equal((await admin.topics.config(b.address, 'Static')).writeQueueNums, 2)
  t.equal((await admin.auth.user(b.address, 'shop'))?.password, 'of the shop')
  t.strictSame(await resourcesAt(b.address), ['Topic:Plain'])
  const billing = (await admin.topics.groups(b.address)).get('billing')
  t.equal(billing?.attributes.get('key.max.rate'), '5')

  const producer = new Producer({ nameServers, ...account, producerGroup: 'shop' })
  t.teardown(() => producer.close())
  await producer.start()
  await producer.send({ topic: 'Plain', body: 'm' }, { queue: plainAt('b') })
  const offsetAtB = (group: string) => admin.offsets.get(group, plainAt('b'))
  // Every group starts at 0 until the new broker group knows the topic's readers.
  await eventually(async () => (await offsetAtB('stranger')) === null)
  t.equal(await offsetAtB('billing'), 0, 'a group that was stopped meanwhile skips nothing')
  await admin.offsets.set(b.address, 'billing', plainAt('b'), 1)

  await admin.topics.put(a.address, { topicName: 'Later' })
  await step('finish', { groups })
  t.strictSame(await namesAtB(), ['Plain'], 'the next upgrade spreads nothing')
  t.notMatch(await step('spreadTopics -b b'), /Plain|moves|copied/)
  t.strictSame(await namesAtB(), ['Plain', 'Later'])
  t.equal(await offsetAtB('billing'), 1)
  await t.rejects(step('spreadTopics -b c'), /no name server knows c/)
  t.match(await step('test', { groups }), /a: a message was sent and received\nb: a message/)

  // A killed Job leaves no file for -mf. These are its first calls for a move from a to b.
  const half = { name: 'Half', queues: 2, static: true }
  await step('finish', { groups: [a], topics: [half] })
  const configsOf = async (topic: string) => {
    const all = groups.map(async each => [
      each.name,
      await admin.topics.config(each.address, topic)
    ])
    return new Map((await Promise.all(all)) as [string, never][]) as Configs
  }
  for (const [reported, targets, again] of [
    [[b], ['a', 'b'], () => step('spreadTopics -b b')],
    [[a, b], ['a'], () => step('finish', { groups, topics: [half] })]
  ] as const) {
    const move = planMoves('Half', await configsOf('Half'), { targets: new Set(targets), nowMs: 0 })
    for (const { name, address } of reported)
      await admin.topics.putStatic(address, move.configs.get(name)!, false)
    t.notOk(isConsistent(await configsOf('Half')))
    t.match(await again(), /queue 1 moves from/)
    t.ok(isConsistent(await configsOf('Half')))
  }

  const more = { targets: new Set(['a', 'b']), queues: 6, nowMs: 0 }
  const growth = planQueues('Static', await configsOf('Static'), more)
  await admin.topics.putStatic(a.address, growth.configs.get('a')!, false)
  const grown = { groups, topics: [{ name: 'Static', queues: 6, static: true }] }
  await t.rejects(step('finish', grown), /no running group has 1 of the queues of Static/)
  await step('updateStaticTopic -b a,b -t Static -qn 6 -fr true')
  await step('finish', grown)
  t.equal((await admin.topics.config(b.address, 'Static')).writeQueueNums, 3)
})
