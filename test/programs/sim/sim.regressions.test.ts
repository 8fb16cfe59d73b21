// tier: default; needs: own-process
/** Seeds that a campaign found. They have a process of their own, whose time is limited. */
import t from 'tap'
import { thorough } from '../../helpers/needs.ts'
import { runSeed } from './run.ts'

/** A busy machine leaves this test little CPU. */
t.setTimeout(600_000)

/** A timer message is delivered while the clock is ahead, and recalled under the next leader. */
const RECALL_SEED = 4_100_321
/** After a power loss, the route still names the former leader, which is replaying its log. */
const STALE_STATS_SEED = 4_100_821
/** A former leader on a thin link campaigns beside two members that stall. */
const THIN_LINK_SEED = 59
/** Retention moves delayed messages to the timer topic while the clocks are 11 minutes ahead. */
const RELOCATED_DELAY_SEED = 271

t.test('a message delivered before a clock step cannot be recalled', thorough, async t => {
  const cut = { untilMs: 4_500, faults: null, senders: new Set(['timed']) }
  const { violations, faults } = await runSeed(RECALL_SEED, undefined, cut)
  t.strictSame(violations, [])
  t.ok(faults['timed delivered']! > 0)
})

t.test('statistics of a recovering member do not count as a fallen offset', thorough, async t => {
  const cut = { untilMs: 5_500, faults: null, senders: null }
  const { violations, faults } = await runSeed(STALE_STATS_SEED, undefined, cut)
  t.strictSame(violations, [])
  t.equal(faults['powerLossAll all'], 1)
})

t.test('padded pre-votes do not fill a thin link', thorough, async t => {
  const { violations, faults } = await runSeed(THIN_LINK_SEED)
  t.strictSame(violations, [])
  t.equal(faults['lasting thinLink'], 1)
})

t.test('a relocated delay ends in time after the clocks were set back', thorough, async t => {
  const { violations, faults } = await runSeed(RELOCATED_DELAY_SEED)
  t.strictSame(violations, [])
  t.ok(faults['clocksJump all']! > 0 && faults['trim leader']! > 0)
})
