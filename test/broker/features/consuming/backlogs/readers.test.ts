// tier: thorough (a broker for each case)
/** Who is owed a topic's messages, and who has left it. */
import t from 'tap'
import { debtText } from '../../../../../src/broker/core/fullDisk.ts'
import type { Broker } from '../../../../../src/broker/index.ts'
import { Admin } from '../../../../../src/client/index.ts'
import { GroupValues } from '../../../../../src/client/parts.ts'
import {
  compareText,
  GatewayTopic,
  HEARTBEATS_SPACE,
  JMS_DURABLE_SPACE,
  logicalBrokerName,
  PullSysFlag,
  RequestCode,
  SESSIONS_SPACE,
  SystemTopic
} from '../../../../../src/protocol/index.ts'
import { STRANDED } from '../../../../../src/store/features/keyed/stranded.ts'
import { CLUSTER } from '../../../../../src/store/index.ts'
import { fixtureOf, RESERVED_MS, SMALL } from '../../../admin/retentionFixture.ts'
import { type SimulatedGroups, withGroups } from '../../scaling/metadataExchange/simulatedGroups.ts'

/** Longer than the time within which a live consumer shows itself. */
const SILENCE_MS = 45_000

/** Resolves to a topic's debts as "reader@offset", with a "?" if the reader has left. */
async function debtsOf({ store }: Broker, topic = 'T'): Promise<string[]> {
  const facts = (await store.retention.topics()).find(each => each.topic === topic)
  const texts = (facts?.debts ?? []).map(async ({ group, position, hasLeft }) => {
    const offset = await store.lookups.offsetByPosition(topic, 0, position)
    return `${group}@${offset}${hasLeft ? '?' : ''}`
  })
  return (await Promise.all(texts)).sort(compareText)
}

/** Returns a consumer with a connection of its own. */
function memberOf(c: SimulatedGroups, groupName: string, clientID: string, model = 'CLUSTERING') {
  const admin = new Admin({
    platform: c.client.platform,
    nameServers: c.cluster.nameServerAddresses
  })
  return {
    subscribe({ address }: Broker, ...topics: string[]) {
      const consumer = {
        ...{ groupName, consumeType: 'CONSUME_PASSIVELY', messageModel: model },
        subscriptionDataSet: topics.map(topic => ({ topic, subString: '*' }))
      }
      const body = Buffer.from(JSON.stringify({ clientID, consumerDataSet: [consumer] }))
      return admin.invoke(address, RequestCode.HEART_BEAT, {}, body)
    },
    pull: ({ address }: Broker, queueOffset: number) =>
      admin.invoke(address, RequestCode.PULL_MESSAGE, {
        ...{ topic: 'T', queueId: 0, consumerGroup: groupName, queueOffset, maxMsgNums: 1 },
        ...{ sysFlag: PullSysFlag.subscription, commitOffset: 0, suspendTimeoutMillis: 0 },
        ...{ subscription: '*', subVersion: 0, expressionType: 'TAG' }
      }),
    close: () => admin.close()
  }
}

function sessionOf(filter: string, more: object = {}): object {
  const subscriptions = [{ filter, share: null, qos: 1 }]
  const lists = { positions: {}, late: {}, backlog: [], inFlight: [] }
  return { owner: '', expirySeconds: 1e9, leftMs: null, round: 1, subscriptions, ...lists, ...more }
}

function storeValue(admin: Admin, space: string, key: string, value: object | null) {
  const change = { space, key, ...(value && { value: `1 ${JSON.stringify(value)}` }) }
  return new GroupValues(admin.requester, 'a').change([change])
}

t.test(
  'a stored session is owed the messages that its filter selects, until it is released',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, admin, send, bodies, expire, wait } = await fixtureOf(c)
    await send('T', 'foreign', { TAGS: 'other' })
    await send('T', 'at most once', { TAGS: 'own', qosLevel: '0' })
    t.strictSame(await debtsOf(broker), [])
    const leftMs = store.storeClock.wallMs()
    const session = sessionOf('T/own', { leftMs, late: { 'T a 0': 0 } })
    await storeValue(admin, SESSIONS_SPACE, 'device', session)
    t.strictSame(await debtsOf(broker), [])
    await send('T', 'owed', { TAGS: 'own' })
    t.strictSame(await debtsOf(broker), ['device@2'], 'no scan has seen the session yet')
    await wait(SILENCE_MS)
    await expire()
    t.strictSame(await bodies('T'), ['owed'], 'it has left, but the disk has space')
    const [debt] = (await store.retention.topics()).find(({ topic }) => topic === 'T')!.debts
    await c.run(/releaseBacklog -g \S+ -t \S+/.exec(debtText(debt!))![0])
    t.strictSame(await debtsOf(broker), [])
  })
)

