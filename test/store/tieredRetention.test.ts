// tier: fast
/** The decisions of retention with tiered storage. `test/tiered` checks them on whole groups. */
import t from 'tap'
import type { SegmentInfo } from '../../src/raft/index.ts'
import {
  TieredRetention,
  type TieredRetentionHost,
  type TieredSettings
} from '../../src/store/features/tiered/tieredRetention.ts'
import { pinCommand } from '../../src/store/retention/logPins.ts'
import { ALL_ACTIVE } from '../../src/store/state/activity.ts'
import type { Command } from '../../src/store/tables/commands.ts'
import { createTables } from '../../src/store/tables/tables.ts'
import type { TrimVerdict } from '../../src/store/tieredService.ts'
import { RecordingLogger } from '../helpers/recordingLogger.ts'

/** The log could begin with one of these, which are uploaded. It begins at 0. */
const STARTS = [100, 200].map(at => ({ firstPosition: at, firstIndex: at })) as SegmentInfo[]
const NONE = Number.POSITIVE_INFINITY

function retentionWith(verdict: TrimVerdict | null, settings: Partial<TieredSettings> = {}) {
  const commands: Command[] = []
  const logger = new RecordingLogger()
  const tiered = { storedUntil: 200, segmentAt: () => null, endOf: () => 100 }
  const host = {
    logger,
    verifier: verdict && { verify: async () => verdict },
    tables: Object.create(createTables('boot'), {
      tiered: { value: tiered },
      keptFrom: { value: () => 0 }
    }),
    readable: { topics: () => [] },
    activity: () => ALL_ACTIVE,
    losses: { execute: async (command: Command) => ({ changed: commands.push(command) === 1 }) }
  }
  const retention = new TieredRetention(host as unknown as TieredRetentionHost, {
    tieredReservedMs: NONE,
    protectsAllGroups: false,
    tieredEnds: false,
    cleanFileForcibly: null,
    ...settings
  })
  return { retention, commands, logger }
}

const verdict = (intactUntil: number, lostFrom: number, isStalled: boolean): TrimVerdict => ({
  intactUntil,
  lostFrom,
  isStalled
})
const ANY = { cleanFileForcibly: true }

/** The verdict, whether the disks are full, settings, the log's new start, whether it is blocked. */
const CASES: [string, TrimVerdict | null, boolean, Partial<TieredSettings>, number, boolean][] = [
  ['verified segments are deleted', verdict(100, NONE, false), false, {}, 100, false],
  ['unverified ones stay while there is space', verdict(0, NONE, true), false, {}, 0, false],
  ['a full disk waits for a working bucket', verdict(0, NONE, false), true, {}, 0, false],
  ['a full disk does not wait for a stalled one', verdict(0, 100, true), true, {}, 100, false],
  ['nor for a member without a bucket', null, true, {}, 200, false],
  ['a segment that the bucket has lost stays', verdict(0, 0, true), true, {}, 0, true],
  ['also if forced, while it can be uploaded', verdict(0, 0, false), true, ANY, 0, true],
  ['otherwise cleanFileForciblyEnable deletes it', verdict(0, 0, true), true, ANY, 100, false]
]
for (const [title, found, isUrgent, settings, start, isBlocked] of CASES)
  t.test(`local deletion: ${title}`, async t => {
    const { retention, commands } = retentionWith(found, settings)
    retention.blocker = 'of an earlier pass'
    t.equal(await retention.trim(STARTS, isUrgent), start > 0)
    t.strictSame(commands, start > 0 ? [{ type: 'trimPrefix', index: start, position: start }] : [])
    const blocker = retention.blocker?.split(';')[0] ?? null
    t.equal(blocker, isBlocked ? 'the bucket has lost objects of the segment at 0' : null)
  })

t.test('the end of tiered storage is logged once, when it takes effect', async t => {
  const { retention, logger } = retentionWith(null, { tieredEnds: true })
  for (const hasChanged of [true, false]) {
    t.equal(await retention.expire(true), hasChanged)
    t.equal(logger.messages('warn').length, 1)
  }
})

interface Bucket {
  /** Times beyond `tieredReservedMs`. The segment that ends at n × 100 ends at n × 10 ms. */
  timeMs: number
  wallMs: number
  byWallClock: boolean
  logStart: number
  pointStart: number
  indexedPosition: number
  pinned: number
  held: number
  /** First positions of the segments in the bucket. */
  starts: number[]
  tieredEnds: boolean
}

/** Resolves to the position up to which segments expire; negative if it waits for a relocation. */
async function expiredUntil(more: Partial<Bucket>): Promise<number> {
  const bucket: Bucket = {
    ...{ timeMs: 99, wallMs: 0, byWallClock: false, logStart: 400, pointStart: 400, held: 400 },
    ...{ indexedPosition: 0, pinned: NONE, starts: [0, 100, 200, 300], tieredEnds: false, ...more }
  }
  const values = createTables('boot')
  values.apply(pinCommand({ untilMs: 9999, position: bucket.held }, 'add'), 0, 0, 0)
  const tiered = {
    head: { point: { start: bucket.pointStart } },
    segments: bucket.starts.map(at => ({
      firstPosition: at,
      lastTimeMs: at / 10 + 10,
      lastStoreMs: at / 10 + 10
    })),
    endOf: ({ firstPosition }: SegmentInfo) => firstPosition + 100
  }
  let until = 0
  const host = {
    logger: new RecordingLogger(),
    tables: {
      tiered,
      trim: { position: bucket.logStart },
      keptFrom: () => 0,
      values: (room: string) => values.values(room),
      collect: (hook: string) => (hook === 'oldestReadable' ? [bucket.pinned] : []),
      offsets: new Map(),
      groups: new Map(),
      light: { all: () => [] }
    },
    readable: { topics: () => [] },
    activity: () => ALL_ACTIVE,
    whole: bucket,
    node: () => ({ timeMs: () => 1000 + bucket.timeMs, wallMs: () => 1000 + bucket.wallMs }),
    pinned: (position: number) => (until = -position),
    losses: {
      execute: async ({ change }: { change: { position: number } }) => (until = change.position)
    }
  }
  const settings = { tieredReservedMs: 1000, tieredEnds: bucket.tieredEnds } as TieredSettings
  await new TieredRetention(host as unknown as TieredRetentionHost, settings).expire(
    bucket.byWallClock
  )
  return until
}

t.test('segments in the bucket expire exactly as far as every rule allows', async t => {
  const cases: [Partial<Bucket>, number][] = [
    [{}, 400],
    [{ timeMs: 20 }, 100],
    [{ timeMs: 21, wallMs: 99 }, 200],
    [{ timeMs: 0, wallMs: 20, byWallClock: true }, 100],
    [{ timeMs: 0, wallMs: 21, byWallClock: true }, 200],
    [{ logStart: 200 }, 200],
    [{ pointStart: 200 }, 200],
    [{ held: 200 }, 200],
    [{ held: 199 }, 100],
    [{ starts: [0, 200] }, 100],
    [{ indexedPosition: 400, pinned: 400 }, 400],
    [{ indexedPosition: 401 }, 0],
    [{ pinned: 399 }, -400],
    [{ tieredEnds: true, timeMs: 0, pointStart: 0, held: 0, indexedPosition: 401 }, 400]
  ]
  for (const [facts, until] of cases)
    t.equal(await expiredUntil(facts), until, JSON.stringify(facts))
})
