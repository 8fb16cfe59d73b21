// tier: thorough (a long series of cases)
/** Programs that calculate with offsets work after a fork or a recreated topic (R-F7 to R-F9). */
import t, { type Test } from 'tap'
import {
  ConsumeStats,
  decodeStoredMessages,
  PullSysFlag,
  QueueGaps,
  RequestCode,
  ResponseCode,
  TOOLS_GROUP,
  TopicStatsTable
} from '../../../src/protocol/index.ts'
import { TEXT_VALUES, ValueMap } from '../../../src/store/index.ts'
import { type JavaQueue, litePull, readCounting, seek } from '../../helpers/javaReaders.ts'
import { TestClient, until } from '../helpers.ts'
import { Forking, named } from './forking.ts'

const OLD = named('old', 5)
const LOST = named('lost', 3)
const NEW = named('new', 6)
/** The offset of a reader that had read everything before the fork. */
const AHEAD = OLD.length + LOST.length
/** Creates the state of a leader that is ready, and waits for its disk or its witness. */
const EPOCH_IS_DUE = new ValueMap('epochs', TEXT_VALUES).put('due', '{"offsets":"leap"}')

/** Resolves to what a lite pull consumer reads after a seek. */
async function seekAndRead(queue: JavaQueue, from: number): Promise<string[]> {
  await seek(queue, from)
  const bodies: string[] = []
  for (let offset = from; ; ) {
    const { code, messages, next } = await litePull(queue, offset)
    if (code === ResponseCode.PULL_NOT_FOUND) return bodies
    bodies.push(...messages.map(({ body }) => String(body)))
    offset = next
  }
}

/** Starts a broker whose topics `T` and `Quiet` have `OLD` in the copy, and `LOST` after it. */
async function withTail(t: Test): Promise<{ site: Forking; copy: string }> {
  const site = await Forking.start(t)
  for (const topic of ['T', 'Quiet']) {
    await site.topic(topic)
    await site.send(topic, OLD)
    await site.queue('Behind', topic).commit(2)
  }
  const copy = await site.backUp()
  for (const topic of ['T', 'Quiet']) await site.send(topic, LOST)
  return { site, copy }
}

async function restored(t: Test): Promise<Forking> {
  const { site, copy } = await withTail(t)
  await site.restore(copy)
  await site.send('T', NEW)
  return site
}

const EVENTS: Record<string, (site: Forking, copy: string) => Promise<string[]>> = {
  async 'a restore or a site failover'(site, copy) {
    await site.restore(copy)
    return OLD
  },
  async 'a recovery election'(site, copy) {
    await site.restart(async () => {
      site.directory = copy
    })
    return OLD
  },
  async 'two forks'(site, copy) {
    await site.restore(copy)
    await site.send('T', ['between'])
    await site.restore(await site.backUp())
    return [...OLD, 'between']
  },
  async 'a topic was recreated'(site) {
    for (const topic of ['T', 'Quiet']) {
      await site.broker.store.execute({ type: 'deleteTopic', topic })
      await site.topic(topic)
    }
    return []
  }
}

for (const [event, happen] of Object.entries(EVENTS))
  t.test(`after ${event}`, async t => {
    const { site, copy } = await withTail(t)
    const kept = await happen(site, copy)
    await site.send('T', NEW)
    const all = [...kept, ...NEW]
    const unseen = all.filter(body => !OLD.includes(body))
    const queue = site.queue()
    const [min, max] = [await queue.min(), await queue.max()]
    t.equal(max - min, all.length, 'the range of the queue is its number of messages')
    t.ok(max < 2 ** 32, 'sums of offsets stay exact')
    t.strictSame(await readCounting(queue, min, max, true), all, 'a new job meets no gap')
    t.strictSame(await readCounting(queue, 0, max), all, 'a job from before')
    t.strictSame(await readCounting(queue, AHEAD, max), unseen, 'a job from the lost tail')
    const quiet = site.queue('G', 'Quiet')
    t.strictSame(await readCounting(quiet, AHEAD - 1, AHEAD), [], 'an unfinished batch')

    t.strictSame(await seekAndRead(site.queue(), AHEAD), unseen, 'a seek to a checkpoint')
    t.strictSame(await seekAndRead(site.queue(), 0), all, 'a seek to 0')
    t.strictSame(await seekAndRead(site.queue('G', 'Quiet'), AHEAD), [], 'in a quiet queue')

    const backlogs: number[] = []
    const client = new TestClient(t, site.broker.address)
    await client.heartbeat('G', { T: {} })
    for (let offset = 0; backlogs.length < all.length; ) {
      const { code, messages, next, max } = await queue.pull(offset, 32, PullSysFlag.suspend)
      if (!t.equal(code, ResponseCode.SUCCESS, 'a push consumer is not paused')) break
      backlogs.push(...messages.map(({ queueOffset }) => max - queueOffset))
      offset = next
    }
    t.strictSame(
      backlogs,
      all.map((_, at) => all.length - at),
      'MAX_OFFSET minus the offset'
    )

    const tool = site.queue(TOOLS_GROUP)
    const [first, end] = [await tool.search(0), await tool.search(Number.MAX_SAFE_INTEGER)]
    const pages: string[] = []
    for (let at = first; at < end && pages.length < 50; at += 4)
      pages.push(...(await tool.pull(at, 4)).messages.map(({ body }) => String(body)))
    t.strictSame([end - first, pages], [all.length, all], "a dashboard's pages")
  })

