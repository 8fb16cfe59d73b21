// tier: thorough (a long series of cases)
import t from 'tap'
import {
  Admin,
  type ConsumeOptions,
  compareText,
  connect,
  DeadLetter,
  type Delivery,
  type Handler,
  type Progress,
  RetryLater
} from '../../../src/client/index.ts'
import { silentLogger } from '../../../src/platform/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { eventually } from '../../broker/helpers.ts'
import { Collector, TIMEOUT_MS } from '../cluster.ts'

/** One call in 100 s: only the cluster's clock lets a second one begin. */
const RATE = 0.01
const INTERVAL_MS = 100_000
const MODES = ['concurrent', 'orderly', 'keyed', 'lite'] as const
type Mode = (typeof MODES)[number]

t.test('workers of the test cluster', async t => {
  const cluster = await startCluster()
  const options = { nameServers: cluster.address, logger: silentLogger }
  const mq = await connect(options)
  const admin = new Admin(options)
  t.teardown(async () => {
    await Promise.all([mq.close(), admin.close()])
    await cluster.close()
  })
  const [broker] = (await admin.leaders('TestCluster')) as [string]
  const putGroup = (groupName: string, attributes: Record<string, string>, retryMaxTimes = 16) =>
    admin.topics.putGroup(broker, {
      groupName,
      retryMaxTimes,
      attributes: new Map(Object.entries(attributes))
    })

  /** Makes a topic and a group of one name. The first word of a line is its key or lite topic. */
  const fixture = async (name: string, mode: Mode, queues = 1) => {
    const attributes = { keyed: { 'order.by': 'KEY' }, lite: { 'message.type': 'LITE' } }
    await admin.createTopic('TestCluster', name, {
      queues,
      attributes: attributes[mode as 'keyed'] ?? {}
    })
    if (mode === 'lite') await putGroup(name, { '+lite.bind.topic': name })
    const ordering =
      mode === 'lite' ? { liteTopics: ['a', 'b'] } : { orderly: mode !== 'concurrent' }
    const send = (line: string) =>
      mq.send(name, line, { [mode === 'lite' ? 'liteTopic' : 'shardingKey']: line.split(' ')[0]! })
    return {
      send,
      fill: (lines: readonly string[]) => Promise.all(lines.map(send)),
      work: (more: Partial<ConsumeOptions>, handler: Handler<string>) =>
        mq.consume(name, { group: name, ...ordering, ...more }, handler as Handler<unknown>)
    }
  }
  /** Notes calls, and whether each began no earlier than the rate allows. */
  const calls = () => {
    const firstMs = cluster.nowMs
    const got = new Collector<string>()
    const early: string[] = []
    const handler = (line: string, { attempt }: Delivery<string>): void => {
      if (cluster.nowMs < firstMs + got.items.length * INTERVAL_MS - 100) early.push(line)
      got.add(`${line} #${attempt}`)
    }
    return { got, early, handler }
  }
  // Far shorter than the invisible time of a message that is on its way.
  const pass = <T>(event: Promise<T>) => cluster.advanceUntil(event, 5_000)
  cluster.advance(1_000)

  for (const mode of MODES)
    t.test(`ratePerSecond counts for all ${mode} members, and costs no attempt`, async t => {
      const { fill, work } = await fixture(`Rate-${mode}`, mode, 2)
      const { got, early, handler } = calls()
      await using first = await work({ ratePerSecond: RATE }, handler)
      await using _second = await work({ ratePerSecond: RATE }, handler)
      // A permit for a message of the queue that it hands over would lapse.
      await eventually(
        async () => first.assignment.filter(({ topic }) => topic === `Rate-${mode}`).length < 2
      )
      await fill(['a 0', 'b 0', 'a 1'])
      await got.reach(1)
      await pass(got.reach(3))
      t.strictSame(got.items.toSorted(compareText), ['a 0 #1', 'a 1 #1', 'b 0 #1'])
      t.strictSame(early, [])
    })

  t.test('a retry needs a permit too, and a member that leaves takes none along', async t => {
    const { fill, work } = await fixture('Retried', 'concurrent')
    const { got, early, handler } = calls()
    const first = await work({ ratePerSecond: RATE }, (line, delivery) => {
      handler(line, delivery)
      throw new RetryLater({ afterMs: 1 })
    })
    await fill(['a 0'])
    await got.reach(1)
    await first.close()
    await using _second = await work({ ratePerSecond: RATE }, handler)
    t.strictSame(await pass(got.reach(2)), ['a 0 #1', 'a 0 #2'])
    t.strictSame(early, [])
  })

  for (const mode of ['concurrent', 'keyed', 'lite'] as const)
    t.test(`rateByKey holds up the hot key of a ${mode} consumer alone`, async t => {
      const { fill, work } = await fixture(`Hot-${mode}`, mode)
      await fill(['a 0', 'a 1', 'a 2', 'b 0'])
      const { got, early, handler } = calls()
      const cold = new Collector<string>()
      const tight = { concurrency: 1, messagesPerPull: 1, queueMessagesMax: 1, retries: 0 }
      await using _ = await work({ rateByKey: RATE, ...tight }, (line, delivery) =>
        line === 'b 0' ? cold.add(line) : handler(line, delivery)
      )
      await Promise.all([cold.reach(1), got.reach(1)])
      if (mode === 'keyed') {
        const asked = { group: 'Hot-keyed', topic: 'Hot-keyed' }
        const { stuckKeys } = await eventually(async () => {
          const progress = await admin.offsets.keyProgress(broker, asked)
          const [key] = progress.list
          return progress.inFlight === 0 && key!.nextDeliveryTimestamp > 0 && progress
        })
        t.equal(stuckKeys, 0)
      }
      await pass(got.reach(3))
      t.strictSame(got.items.toSorted(compareText), ['a 0 #1', 'a 1 #1', 'a 2 #1'])
      t.strictSame(early, [])
    })

  t.test('a message that waits for its key is not a duplicate of itself', async t => {
    const { work } = await fixture('Once', 'concurrent')
    const { got, handler } = calls()
    await using _ = await work({ rateByKey: RATE }, handler)
    for (const line of ['a 0', 'a 1'])
      await mq.send('Once', line, { shardingKey: 'a', deduplicationKey: line })
    t.strictSame(await pass(got.reach(2)), ['a 0 #1', 'a 1 #1'])
  })

  t.test('rateByKey: true keeps the order of a queue', async t => {
    const { fill, work } = await fixture('Hot-orderly', 'orderly')
    const { got, early, handler } = calls()
    await using _ = await work({ ratePerSecond: RATE, rateByKey: true }, handler)
    await fill(['a 0', 'a 1'])
    t.strictSame(await pass(got.reach(2)), ['a 0 #1', 'a 1 #1'])
    t.strictSame(early, [])
  })

  t.test('messages that wait for a permit keep their priorities', async t => {
    const attributes = { 'message.type': 'PRIORITY' }
    await admin.createTopic('TestCluster', 'Urgent', { queues: 4, attributes })
    for (const priority of [0, 1, 2, 3]) await mq.send('Urgent', `p${priority}`, { priority })
    const { got, early, handler } = calls()
    const limited = { group: 'Urgent', ratePerSecond: RATE }
    await using _ = await mq.consume('Urgent', limited, handler as Handler<unknown>)
    const lines = await pass(got.reach(4))
    // The second one is requeued, and may lose its position.
    t.strictSame(
      lines.filter(line => line !== 'p2 #1'),
      ['p3 #1', 'p1 #1', 'p0 #1']
    )
    t.strictSame(early, [])
  })

  t.test('advanceUntil jumps to the next permit', async t => {
    const { fill, work } = await fixture('Daily', 'concurrent')
    const { got, handler } = calls()
    await using _ = await work({ ratePerSecond: 1 / 86_400 }, handler)
    await fill(['a 0', 'a 1'])
    // All of its steps without a jump would add up to less than a day.
    t.equal((await cluster.advanceUntil(got.reach(2), 1)).length, 2)
  })

  t.test('rates that cannot work are rejected', async t => {
    for (const [given, message] of [
      [{ ratePerSecond: 0 }, /ratePerSecond must be/],
      [{ rateByKey: Number.NaN }, /rateByKey must be/],
      [{ rateByKey: true }, /needs ratePerSecond/],
      [{ rateByKey: 1, messageModel: 'broadcasting', offsetDirectory: '/none' }, /broadcasting/]
    ] as const) {
      const started = mq.consume('Any', { group: 'any', ...given }, () => {})
      await t.rejects(started, { code: 'BAD_ARGUMENT', message })
    }
  })

  t.test('progress is seen by id from another client, until the handler is done', async t => {
    const { send, work } = await fixture('Export', 'concurrent')
    const released = new Collector<null>()
    await using _ = await work({}, async (_, { progress }) => {
      t.throws(() => progress('x'.repeat(1_000)), { code: 'BAD_ARGUMENT' })
      for (let percent = 0; percent <= 40; percent++) progress(percent)
      await released.reach(1)
      progress({ rows: 7 })
    })
    const { messageId } = await send('a 0')
    await using other = await connect(options)
    const seen = (state: Progress['state']) =>
      eventually(async () => {
        const progress = await other.progress('Export', messageId)
        return progress?.state === state && progress
      })
    t.match(await seen('running'), { value: 40, group: 'Export', attempt: 1, messageId })
    released.add(null)
    t.strictSame((await seen('done')).value, { rows: 7 })
    t.equal(await other.progress('Export', messageId, { group: 'others' }), null)
    t.equal(await other.progress('Export', 'unknown'), null)
  })

  t.test('an requester hears the progress of its request', async t => {
    await fixture('Asked', 'concurrent')
    const received = new Collector<unknown>()
    await using _ = await mq.respond('Asked', { group: 'Asked' }, async (_, { progress }) => {
      progress('half')
      await received.reach(1)
      return 'whole'
    })
    const onProgress = (value: unknown) => received.add(value)
    t.equal(await mq.request('Asked', 1, { timeoutMs: TIMEOUT_MS, onProgress }), 'whole')
    t.strictSame(received.items, ['half'])
  })

  function chargeCard(reason = 'card rejected'): Error {
    return new Error(reason, { cause: new Error('the bank said 51') })
  }
  const FAILURE = {
    reason: 'card rejected',
    stack: /chargeCard.*Caused by: Error: the bank said 51/s
  }
  const letterOf = (group: string) =>
    eventually(async () => (await mq.deadLetters(group).next()).value || null)

  t.test('a retry has the last reason, and a letter that is sent again has none', async t => {
    const { send, work } = await fixture('Pay', 'concurrent')
    const got = new Collector<ReadonlyMap<string, string>>()
    await using _ = await work({ retries: 2 }, (_, { attempt, message }) => {
      got.add(message.properties)
      if (got.items.length < 4)
        throw chargeCard(attempt === 1 ? `\u0001${'x'.repeat(9_000)}` : undefined)
    })
    await send('a 0')
    await pass(got.reach(3))
    const letter = await letterOf('Pay')
    t.match(letter, FAILURE)
    t.notOk(letter.message.properties.has('RETRY_REASON'))
    await letter.resend()
    const reasons = (await got.reach(4)).map(properties => properties.get('RETRY_REASON'))
    t.strictSame(reasons, [undefined, ` ${'x'.repeat(999)}`, 'card rejected', undefined])
    t.match(got.items[1]!.get('FAILURE_STACK'), FAILURE.stack)
    t.notOk(got.items[3]!.has('FAILURE_STACK'))
  })

  t.test('a message whose properties leave no space for the reason is still retried', async t => {
    const { work } = await fixture('Full', 'concurrent')
    const got = new Collector<number>()
    await using _ = await work({}, (_, { attempt }) => {
      got.add(attempt)
      if (attempt === 1) throw chargeCard('x'.repeat(1_000))
    })
    await mq.send('Full', 'a 0', { properties: { large: 'x'.repeat(31_800) } })
    t.strictSame(await pass(got.reach(2)), [1, 2])
  })

  for (const mode of ['orderly', 'keyed', 'lite'] as const)
    t.test(`a ${mode} message tells why it waits, and so does its dead letter`, async t => {
      const name = `Fail-${mode}`
      const { send, work } = await fixture(name, mode)
      let isHopeless = false
      await using _ = await work({}, () => {
        const cause = chargeCard()
        if (isHopeless) throw new DeadLetter('card rejected', { cause })
        throw new RetryLater({ afterMs: mode === 'orderly' ? 50 : 20_000, cause })
      })
      const { messageId } = await send('a 0')
      const report = await eventually(
        async () => (await admin.messages.reports(name, messageId))[0]
      )
      t.match(report, { ...FAILURE, state: 'FAILED', group: name })
      t.ok(report.nextDeliveryTimestamp > report.updatedTimestamp)
      isHopeless = true
      t.match(await pass(letterOf(name)), FAILURE)
    })

  for (const [how, retries] of [
    ['its consumer', 0],
    ['the broker', 5]
  ] as const)
    t.test(`a key that ${how} gave up keeps its reason for skipKey`, async t => {
      const name = `Held-${retries}`
      const { send, work } = await fixture(name, 'keyed')
      await putGroup(name, { '+key.on.exhausted': 'HOLD' }, 0)
      await using _ = await work({ retries }, () => Promise.reject(chargeCard()))
      await send('a 0')
      const asked = { group: name, topic: name }
      const held = eventually(async () =>
        (await admin.offsets.keyProgress(broker, asked)).list.find(({ state }) => state === 'HELD')
      )
      t.match(await cluster.advanceUntil(held, 500), FAILURE)
      await admin.offsets.changeKey(broker, { ...asked, key: 'a', action: 'SKIP' })
      t.match(await letterOf(name), FAILURE)
    })
})
