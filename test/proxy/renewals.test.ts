import t from 'tap'
import type { Owner } from '../../src/proxy/receive/deliveries.ts'
import { type Hide, Renewals } from '../../src/proxy/receive/renewals.ts'
import { CallRefusal } from '../../src/proxy/status.ts'
import { Code } from '../../src/proxy/wire/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

const MINUTE_MS = 60_000
const owner: Owner = { group: 'G', topic: 'T' }

interface Change {
  readonly receipt: string
  readonly invisibleMs: number
  readonly atMs: number
}

/** A broker that gives each receipt a new number, and says when it was asked. */
function start(isAlive: boolean | null = true) {
  const clock = new FakeClock()
  const changes: Change[] = []
  const broker = { isDown: false, isGone: false, answers: Promise.resolve() }
  const hide: Hide = async (_owner, receipt, invisibleMs) => {
    if (broker.isDown) throw new Error('no leader')
    changes.push({ receipt, invisibleMs, atMs: clock.monotonicMs() })
    await broker.answers
    if (broker.isGone) throw new CallRefusal(Code.INVALID_RECEIPT_HANDLE, 'not in flight')
    return `${receipt}'`
  }
  const logger = new RecordingLogger()
  const renewals = new Renewals({
    clock,
    logger,
    isAlive: () => isAlive,
    hide,
    renew: hide
  })
  /** Lets time pass, and promises between the scans. */
  const pass = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 5_000) {
      clock.advance(5_000)
      await new Promise(setImmediate)
    }
  }
  return { renewals, changes, broker, logger, pass }
}

t.test('a message stays hidden while its consumer works, longer each time', async t => {
  const { renewals, changes, pass } = start()
  renewals.add('c', owner, 'r')
  await pass(21 * MINUTE_MS)
  t.strictSame(
    changes.map(({ receipt, invisibleMs }) => [receipt, invisibleMs / MINUTE_MS]),
    [
      ['r', 1],
      ["r'", 3],
      ["r''", 5],
      ["r'''", 10],
      ["r''''", 30]
    ]
  )
  t.ok(changes[0]!.atMs >= 50_000 && changes[0]!.atMs < MINUTE_MS, 'in its last ten seconds')
  t.equal(await renewals.settle('c', 'r'), "r'''''", 'the client still names it as it got it')
  renewals.settled('c', 'r', true)
  t.equal(renewals.count, 0)
})

t.test('an acknowledgement waits for a renewal under way, and stops the next', async t => {
  const { renewals, changes, broker, pass } = start()
  let answer = (): void => {}
  broker.answers = new Promise(resolve => {
    answer = resolve
  })
  renewals.add('c', owner, 'r')
  await pass(50_000)
  t.equal(changes.length, 1)
  const settling = renewals.settle('c', 'r')
  answer()
  t.equal(await settling, "r'")
  await pass(MINUTE_MS)
  t.equal(changes.length, 1, 'not while it is spoken of')
  renewals.settled('c', 'r', false)
  await pass(5_000)
  t.equal(renewals.count, 0, 'its time is over: somebody else has it')
})

t.test('a failed renewal is tried again until the time of the message is over', async t => {
  const { renewals, changes, broker, pass } = start()
  renewals.add('c', owner, 'r')
  broker.isDown = true
  await pass(50_000)
  broker.isDown = false
  await pass(5_000)
  t.equal(changes.length, 1)
  broker.isDown = true
  await pass(2 * MINUTE_MS)
  t.equal(renewals.count, 0)
})

t.test('a message that was acknowledged at another proxy is forgotten in silence', async t => {
  const { renewals, changes, broker, logger, pass } = start()
  renewals.add('c', owner, 'r')
  broker.isGone = true
  await pass(55_000)
  t.equal(changes.length, 1)
  t.equal(renewals.count, 0)
  t.strictSame(logger.lines, [])
})

t.test('what a client held comes again soon when it is gone', async t => {
  const { renewals, changes } = start()
  for (let i = 0; i < 100; i++) renewals.add('c', owner, `r${i}`)
  renewals.add('other', owner, 'r')
  await renewals.forget('c')
  t.equal(changes.length, 100)
  t.ok(changes.every(({ invisibleMs }) => invisibleMs === 1_000))
  t.equal(renewals.count, 1)
})

t.test('a message whose acknowledgement is pending is not released', async t => {
  const { renewals, changes } = start()
  for (const receipt of ['acknowledged', 'held']) renewals.add('c', owner, receipt)
  await renewals.settle('c', 'acknowledged')
  await renewals.forget('c')
  t.strictSame(
    changes.map(({ receipt }) => receipt),
    ['held']
  )
  renewals.settled('c', 'acknowledged', true)
  t.equal(renewals.count, 0)
})

t.test('what a crashed client held comes again before its time is over', async t => {
  const { renewals, changes, pass } = start(false)
  renewals.add('c', owner, 'r')
  await pass(5_000)
  t.strictSame(changes, [{ receipt: 'r', invisibleMs: 1_000, atMs: 5_000 }])
  t.equal(renewals.count, 0)
})

t.test('a client whose end nobody tells is gone after two minutes of silence', async t => {
  const { renewals, changes, pass } = start(null)
  renewals.add('c', owner, 'r')
  await pass(2 * MINUTE_MS + 5_000)
  t.strictSame(
    changes.map(({ invisibleMs }) => invisibleMs),
    [MINUTE_MS, 3 * MINUTE_MS, 1_000]
  )
  t.equal(renewals.count, 0)
})

t.test('nobody keeps a message for more than three hours', async t => {
  const { renewals, changes, pass } = start()
  renewals.add('c', owner, 'r')
  await pass(3 * 60 * MINUTE_MS + 5_000)
  t.equal(changes.at(-1)?.invisibleMs, 1_000)
  t.equal(renewals.count, 0)
})

t.test('who holds very many messages gets no more until some are acknowledged', async t => {
  const { renewals } = start()
  for (let i = 0; i < 10_000; i++) renewals.add('c', owner, `r${i}`)
  t.ok(renewals.isFull('c'))
  t.notOk(renewals.isFull('other'))
  renewals.settled('c', 'r7', true)
  t.notOk(renewals.isFull('c'))
})

t.test(
  'a proxy that ends renews and releases nothing, but still knows what receipts stand for',
  async t => {
    const { renewals, changes, pass } = start()
    renewals.add('c', owner, 'r')
    await pass(50_000)
    renewals.close()
    await pass(5 * MINUTE_MS)
    await renewals.forget('c')
    t.equal(changes.length, 1)
    t.equal(await renewals.settle('c', 'r'), "r'")
  }
)