t.test('the offsets of topic stats, consume stats and queries can be subtracted', async t => {
  const site = await restored(t)
  const queue = site.queue('Behind')
  const progress = async () =>
    ConsumeStats.decode((await queue.call(RequestCode.GET_CONSUME_STATS)).body).offsetTable[0]![1]
  const { body } = await queue.call(RequestCode.GET_TOPIC_STATS_INFO)
  const [, { minOffset, maxOffset }] = TopicStatsTable.decode(body).offsetTable[0]!
  const { consumerOffset, brokerOffset } = await progress()
  t.strictSame([maxOffset - minOffset, maxOffset - consumerOffset], [11, 9])
  t.equal(brokerOffset, maxOffset)

  const { messages } = await queue.pull(consumerOffset)
  t.equal(String(messages[0]!.body), 'old2', 'Connect seeks to that offset')
  const offset = messages[0]!.physicalOffset
  const viewed = await queue.call(RequestCode.VIEW_MESSAGE_BY_ID, { offset })
  t.equal(decodeStoredMessages(viewed.body!)[0]!.queueOffset, consumerOffset)
  await queue.commit(consumerOffset + 1)
  t.equal(site.broker.store.tables.consumerOffset('Behind', 'T', 0), 3, 'no alias is stored')
  t.equal(maxOffset - (await progress()).consumerOffset, 8)
  t.notOk(site.logger.lines.some(({ message }) => message.startsWith('LMQ3056')))
})

t.test('aliases in the gaps of old logs, and in gaps that are too small', async t => {
  const [first, second] = [220_000_000_000_000, 220_000_060_000_000]
  const gaps = new QueueGaps([
    [5, first],
    [first + 2, second]
  ])
  const offsets = [0, 4, first, first + 1, second]
  const aliases = offsets.map(offset => gaps.aliasOf(offset))
  t.strictSame(aliases, [second - 7, second - 3, second - 2, second - 1, second])
  t.strictSame(
    aliases.map(alias => gaps.unalias(alias)),
    offsets
  )
  for (const lost of [5, 9, first + 2, first + 9]) t.equal(gaps.unalias(lost), lost)
  t.equal(gaps.unalias(first - 1), 4, 'an alias from before the second fork')
  t.equal(new QueueGaps([[100, 110]]).aliasOf(3), 3)
})

t.test('a member that has not applied all of a fork yet', async t => {
  const { site } = await withTail(t)
  const hold = async (queue: JavaQueue, offset: number) => {
    const response = queue.pull(offset, 32, PullSysFlag.suspend, 15_000)
    await until(() => site.broker.holds.size === 1)
    return { response }
  }
  await new TestClient(t, site.broker.address).heartbeat('Behind', { T: {} })
  const { store } = site.broker
  const held = await hold(site.queue('Behind'), AHEAD)
  const epoch = { firstOffset: 5_000_000, timeMs: Date.now() }
  await store.execute({ type: 'beginEpoch', ...epoch })
  await site.send('T', ['new'])
  const { messages } = await held.response
  t.match(messages, [{ queueOffset: epoch.firstOffset }], 'moves a pull that it held')
})

t.test('a seek accepts a checkpoint from any branch of the log', async t => {
  const { site, copy } = await withTail(t)
  await site.broker.store.execute(EPOCH_IS_DUE)
  t.strictSame(await seekAndRead(site.queue(), AHEAD + 5), [], 'before the epoch is committed')
  await site.restore(copy)
  await site.send('T', NEW)
  const ofLaterEpoch = site.broker.store.queues.maxOffset('T', 0) + 50_000_000
  const queue = site.queue()
  t.strictSame(await seekAndRead(queue, ofLaterEpoch), [...OLD, ...NEW], 'from another branch')
  t.equal(await queue.max(), site.broker.store.queues.maxOffset('T', 0), 'seekToEnd gets the end')
})

