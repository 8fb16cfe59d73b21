// tier: thorough (a long series of cases)
/** Spark's topics stay dense at a fork, and no reader of a dense queue skips (R-F10, R-F11). */
import t, { type Test } from 'tap'
import { PullSysFlag, ResponseCode } from '../../../src/protocol/index.ts'
import { litePull, readCounting, SparkQuery, seek } from '../../helpers/javaReaders.ts'
import { Forking, named } from './forking.ts'

const OLD = named('old', 5)
const LOST = named('lost', 3)
const NEW = named('new', 6)
const AHEAD = OLD.length + LOST.length
const STRICT = { isStrict: true }

/** Starts the query again, and resolves to what it reads until it is idle. */
async function run(site: Forking, query: SparkQuery, topic = 'T', queueId = 0): Promise<string[]> {
  const driver = site.queue(query.group('driver-0'), topic, queueId)
  const executor = site.queue(query.group('executor'), topic, queueId)
  await driver.heartbeat()
  const bodies: string[] = []
  for (let idle = 0; idle < 3; ) {
    const batch = await query.trigger(driver, executor)
    idle = batch.length === 0 ? idle + 1 : 0
    bodies.push(...batch)
  }
  return bodies
}

async function withOld(t: Test): Promise<Forking> {
  const site = await Forking.start(t)
  await site.topic('T')
  await site.send('T', OLD)
  return site
}

t.test(
  'Spark queries with any options continue if they have read nothing that is lost',
  async t => {
    const site = await withOld(t)
    const [strict, limited] = [
      new SparkQuery('a', STRICT),
      new SparkQuery('b', { ...STRICT, limit: 2 })
    ]
    await site.topic('Empty')
    const onEmpty = new SparkQuery('c', STRICT)
    await run(site, onEmpty, 'Empty')
    for (const query of [strict, limited]) await run(site, query)
    await site.topic('Other')
    for (const round of ['first', 'second']) {
      const copy = await site.backUp()
      await site.send('T', LOST)
      await site.restore(copy)
      const bodies = named(round, 5)
      for (const topic of ['T', 'Empty', 'Other']) await site.send(topic, bodies)
      for (const query of [strict, limited]) t.strictSame(await run(site, query), bodies, round)
      t.strictSame(await run(site, onEmpty, 'Empty'), bodies)
    }
    const { queues } = site.broker.store
    t.equal(queues.maxOffset('T', 0), 15, 'their topics have no gap')
    t.ok(queues.maxOffset('Other', 0) > 1_000_000, 'other topics leap')
    await site.restart()
    await site.send('T', ['later'])
    t.strictSame(await run(site, strict), ['later'], 'the next leader does not move them back')
  }
)

t.test('Spark queries that have read lost messages', async t => {
  const site = await withOld(t)
  const [early, late, unfinished, hasty] = ['a', 'b', 'c', 'd'].map(id => new SparkQuery(id)) as [
    SparkQuery,
    SparkQuery,
    SparkQuery,
    SparkQuery
  ]
  const [limited, strict] = [new SparkQuery('e', { limit: 2 }), new SparkQuery('f', STRICT)]
  const known = [early, late, unfinished, hasty, limited, strict]
  for (const query of known) await run(site, query)
  const copy = await site.backUp()
  await site.send('T', LOST)
  const newer = new SparkQuery('10')
  for (const query of [...known, newer]) if (query !== unfinished) await run(site, query)
  unfinished.until = AHEAD
  await site.restore(copy)
  await site.send('T', NEW.slice(0, 1))
  t.strictSame(await run(site, early), ['new0'], 'while the queue is shorter than before')
  t.strictSame(await run(site, unfinished), ['new0'], 'with an unfinished batch')
  await site.send('T', NEW.slice(1))
  for (const query of [early, unfinished]) t.strictSame(await run(site, query), NEW.slice(1))
  t.strictSame(await run(site, late), NEW, 'when it is longer')
  t.strictSame(await run(site, limited), NEW, 'with maxOffsetsPerTrigger')
  t.strictSame(await run(site, newer), NEW, 'a query that is newer than the backup')
  const anonymous = site.queue(hasty.group('executor'))
  t.strictSame(await hasty.trigger(anonymous, anonymous), NEW.slice(3))
  t.strictSame(await run(site, hasty), NEW, 'a batch before the first heartbeat is read again')
  await t.rejects(run(site, strict), /offset was changed/, 'failOnDataLoss reports the loss')
})

t.test('a query that begins after a leap meets no gap', async t => {
  const site = await withOld(t)
  await site.restore(await site.backUp())
  await site.topic('Fresh')
  const queries = [
    ['T', OLD],
    ['Fresh', []]
  ] as const
  const resumed: [string, SparkQuery][] = []
  for (const [topic, bodies] of queries) {
    const query = new SparkQuery('a', { ...STRICT, limit: 2 })
    t.strictSame(await run(site, query, topic), bodies)
    resumed.push([topic, query])
  }
  await site.topic('Fresh', '', 2)
  await site.send('Fresh', NEW, {}, 1)
  t.equal(await site.queue('G', 'Fresh', 1).min(), 0, 'Spark accepts no other start of a new queue')
  for (const round of ['first', 'second']) {
    await site.restore(await site.backUp())
    for (const [topic, query] of resumed) {
      await site.send(topic, [round])
      t.strictSame(await run(site, query, topic), [round], `${topic} was quiet until another fork`)
    }
  }
})

