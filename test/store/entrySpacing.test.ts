// tier: fast
import t from 'tap'
import { EntrySpacing } from '../../src/store/append/entrySpacing.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

/** `entries` has the time and the number of sends of each entry. */
function appender({ isBusy = true } = {}) {
  const clock = new FakeClock()
  let startMs = clock.monotonicMs()
  const entries: [atMs: number, sends: number][] = []
  let [open, isWoken] = [0, false]
  const spacing = new EntrySpacing(clock, () => {
    isWoken = true
  })
  const take = (): void => {
    if (isWoken && open > 0 && !spacing.holds()) {
      spacing.closed()
      entries.push([clock.monotonicMs() - startMs, open])
      open = 0
    }
    isWoken = false
  }
  /** Lets a millisecond pass, with one send at its start unless `lingerMs` is null. */
  const step = (lingerMs: number | null): void => {
    if (lingerMs !== null) {
      if (open++ === 0) isWoken = true
      spacing.joined(lingerMs)
    }
    take()
    clock.advance(1)
    take()
  }
  if (isBusy) {
    for (let ms = 0; ms < 310; ms++) step(ms < 300 ? 0 : null)
    entries.length = 0
    startMs = clock.monotonicMs()
  }
  return { entries, step, isWaiting: () => open > 0 }
}

t.test('independent producers share entries, and the first waits for nothing', async t => {
  const { entries, step } = appender()
  for (let ms = 0; ms < 12; ms++) step(25)
  t.strictSame(entries.join(' '), '0,1 4,3 8,4 12,4')
})

t.test('a producer that has waited for its last response ends the wait', async t => {
  const { entries, step } = appender()
  for (const lingerMs of [25, 25, 0, 0]) step(lingerMs)
  t.strictSame(entries.join(' '), '0,1 2,2 3,1')
})

t.test('a lone producer that takes turns among connections keeps its rate', async t => {
  const { entries, step, isWaiting } = appender()
  for (let ms = 0; ms < 10_000; ms++) step(isWaiting() ? null : 25)
  t.ok(entries.length > 9_800, `${entries.length} of 10 000`)
})

t.test('at 200 sends a second none waits, also if the leader was busy before', async t => {
  for (const isBusy of [false, true]) {
    const { step, isWaiting } = appender({ isBusy })
    let waits = 0
    for (let ms = 0; ms < 3_000; ms++) {
      step(ms % 15 < 3 ? 25 : null)
      if (isWaiting() && ms > 500) waits += 1
    }
    t.equal(waits, 0)
  }
})
