// tier: fast
import t from 'tap'
import { collectUnderPressure } from '../../src/platform/index.ts'
import { FakeClock } from '../helpers/fakeClock.ts'

const MIB = 2 ** 20

/** Allocates for ten seconds in 512 MiB, and returns the peak and the number of collections. */
function allocate(liveMib: number, mibPerMs: number): { peakMib: number; collections: number } {
  const clock = new FakeClock()
  const seen = { peakMib: 0, collections: 0 }
  let mib = liveMib
  const bytes = (): number => mib * MIB
  const collect = (): void => {
    mib = liveMib
    seen.collections += 1
  }
  collectUnderPressure(
    512 * MIB,
    { residentBytes: bytes, allocatedBytes: bytes, collect, trim() {} },
    clock
  )
  for (let ms = 0; ms < 10_000; ms++) {
    mib += mibPerMs
    seen.peakMib = Math.max(seen.peakMib, mib)
    clock.advance(1)
  }
  return seen
}

t.test('garbage is collected before the process reaches its limit', async t => {
  for (const liveMib of [50, 400]) t.ok(allocate(liveMib, 1).peakMib < 460, `${liveMib} MiB live`)
})

t.test('no collection is forced without pressure, or without new garbage', async t => {
  t.equal(allocate(50, 0.01).collections, 0)
  t.equal(allocate(450, 0).collections, 1)
})
