// tier: fast
import t from 'tap'
import { StoreClock } from '../../src/store/storeClock.ts'

const HOUR_MS = 3_600_000

t.test("store times do not follow the log's time when that goes ahead at a start", async t => {
  const now = { wallMs: 10 * HOUR_MS, logMs: 8 * HOUR_MS }
  const stored = { storeMs: now.wallMs - 5_000, logMs: now.logMs - 120_000 }
  const clocks = { timeMs: () => now.logMs, wallMs: () => now.wallMs }
  const storeClock = new StoreClock(() => clocks, { stored })
  storeClock.begin()
  t.equal(storeClock.storeMs(), now.wallMs)
  t.equal(storeClock.nextStoreMs(now.logMs), now.wallMs)
})

t.test('a leader whose clock is behind the last store time continues from there', async t => {
  const now = { wallMs: 10 * HOUR_MS, logMs: 8 * HOUR_MS }
  const stored = { storeMs: now.wallMs + HOUR_MS, logMs: now.logMs - 10_000 }
  const clocks = { timeMs: () => now.logMs, wallMs: () => now.wallMs }
  const storeClock = new StoreClock(() => clocks, { stored })
  storeClock.begin()
  t.equal(storeClock.storeMs(), stored.storeMs + 9_000, 'at nine tenths of the pace')
})

t.test('a pause between reading the two clocks does not put store times ahead', async t => {
  const now = { wallMs: 10 * HOUR_MS, logMs: 8 * HOUR_MS }
  const pass = (ms: number): void => {
    now.wallMs += ms
    now.logMs += ms
  }
  const clocks = { timeMs: () => now.logMs, wallMs: () => now.wallMs }
  const storeClock = new StoreClock(() => clocks, { stored: { storeMs: 0, logMs: 0 } })
  storeClock.begin()
  const entryMs = now.logMs
  pass(50)
  t.equal(storeClock.nextStoreMs(entryMs), now.wallMs)
  pass(1)
  t.equal(storeClock.storeMs(), now.wallMs)
})