t.test('a reader from another branch skips nothing before the epoch is committed', async t => {
  const { site } = await withTail(t)
  for (const fork of ['first', 'second']) {
    const { store } = site.broker
    const [queue, behind] = [site.queue(), site.queue('Behind')]
    const end = store.queues.maxOffset('T', 0)
    const [stored, ofOtherBranch] = [end - 2, end + 50_000_000]
    await behind.commit(stored)
    await store.execute(EPOCH_IS_DUE)
    t.equal((await queue.pull(end + 5)).next, end, `${fork} fork: a lost tail repeats nothing`)
    const { messages } = await queue.pull((await queue.pull(ofOtherBranch)).next)
    t.equal(String(messages[0]?.body), OLD[0], 'without a stored offset')
    t.equal((await behind.pull(ofOtherBranch)).next, stored, 'with one')
    await behind.commit(ofOtherBranch)
    t.equal(store.tables.consumerOffset('Behind', 'T', 0), stored, 'which its commit keeps')
    await site.restart()
    await site.send('T', NEW)
  }
})

t.test('a member that does not lead yet leaves such a reader to the leader', async t => {
  const site = await Forking.start(t, { offsetCheckInSlave: 'true' })
  await site.topic('T')
  await site.send('T', OLD)
  await site.queue().commit(2)
  await site.broker.store.execute({ type: 'beginEpoch', firstOffset: 5e6, timeMs: Date.now() })
  await site.broker.store.execute(EPOCH_IS_DUE)
  const following = t.intercept(site.broker.term, 'isActive', { value: false })
  const response = site.queue().pull(50_000_000, 32, PullSysFlag.suspend, 15_000)
  await until(() => site.broker.holds.size === 1)
  following.restore()
  site.broker.holds.wakeAll()
  const { messages } = await site.queue().pull((await response).next)
  t.equal(String(messages[0]?.body), OLD[2])
})

t.test('a group without an offset gets the messages that are committed with the epoch', async t => {
  const { site } = await withTail(t)
  const { store, term } = site.broker
  await store.execute(EPOCH_IS_DUE)
  const epoch = { firstOffset: 5_000_000, timeMs: Date.now() }
  t.capture(term, 'barrier', async () => {
    await store.execute({ type: 'beginEpoch', ...epoch })
    await site.send('T', NEW)
  })
  const fields = { setZeroIfNotFound: false, followsFork: true }
  const { extFields } = await site.queue().call(RequestCode.QUERY_CONSUMER_OFFSET, fields)
  t.equal(Number(extFields!['offset']), epoch.firstOffset)
})

// Found by forks seed 2073217366.
for (const policy of ['DELETE', 'COMPACTION'])
  t.test(`a new group gets a topic that was recreated between two forks: ${policy}`, async t => {
    const site = await restored(t)
    await site.broker.store.execute({ type: 'deleteTopic', topic: 'T' })
    await site.topic('T', `+cleanup.policy=${policy}`)
    await site.send('T', ['between'])
    await site.restore(await site.backUp())
    const readAsNewGroup = async (): Promise<string[]> => {
      const fields = { setZeroIfNotFound: false, followsFork: true }
      const { extFields } = await site.queue().call(RequestCode.QUERY_CONSUMER_OFFSET, fields)
      return await seekAndRead(site.queue('Reader'), Number(extFields!['offset']))
    }
    t.strictSame(await readAsNewGroup(), ['between'], 'before the next message')
    await site.send('T', ['after'])
    t.strictSame(await readAsNewGroup(), ['between', 'after'])
  })

t.test('a counting reader from another branch reads the queue again', async t => {
  const { site, copy } = await withTail(t)
  await site.restore(copy)
  await site.send('T', named('other', 2))
  const position = await site.queue().max()
  await site.restore(copy)
  await site.send('T', NEW)
  const plannedEnd = await site.queue().max()
  t.ok(site.broker.store.queues.isOfOtherBranch('T', 0, position, true))
  t.strictSame(await readCounting(site.queue('First'), position, plannedEnd), [...OLD, ...NEW])
  await site.restore(await site.backUp())
  await site.send('T', ['last'])
  t.strictSame(
    await readCounting(site.queue('Second'), position, plannedEnd),
    [...OLD, ...NEW],
    'also in a batch that it planned before the last fork'
  )
})
