// tier: thorough (a broker for each case)
/** Retention keeps backlogs, dead letters and abandoned transactions. */
import t from 'tap'
import { provisionalCount } from '../../../src/broker/features/sending/transactions/provisional.ts'
import { GroupActivity, HEARTBEATS_WITHIN_MS } from '../../../src/broker/metadata/groups/index.ts'
import {
  offsetIdOf,
  PullSysFlag,
  RequestCode,
  ResponseCode,
  SystemTopic
} from '../../../src/protocol/index.ts'
import { subjectOf } from '../../../src/store/index.ts'
import { backlogsText } from '../../../src/store/retention/backlogReport.ts'
import { oldestByReader } from '../../../src/store/retention/debts.ts'
import { withGroups } from '../features/scaling/metadataExchange/simulatedGroups.ts'
import { fixtureOf, RESERVED_MS, SMALL } from './retentionFixture.ts'

t.test(
  'an expired backlog stays until its group has left that topic, and the disk needs the space',
  withGroups(SMALL, async (t, c) => {
    const { store, send, bodies, fill, wait, commit, finding, shrinkDisk } = await fixtureOf(c)
    store.configure({ fileReservedMs: RESERVED_MS })
    await send('T', 'owed')
    await fill()
    await wait(RESERVED_MS + 1_000)
    await commit('G', 'T', 0)
    t.ok(await store.cleanExpired())
    await c.until(() => store.raft.log.startPosition > 0)
    t.strictSame(await bodies('T', 'G'), ['owed'])
    t.equal(await finding('backlogHoldsLog'), 'T (G)')
    await wait(RESERVED_MS + 1_000)
    await commit('G', 'Filler', 6)
    await store.cleanExpired()
    t.strictSame(await bodies('T', 'G'), ['owed'])
    await fill()
    shrinkDisk(0.99)
    await c.until(() => store.losses.of('expired') !== null)
    t.match(store.losses.of('expired'), { total: 1, topics: [{ topic: 'T', groups: ['G'] }] })
  })
)

t.test(
  'expired messages make room for the files of other programs, but a backlog does not',
  withGroups(SMALL, async (t, c) => {
    const { store, send, bodies, age, wait, commit, shrinkDisk } = await fixtureOf(c)
    await send('T', 'owed')
    await age()
    await commit('G', 'T', 0)
    shrinkDisk(0.7, 0.21)
    await wait(5_000)
    t.ok(store.raft.log.startPosition > 0)
    t.strictSame(await bodies('T', 'G'), ['owed'])
    t.notOk(store.diskUsage.isFull)
  })
)

t.test(
  'tools and filtered messages hold nothing',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, send, age, commit, request, finding } = await fixtureOf(c)
    await send('T', 'm', { TAGS: 'other' })
    await age()
    for (const group of ['TOOLS_CONSUMER', 'G']) await commit(group, 'T', 0)
    await store.cleanExpired()
    t.equal(await finding('backlogHoldsLog'), 'T (G)')
    t.equal(store.losses.of('expired'), null)
    // A lite pull consumer commits only the offsets of received messages.
    const queue = { topic: 'T', queueId: 0 }
    const pulling = request(RequestCode.PULL_MESSAGE, {
      ...{ ...queue, consumerGroup: 'G', queueOffset: 1, maxMsgNums: 1, commitOffset: 0 },
      ...{ sysFlag: PullSysFlag.suspend | PullSysFlag.subscription, suspendTimeoutMillis: 2_000 },
      ...{ subscription: 'wanted', subVersion: 0, expressionType: 'TAG' }
    }).catch(() => {})
    await c.until(() => broker.holds.waitingAt(queue, 'G').length > 0)
    t.ok(await store.cleanExpired())
    t.strictSame(
      store.losses.of('expired')?.topics[0]?.groups,
      ['TOOLS_CONSUMER'],
      'G lost nothing'
    )
    await pulling
  })
)

