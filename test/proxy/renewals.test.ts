// tier: default
import t from 'tap'
import { ClientError, rejectionError } from '../../src/client/errors.ts'
import { PopLeases } from '../../src/client/parts.ts'
import { MemoryShare } from '../../src/platform/index.ts'
import { ResponseCode } from '../../src/protocol/index.ts'
import { parseProxySettings } from '../../src/proxy/index.ts'
import type { Owner } from '../../src/proxy/receive/deliveries.ts'
import { receiptText } from '../../src/proxy/receive/receipts.ts'
import { LEASE_OPTIONS, Renewals } from '../../src/proxy/receive/renewals.ts'
import { handleAt, LeaseBroker } from '../helpers/leaseBroker.ts'
import { thorough } from '../helpers/needs.ts'

const MINUTE_MS = 60_000
const owner: Owner = { group: 'G', topic: 'T', user: '' }
const receiptAt = (offset: number): string => receiptText(handleAt(offset), 77, 1)
const R = receiptAt(0)
/** Returns the handle of `R` after so many renewals, of which the last was for `minutes`. */
const renewed = (count: number, minutes: number) => handleAt(0, minutes * MINUTE_MS, count)
const turn = (): Promise<void> => new Promise(setImmediate)

interface Change {
  readonly handle: unknown
  readonly invisibleMs: number
  readonly atMs: number
}

/** `changes` has the renewals and releases that reached the broker. */
function start(isAlive = true, file = {}) {
  const backend = new LeaseBroker()
  const { clock, logger } = backend
  const changes: Change[] = []
  const broker = { isDown: false, isGone: false, answers: Promise.resolve() }
  const change = async (handle: unknown, invisibleMs: number): Promise<void> => {
    if (broker.isDown) throw new ClientError('CONNECTION', 'no leader')
    changes.push({ handle, invisibleMs, atMs: clock.monotonicMs() })
    await broker.answers
    if (broker.isGone) throw rejectionError('b', ResponseCode.NO_MESSAGE, 'not in flight')
  }
  backend.respond = ({ fields }) => change(fields['extraInfo'], Number(fields['invisibleTime']))
  const renewals = new Renewals({
    share: new MemoryShare(2 ** 30),
    logger,
    leases: new PopLeases(backend.instance, LEASE_OPTIONS),
    settings: parseProxySettings(JSON.stringify(file)).settings,
    isAlive: () => isAlive,
    hide: (_owner, { handle }, invisibleMs) => change(handle, invisibleMs)
  })
  return { renewals, changes, broker, logger, pass: (ms: number) => backend.pass(ms) }
}

t.test('a message stays hidden while its consumer works, longer each time', async t => {
  const { renewals, changes, pass } = start()
  renewals.add('c', owner, R)
  await pass(21 * MINUTE_MS)
  t.strictSame(
    changes.map(({ handle, invisibleMs }) => [handle, invisibleMs / MINUTE_MS]),
    [
      [handleAt(0), 1],
      [renewed(1, 1), 3],
      [renewed(2, 3), 5],
      [renewed(3, 5), 10],
      [renewed(4, 10), 30]
    ]
  )
  t.ok(changes[0]!.atMs >= 50_000 && changes[0]!.atMs < MINUTE_MS, 'in its last ten seconds')
  t.equal(
    await renewals.pauseRenewal('c', R),
    receiptText(renewed(5, 30), 77, 1),
    'the client still names it as it got it'
  )
  renewals.endPause('c', R, true)
  t.equal(renewals.count, 0)
})

t.test('a message whose response may be lost is left to expire', async t => {
  const { renewals, changes, pass } = start()
  renewals.add('c', owner, R, { isInDoubt: true, attemptId: '', dateTime: '' })
  await pass(55_000)
  t.ok(renewals.holds('c', owner, R))
  t.notOk(renewals.holds('c', { ...owner, topic: 'Other' }, R))
  await pass(5_000)
  t.same([changes, renewals.count], [[], 0])
})

t.test('an acknowledgement waits for a renewal under way, and stops the next', async t => {
  const { renewals, changes, broker, pass } = start()
  let respond = (): void => {}
  broker.answers = new Promise(resolve => {
    respond = resolve
  })
  renewals.add('c', owner, R)
  await pass(50_000)
  t.equal(changes.length, 1)
  const settling = renewals.pauseRenewal('c', R)
  respond()
  t.equal(await settling, receiptText(renewed(1, 1), 77, 1))
  await pass(MINUTE_MS)
  t.equal(changes.length, 1, 'not while it is spoken of')
  renewals.endPause('c', R, false)
  broker.isGone = true
  await pass(5_000)
  t.equal(renewals.count, 0, 'its time is over: somebody else has it')
})