t.test(
  "a connected session follows its gateway's checkpoint, but keeps what is unconfirmed",
  withGroups(SMALL, async (t, c) => {
    const { broker, store, admin, send, wait } = await fixtureOf(c)
    for (let i = 0; i < 4; i++) await send('T', 'm')
    const checkpoint = { round: 2, atMs: store.storeClock.wallMs(), positions: { 'T a 0': 3 } }
    await storeValue(admin, HEARTBEATS_SPACE, 'g 1', checkpoint)
    const own = { owner: 'g 1', positions: { 'T a 0': 0 } }
    await storeValue(admin, SESSIONS_SPACE, 'all', sessionOf('#', own))
    t.strictSame(await debtsOf(broker), ['all@3'])
    const inFlight = [[1, false, ['T a 0', 1, 1]]]
    await storeValue(admin, SESSIONS_SPACE, 'slow', sessionOf('T/#', { ...own, inFlight }))
    t.strictSame(await debtsOf(broker), ['slow@1'])
    await storeValue(admin, SESSIONS_SPACE, 'slow', null)
    await storeValue(admin, SESSIONS_SPACE, 'malformed', {})
    await wait(1_000)
    t.strictSame(await debtsOf(broker), ['all@3'])
  })
)

t.test(
  'sessions beyond the limit of filters are merged, and keep no less',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, admin, send } = await fixtureOf(c)
    await send('T', 'm', { TAGS: 'z' })
    const more = { leftMs: store.storeClock.wallMs(), late: { 'T a 0': 1 } }
    const names = Array.from({ length: 300 }, (_, at) => `d${at}`)
    await Promise.all(
      names.map(name => storeValue(admin, SESSIONS_SPACE, name, sessionOf(`T/${name}`, more)))
    )
    t.strictSame(await debtsOf(broker), [])
    // It has no offset in this queue, unlike those with which it is merged.
    await storeValue(admin, SESSIONS_SPACE, 'z', sessionOf('T/z', { ...more, late: {} }))
    t.match(await debtsOf(broker), [/@0$/])
  })
)

t.test(
  'another broker group keeps the messages of sessions and subscriptions, also without their home',
  withGroups(SMALL, async (t, c) => {
    const { store, admin } = await fixtureOf(c)
    let b = await c.start('b')
    await c.run(`updateTopic -b ${b.address} -r 1 -w 1 -t Far`)
    await c.run(`updateTopic -c C -r 1 -w 1 -t ${GatewayTopic.MQTT}`)
    const fields = { a: 'P', b: 'Far', c: '', d: 1, e: 0, f: 0, g: 1, h: 0 }
    for (let i = 0; i < 2; i++)
      await admin.invoke(b.address, RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('m'))
    const nowMs = store.storeClock.wallMs()
    const session = sessionOf('Far/#', { leftMs: nowMs, late: { 'Far b 0': 1 } })
    await storeValue(admin, SESSIONS_SPACE, 'device', session)
    const subscription = { topic: 'Far', group: 'Durable', sinceMs: nowMs }
    await storeValue(admin, JMS_DURABLE_SPACE, 'name', subscription)
    await c.until(async () => (await debtsOf(b, 'Far')).length === 2)
    await c.kill('a')
    await c.kill('b')
    b = await c.start('b')
    t.strictSame(await debtsOf(b, 'Far'), ['Durable@0', 'device@1'])
    await c.start('a')
    await storeValue(admin, SESSIONS_SPACE, 'device', null)
    await storeValue(admin, JMS_DURABLE_SPACE, 'name', null)
    await c.until(async () => (await debtsOf(b, 'Far')).length === 0)
  })
)

t.test(
  'a connected broadcaster is owed what it has not pulled, also at the next leader',
  withGroups(SMALL, async (t, c) => {
    const { broker, send, wait } = await fixtureOf(c)
    for (let i = 0; i < 4; i++) await send('T', 'm')
    const [fast, slow] = ['fast', 'slow'].map(id => memberOf(c, 'Cache', id, 'BROADCASTING'))
    for (const member of [fast!, slow!]) await member.subscribe(broker, 'T')
    await fast!.pull(broker, 3)
    t.strictSame(await debtsOf(broker), ['Cache@0'], 'a member has not pulled yet')
    await slow!.pull(broker, 1)
    t.strictSame(await debtsOf(broker), ['Cache@1'])
    await wait(SILENCE_MS + 20_000)
    await c.kill('a')
    const next = await c.start('a')
    t.strictSame(await debtsOf(next), ['Cache@1'], 'before any heartbeat')
    for (const member of [fast!, slow!]) await member.subscribe(next, 'T')
    await fast!.pull(next, 3)
    await c.pause(SILENCE_MS)
    t.strictSame(await debtsOf(next), ['Cache@1'], 'the slow one has not pulled here')
    await slow!.close()
    await c.until(async () => String(await debtsOf(next)) === 'Cache@3')
    await fast!.close()
    await c.until(async () => (await debtsOf(next)).length === 0)
    const topics = await next.store.retention.topics()
    t.equal(topics.find(({ topic }) => topic === 'T')?.hasReader, true)
    await memberOf(c, 'Late', 'new', 'BROADCASTING').subscribe(next, 'T')
    t.strictSame(await debtsOf(next), ['Late@0?'], 'a starting one gets no sends rejected')
  })
)

