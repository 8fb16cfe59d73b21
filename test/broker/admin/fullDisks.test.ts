// tier: default
/** Retention with default settings, on a disk that holds less than `fileReservedTime` of traffic. */
import t from 'tap'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import { fullDiskText } from '../../../src/broker/core/fullDisk.ts'
import { RequestCode, ResponseCode } from '../../../src/protocol/index.ts'
import {
  type SimulatedGroups,
  withGroups
} from '../features/scaling/metadataExchange/simulatedGroups.ts'
import { fixtureOf, RESERVED_MS, SEGMENT_BYTES, SMALL } from './retentionFixture.ts'

const DISK_SEGMENTS = 24
const MESSAGES_PER_SEGMENT = 3
const BODY = 'x'.repeat(SEGMENT_BYTES / MESSAGES_PER_SEGMENT - 1_000)

async function onSmallDisk(c: SimulatedGroups, segments = DISK_SEGMENTS) {
  c.machine('a').disk.shownBytes = segments * SEGMENT_BYTES
  const fixture = await fixtureOf(c)
  return {
    ...fixture,
    /** Sends this many disks of `Filler`, a message a second. Resolves to the first rejection. */
    async pour(disks: number, properties = {}): Promise<Error | null> {
      for (let n = 0; n < disks * segments * MESSAGES_PER_SEGMENT; n++) {
        const error = await fixture.send('Filler', BODY, properties).then(
          () => null,
          (error: Error) => error
        )
        if (error !== null) return error
        await c.pause(1_000)
      }
      return null
    }
  }
}

t.test(
  'consumers without offsets stop no send, and raise no condition about a backlog',
  withGroups(SMALL, async (t, c) => {
    const { send, request, pour, finding } = await onSmallDisk(c)
    const consumerOf = (groupName: string, messageModel: string) => ({
      ...{ groupName, messageModel, consumeType: 'CONSUME_PASSIVELY' },
      subscriptionDataSet: [{ topic: 'T', subString: '*' }]
    })
    const consumerDataSet = [consumerOf('Cache', 'BROADCASTING')]
    await request(RequestCode.HEART_BEAT, {}, { clientID: 'c', consumerDataSet })
    t.match(await c.run('protectBacklog -g Cache'), 'Broadcasting consumers commit none')
    await send('T', 'handled')
    t.equal(await pour(1.5), null)
    for (const name of ['backlogHoldsLog', 'backlogAtRisk', 'backlogFillsDisk'])
      t.equal(await finding(name), undefined)
  })
)

