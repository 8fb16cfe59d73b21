/** Planted bugs that undo the fix of what a seed has found. A scripted test must find each. */
import type { Mutant } from './mutantList.ts'

/** `test` and `file` are below build/test and build/src, without their endings. */
function undone(
  id: string,
  bug: string,
  test: string,
  [file, from, to]: [string, string, string]
): Mutant {
  return { id, bug, by: 'test', test: `${test}.test.js`, edits: [{ file: `${file}.js`, from, to }] }
}

export const FORMER_BUGS: readonly Mutant[] = [
  undone('P1', 'the voters wait for the log of a demoted member', 'raft/core/golden', [
    'raft/core/powerLossRecovery',
    'if (holdsOwnDemotion(s, uid, report))',
    'if (false)'
  ]),
  undone('P2', 'a leader whose terms commit nothing does not wait', 'raft/core/delays', [
    'raft/core/roles',
    'if (failures === 0)',
    'if (true)'
  ]),
  undone('P3', 'a transfer waits long for a silent target', 'raft/core/delays', [
    'raft/core/transfer',
    'return responds ?',
    'return true ?'
  ]),
  undone('P4', 'a transfer waits long for a target that declines', 'raft/core/delays', [
    'raft/core/transfer',
    'transfer.ticks + s.ticks.transfer',
    'Infinity'
  ]),
  undone('P5', 'the only member that can win delays its campaign', 'raft/core/delays', [
    'raft/core/votes',
    'RIVAL_TIMEOUTS = 8',
    'RIVAL_TIMEOUTS = 8000'
  ]),
  undone('P6', 'a hung follower keeps a leader that loses entries', 'raft/core/delays', [
    'raft/core/transfer',
    'if (isBlockedByHungDisk(s, role))',
    'if (false)'
  ]),
  undone('P7', 'a slow election counts as an outage', 'raft/core/delays', [
    'raft/core/electionTimeout',
    'SILENCE_TIMEOUTS = 3',
    'SILENCE_TIMEOUTS = -1'
  ]),
  undone('P8', 'a delayed campaign counts as an outage', 'raft/core/delays', [
    'raft/core/raft',
    ' || s.nowTick < s.campaignBackoffTick',
    ''
  ]),
  undone('P9', 'every pre-vote is padded', 'raft/core/golden', [
    'raft/core/votes',
    'link.paddedTerm < term',
    'true'
  ]),
  undone('P10', 'a rejected snapshot is retried without jitter', 'raft/core/golden', [
    'raft/core/offers',
    'Math.ceil(s.ticks.offerRetry / 2)',
    's.ticks.offerRetry'
  ]),
  undone('P11', 'a short election timeout grows in short steps', 'raft/core/electionTimeout', [
    'raft/core/electionTimeout',
    'CALM_SECONDS = 7',
    'CALM_SECONDS = 7000'
  ]),
  undone('P12', 'an urgent snapshot waits for a checkpoint', 'programs/sim/scenarios', [
    'store/openedStore',
    '!isUrgent || !hasState',
    'true'
  ]),
  undone('P13', 'a job is rescheduled before the warning', 'programs/sim/scenarios', [
    'broker/features/sending/cron/ticker',
    'if (changes.length > 0)',
    'await this.#work.deliverAll(this.#changeJob, changes); if (changes.length > 0)'
  ]),
  undone('P14', 'a relocated delay keeps the time of a wrong clock', 'programs/sim/scenarios', [
    'broker/features/sending/timers/misdatedTimers',
    'if (level < 1 ||',
    'if (true ||'
  ]),
  undone(
    'P15',
    'a counting reader from another branch gets no aliases',
    'broker/cluster/forkArithmetic',
    ['broker/metadata/offsets/pullOffsets', 'useAliases(pull, store);', ';']
  ),
  undone(
    'P16',
    'a counting reader gets the aliases of the last gap',
    'broker/cluster/forkArithmetic',
    [
      'broker/metadata/offsets/pullGaps',
      'list.find(([, to]) => to > offset) ?? list.at(-1)',
      'list.at(-1)'
    ]
  ),
  undone('P17', 'an evicted append ends with its segment', 'raft/node/outgoing', [
    'raft/node/outgoing',
    'while (entries.length < count)',
    'while (entries.length < 1)'
  ]),
  undone('P18', 'a third clock is heard late', 'raft/node/groupClock', [
    'raft/node/clocks/groupClock',
    'UNSETTLED_PERIOD_MS = 1',
    'UNSETTLED_PERIOD_MS = 500'
  ]),
  undone(
    'P19',
    'a pop passes on to a lower priority after skipped messages',
    'broker/consume/priority',
    ['broker/features/consuming/pop/popReader', 'if (isHigherPending)', 'if (false)']
  ),
  undone('P20', 'a disk between the watermarks rejects sends for good', 'store/retention', [
    'store/retention/diskUsage',
    'this.requiredStart === 0',
    'false'
  ]),
  undone('P21', 'a delay that began between two corrections is late', 'broker/cluster/clocks', [
    'broker/features/sending/timers/misdatedTimers',
    'beganMs <= wallMs + INTAKE_MS',
    'true'
  ]),
  undone(
    'P22',
    'a delivered message is recalled after a clock step',
    'broker/features/sending/timers/timerService',
    [
      'broker/features/sending/timers/timedDeliveries',
      'dueMs <= storeClock.maxStoreTimeMs()',
      'dueMs <= storeClock.wallMs()'
    ]
  ),
  undone('P23', 'a drain switches a route before all groups know', 'admin/drainTopics', [
    'broker/features/scaling/drain/topics/routes',
    '!each.hasStaleReports && ',
    ''
  ]),
  undone('P24', "a trim and a queue's rebuild wait for each other", 'store/damage', [
    'store/repair/queueRepair',
    'await this.#pendingTrim()',
    '0'
  ]),
  undone('P25', 'a cancelled copy of a snapshot waits for a chunk', 'raft/node/snapshotReceiver', [
    'raft/node/snapshots/snapshotReceiver',
    'chunk forever.\n        if (!this.#isActive(current))',
    'chunk forever.\n        if (false)'
  ]),
  undone('P26', 'a hung follower keeps a partitioned leader', 'raft/core/delays', [
    'raft/core/transfer',
    ' && !isPartitioned(s, role)',
    ''
  ]),
  undone('P27', 'a slow leader transfers leadership to a member in backoff', 'raft/core/delays', [
    'raft/core/transfer',
    'isBackingOff(s, p) && !isHung(s, s.syncMs)',
    'isBackingOff(s, p) && !isSlow'
  ]),
  undone('P28', 'a recovering member keeps a leader that has timed out', 'raft/core/delays', [
    'raft/core/votes',
    "'preCandidate' || s.leaderId !== null",
    "'preCandidate'"
  ]),
  undone('P29', "a restarted member keeps its stale log's time of day", 'raft/node/entryClock', [
    'raft/node/clocks/groupClock',
    ' && this.#median(ownMs) !== unchangedMs',
    ''
  ]),
  undone('P30', 'a repair restores a superseded configuration', 'raft/core/golden', [
    'raft/core/follower',
    's.log.dropConfigurationsBefore(s.notifiedConfigurationIndex)',
    ''
  ]),
  undone('P31', 'a full follower keeps a partitioned leader', 'raft/core/delays', [
    'raft/core/votes',
    'leaderless.length + 1 >= s.majority',
    'false'
  ]),
  undone('P32', 'a follower keeps a leader that cannot read its next entry', 'raft/core/delays', [
    'raft/core/votes',
    ' && !hasBetterCopy(s, m)',
    ''
  ])
]
