// tier: fast
/** The decisions of retention with tiered storage. `test/tiered` checks them on whole groups. */
import t from 'tap'
import type { SegmentInfo } from '../../src/raft/index.ts'
import {
  TieredRetention,
  type TieredRetentionHost,
  type TieredSettings,
  type TrimVerdict
} from '../../src/store/retention/tieredRetention.ts'
import type { Command } from '../../src/store/tables/commands.ts'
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
    tables: { tiered, trim: { position: 0 }, keptFrom: () => 0 },
    losses: { execute: async (command: Command) => ({ changed: commands.push(command) === 1 }) }
  }
  const retention = new TieredRetention(host as unknown as TieredRetentionHost, {
    tieredReservedMs: NONE,
    tieredStoreDiskFullPolicy: 'DELETE_CONSUMED',
    tieredEnds: false,
    cleanFileForcibly: true,
    ...settings
  })
  return { retention, commands, logger }
}

const verdict = (intactUntil: number, lostFrom: number, isStalled: boolean): TrimVerdict => ({
  intactUntil,
  lostFrom,
  isStalled
})
const ANY = { tieredStoreDiskFullPolicy: 'DELETE_ANY' } as const

/** The verdict, whether the disks are full, settings, the log's new start, whether it is blocked. */
const CASES: [string, TrimVerdict | null, boolean, Partial<TieredSettings>, number, boolean][] = [
  ['verified segments are deleted', verdict(100, NONE, false), false, {}, 100, false],
  ['unverified ones stay while there is space', verdict(0, NONE, true), false, {}, 0, false],
  ['a full disk waits for a working bucket', verdict(0, NONE, false), true, {}, 0, false],
  ['a full disk does not wait for a stalled one', verdict(0, 100, true), true, {}, 100, false],
  ['nor for a member without a bucket', null, true, {}, 200, false],
  ['a segment that the bucket has lost stays', verdict(0, 0, true), true, {}, 0, true],
  ['also with DELETE_ANY, if it can be uploaded', verdict(0, 0, false), true, ANY, 0, true],
  ['otherwise DELETE_ANY deletes it', verdict(0, 0, true), true, ANY, 100, false]
]
for (const [title, found, isUrgent, settings, start, isBlocked] of CASES)
  t.test(`local deletion: ${title}`, async t => {
    const { retention, commands } = retentionWith(found, settings)
    retention.blocker = 'of an earlier pass'
    t.equal(await retention.trim(STARTS, isUrgent), start > 0)
    t.strictSame(commands, start > 0 ? [{ type: 'trimPrefix', index: start, position: start }] : [])
    t.equal(retention.blocker, isBlocked ? 'the bucket has lost objects of the segment at 0' : null)
  })

t.test('the end of tiered storage is logged once, when it takes effect', async t => {
  const { retention, logger } = retentionWith(null, { tieredEnds: true })
  for (const hasChanged of [true, false]) {
    t.equal(await retention.expire(true), hasChanged)
    t.equal(logger.messages('warn').length, 1)
  }
})