t.test(
  'a quiet backlog outlives the traffic of another topic, until its groups are released',
  withGroups(SMALL, async (t, c) => {
    const { store, send, bodies, commit, pour, finding } = await onSmallDisk(c)
    for (const group of ['G', 'H']) await commit(group, 'T', 0)
    await send('T', 'owed')
    t.equal(await pour(1.2), null)
    t.ok(store.raft.log.startPosition > 0)
    for (const name of ['backlogAtRisk', 'backlogFillsDisk', 'deletedUnconsumed'])
      t.notMatch((await finding(name)) ?? '', /\bT \(/, name)
    store.configure({ fileReservedMs: RESERVED_MS })
    await c.run('releaseBacklog -g G -t T')
    await store.cleanExpired()
    t.strictSame(await bodies('T', 'H'), ['owed'])
    t.equal(await finding('backlogHoldsLog'), 'T (H)')
    await c.run('releaseBacklog -g H -t T')
    await store.cleanExpired()
    t.match(await finding('expiredUnconsumed'), '1 of T (G, H)')
  })
)

t.test(
  'each group that has left is named with the time left, and then loses its oldest messages',
  withGroups(SMALL, async (t, c) => {
    const { store, commit, pour, finding } = await onSmallDisk(c)
    store.configure({ fileReservedMs: 5_000 })
    for (const group of ['G', 'H']) await commit(group, 'Filler', 0)
    t.equal(await pour(0.6), null)
    t.match(await finding('backlogAtRisk'), /^Filler \(G\): about 1 min left, or \d+\.\d KiB/)
    t.equal(store.queues.minOffset('Filler', 0), 0)
    t.equal(await pour(0.6), null)
    t.match(await finding('expiredUnconsumed'), 'of Filler (G, H)')
  })
)

t.test(
  'a protected backlog stops sends, also after its time and a restart, until the advice is run',
  withGroups(SMALL, async (t, c) => {
    const before = await onSmallDisk(c, 2 * DISK_SEGMENTS)
    await c.run('updateSubGroup -c C -g G -r 3')
    await before.commit('G', 'Filler', 0)
    await c.run('protectBacklog -g G')
    before.store.configure({ fileReservedMs: RESERVED_MS })
    await before.pour(0.6)
    t.match(await before.finding('backlogFillsDisk'), /^Filler \(G\): about 1 min left/)
    t.match(await before.pour(1), { responseCode: ResponseCode.SERVICE_NOT_AVAILABLE })
    await before.broker.stop()
    await c.kill('a')
    const { broker, send, pour } = await onSmallDisk(c, 2 * DISK_SEGMENTS)
    await c.pause(2_000)
    const remark = (await pour(1))!.message
    t.equal(broker.store.queues.minOffset('Filler', 0), 0)
    t.match(remark, /The disk is full: .* The group G has not consumed Filler/)
    await t.resolves(send('T', 'm'), 'other topics go on')
    const { diskUsage, tiered, tables, raft } = broker.store
    const store = {
      ...{ tiered, tables, raft: { ready: false, log: raft.log } },
      diskUsage: { isFull: true, usedPercent: 91, freeBytes: diskUsage.freeBytes }
    }
    const follower = { store, config: broker.config } as unknown as typeof broker
    t.match(fullDiskText(follower), 'the leader names', 'a follower refers to the leader')
    await c.run(/mqadmin (releaseBacklog \S+ \S+ \S+ \w+)/.exec(remark)![1]!)
    await c.pause(5_000)
    t.equal(await pour(0.5), null)
    t.equal(broker.groups.find('G')?.retryMaxTimes, 3, 'the commands keep its other settings')
  })
)

t.test(
  'a disk with 45 of 500 GiB free accepts sends, and raises no condition',
  withGroups(SMALL, async (t, c) => {
    Object.assign(c.machine('a').disk, { shownBytes: 500 * 2 ** 30, foreignBytes: 455 * 2 ** 30 })
    const { broker, send } = await fixtureOf(c)
    await t.resolves(send('T', 'm'))
    await c.pause(11_000)
    await t.resolves(send('T', 'm'))
    t.strictSame(await findings(broker), [])
  })
)

t.test(
  'files of other programs stop sends only if retention cannot make up for them',
  withGroups(SMALL, async (t, c) => {
    const { store, pour } = await onSmallDisk(c)
    const { disk } = c.machine('a')
    await pour(1)
    disk.foreignBytes = 0.08 * disk.shownBytes!
    await c.pause(5_000)
    t.equal(await pour(0.5), null)
    const { position } = store.tables.trim
    disk.foreignBytes = 0.5 * disk.shownBytes!
    await c.pause(5_000)
    t.match((await pour(0.1))?.message, /Other programs use \d+\.\d KiB: delete their files/)
    t.ok(store.tables.trim.position <= position + SEGMENT_BYTES, 'they do not empty the log')
    disk.foreignBytes = 0
    await c.pause(5_000)
    t.equal(await pour(0.1), null)
  })
)

t.test(
  'cleanFileForciblyEnable=false rejects sends until it is unset',
  withGroups({ ...SMALL, cleanFileForciblyEnable: 'false' }, async (t, c) => {
    const { broker, store, pour } = await onSmallDisk(c)
    t.match((await pour(1))?.message, 'remove the setting cleanFileForciblyEnable=false')
    t.equal(store.queues.minOffset('Filler', 0), 0)
    broker.config.update([['cleanFileForciblyEnable', '']])
    await c.pause(5_000)
    t.equal(await pour(0.3), null)
  })
)

t.test(
  'scheduled messages that fill the disk are named, and sends resume once they are delivered',
  withGroups(SMALL, async (t, c) => {
    // The space beyond the limit must hold the copies of a segment's messages.
    const { store, pour } = await onSmallDisk(c, 2 * DISK_SEGMENTS)
    const rejection = await pour(1, { TIMER_DELAY_SEC: '150' })
    t.match(rejection?.message, 'Delayed or other pending messages keep the oldest segment')
    await c.pause(200_000)
    t.ok(store.queues.maxOffset('Filler', 0) > 0)
    t.equal(await pour(0.1), null)
  })
)

t.test(
  'a release ends the protection of one topic, until the group is protected again',
  withGroups({ ...SMALL, protectUnconsumedMessages: 'true' }, async (t, c) => {
    const { store, send, commit, fail } = await fixtureOf(c)
    const protectedTopics = async () =>
      (await store.retention.undeletable()).backlogs.map(({ topic }) => topic)
    for (const topic of ['T', 'Filler']) {
      await send(topic, 'owed')
      for (const group of ['G', 'TOOLS_CONSUMER']) await commit(group, topic, 0)
    }
    await fail('G', 'T', 0, 1)
    await c.until(() => store.queues.maxOffset('%RETRY%G', 0) === 1)
    t.strictSame(await protectedTopics(), ['T', 'Filler', '%RETRY%G'])
    for (const topic of ['T', '%RETRY%G']) await c.run(`releaseBacklog -g G -t ${topic}`)
    t.strictSame(await protectedTopics(), ['Filler'])
    await c.run('protectBacklog -g G')
    t.strictSame(await protectedTopics(), ['T', 'Filler', '%RETRY%G'])
    await c.run('protectBacklog -g G -e false')
    t.notOk(store.retention.isProtected('T', 'G'))
    t.strictSame(await protectedTopics(), ['T', 'Filler', '%RETRY%G'], 'an active group is owed')
    t.match(await c.run('protectBacklog -g Typo', 1), 'there is no consumer group Typo')
    t.match(await c.run('releaseBacklog -g G -t Typo', 1), 'there is no topic Typo')
  })
)

t.test(
  'lite topics are protected with their group, and so is a subscription without an offset',
  withGroups({ ...SMALL, protectUnconsumedMessages: 'true' }, async (t, c) => {
    const { broker, store, send } = await fixtureOf(c)
    await broker.groups.preSubscriber.record(broker.term, 'Early', ['New'])
    await c.run('updateTopic -c C -r 1 -w 1 -t New')
    await c.run('updateTopic -c C -r 1 -w 1 -t Chats -a +message.type=LITE')
    const attributes = '+lite.bind.topic=Chats,+lite.sub.wildcard=true'
    await c.run(`updateSubGroup -c C -g All --attributes ${attributes}`)
    await send('New', 'm')
    await send('Chats', 'm', { __LITE_TOPIC: 'chat' })
    const { backlogs } = await store.retention.undeletable()
    t.strictSame(
      backlogs.map(({ topic, group }) => [topic, group]),
      [
        ['New', 'Early'],
        ['Chats', 'All']
      ]
    )
  })
)
