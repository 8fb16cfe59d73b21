// tier: fast
import t from 'tap'
import { conditions } from '../../../../src/broker/admin/conditions/index.ts'
import { LogRecorder } from '../simLogger.ts'
import { AFTERMATH_MS, CAUSES_OF, PAST_CAUSES_OF } from './causes.ts'
import { ADVANCE_MS, Availability, Progress } from './checker.ts'

const MESSAGE = { topic: 'T', tag: '', brokerName: 'a', queueId: 0 }

function setUp() {
  const clock = { nowMs: 0 }
  const violations: string[] = []
  const checker = new Availability(clock, text => violations.push(text))
  const isExcused = (...brokerNames: string[]): boolean => {
    checker.failed({ callMs: clock.nowMs, brokerNames, reason: 'the disk is full' })
    return violations.splice(0).length === 0
  }
  return { clock, violations, checker, isExcused }
}

t.test('a send may fail only while all of its groups are down, or one fails over', async t => {
  const { clock, checker, isExcused } = setUp()
  t.notOk(isExcused('a'), 'without a cause')
  const end = checker.begin('outage', 'a')
  checker.happened('failover', 'a')
  t.ok(isExcused('a', 'b'), 'in the failover')
  t.notOk(isExcused('b'), 'at another group')
  clock.nowMs += AFTERMATH_MS.failover + 1
  t.notOk(isExcused('a', 'b'), 'with a healthy group')
  t.ok(isExcused('a'), 'in the outage')
  end()
  clock.nowMs += AFTERMATH_MS.outage + 1
  t.notOk(isExcused('a'), 'after the outage')
})

t.test("a broker's own condition excuses no send", async t => {
  const { checker, violations, isExcused } = setUp()
  const log = new LogRecorder(() => 0)
  checker.watchLog(log)
  checker.begin('smallDisk')
  log.of('n0', () => false).error('LMQ4001: The disk is full', { condition: 'diskFull' })
  t.match(violations.splice(0), [/^n0 raises diskFull without a cause/])
  t.notOk(isExcused('a'))
})

// Seed 3200006116: a former leader returns with an empty disk, and a route still leads to it.
t.test('a wiped member may reject a send, but no other member', async t => {
  const { clock, checker, violations } = setUp()
  const failure = { callMs: 0, brokerNames: ['a'], reason: 'code 14' }
  checker.happened('memberWiped', 'n1')
  checker.failed({ ...failure, rejectedAt: 'n1' })
  t.strictSame(violations, [])
  checker.failed({ ...failure, rejectedAt: 'n0' })
  clock.nowMs = AFTERMATH_MS.memberWiped + 1
  checker.failed({ ...failure, callMs: clock.nowMs, rejectedAt: 'n1' })
  t.equal(violations.length, 2)
})

// Seed 3200006217: the group loses its majority 2 s after a consumer has begun its backlog.
t.test('a backlog that an outage interrupts lasts until that has ended', async t => {
  const { clock, checker, violations } = setUp()
  checker.happened('backlog', 'billing')
  clock.nowMs = 2_000
  const end = checker.begin('outage', 'a')
  clock.nowMs = 60_000
  end()
  checker.raised('n0', 'backlogHoldsLog', 'T (billing)')
  t.strictSame(violations, [])
  clock.nowMs += 60_000
  checker.raised('n0', 'backlogHoldsLog', 'T (billing)')
  t.equal(violations.length, 1)
})

t.test('a consumer must advance in each queue', async t => {
  const { clock, checker, violations } = setUp()
  const consumer = new Progress('billing', () => true)
  checker.expect(consumer)
  for (const [id, queueId] of [0, 1, 0].entries()) checker.acknowledged({ ...MESSAGE, id, queueId })
  consumer.received.add(2)
  clock.nowMs = ADVANCE_MS
  checker.checkConsumers()
  t.strictSame(violations, [])
  clock.nowMs += 1
  checker.checkConsumers()
  t.match(violations, [/^billing does not advance in T\/a\/1: 1 waits/])
})

t.test('a condition names only groups with a cause, and clears after it', async t => {
  const { clock, checker, violations } = setUp()
  for (const group of ['away', 'steady']) checker.expect(new Progress(group, () => true))
  const end = checker.begin('backlog', 'away')
  checker.raised('n0', 'backlogAtRisk', 'T (away)')
  t.strictSame(violations, [])
  checker.raised('n0', 'backlogAtRisk', 'T (away); T (steady)')
  t.match(violations.splice(0), [/for steady without a cause/])
  end()
  clock.nowMs += 60_000
  checker.raised('n0', 'deletedUnconsumed', '3 of T (away)')
  t.strictSame(violations, [], 'a loss stays reported')
  checker.raised('n0', 'backlogAtRisk', 'T (away)')
  t.match(violations, [/backlogAtRisk without a cause/])
})

t.test('causes are listed only for conditions that exist', async t => {
  const names = conditions.map(({ name }) => name)
  const listed = Object.keys({ ...CAUSES_OF, ...PAST_CAUSES_OF })
  t.strictSame(
    listed.filter(name => !names.includes(name)),
    []
  )
})
