// tier: fast
import t from 'tap'
import type { Clock } from '../../../src/platform/index.ts'
import type { PeerStatus, Raft } from '../../../src/raft/core/index.ts'
import type { RaftLog } from '../../../src/raft/log/index.ts'
import { Lags } from '../../../src/raft/node/lags.ts'

/** Returns a leader that commits ten entries of 100 bytes per second, and has 1 000. */
function leading(given: Partial<PeerStatus>) {
  const peer = { state: 'replicate', intactIndex: 0, syncMs: 0, snapshotProblem: null, ...given }
  const core = { commitIndex: 1_000, electionTimeoutMs: 1_000, peerStatuses: () => [peer] }
  const locate = async (index: number) => ({ position: (index - 1) * 100, sizeBytes: 100 })
  const log = { startPosition: 0, endPosition: 0, locate }
  let nowMs = 0
  const lags = new Lags(
    { monotonicMs: () => nowMs } as Clock,
    core as unknown as Raft,
    log as unknown as RaftLog,
    { positionOf: () => peer.intactIndex * 100 }
  )
  return async (seconds: number, entriesPerSecond: number) => {
    for (let i = 0; i < seconds; i++) {
      nowMs += 1_000
      core.commitIndex += 10
      log.endPosition = core.commitIndex * 100
      peer.intactIndex += entriesPerSecond
      lags.tick()
      await new Promise(setImmediate)
    }
    return lags.of(peer as PeerStatus)
  }
}

t.test("the remaining time allows for the log's growth", async t => {
  for (const state of ['replicate', 'snapshot'] as const) {
    t.strictSame(await leading({ state })(5, 110), {
      percent: 44,
      remainingBytes: 50_000,
      remainingMs: 5_000,
      problem: null
    })
  }
  t.match(await leading({})(5, 10), { percent: 0, remainingMs: null })
})

t.test('a follower is up while it keeps pace, also with a slow disk', async t => {
  t.equal(await leading({ intactIndex: 995 })(20, 10), null)
  t.equal(await leading({ intactIndex: 950, syncMs: 3_000 })(20, 10), null)
  t.not(await leading({ intactIndex: 950 })(20, 10), null)
  t.not(await leading({ intactIndex: 1_000, syncMs: 20_000 })(20, 0), null, 'its disk hangs')
})