t.test('a reader of aliases continues after another leap of a quiet queue', async t => {
  const site = await withOld(t)
  await site.restore(await site.backUp())
  const [min, max] = [await site.queue().min(), await site.queue().max()]
  await site.restore(await site.backUp())
  await site.send('T', NEW)
  t.strictSame(await readCounting(site.queue(), min + 2, max, true), OLD.slice(2))
})

t.test('each queue of a recreated topic continues at its own end', async t => {
  const site = await Forking.start(t)
  const queries = [0, 1, 2].map(() => new SparkQuery('a', STRICT))
  for (const queues of [2, 1, 3]) {
    await site.topic('T', '', queues)
    for (const [queueId, query] of queries.slice(0, queues).entries()) {
      const bodies = named(`of${queues}-`, 6 - 2 * queueId)
      await site.send('T', bodies, {}, queueId)
      t.strictSame(await run(site, query, 'T', queueId), bodies)
    }
    await site.broker.store.execute({ type: 'deleteTopic', topic: 'T' })
    t.strictSame(await run(site, queries[0]!), [], 'a driver that still has the route')
  }
  t.strictSame(
    queries.map(({ position }) => position),
    [18, 8, 2]
  )
})

t.test('with dense offsets, readers without an offset in the backup', async t => {
  const site = await withOld(t)
  await site.queue('Flink').commit(OLD.length)
  await site.restore(await site.backUp(), 'dense')
  await site.topic('Lost')
  for (const topic of ['T', 'Lost']) await site.send(topic, NEW)
  const moved = (next: number) => ({ code: ResponseCode.PULL_OFFSET_MOVED, next })
  const push = PullSysFlag.suspend
  await t.rejects(site.queue('Newer').commit(AHEAD), /before a restore/)
  t.match(await site.queue('Newer').pull(AHEAD), moved(OLD.length), 'a newer group goes back')
  t.match(await site.queue('G', 'Lost').pull(3), moved(0), 'also in a newer topic')

  const client = async (id: string) => {
    const queue = site.queue('Caches')
    await queue.heartbeat(id, 'BROADCASTING')
    return queue
  }
  const first = await client('first')
  await first.pull(OLD.length, 1, push)
  t.match(await first.pull(OLD.length + 1, 32, push), { messages: { length: 5 } })
  t.equal((await first.pull(AHEAD, 32, push)).code, 0, 'once per connection')
  await site.send('T', ['later'])
  t.match(await (await client('first')).pull(AHEAD, 32, push), moved(OLD.length), 'the same id')
  t.match(await site.queue('Caches').pull(AHEAD, 32, push), moved(OLD.length), 'the same host')
  await site.restart()
  t.match(await (await client('first')).pull(AHEAD, 32, push), moved(OLD.length))
  t.match(await (await client('second')).pull(AHEAD, 32, push), moved(OLD.length))

  const fresh = site.queue('Fresh')
  t.equal((await fresh.pull(await fresh.max())).code, ResponseCode.PULL_NOT_FOUND, 'a new group')

  for (const group of ['Flink', 'NeverCommits']) {
    const queue = site.queue(group)
    const before = await queue.pull(OLD.length, 1, PullSysFlag.litePull)
    await litePull(queue, before.next)
    await seek(queue, AHEAD, null)
    t.match(await litePull(queue, AHEAD), moved(OLD.length), 'pulls before a seek do not count')
  }
})

t.test('readers that the log does not know may be away as long as messages are kept', async t => {
  const site = await Forking.start(t, { fileReservedTime: String(30 * 24) })
  await site.topic('T')
  await site.send('T', OLD)
  const copy = await site.backUp()
  await site.send('T', LOST)
  const query = new SparkQuery('a')
  await run(site, query)
  await site.restore(copy, 'dense')
  await site.send('T', NEW)
  await site.pause(29)
  t.strictSame(await run(site, query), NEW, 'a query of Spark')
  t.match(await site.queue().pull(AHEAD), {
    code: ResponseCode.PULL_OFFSET_MOVED,
    next: OLD.length
  })
  await site.pause(2)
  t.equal((await site.queue().pull(AHEAD)).code, 0, 'later, nothing is delivered again')
})

t.test('a query that no backup knows skips nothing when a later one is restored', async t => {
  const site = await withOld(t)
  const early = await site.backUp()
  await site.send('T', LOST)
  const later = await site.backUp()
  await site.restore(early)
  const query = new SparkQuery('a')
  t.strictSame(await run(site, query), OLD)
  site.platform.advance(60_000)
  await site.restore(later)
  await site.send('T', NEW)
  t.strictSame(await run(site, query), [...OLD, ...LOST, ...NEW])
})