t.test(
  'a group has left a topic once all of its live members omit it',
  withGroups(SMALL, async (t, c) => {
    const { broker, send, commit, wait } = await fixtureOf(c)
    await send('T', 'm')
    await commit('G', 'T', 0)
    const [old, released] = [memberOf(c, 'G', 'old'), memberOf(c, 'G', 'released')]
    await old.subscribe(broker, 'T', 'Filler')
    await released.subscribe(broker, 'Filler')
    await wait(SILENCE_MS)
    t.strictSame(await debtsOf(broker), ['G@0'], 'during a rolling release')
    await old.close()
    await commit('G', 'T', 0)
    t.strictSame(await debtsOf(broker), ['G@0'], 'a member commits through a follower')
    await wait(SILENCE_MS)
    t.strictSame(await debtsOf(broker), ['G@0?'])
    await c.kill('a')
    const next = await c.start('a')
    await released.subscribe(next, 'Filler')
    t.strictSame(await debtsOf(next), ['G@0'], 'a new leader has not heard from all members')
    await c.pause(SILENCE_MS)
    t.strictSame(await debtsOf(next), ['G@0?'])
    await c.run('protectBacklog -g G')
    t.strictSame(await debtsOf(next), ['G@0'])
  })
)

t.test(
  "a group may be away for its topic's own retention, unless it is deleted",
  withGroups(SMALL, async (t, c) => {
    const { broker, store, send, commit, wait } = await fixtureOf(c)
    await c.run('updateTopic -c C -r 1 -w 1 -t Long -a +reserve.time=1')
    store.configure({ fileReservedMs: RESERVED_MS, deleteWhenHours: [] })
    for (const topic of ['T', 'Long']) {
      await send(topic, 'm')
      await commit('G', topic, 0)
    }
    await wait(SILENCE_MS)
    t.strictSame(await debtsOf(broker), ['G@0?'])
    t.ok((await debtsOf(broker, 'Long')).includes('G@0'))
    broker.config.update([['autoCreateSubscriptionGroup', 'false']])
    await c.run('deleteSubGroup -c C -g G')
    t.ok((await debtsOf(broker, 'Long')).includes('G@0?'))
  })
)

t.test(
  'traces, retries that another group reads, and stranded messages are owed',
  withGroups({ ...SMALL, traceTopicEnable: 'true' }, async (t, c) => {
    const { broker, store, send, commit } = await fixtureOf(c)
    await send(SystemTopic.TRACE, 'm')
    await commit('Tracing', SystemTopic.TRACE, 0)
    t.strictSame(await debtsOf(broker, SystemTopic.TRACE), ['Tracing@0'])
    await memberOf(c, 'G', 'c').subscribe(broker, 'T')
    await send('%RETRY%G', 'm')
    await commit('Watching', '%RETRY%G', 1)
    t.strictSame(await debtsOf(broker, '%RETRY%G'), ['G@0'])
    await commit('G', '%RETRY%G', 1)
    t.strictSame(await debtsOf(broker, '%RETRY%G'), [])
    const { physicalOffset } = (await store.lookups.unit('%RETRY%G', 0, 0))!
    await broker.term.execute(STRANDED.put(String(physicalOffset), 'T@G'), CLUSTER)
    t.strictSame(await debtsOf(broker, '%RETRY%G'), ['G@0'])
  })
)

t.test(
  'the next segment of a static topic is owed to the readers of the last',
  withGroups(SMALL, async (t, c) => {
    const { admin, broker } = await fixtureOf(c)
    const b = await c.start('b')
    await c.run('updateStaticTopic -b a -t S -qn 1')
    await broker.groups.ensure('G')
    const offsets = [{ group: 'G', topic: 'S', queueId: 0, offset: 0 }]
    await broker.term.execute({ type: 'setOffsets', offsets }, CLUSTER)
    await c.run('remappingStaticTopic -b b -t S')
    const { logicOffset } = b.topics.find('S')!.mapping!.queues[0]!.at(-1)!
    const fields = { a: 'P', b: 'S', c: '', d: 1, e: 0, f: 0, g: 1, h: 0 }
    for (let i = 0; i < 2; i++)
      await admin.invoke(b.address, RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('m'))
    await c.run(`updateTopic -c C -r 1 -w 1 -t ${GatewayTopic.MQTT}`)
    const late = { [`S ${logicalBrokerName('__global__')} 0`]: logicOffset + 1 }
    await storeValue(admin, SESSIONS_SPACE, 'device', sessionOf('S/#', { late }))
    await c.until(async () => (await debtsOf(b, 'S')).length === 2)
    t.strictSame(await debtsOf(b, 'S'), ['G@0', 'device@1'])
  })
)

t.test(
  'a new group that begins at the end is not owed the older messages',
  withGroups(SMALL, async (t, c) => {
    const { broker, send } = await fixtureOf(c)
    await send('T', 'old')
    await memberOf(c, 'New', 'c').subscribe(broker, 'T')
    t.strictSame(await debtsOf(broker), ['New@0'], 'it has not chosen yet')
    broker.consumeHooks.consumerEvents!.starting({
      group: 'New',
      topic: 'T',
      queueId: 0,
      offset: 1
    })
    await send('T', 'new')
    t.strictSame(await debtsOf(broker), ['New@1'])
  })
)
