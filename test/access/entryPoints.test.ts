// tier: fast
/** Every way in × every quota and kind of audit record. Brokers create no groups by themselves. */
import { readdirSync, readFileSync } from 'node:fs'
import t, { type Test } from 'tap'
import { ClientQuota } from '../../src/gateway/clientQuota.ts'
import {
  type AuditEvent,
  decodeStoredMessage,
  type QuotaKind,
  SENT_BY,
  SENT_FOR
} from '../../src/protocol/index.ts'
import { grant, makeTeams, UserClient, withUsers } from '../broker/security/teams.ts'
import { startCluster, until } from '../client/cluster.ts'
import { thorough } from '../helpers/needs.ts'
import { type Cell, WAYS, type WayClient } from './entryPoints.ts'

/** Parts that all ways use. */
const SHARED = ['access/', 'client/', 'broker/core/quotas/', 'broker/security/audit/']
/** The others run only with `--all`. */
const USUAL = ['remoting', 'grpc', 'mqtt', 'amqp']

t.test('all code that acts for users, or counts their sends, belongs to a way in', async t => {
  const known = [...SHARED, ...Object.values(WAYS).flatMap(({ sources }) => sources)]
  const acts = /\.actingFor\(|new Engine\(|[uU]sage\??\.sent\(|\.nameSender\(/
  const unknown = readdirSync('src', { recursive: true, encoding: 'utf8' })
    .filter(name => name.endsWith('.ts') && acts.test(readFileSync(`src/${name}`, 'utf8')))
    .filter(name => !known.some(prefix => name.startsWith(prefix)))
  t.strictSame(unknown, ['broker/produce/validation/validator.ts'], 'add it to waysIn.ts')
})

const events: AuditEvent[] = []
const cluster = await startCluster(
  t,
  1,
  { ...withUsers, autoCreateSubscriptionGroup: 'false' },
  { auditFiles: (_, line) => void events.push(JSON.parse(line)) }
)
const broker = await cluster.settled()
await makeTeams(broker)
const operator = new UserClient(t, broker.address, 'operator')
/** Gateways count reads themselves. */
const readAtGateways = new Set<string>()
const { read } = ClientQuota.prototype
ClientQuota.prototype.read = function (bytes) {
  if (bytes > 0) readAtGateways.add(this.account)
  read.call(this, bytes)
}

/** The user has a topic and a group of its name, and may use all names that begin with it. */
type Check = (t: Test, user: string, open: () => Promise<WayClient>) => Promise<unknown>

const usageOf = (user: string) => broker.quotas.of(user)!
const fill = (topic: string) => () => operator.put(topic, 'm')
const recorded = (user: string, matches: (event: AuditEvent) => boolean) =>
  until(() => events.some(event => (event.onBehalfOf ?? event.account) === user && matches(event)))

/** With a quota of 0, the client is told of a failure, which is the user's rejection. */
const rejects =
  (kind: QuotaKind, act: (client: WayClient, user: string) => Promise<unknown>): Check =>
  async (t, user, open) => {
    await broker.quotas.change(user, () => ({ [kind]: 0 }))
    await t.rejects(open().then(client => act(client, user)))
    // Proxies and gateways count connections themselves.
    if (kind !== 'connections') t.strictSame([...usageOf(user).rejections.keys()], [kind])
  }

const counts =
  (rate: 'sentBytes' | 'sentMessages'): Check =>
  async (_, user, open) => {
    await (await open()).send(user)
    await until(() => usageOf(user)[rate].total > 0)
  }

const CELLS: Readonly<Record<Cell, Check>> = {
  sendBytesPerSecond: counts('sentBytes'),
  sendMessagesPerSecond: counts('sentMessages'),
  async readBytesPerSecond(t, user, open) {
    await (await open()).receive!(user, user, fill(user))
    const counters = [usageOf(user).readBytes.total > 0, readAtGateways.has(user)]
    t.equal(counters.filter(Boolean).length, 1, 'one server counts it')
  },
  storedBytes: rejects('storedBytes', (client, user) => client.send(user)),
  connections: rejects('connections', (client, user) => client.send(user)),
  topics: rejects('topics', (client, user) => (client.createTopic ?? client.send)(`${user}-new`)),
  groups: rejects('groups', (client, user) => client.receive!(user, `${user}-new`, fill(user))),
  async sender(t, user, open) {
    await (await open()).send(user)
    const { lookups, queues } = broker.store
    await until(() => queues.maxOffset(user, 0) > 0)
    const stored = await lookups.messageAt((await lookups.unit(user, 0, 0))!.physicalOffset)
    const { properties } = decodeStoredMessage(stored!)
    t.equal(properties.get(SENT_FOR) ?? properties.get(SENT_BY), user)
  },
  async denial(t, user, open) {
    await t.rejects((await open()).send('Orders'))
    await recorded(user, ({ outcome }) => outcome === 'denied')
  },
  async change(_, user, open) {
    const action = await (await open()).change!(user)
    await recorded(user, event => event.action === action && event.outcome === 'done')
  }
}

for (const [name, way] of Object.entries(WAYS))
  t.test(name, USUAL.includes(name) ? {} : thorough, async t => {
    const cells = (Object.keys(CELLS) as Cell[]).filter(cell => way.without[cell] === undefined)
    const userOf = (cell: Cell): string => `${name}-${cell}`
    for (const user of cells.map(userOf)) {
      await grant(broker, user, [`Topic:${user}*`, `Group:${user}*`])
      await broker.groups.ensure(user)
    }
    await Promise.all(cells.map(cell => cluster.topic(userOf(cell), 1)))
    const open = await way.start(t, cluster, cells.map(userOf))
    t.jobs = cells.length
    for (const cell of cells)
      t.test(cell, t => CELLS[cell](t, userOf(cell), () => open(userOf(cell))))
  })
