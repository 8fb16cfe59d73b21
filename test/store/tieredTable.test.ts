// tier: fast
/** Commands of tiered storage that a newer leader or a trim has overtaken change nothing. */
import t, { type Test } from 'tap'
import type { StoredSegment, TieredChange } from '../../src/store/features/tiered/tiered.ts'
import type { Command } from '../../src/store/index.ts'
import { openLeader } from './helpers.ts'

const SEGMENT_BYTES = 1_000_000

const tiered = (change: TieredChange): Command => ({ type: 'tiered', change })
const begin = (folder: string, after: string | null): Command =>
  tiered({ kind: 'begin', folder, after, logId: 'c', segmentBytes: SEGMENT_BYTES })
const stored = (folder: string, segment: number): Command =>
  tiered({
    kind: 'stored',
    segment: { folder, firstPosition: segment * SEGMENT_BYTES } as StoredSegment,
    deleted: []
  })
const point = (folder: string, index: number, start = 0): Command =>
  tiered({ kind: 'point', folder, point: { index, position: index, start, timeMs: 0 } })
const trim = (segment: number): Command => ({
  type: 'trimPrefix',
  index: segment + 1,
  position: segment * SEGMENT_BYTES
})

/** Executes each command, and checks whether it has changed the state. */
async function check(t: Test, steps: [what: string, Command, changes: boolean][]): Promise<void> {
  const { store, node } = await openLeader(t.testdir())
  // The fake log has no such positions, so it must not be trimmed.
  node.snapshotFloor = 0
  for (const [what, command, changes] of steps)
    t.equal((await store.execute(command)).changed, changes, what)
  await store.stop()
}

t.test('only the uploads to the current folder count, in the order of the log', t =>
  check(t, [
    ['an upload before the beginning', stored('a', 0), false],
    ['the beginning', begin('a', null), true],
    ['the beginning of a former leader', begin('b', null), false],
    ['an upload to another folder', stored('b', 0), false],
    ['an upload that skips a segment', stored('a', 1), false],
    ['the next upload', stored('a', 0), true],
    ['its repetition', stored('a', 0), false],
    [
      'a repair in another folder',
      tiered({ kind: 'repaired', folder: 'b', firstPosition: 0, attempts: [1] }),
      false
    ],
    ['a point in another folder', point('b', 5), false],
    ['a point', point('a', 5), true],
    ['an older point', point('a', 4), false]
  ])
)

t.test('a trim or an end that would lose tiered messages is ignored (R-H2)', t =>
  check(t, [
    ['the beginning', begin('a', null), true],
    ['a trim that was decided before it', trim(1), false],
    ['an upload', stored('a', 0), true],
    ['the same trim', trim(1), true],
    ['its repetition', trim(1), false],
    ['an end while the bucket has the only copy', tiered({ kind: 'end' }), false],
    ['an expiry', tiered({ kind: 'expire', position: SEGMENT_BYTES }), true],
    ['a point that needs the expired segment', point('a', 5), false],
    ['the end', tiered({ kind: 'end' }), true]
  ])
)