t.test(
  'a group is owed messages before its first commit, and while it is only connected',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, send, age, commit, request } = await fixtureOf(c)
    await broker.groups.preSubscriber.record(broker.term, 'Early', ['New'])
    await c.run('updateTopic -c C -r 1 -w 1 -t New')
    await c.run('updateTopic -c C -r 1 -w 1 -t Chats -a +message.type=LITE')
    await c.run(
      'updateSubGroup -c C -g All --attributes +lite.bind.topic=Chats,+lite.sub.wildcard=true'
    )
    await commit('Assigning', 'T', 0)
    await send('Chats', 'm', { __LITE_TOPIC: 'chat' })
    for (const topic of ['New', 'T', 'Filler']) await send(topic, 'm')
    await age()
    const connect = (groupName: string, from: string, ...topics: string[]) => {
      const consumer = {
        ...{ groupName, consumeType: 'CONSUME_ACTIVELY', messageModel: 'CLUSTERING' },
        consumeFromWhere: `CONSUME_FROM_${from}_OFFSET`,
        subscriptionDataSet: topics.map(topic => ({ topic, subString: '*' }))
      }
      return request(RequestCode.HEART_BEAT, {}, { clientID: 'c', consumerDataSet: [consumer] })
    }
    /** Resolves to the debts that even a full disk keeps. */
    const holder = async (): Promise<string | null> => {
      const debts = (await store.retention.topics()).flatMap(({ debts }) => debts)
      return backlogsText(oldestByReader(debts.filter(({ hasLeft }) => !hasLeft)))
    }
    await connect('Stuck', 'FIRST', 'Filler')
    t.equal(await holder(), 'Filler (Stuck)')
    await connect('Assigning', 'LAST')
    t.equal(await holder(), 'T (Assigning); Filler (Stuck)')
    broker.groups.recordUse('New', 'Early')
    t.equal(await holder(), 'New (Early); T (Assigning); Filler (Stuck)')
    broker.groups.recordUse('Chats', 'All')
    t.equal(await holder(), 'Chats (All); New (Early); T (Assigning); Filler (Stuck)')
  })
)

t.test(
  'the next leader knows who is away, and blames nobody for downtime',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, commit } = await fixtureOf(c)
    for (const group of ['Away', 'Active']) await commit(group, 'T', 0)
    const week = 7 * 86_400_000
    const after = (logMs: number, wallMs: number) => {
      const raft = { timeMs: () => store.raft.timeMs() + ahead.logMs }
      const storeClock = { wallMs: () => store.storeClock.wallMs() + wallMs }
      ahead.logMs = logMs
      const { tables, retention } = store
      const moved = {
        tables,
        retention,
        raft,
        storeClock
      } as unknown as typeof store
      const { platform, consumers } = broker
      return new GroupActivity({ platform, consumers, store: moved }, broker.term)
    }
    const ahead = { logMs: 0 }
    const first = after(0, 0)
    await first.review()
    ahead.logMs = 3_600_000
    first.record('T', 'Active')
    await first.review()
    t.ok(after(3_600_000, week).isActive('T', 'Away', true))
    const next = after(week, week)
    t.ok(next.isActive('T', 'Away', true), 'it may have returned while there was no leader')
    ahead.logMs += HEARTBEATS_WITHIN_MS
    t.strictSame(
      ['Away', 'Active'].map(group => next.isActive('T', group, true)),
      [false, true]
    )
  })
)

for (const [key, value, policy] of [
  ['cleanFileForciblyEnable', '', 'keepOwed'],
  ['cleanFileForciblyEnable', 'true', 'delete'],
  ['cleanFileForciblyEnable', 'false', 'keepAll'],
  ['protectUnconsumedMessages', 'true', 'keepOwed'],
  // The key no longer exists, but a file that has it must start.
  ['tieredStoreDiskFullPolicy', 'DELETE_ANY', 'keepOwed']
] as const)
  t.test(
    `a full disk with ${key}=${value}`,
    withGroups({ ...SMALL, [key]: value }, async (t, c) => {
      const { store, send, read, request, fill, wait, commit, fail, finding, shrinkDisk } =
        await fixtureOf(c)
      await commit('G', 'T', 0)
      // A backlog below 1 MiB is never rejected.
      for (let round = 0; round < 15; round++) await fill('T')
      shrinkDisk(0.91)
      await wait(5_000)
      t.equal(store.queues.minOffset('T', 0) > 0, policy === 'delete')
      if (policy === 'delete') return
      // Moving has freed the unused ends of the segments.
      let rejection: unknown
      await c.until(async () => {
        rejection = await send('T', 'x'.repeat(20_000)).catch((error: unknown) => error)
        return rejection instanceof Error
      })
      await wait(2_000)
      t.match(rejection, {
        responseCode: ResponseCode.SERVICE_NOT_AVAILABLE,
        message: /group G has not consumed T/
      })
      t.match(await finding('backlogFillsDisk'), /^T \(.*\): no time left/)
      t.equal(await finding('backlogAtRisk'), undefined)
      await fail('G', 'T', 0)
      await t.resolves(send('%DLQ%G', 'm'), 'a consumer may send its own dead letter')
      await t.resolves(send('%RETRY%G', 'm'), 'and its own retry')
      const job = (await read('T'))[1]!
      const step = { messageId: offsetIdOf(job), offset: job.physicalOffset, attemptId: 'attempt1' }
      await request(RequestCode.COMPLETE_MESSAGE, { consumerGroup: 'G', topic: 'T', ...step })
      await commit('G', 'T', store.queues.maxOffset('T', 0))
      await wait(5_000)
      if (policy === 'keepAll') await t.rejects(send('T', 'm'), /cleanFileForciblyEnable/)
      else {
        for (let round = 0; round < 5; round++) {
          await fill('T')
          await wait(1_000)
        }
      }
      t.equal(store.queues.minOffset('T', 0) > 0, policy === 'keepOwed')
      t.equal(store.losses.of('disk'), null)
    })
  )

