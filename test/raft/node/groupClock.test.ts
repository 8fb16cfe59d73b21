// tier: default
import t from 'tap'
import { type ClockReading, GroupClock } from '../../../src/raft/node/clocks/groupClock.ts'
import { HandClock } from '../../helpers/manualClock.ts'

const HOUR_MS = 3_600_000
const PERIOD_MS = 500
/** Clocks that are so near count as equal. */
const NEAR_MS = 105

/** A node with a right clock among others, whose clocks are so far ahead of it; null: not heard. */
class Group {
  readonly clock = new HandClock()
  aheadMs: (number | null)[]
  readonly #group: GroupClock
  readonly #startMs: number

  constructor(...aheadMs: (number | null)[]) {
    this.aheadMs = aheadMs
    this.#startMs = this.clock.wall - this.clock.nowMs
    this.#group = new GroupClock(this.clock, () => this.aheadMs.map(ms => this.#read(ms)))
  }

  #read(aheadMs: number | null): ClockReading | null {
    if (aheadMs === null) return null
    const distanceMs = this.#startMs + aheadMs
    return { minMs: distanceMs - 2, maxMs: distanceMs + 2 }
  }

  /** How far the group's time is ahead of the right one, ms. `logMs`: as far is the log's. */
  ahead(logMs = Number.NEGATIVE_INFINITY): number {
    const rightMs = this.#startMs + this.clock.nowMs
    return this.#group.now(rightMs + logMs) - rightMs
  }

  /** How far the group thinks that a clock is ahead which is so far ahead of the right one, ms. */
  checker(aheadMs: number): number | null {
    return this.#group.aheadMs(this.#read(aheadMs)!, Number.NEGATIVE_INFINITY)
  }

  /** After the next comparison. */
  later(): number {
    this.clock.pass(PERIOD_MS)
    return this.ahead()
  }
}

t.test('a group of one has the time of its own clock, at once', async t => {
  const group = new Group()
  for (const jumpMs of [HOUR_MS, -3 * HOUR_MS]) {
    const before = group.ahead()
    group.clock.wall += jumpMs
    t.equal(group.ahead(), before + jumpMs)
  }
})

t.test('no clock is wrong before most were heard', async t => {
  t.equal(new Group(null, null).checker(HOUR_MS), null)
})

t.test('one wrong clock of three changes nothing', async t => {
  for (const wrongMs of [8 * HOUR_MS, -8 * HOUR_MS]) {
    const follower = new Group(wrongMs, 0)
    t.equal(follower.ahead(), 0, 'of a follower')
    const leader = new Group(0, 1)
    leader.ahead()
    leader.clock.wall += wrongMs
    t.ok(Math.abs(leader.ahead()) <= NEAR_MS, 'of the leader')
    t.ok(Math.abs(leader.later()) <= NEAR_MS)
    t.ok(Math.abs(leader.checker(wrongMs)! - wrongMs) <= NEAR_MS, 'it is known by how much')
    t.ok(Math.abs(leader.checker(0)!) <= NEAR_MS)
    leader.aheadMs = [0, null]
    for (let i = 0; i < 3; i++)
      t.ok(Math.abs(leader.later()) <= NEAR_MS, 'not even when a right one is lost')
  }
})

t.test('when most clocks step, the time does, both ways', async t => {
  const group = new Group(0, 0)
  group.ahead()
  for (const jumpMs of [8 * HOUR_MS, -HOUR_MS]) {
    group.clock.wall += jumpMs - group.ahead()
    group.aheadMs = [jumpMs, 0]
    t.ok(Math.abs(group.later() - jumpMs) <= NEAR_MS)
  }
})

t.test(
  'of two clocks, the one that did not jump is trusted, and a jump of both is accepted',
  async t => {
    const group = new Group(0, null)
    group.ahead(0)
    group.aheadMs = [HOUR_MS, null]
    t.ok(Math.abs(group.later()) <= NEAR_MS)
    group.clock.wall += HOUR_MS
    t.ok(Math.abs(group.later() - HOUR_MS) <= NEAR_MS)
  }
)

t.test('at the start', async t => {
  t.equal(new Group(null, null).ahead(-700), -700, 'nobody was heard: the time of the log')
  t.equal(new Group(null, null).ahead(), 0, 'nor is there one: the own clock')
  t.equal(new Group(HOUR_MS, null).ahead(), 0, 'the earlier of two')
  t.ok(
    Math.abs(new Group(-HOUR_MS, null).ahead(-9000) + 9000) <= NEAR_MS,
    'but not one before the log'
  )
})

t.test('a third clock settles a disagreement as soon as it is heard', async t => {
  const group = new Group(0, null)
  group.clock.wall -= HOUR_MS
  t.equal(group.ahead(-20_000), -20_000, 'until then, log time decides')
  group.aheadMs = [0, 0]
  group.clock.pass(1)
  t.ok(Math.abs(group.ahead(-20_000)) <= NEAR_MS)
})