t.test('a failed renewal is tried again until a broker responds, however late', async t => {
  const { renewals, changes, broker, pass } = start()
  renewals.add('c', owner, R)
  broker.isDown = true
  await pass(50_000)
  broker.isDown = false
  await pass(5_000)
  t.equal(changes.length, 1)
  broker.isDown = true
  await pass(2 * MINUTE_MS)
  broker.isDown = false
  await pass(5_000)
  t.same([changes.length, renewals.count], [2, 1])
})

t.test('a message that was acknowledged at another proxy is forgotten in silence', async t => {
  const { renewals, changes, broker, logger, pass } = start()
  renewals.add('c', owner, R)
  broker.isGone = true
  await pass(55_000)
  t.equal(changes.length, 1)
  t.equal(renewals.count, 0)
  t.strictSame(logger.lines, [])
})

t.test("a client's messages are redelivered soon after it leaves", async t => {
  const { renewals, changes } = start()
  for (let i = 0; i < 100; i++) renewals.add('c', owner, receiptAt(i))
  renewals.add('other', owner, R)
  renewals.release('c')
  await turn()
  t.equal(changes.length, 100)
  t.ok(changes.every(({ invisibleMs }) => invisibleMs === 1_000))
  t.equal(renewals.count, 1)
})

t.test('a message whose acknowledgement is pending is not released', async t => {
  const { renewals, changes } = start()
  for (const receipt of [R, receiptAt(1)]) renewals.add('c', owner, receipt)
  await renewals.pauseRenewal('c', R)
  renewals.release('c')
  await turn()
  t.strictSame(
    changes.map(({ handle }) => handle),
    [handleAt(1)]
  )
  renewals.endPause('c', R, true)
  t.equal(renewals.count, 0)
})

t.test(
  "a crashed client's messages are redelivered before their invisible time expires",
  async t => {
    const { renewals, changes, pass } = start(false)
    renewals.add('c', owner, R)
    await pass(5_000)
    t.strictSame(changes, [{ handle: handleAt(0), invisibleMs: 1_000, atMs: 5_000 }])
    t.equal(renewals.count, 0)
  }
)

t.test('only a later poll with the same attempt id shows that a response was lost', async t => {
  const { renewals, changes } = start()
  const dates = new Map<string, string>()
  for (const [at, second] of [19, 20, 21].entries()) {
    const response = { isInDoubt: false, attemptId: `a${at}`, dateTime: '20270101T000020Z' }
    renewals.add('c', owner, receiptAt(at), response)
    dates.set(response.attemptId, `20270101T0000${second}Z`)
  }
  renewals.releaseRepeated('c', dates)
  await turn()
  t.strictSame([changes.map(({ handle }) => handle), renewals.count], [[handleAt(2)], 2])
})

t.test('nobody keeps a message for more than three hours', async t => {
  const { renewals, changes, pass } = start()
  renewals.add('c', owner, R)
  await pass(3 * 60 * MINUTE_MS + 5_000)
  t.equal(changes.at(-1)?.invisibleMs, 1_000)
  t.equal(renewals.count, 0)
})

t.test(
  'a client with too many messages in flight gets no more until some are acknowledged',
  async t => {
    const { renewals } = start()
    for (let i = 0; i < 10_000; i++) renewals.add('c', owner, receiptAt(i))
    t.ok(renewals.isFull('c'))
    t.notOk(renewals.isFull('other'))
    renewals.endPause('c', receiptAt(7), true)
    t.notOk(renewals.isFull('c'))
  }
)

t.test("an account's clients hold no more messages than remain free", thorough(), async t => {
  const { renewals } = start()
  const ofShop = { ...owner, user: 'shop' }
  for (let i = 0; i < 100_000; i++) renewals.add(`c${i % 20}`, ofShop, receiptAt(i))
  t.same([renewals.isFull('new', 'shop'), renewals.isFull('new', 'bank')], [true, false])
  renewals.endPause('c0', receiptAt(0), true)
  t.notOk(renewals.isFull('new', 'shop'))
})

t.test('a stopping proxy renews and releases nothing, but still resolves receipts', async t => {
  const { renewals, changes, pass } = start()
  renewals.add('c', owner, R)
  await pass(50_000)
  renewals.close()
  await pass(5 * MINUTE_MS)
  renewals.release('c')
  await turn()
  t.equal(changes.length, 1)
  t.equal(await renewals.pauseRenewal('c', R), receiptText(renewed(1, 1), 77, 1))
})