t.test(
  'unresolved dead letters outlive their segments, and reach a group once',
  withGroups(SMALL, async (t, c) => {
    const { broker, store, admin, send, read, bodies, commit, fail, expire } = await fixtureOf(c)
    for (const [offset, body] of ['resolved', 'seen', 'discarded', 'new'].entries()) {
      await send('T', body)
      await fail('G', 'T', offset)
    }
    await admin.tracking.discard(broker.address, 'G', [(await read('%DLQ%G'))[2]!.physicalOffset])
    await commit('G', '%DLQ%G', 1)
    await commit('Repair', '%DLQ%G', 2)
    for (let round = 0; round < 2; round++) {
      await expire()
      t.strictSame(await bodies('%DLQ%G', 'G'), ['seen', 'new'])
      t.strictSame(await bodies('%DLQ%G', 'Repair'), ['new'])
    }
    await fail('Repair', '%DLQ%G', store.queues.maxOffset('%DLQ%G', 0) - 1, 1)
    await c.until(() => store.queues.maxOffset('%RETRY%Repair', 0) === 1)
    const [retry] = await read('%RETRY%Repair')
    t.equal(subjectOf(retry!).deadLetterTopic, '%DLQ%G', 'its retry does not expire with T')
  })
)

t.test(
  'deadLetterReservedTime is the time to live of dead letters, and no size limits them',
  withGroups(
    { ...SMALL, maxDeadLetterBytes: '1000', deadLetterReservedTime: '1' },
    async (t, c) => {
      const { broker, store, send, bodies, fail, expire, wait } = await fixtureOf(c)
      t.strictSame(broker.config.unknown, ['maxDeadLetterBytes'])
      for (const body of ['old', 'new']) await send('T', body.padEnd(2_000))
      await fail('G', 'T', 0)
      await wait(10_000)
      await fail('G', 'T', 1)
      store.configure({ deadLetterReservedMs: 5_000 })
      await store.cleanExpired()
      t.strictSame(await bodies('%DLQ%G'), ['new'])
      t.equal(store.losses.of('expired')?.total, 1)
      store.configure({ deadLetterReservedMs: 0 })
      await expire()
      t.strictSame(await bodies('%DLQ%G'), ['new'])
    }
  )
)

const checks = {
  transactionCheckMax: '0',
  transactionCheckInterval: '500',
  transactionTimeOut: '500'
}
t.test(
  'abandoned transactions stay until they are resumed or discarded',
  withGroups({ ...SMALL, ...checks }, async (t, c) => {
    const { broker, store, send, expire } = await fixtureOf(c)
    const listed = async () => (await c.run('abandonedTransactions')).match(/^\w+/gm)?.sort() ?? []
    t.strictSame(await listed(), [])
    for (const id of ['A', 'B', 'C'])
      await send('T', id, { TRAN_MSG: 'true', PGROUP: 'P', UNIQ_KEY: id })
    await c.until(() => store.queues.maxOffset(SystemTopic.TRANS_CHECK_MAX_TIME, 0) === 3)
    await expire()
    t.strictSame(await listed(), ['A', 'B', 'C'])
    broker.config.update([['transactionCheckMax', '1000']])
    await c.run('abandonedTransactions -a resume -i B')
    await c.run('abandonedTransactions -a discard -i C')
    t.equal(store.tables.transactions.size - provisionalCount(store.tables), 1)
    await expire()
    t.strictSame(await listed(), ['A'])
    store.configure({ deadLetterReservedMs: 1_000 })
    await store.cleanExpired()
    t.strictSame(await listed(), [], 'they expire like dead letters')
  })
)
