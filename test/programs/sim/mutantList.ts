/**
 * Deliberately planted bugs (docs/internals/durability.md). Each changes one or two locations in a
 * copy of the compiled program, and must be detected. `with` lists faults that every run includes,
 * where the usual mix would rarely produce them; for the fork simulation, it lists the kinds of
 * forks, and for the exhaustive check its scenarios.
 */
import { FORMER_BUGS } from './formerBugs.ts'
import { HEALTHY_SEEDS_FROM } from './plan.ts'
import { RESEND_SEEDS_FROM } from './resends.ts'
import { RETENTION_BUGS } from './retentionBugs.ts'

export interface Edit {
  /** Below build/src. */
  readonly file: string
  /** Must occur there exactly once. */
  readonly from: string
  readonly to: string
}

export interface Mutant {
  readonly id: string
  readonly bug: string
  readonly edits: readonly Edit[]
  readonly by: 'core' | 'cluster' | 'forks' | 'golden' | 'test' | 'exhaustive'
  /** File of `test` below build/test. */
  readonly test?: string
  readonly with?: readonly string[]
  readonly flush?: 'sync' | 'async'
  /** Number of broker groups; one by default. */
  readonly groups?: number
  /** Is added to each seed, for a bug that only the clients of later seeds can find. */
  readonly seedsFrom?: number
}

/** Bugs that are not planted, and why. */
export const HARMLESS: Readonly<Record<string, string>> = {
  M9: 'the check against truncating below the commit index is a guard: it is only reached when another rule is broken, so it is planted together with M7',
  M16: 'a candidate that ignores a leader of its term gets no pre-votes (R-E3), and the next append finds a follower'
}

const CORE = 'raft/core'

function one(
  id: string,
  bug: string,
  by: Mutant['by'],
  file: string,
  from: string,
  to: string,
  more: Pick<Mutant, 'with' | 'flush' | 'test'> = {}
): Mutant {
  return { id, bug, by, edits: [{ file, from, to }], ...more }
}

/** Returns a bug of overlapping writes. `file` is below raft/log. */
function journal(id: string, bug: string, file: string, from: string, to: string): Mutant {
  return one(id, bug, 'test', `raft/log/${file}`, from, to, { test: 'raft/log/journal.test.js' })
}

/** Returns a bug for the order checker. */
function keyOrder(id: string, bug: string, file: string, from: string, to: string): Mutant {
  return one(id, bug, 'test', file, from, to, { test: 'programs/sim/keyOrder.test.js' })
}

/** Returns a bug for the runs that add and remove groups. `file` is below broker, without `.js`. */
function scaling(id: string, bug: string, file: string, from: string, to: string): Mutant {
  return one(id, bug, 'cluster', `broker/${file}.js`, from, to, { with: ['scaling'] })
}

/** Returns a bug for the availability checker. Each `file` is without `.js`. */
function needless(
  id: string,
  bug: string,
  groups: number,
  ...edits: [string, string, string][]
): Mutant {
  const all = edits.map(([file, from, to]) => ({ file: `${file}.js`, from, to }))
  return { id, bug, by: 'cluster', edits: all, groups, seedsFrom: HEALTHY_SEEDS_FROM }
}

/** Returns a bug of the core for a scenario of the exhaustive check. */
function exhaustive(id: string, bug: string, scenario: string, edit: Edit): Mutant {
  const edits = [{ ...edit, file: `${CORE}/${edit.file}` }]
  return { id, bug, by: 'exhaustive', edits, with: [scenario] }
}

/**
 * Returns a bug that takes a send without a send id for a retry of the last one with the same
 * UNIQ_KEY and body, if `condition` holds for that `earlier` send. All simulated brokers share the
 * list of sends, as if they had read it from the log.
 */
function guess(id: string, bug: string, fault: string, condition: string): Mutant {
  const file = 'broker/produce/send/sendPath.js'
  const before = (from: string, code: string): Edit => ({ file, from, to: `${code}\n${from}` })
  const edits = [
    before('export class SendPath', 'const sends = new Map();'),
    before(
      'this.validator = new SendValidator(broker);',
      `const { clock } = broker.platform;
      clock.every(250, () => {
        if (clock.monotonicMs() - this.tickMs > 1000) this.stallMs = clock.monotonicMs();
        this.tickMs = clock.monotonicMs();
      });`
    ),
    before(
      'if (!this.arrived(waiter, target))',
      `const key = /UNIQ_KEY.(\\w+)/.exec(source.toString('latin1', at, at + bytes));
      if (key !== null && waiter.sendId === null) {
        const earlier = sends.get(key[1] + body);
        sends.delete(key[1] + body);
        if (earlier !== undefined && ${condition}) {
          earlier.repeat = () => {
            const { queueOffset, physicalOffset } = earlier;
            this.respond(Object.assign(waiter, { queueOffset, physicalOffset }));
          };
          if (earlier.isStored) earlier.repeat();
          return null;
        }
        sends.set(key[1] + body, Object.assign(waiter, { path: this }));
      }`
    ),
    { file, from: ' stored(send) {', to: ' stored(send) { send.isStored = true; send.repeat?.();' }
  ]
  return { id, bug, by: 'cluster', edits, with: [fault], seedsFrom: RESEND_SEEDS_FROM }
}

const FIND_SEND = "this.#applied.find(id) ?? (this.accepted.find(id) && 'pending')"

const NO_TERM_BEFORE: Edit = {
  file: `${CORE}/follower.js`,
  from: 'if (ownTerm === m.prevTerm)',
  to: 'if (ownTerm >= 0)'
}

const CUTS_AT_BAD_RECORD: Edit = {
  file: 'raft/log/recovery/scanner.js',
  from: 'if (!(await this.#mayBeAcknowledged(record, unit)))',
  to: 'if (record !== null)'
}

const CONSTANT_TIMEOUT: Edit = {
  file: `${CORE}/electionTimeout.js`,
  from: 'this.#gaps.length < 2 ?',
  to: 'true ?'
}
const NO_PADDING: Edit = {
  file: `${CORE}/votes.js`,
  from: 'const padded = pre &&',
  to: 'const padded = false &&'
}

export const MUTANTS: readonly Mutant[] = [
  one(
    'M1',
    'a vote is not saved before the answer',
    'core',
    `${CORE}/votes.js`,
    's.vote = m.candidateId;\n            s.saveHardState();',
    's.vote = m.candidateId;'
  ),
  one(
    'M2',
    'the term is not saved when a node steps down',
    'core',
    `${CORE}/roles.js`,
    's.vote = null;\n        s.saveHardState();',
    's.vote = null;'
  ),
  one(
    'M3',
    'the up-to-date check compares the index before the term',
    'core',
    `${CORE}/powerLossRecovery.js`,
    'return a.term > b.term || (a.term === b.term && a.index >= b.index);',
    'return a.index > b.index || (a.index === b.index && a.term >= b.term);'
  ),
  one(
    'M3b',
    'the up-to-date check takes the candidate’s current term for that of its last entry',
    'core',
    `${CORE}/votes.js`,
    'const candidate = { index: m.lastIndex, term: m.lastTerm };',
    'const candidate = { index: m.lastIndex, term: m.term };'
  ),
  one(
    'M4',
    'entries of older terms are committed by counting',
    'core',
    `${CORE}/commit.js`,
    ' || s.log.terms.termAt(index) !== s.term)\n        return;\n    commitTo',
    ')\n        return;\n    commitTo'
  ),
  one(
    'M5',
    'a term begins without an entry of its own',
    'core',
    `${CORE}/proposals.js`,
    'appendOwn(s, role, EntryKind.noop, ENTRY_HEADER_BYTES, 0, null);',
    ''
  ),
  one(
    'M6',
    'a follower commits what the leader has, not what matched',
    'core',
    `${CORE}/commit.js`,
    'Math.min(role.provedCommit, s.log.validIndex)',
    'Math.min(role.leaderCommit, s.log.validIndex)'
  ),
  {
    id: 'M7',
    bug: 'appends are taken without a look at the term before',
    by: 'core',
    edits: [NO_TERM_BEFORE]
  },
  one(
    'M8',
    'the log is cut on every append',
    'core',
    `${CORE}/follower.js`,
    'return log.terms.termAt(entry.index) === entry.term;',
    'return false;'
  ),
  {
    id: 'M9',
    bug: 'committed entries may be cut (with M7)',
    by: 'core',
    edits: [
      NO_TERM_BEFORE,
      {
        file: `${CORE}/follower.js`,
        from: 'if (entry.index <= s.commitIndex) {',
        to: 'if (entry.index < 0) {'
      }
    ]
  },
  one(
    'M10',
    'an append is acknowledged before it is durable (SYNC_FLUSH)',
    'cluster',
    'raft/log/segmentWriter.js',
    'await segments.append(file, group.buffers, group.at)',
    'await file.write(group.buffers, group.at)',
    { flush: 'sync' }
  ),
  one(
    'M11',
    'the leader counts itself at once',
    'core',
    `${CORE}/commit.js`,
    'quorumValue(s, role, s.log.countedIndex, p',
    'quorumValue(s, role, s.log.lastIndex, p'
  ),
  one(
    'M12',
    'half of the members are a majority',
    'core',
    `${CORE}/state.js`,
    'return (this.voters.length >> 1) + 1;',
    'return this.voters.length >> 1;'
  ),
  one(
    'M13',
    'the end of a write counts for what came later under its indexes',
    'core',
    `${CORE}/logState.js`,
    'write.lastIndex = Math.min(write.lastIndex, fromIndex - 1);',
    ';'
  ),
  {
    id: 'M14',
    bug: 'an acknowledgement of a former process is counted',
    by: 'core',
    edits: [
      { file: `${CORE}/replies.js`, from: ' || p.incarnation !== m.incarnation)', to: ')' },
      { file: `${CORE}/replies.js`, from: 'm.streamSeq < p.validFromSeq || ', to: '' }
    ]
  },
  one(
    'M15',
    'votes of different campaigns are added up',
    'golden',
    `${CORE}/votes.js`,
    ' && m.term === s.term) {',
    ') {'
  ),
  one(
    'M17',
    'pre-votes are given while a leader is heard',
    'golden',
    `${CORE}/votes.js`,
    'if (!m.force && s.activeLeaderId !== null',
    'if (!m.force && !m.pre && s.activeLeaderId !== null'
  ),
  one(
    'M17b',
    'a question for pre-votes raises the term',
    'core',
    `${CORE}/votes.js`,
    'if (!m.pre && m.term > s.term)\n        becomeFollower',
    'if (m.term > s.term)\n        becomeFollower'
  ),
  one(
    'M18',
    'the window is not emptied with a new connection',
    'core',
    `${CORE}/progress.js`,
    'this.#frames.length = 0;\n        this.inFlightBytes = 0;',
    ''
  ),
  one(
    'M19',
    'a node votes while it is recovering from a power loss',
    'core',
    `${CORE}/votes.js`,
    'if (!s.recovering &&\n        isAtLeastAsUpToDate(candidate',
    'if (isAtLeastAsUpToDate(candidate'
  ),
  one(
    'M22',
    'a failed write is repeated and trusted',
    'cluster',
    'raft/log/storageQueue.js',
    '        await this.#writeAll(this.#current);',
    '        await this.#writeAll(this.#current).catch(() => this.#o.writer.sync());',
    { with: ['failWrite', 'failSync'], flush: 'sync' }
  ),
  {
    id: 'M23',
    bug: 'sends that wait outlive their leadership, and are answered by another entry at their index',
    by: 'cluster',
    with: ['isolate', 'killLeader', 'stall'],
    edits: [
      {
        file: 'store/append/appender.js',
        from: "this.failAll('notLeader');\n        this.#host.gate.emptied();",
        to: 'this.#host.gate.emptied();'
      },
      {
        file: 'store/append/pendingBatches.js',
        from: 'if (head === undefined || head.term !== term)',
        to: 'if (head !== undefined && head.index <= index) [head.index, head.term] = [index, term];\n if (head === undefined)'
      }
    ]
  },
  {
    id: 'M24',
    bug: 'recovery cuts at the first bad record (without its second guard: a node whose log may have lost something says so)',
    by: 'cluster',
    with: ['bitRot', 'hardCase'],
    edits: [
      CUTS_AT_BAD_RECORD,
      {
        file: 'raft/log/recovery/open.js',
        from: 'if (lastIndex < acknowledged) {',
        to: 'if (lastIndex < 0) {'
      },
      {
        file: 'raft/log/recovery/open.js',
        from: 'if (state.commit > lastIndex) {',
        to: 'if (lastIndex < 0) {'
      },
      {
        file: 'raft/log/recovery/open.js',
        from: 'if (lastIndex < state.watermark) {',
        to: 'if (lastIndex < 0) {'
      }
    ]
  },
  {
    id: 'M24b',
    bug: 'recovery cuts at the first bad record, and says so',
    by: 'test',
    test: 'raft/log/recovery.test.js',
    edits: [CUTS_AT_BAD_RECORD]
  },
  one(
    'M26',
    'reads are answered without asking a majority',
    'core',
    `${CORE}/reads.js`,
    'const confirmed = quorumValue(s, role, role.readSeq, p => p.readSeqAcked);',
    'const confirmed = role.readSeq;'
  ),
  one(
    'M27',
    'entries are applied, and shown, when they are written',
    'cluster',
    'raft/node/effects.js',
    'this.#parts.commits.appended(effect.index);',
    'this.#parts.commits.appended(effect.index);\n                this.#parts.applier.commitTo(effect.index);'
  ),
  one(
    'M28',
    'the table of queue offsets is kept over a lost leadership',
    'cluster',
    'store/append/appender.js',
    'this.#host.gate.emptied();\n        this.#cursors.clear();',
    'this.#host.gate.emptied();',
    { with: ['isolate', 'transfer', 'restart'] }
  ),
  one(
    'M29',
    'commands are applied again after a restart',
    'cluster',
    'store/machine.js',
    'const fresh = entry.index > this.#restored.tables;\n        if (fresh)',
    'const fresh = true;\n        if (fresh)',
    { with: ['kill', 'powerLoss'] }
  ),
  {
    id: 'M30',
    bug: 'TimeoutNow is sent before the target has everything, and its campaign is not compared by its log',
    by: 'core',
    edits: [
      { file: `${CORE}/transfer.js`, from: ' || p.matchIndex !== s.log.lastIndex)', to: ')' },
      {
        file: `${CORE}/votes.js`,
        from: 'if (!s.recovering &&\n        isAtLeastAsUpToDate(candidate',
        to: 'if (m.force || !s.recovering && isAtLeastAsUpToDate(candidate'
      }
    ]
  },
  one(
    'M31',
    'no fsync of the directory when a segment is made',
    'cluster',
    'raft/log/segments.js',
    'await this.disk.syncDirectory(this.directory);\n            segment.preparedBytes',
    'segment.preparedBytes',
    { with: ['powerLossAll', 'powerLoss'], flush: 'sync' }
  ),
  {
    id: 'M33',
    bug: 'a kill makes a node forget that it is recovering',
    by: 'cluster',
    with: ['powerLoss', 'killAll', 'kill'],
    flush: 'async',
    edits: [
      {
        file: 'raft/log/recovery/open.js',
        from: "recovering: recovering !== null,\n        bootId: recovering !== null || damaged ? '' : options.bootId,",
        to: 'recovering: false,\n        bootId: options.bootId,'
      }
    ]
  },
  one(
    'M34',
    'a node leads before its own vote is durable',
    'core',
    `${CORE}/votes.js`,
    'if (role.votes.get(s.selfId) === true && isMajority',
    'if (isMajority'
  ),
  one(
    'M20',
    'members are changed again before the change before is committed',
    'core',
    `${CORE}/membership.js`,
    'if (s.configurationIndex > s.commitIndex)',
    'if (s.configurationIndex < 0)'
  ),
  one(
    'M21',
    'learners count in the majority',
    'core',
    `${CORE}/state.js`,
    "this.voters = this.configuration?.members.filter(member => member.role === 'voter') ?? [];",
    'this.voters = this.configuration?.members ?? [];'
  ),
  one(
    'R-M3',
    'a cut of the log leaves the configuration that it took away in force',
    'core',
    `${CORE}/logState.js`,
    'this.configurations.pop();',
    'break;'
  ),
  one(
    'R-M8',
    'a voter learns that it is a slave before that is committed',
    'golden',
    `${CORE}/leaderSend.js`,
    'if (s.configurationIndex <= s.commitIndex)',
    'if (true)'
  ),
  one(
    'R-M8a',
    "a learner gets a leader's first entry before that is committed",
    'golden',
    `${CORE}/leaderSend.js`,
    'if (s.commitIndex < role.ownFirstIndex)',
    'if (false)'
  ),
  one(
    'R-M5',
    'a leader proposes its own removal',
    'core',
    `${CORE}/membership.js`,
    'if (id === s.selfId)',
    "if (id === '')"
  ),
  {
    id: 'M35',
    bug: 'a member with another disk counts by its name',
    by: 'core',
    edits: [
      {
        file: `${CORE}/state.js`,
        from: 'voter.id === id && voter.uid === uid',
        to: 'voter.id === id'
      },
      {
        file: `${CORE}/state.js`,
        from: 'member.id === id && member.uid === uid',
        to: 'member.id === id'
      }
    ]
  },
  one(
    'M25',
    'a snapshot is installed without moving the start of the log and its term',
    'test',
    'raft/log/snapshots/switchLog.js',
    'start: manifest.start,',
    '',
    { test: 'raft/log/copy.test.js' }
  ),
  one(
    'M32',
    'the log is trimmed beyond a half message that is in doubt',
    'test',
    'store/metadata/trims.js',
    "if (position > Math.min(...tables.collect('oldestOnDisk')))",
    'if (position < 0)',
    { test: 'store/transactions.test.js' }
  ),
  one(
    'M37',
    'segments go before the state that knows of it is on the disk',
    'test',
    'store/retention/trimmer.js',
    'else\n            await checkpoints.sync();',
    '',
    { test: 'store/retention.test.js' }
  ),
  one(
    'H1',
    'a block from the bucket is used whatever its checksum',
    'test',
    'tiered/downloads.js',
    '!== crcs[at / BLOCK_BYTES]',
    '< 0',
    { test: 'tiered/reading.test.js' }
  ),
  one(
    'R-H14',
    'a sorted block from the bucket is used whatever its checksum',
    'test',
    'tiered/sorted/sortedObjects.js',
    'verifyBlock(directory, from + i, block)',
    '',
    { test: 'tiered/reading.test.js' }
  ),
  one(
    'R-H9',
    'a repeated upload uses the name of the one that stalled',
    'test',
    'tiered/attempts.js',
    '++this.highest',
    '0',
    { test: 'tiered/verification.test.js' }
  ),
  one(
    'H2',
    'a segment leaves the disk while its keys are in memory only',
    'test',
    'store/retention/trimmer.js',
    'isDue && isTiered',
    'false',
    { test: 'tiered/reading.test.js' }
  ),
  one(
    'H3',
    'a member with a snapshot takes the start of its log for the start of its queues',
    'test',
    'store/checkpoint/stateDump.js',
    'lacksOlder ? Math.min(lacksFrom, minOffset) : -1',
    '-1',
    { test: 'tiered/reading.test.js' }
  ),
  one(
    'M36',
    'a snapshot that is no longer needed takes the log’s place',
    'core',
    `${CORE}/snapshots.js`,
    'if (!isNeeded(s, snapshot)) {',
    'if (snapshot === null) {'
  ),
  one(
    'R-S2',
    'a follower makes no space for a snapshot',
    'cluster',
    'raft/node/snapshots/installPlan.js',
    'freeBytes + ownBytes >=',
    'freeBytes >=',
    { with: ['nearlyFull'] }
  ),
  one(
    'R-S2a',
    'a follower that makes space also deletes entries that the leader has not trimmed',
    'cluster',
    'raft/node/raftNode.js',
    'continues && log.writtenIndex >= start.index',
    'false',
    { with: ['nearlyFull'] }
  ),
  one(
    'R-S2b',
    'a follower that has deleted its log votes as if it never had one',
    'test',
    'raft/log/snapshots/switchLog.js',
    'watermark: start.index,',
    'watermark: start.index, start: { ...start, term: 0 },',
    { test: 'raft/log/discard.test.js' }
  ),
  one(
    'R-S2c',
    'entries of another branch stay after the start of a discarded log',
    'test',
    'raft/log/snapshots/switchLog.js',
    'install: DISCARDS_LOG,',
    'install: DISCARDS_PREFIX,',
    { test: 'raft/log/discard.test.js' }
  ),
  one(
    'R-D5',
    'derived state is written ahead of the own durable log',
    'cluster',
    'store/checkpoint/checkpoint.js',
    'while (this.#host.durableIndex() < capture.index) {',
    'while (capture.index < 0) {',
    { with: ['powerLossAll', 'trim'], flush: 'async' }
  ),
  one(
    'R-D6',
    'recovered by a commit of an older term',
    'golden',
    `${CORE}/commit.js`,
    ' || log.terms.termAt(commit) !== s.term)',
    ')'
  ),
  one(
    'R-D6a',
    'recovered by what the leader said to a former process',
    'golden',
    `${CORE}/follower.js`,
    'if (isForThisProcess(s, m))',
    'if (true)'
  ),
  one(
    'R-D7',
    'a member that was never founded votes for nobody',
    'golden',
    `${CORE}/votes.js`,
    's.configuration === null && m.lastIndex === 0)',
    's.configuration === null)'
  ),
  {
    id: 'R-D7a',
    bug: 'a member that was never founded votes for who has no entry',
    by: 'golden',
    edits: [
      {
        file: `${CORE}/votes.js`,
        from: 's.configuration === null && m.lastIndex === 0)',
        to: 's.configuration === null && m.lastIndex < 0)'
      },
      {
        file: `${CORE}/votes.js`,
        from: 'return !isAtLeastAsUpToDate(own, {',
        to: 'return s.configuration === null || !isAtLeastAsUpToDate(own, {'
      }
    ]
  },
  one(
    'R-D7b',
    'the vote of a disk that is gone counts',
    'golden',
    `${CORE}/votes.js`,
    'if (!s.isLinked(from) || s.links.get(from)?.uid !== m.voterUid)',
    'if (m.voterUid === "")'
  ),
  one(
    'R-D7c',
    'an entry that nobody else has keeps out the members of the group that came about',
    'golden',
    `${CORE}/bootstrap.js`,
    'if (s.hasOtherBootstrap(hello.clusterId))',
    "if (s.onlyBootstrapped && hello.clusterId !== '')"
  ),
  one(
    'R-D6x',
    'a slave’s log does not count although a lost entry promoted it',
    'golden',
    `${CORE}/powerLossRecovery.js`,
    "s.lostConfigurations.some(lost => roleIn(lost) === 'voter')",
    'false'
  ),
  one(
    'R-D6w',
    'a member that was never founded is waited for as a whole one',
    'golden',
    `${CORE}/votes.js`,
    'losesEntries : s.configuration === null),',
    'losesEntries : false),'
  ),
  exhaustive('R-D6wa', 'a recovering member polls only one voter', 'majority', {
    file: 'powerLossRecovery.js',
    from: 'return [...others.values()]',
    to: 'return [...others.values()].slice(0, 1)'
  }),
  exhaustive(
    'R-D6wb',
    'a recovering member votes for any log once all have responded',
    'majority',
    {
      file: 'votes.js',
      from: 'isAtLeastAsUpToDate(candidate, greatest) &&',
      to: ''
    }
  ),
  exhaustive('R-D6wc', 'a leader elected by a recovering member records no fork', 'majority', {
    file: 'roles.js',
    from: '!s.intact || s.role.isRecovery',
    to: '!s.intact'
  }),
  exhaustive('R-D6wd', 'the voters of a lost configuration are not polled', 'promotion', {
    file: 'powerLossRecovery.js',
    from: ', ...s.lostConfigurations.map(({ members }) => members)]',
    to: ']'
  }),
  exhaustive('R-D6xa', 'the voters wait for the log of a slave', 'slave', {
    file: 'powerLossRecovery.js',
    from: 'if (holdsOwnDemotion(s, uid, report))',
    to: 'if (false)'
  }),
  exhaustive('R-D6xb', 'voters that lost a demotion wait without logging it', 'demotion', {
    file: 'powerLossRecovery.js',
    from: "roleOf(uid, lost) === 'learner'",
    to: 'false'
  }),
  one(
    'R-L2',
    'what the leader has is written over a damaged entry of which nothing is known',
    'core',
    `${CORE}/follower.js`,
    'return mayBeLostEntry(s, entry) ? null : false;',
    'return true;'
  ),
  one(
    'R-L2',
    'nothing remembers that what was cut unrecognized may have been acknowledged',
    'golden',
    `${CORE}/follower.js`,
    'const dropsUnverified = fromIndex < entry.index;',
    'const dropsUnverified = false;'
  ),
  one(
    'R-E8',
    'a campaign goes on over damage below what it counts on',
    'golden',
    `${CORE}/repair.js`,
    'if (campaigns && s.log.validIndex < role.lastIndex)',
    'if (campaigns && s.log.validIndex < 0)'
  ),
  one(
    'R-E9',
    'proposals are taken before the own entry is committed',
    'golden',
    `${CORE}/commit.js`,
    'if (role.ready || s.commitIndex < role.ownFirstIndex || s.appliedIndex < role.ownFirstIndex)',
    'if (role.ready || s.commitIndex < 0)'
  ),
  one(
    'R-E10',
    'a leader without a majority leads on',
    'golden',
    `${CORE}/contact.js`,
    'if (countVoters(role, isActive) >= s.majority)',
    'if (true)'
  ),
  one(
    'R-E11',
    'a leader keeps a damaged entry that nobody else has',
    'core',
    `${CORE}/transfer.js`,
    'if (role.stuckTicks < 2 * s.ticks.election)',
    'if (role.stuckTicks >= 0)'
  ),
  one(
    'R-L5',
    'a log that was cut behind an own entry does not know its header CRC',
    'core',
    `${CORE}/logIndex.js`,
    'this.locations.seal(index, headerCrc);',
    ';'
  ),
  one(
    'R-L5',
    'what is cut stays on the disk',
    'test',
    'raft/log/storageQueue.js',
    'await this.#o.writer.zeroFrom(operation.end, operation.positions);',
    '',
    { test: 'raft/log/crash.test.js' }
  ),
  one(
    'R-M7',
    'a leader counts by a configuration that its own disk does not have yet',
    'core',
    `${CORE}/commit.js`,
    'if (s.log.countedIndex < s.configurationIndex)',
    'if (s.configurationIndex < 0)'
  ),
  one(
    'R-R1',
    'a new connection keeps what was acknowledged on the one before',
    'core',
    `${CORE}/progress.js`,
    'this.matchIndex = 0;\n        this.result',
    'this.result'
  ),
  one(
    'L1',
    'votes that arrive after their round do not count',
    'core',
    `${CORE}/votes.js`,
    'if (before !== null && (before.lastIndex',
    'if (before !== null && (true || before.lastIndex'
  ),
  {
    id: 'L2',
    bug: 'a leader with a slow disk transfers leadership to a follower that is no faster',
    by: 'core',
    edits: [
      {
        file: `${CORE}/transfer.js`,
        from: 'if (isHung(s, s.syncMs))',
        to: 'if (true)'
      },
      {
        file: `${CORE}/transfer.js`,
        from: 'return isMuchSlower(s, s.syncMs, latencyMs(s, p));',
        to: 'return true;'
      }
    ]
  },
  {
    id: 'L3',
    bug: 'half a frame is no contact (with L6)',
    by: 'core',
    edits: [
      {
        file: `${CORE}/contact.js`,
        from: 'export function partialFrame(s, peer) {',
        to: 'export function partialFrame(s, peer) { return;'
      },
      CONSTANT_TIMEOUT
    ]
  },
  {
    id: 'L4',
    // R-T6 alone keeps the elections within their bound. Golden scripts find the first edit.
    bug: 'a preferred leader whose terms fail gets leadership back at once (R-T3 and R-T6)',
    by: 'core',
    edits: [
      {
        file: `${CORE}/transfer.js`,
        from: 'return s.backoff.remainingTicks(p.id, s.nowTick) > 0;',
        to: 'return false;'
      },
      {
        file: `${CORE}/transfer.js`,
        from: 'preferred === undefined || s.backoff.isUnstable(s.nowTick)',
        to: 'preferred === undefined'
      }
    ]
  },
  one(
    'L5',
    'a member that lags keeps its consumers',
    'test',
    'broker/consume/pull/lag.js',
    'this.#isLate(status) ?',
    'false ?',
    { test: 'broker/cluster/lagging.test.js' }
  ),
  { id: 'L6', bug: 'the election timeout never grows', by: 'core', edits: [CONSTANT_TIMEOUT] },
  {
    id: 'L7',
    bug: 'a leader that committed nothing campaigns again at once (with L8)',
    by: 'core',
    edits: [{ file: `${CORE}/roles.js`, from: 'if (failures === 0)', to: 'if (true)' }, NO_PADDING]
  },
  {
    id: 'L8',
    bug: 'a former leader whose links drop large packets wins again',
    by: 'golden',
    edits: [NO_PADDING]
  },
  one(
    'L9',
    'a leader whose disk hangs stays if no follower has caught up',
    'golden',
    `${CORE}/transfer.js`,
    'if (!hasFaster ||',
    'if (true ||'
  ),
  one(
    'S1',
    'queues that a killed process left to the page cache count as synced',
    'cluster',
    'store/checkpoint/checkpoint.js',
    'this.#syncedIndex = restored.syncedIndex;',
    'this.#syncedIndex = restored.checkpointIndex;',
    { with: ['kill', 'powerLoss', 'powerLossAll'], flush: 'sync' }
  ),
  one(
    'S2',
    'the guessed place of an entry without a header stands against its repair',
    'golden',
    `${CORE}/repair.js`,
    'fault.term !== null && fault.position !==',
    'fault.position !=='
  ),
  one(
    'S3',
    'units of a queue are believed as they stand on the disk',
    'cluster',
    'store/queues/queueFiles.js',
    'return expected !== null && checkedCrc(queue, first, bytes) === expected ? bytes : null;',
    'return bytes;',
    { with: ['bitRot', 'kill'] }
  ),
  one(
    'S4',
    'the copy of the hard state is written and not read',
    'cluster',
    'raft/log/metadata/slotFile.js',
    'slots.push(...(await readSlots(file, format.slotBytes)));',
    'if (slots.length === 0) slots.push(...(await readSlots(file, format.slotBytes)));',
    { with: ['bitRot', 'kill'] }
  ),
  one(
    'S5',
    'memory is used again that the socket to a peer still sends from',
    'cluster',
    'raft/node/transport/sentBytes.js',
    'const takenBytes = this.#writtenBytes - bytes;',
    'const takenBytes = this.#writtenBytes;',
    { with: ['slowLink', 'isolate', 'stall'] }
  ),
  one(
    'S6',
    'memory is used again that a socket to a client still sends from',
    // The simulation has a checker for it, but seeds 1 to 100 do not find it.
    'test',
    'remoting/output.js',
    'this.#lent.push({ view, blocks });',
    'blocks.release(view);',
    { test: 'remoting/output.test.js' }
  ),
  one(
    'S7',
    'a start takes away a bad end of the log before it says that it recovers',
    'test',
    'raft/log/recovery/open.js',
    'if (recovering !== null && torn && !fresh)',
    'if (false)',
    { test: 'raft/log/recovery.test.js' }
  ),
  one(
    'S8',
    'a node tells of entries before its mark says so',
    'cluster',
    'raft/log/storageQueue.js',
    'await this.#retryOnShortage(async () => acknowledged.raise(claim.lastIndex));',
    '',
    { with: ['bitRot', 'hardCase'] }
  ),
  one(
    'S9',
    'a cut leaves the mark behind the end of the log',
    'test',
    'raft/log/storageQueue.js',
    'await this.#o.acknowledged.lower(operation.fromIndex - 1);',
    '',
    { test: 'raft/log/crash.test.js' }
  ),
  journal(
    'J1',
    'a start ignores the journal',
    'recovery/scanner.js',
    'journaled.get(this.nextIndex)',
    'undefined'
  ),
  journal(
    'J2',
    'an entry in the journal is acknowledged before those ahead of it',
    'storageQueue.js',
    'gap === -1 ? pending : pending.slice(0, gap)',
    "pending.filter(({ journal }) => journal === 'durable')"
  ),
  journal(
    'J3',
    'a slot is used again before the segments have its entries',
    'journal.js',
    ' && lastIndex <= this.#releasedIndex',
    ''
  ),
  journal(
    'J4',
    'truncated entries stay in the journal',
    'storageQueue.js',
    'await this.#o.journal.clear();',
    ''
  ),
  one(
    'S10',
    'an append leaves what a trimmed segment held directly behind it',
    'test',
    'raft/log/segmentWriter.js',
    'group.buffers.push(segments.zeroPadding(groupEnd));',
    '',
    { test: 'raft/log/recycled.test.js' }
  ),
  one(
    'D1',
    'one full disk has messages deleted on all members',
    'cluster',
    'store/retention/diskUsage.js',
    '[Math.floor(values.length / 2)]',
    '[0]',
    { with: ['smallDisk'] }
  ),
  one(
    'D2',
    "messages are deleted for another program's file",
    'cluster',
    'store/retention/diskUsage.js',
    'usedBytes - newBytes, after',
    'usedBytes, after',
    { with: ['foreignFile'] }
  ),
  one(
    'D3',
    'unconsumed messages are deleted in silence',
    'cluster',
    'store/retention/proposal.js',
    'losses.execute(first, lost)',
    'losses.execute(first, [])',
    { with: ['smallDisk'] }
  ),
  one(
    'D4',
    'a leader that no name server lists stays',
    'cluster',
    `${CORE}/transfer.js`,
    'if (fit.length > 0)',
    'if (false)',
    { with: ['noNameServer'] }
  ),
  keyOrder(
    'K1',
    'a key is free while a consumer has it',
    'broker/features/consuming/keyed/key.js',
    'out === undefined || out.given === 0 ? 0 : out.visibleMs',
    '0'
  ),
  keyOrder(
    'K2',
    'the handle of an earlier delivery acknowledges',
    'broker/features/consuming/keyed/keyRegistry.js',
    ' || out.popTime !== message.popTime',
    ''
  ),
  keyOrder(
    'K3',
    'a new leader forgets which messages are out',
    'broker/features/consuming/keyed/keyRegistry.js',
    'const key = Key.of(name, state);',
    'const key = Key.of(name, { ...state, out: undefined });'
  ),
  keyOrder(
    'K4',
    'a new message is listed before older ones that are not in memory',
    'broker/features/consuming/keyed/keyRegistry.js',
    'if (key.isComplete && !this.#list(key, position))',
    'if (!this.#list(key, position))'
  ),
  keyOrder(
    'K5',
    'a key continues in a slice that begins behind its place',
    'broker/features/consuming/keyed/keyRegistry.js',
    'key.resume >= from && key.resume <= end',
    'key.resume <= end'
  ),
  keyOrder(
    'K6',
    'a slice goes beyond the unread messages of a queue',
    'broker/features/consuming/keyed/topicLog.js',
    'if (read.length < count)',
    'if (false)'
  ),
  keyOrder(
    'K7',
    'a change applies that does not follow the last one',
    'store/features/keyed/keyed.js',
    'if (serial !== (this.find(topic, group)?.serial ?? 0) + 1)',
    'if (false)'
  ),
  keyOrder(
    'K8',
    'a reset keeps the keys',
    'store/metadata/offsets.js',
    'const isSet = mayGoBack ||',
    'const isSet ='
  ),
  keyOrder(
    'K9',
    'a checkpoint keeps the record of a key that is done',
    'store/features/keyed/keyed.js',
    'if (exists || isStored)',
    'if (exists)'
  ),
  keyOrder(
    'K10',
    'a rewind leaves the consumer offsets ahead',
    'broker/features/consuming/keyed/keyReader.js',
    'Math.min(offset, this.#offsets.get(queueId) ?? 0)',
    'this.#offsets.get(queueId) ?? 0'
  ),
  keyOrder(
    'K11',
    'a rewound key is free while a consumer has it',
    'broker/features/consuming/keyed/keyRegistry.js',
    'key.out?.isVoid === true && unblockAtMs <= nowMs',
    'key.out?.isVoid === true'
  ),
  keyOrder(
    'K12',
    'consumer offsets follow the cursor',
    'broker/features/consuming/keyed/keyReader.js',
    'registry.firstOpenPosition()',
    'registry.cursor'
  ),
  keyOrder(
    'K13',
    'no alarm is set for a key that pauses',
    'broker/features/consuming/keyed/dispatcher.js',
    'Math.min(graceMs, registry.nextDueMs, reading.readMs)',
    'Math.min(graceMs, reading.readMs)'
  ),
  one(
    'F1',
    'a forced takeover begins no epoch',
    'forks',
    'store/offline/restoreGroup.js',
    'return await makeNewGroup({',
    'return await makeNewGroup({ isComplete: true,',
    { with: ['takeover'] }
  ),
  one(
    'F2',
    'a restore begins no epoch',
    'forks',
    'store/backup/restoreBackup.js',
    'await makeNewGroup({',
    'await makeNewGroup({ isComplete: true,',
    { with: ['restore'] }
  ),
  one(
    'F3',
    'an epoch takes its offsets from the log, so two restores of a backup use the same',
    'forks',
    'store/epochs/epochs.js',
    'Math.max(LEAP_MIN, lostMs * OFFSETS_PER_MS)',
    'LEAP_MIN',
    { with: ['restore'] }
  ),
  one(
    'F4',
    'a recreated topic starts at offset 0',
    'forks',
    'store/append/topicChanges.js',
    'cursor.ends(host.queues)',
    '[0]',
    { with: ['recreate'] }
  ),
  one(
    'F5',
    'waiting messages of a deleted topic go to its successor',
    'forks',
    'store/epochs/topicEpochs.js',
    'if (position < this.#epochOf(topic).position)',
    'if (false)',
    { with: ['recreate'] }
  ),
  one(
    'F6',
    'a counting reader in a gap gets the messages after it',
    'forks',
    'broker/metadata/offsets/pullGaps.js',
    'export function countsOffsets(pull, consumers) {',
    'export function countsOffsets(pull, consumers) { return false;',
    { with: ['restore'] }
  ),
  one(
    'F7',
    'a seeking reader gets the bounds that tools get',
    'forks',
    'broker/metadata/offsets/queueOffsets.js',
    'seeks ? min : first()',
    'first()',
    { with: ['restore'] }
  ),
  one(
    'F8',
    'a wiped group starts at offset 0',
    'forks',
    'broker/cluster/registration/formerLogs.js',
    "!BEGAN_EMPTY.has(store.tables, '')",
    'true',
    { with: ['wipe'] }
  ),
  one(
    'F9',
    'a restore that undoes a deletion moves no reader back',
    'forks',
    'store/append/topicChanges.js',
    '!mayBeRestored',
    'true',
    { with: ['restore', 'recreate'] }
  ),
  one(
    'R-F11',
    'the epoch does not fence gateways',
    'test',
    'broker/features/consuming/gateways/changes.js',
    'logEpoch: epochName(store)',
    '',
    { test: 'programs/sim/forks/gateways.test.js' }
  ),
  guess(
    'G1',
    'a new leader takes a reused message object for a retry',
    'transfer',
    'earlier.isStored && earlier.path !== this && waiter.transactionId === null'
  ),
  guess(
    'G2',
    "an application's retry of a transaction gets the half message of the failed call",
    'stall',
    'earlier.isStored && earlier.connection.closed && waiter.transactionId !== null'
  ),
  guess(
    'G3',
    'after a stall, a message that two services pass on is stored once',
    'stall',
    'this.tickMs - this.stallMs < 2000 && earlier.path === this && !earlier.connection.closed && earlier.connection !== waiter.connection'
  ),
  one(
    'G4',
    'a new leader does not know the send ids of its predecessor',
    'cluster',
    'store/features/sendIds/sendIds.js',
    FIND_SEND,
    "this.accepted.find(id) && (this.#applied.find(id) ?? 'pending')",
    { with: ['killLeader'] }
  ),
  one(
    'G5',
    'a retry is stored although its first attempt is pending',
    'cluster',
    'store/features/sendIds/sendIds.js',
    FIND_SEND,
    'this.#applied.find(id)',
    { with: ['cut', 'slowDisk'] }
  ),
  scaling(
    'SC1',
    'a drained group takes its scheduled messages and retries with it',
    'features/scaling/drain/index',
    'scheduledStep(broker, timers),',
    ''
  ),
  scaling(
    'SC2',
    'a drained group takes its dead letters with it',
    'features/scaling/drain/queuedStep',
    "return 'dead letters'",
    'return null'
  ),
  scaling(
    'SC3',
    'a send creates the ordered topic of a group that is down at another',
    'features/scaling/metadataExchange/placements',
    'const others = otherPlacements(this.#broker, name)',
    'const others = new Map()'
  ),
  one(
    'Q1',
    'a command is not charged',
    'test',
    'store/append/appender.js',
    'batch.addCommand(command, waiter);',
    'batch.addCommand(command, waiter); batch.takeUncharged();',
    { test: 'programs/model/charges.test.js' }
  ),
  one(
    'Q2',
    'no account pays for acknowledgements',
    'test',
    'broker/features/consuming/pop/inFlight.js',
    'execute(command, command.acks)',
    'execute(command, [])',
    { test: 'programs/model/charges.test.js' }
  ),
  one(
    'MF1',
    "a pop skips what another member's filter selects",
    'test',
    'broker/features/consuming/delivery/recipients.js',
    'member?.group.filters ?? []',
    '[]',
    { test: 'programs/model/rollouts.test.js' }
  ),
  needless(
    'A1',
    'a reader without offsets counts as a protected one at offset 0',
    1,
    [
      'broker/consume/pull/checks',
      'pull.settings = group;',
      `pull.settings = group;
      const isOwn = pull.group.endsWith('GATEWAY') || this.#broker.consumers.find(pull.group)?.messageModel === BROADCASTING;
      if (isOwn) (this.#broker.store.tables.untracked ??= new Set()).add(pull.topic);`
    ],
    [
      'store/retention/debts',
      'const behind = groups.filter(',
      `if (host.tables.untracked?.has(topic)) await this.#addFrom(target, 0, { kind: 'group', group: 'untracked', hasLeft: false });
      const behind = groups.filter(`
    ]
  ),
  needless('A2', 'a recreated broker without accounts waits for its former name', 1, [
    'broker/features/scaling/metadataExchange/exchange',
    'const needsSource = hasAccounts(this.broker);',
    'const needsSource = true;'
  ]),
  needless('A3', 'routes list the survivor of a group that has lost its majority', 2, [
    'namesrv/routeResponses',
    ' && running.length >= (running[0]?.quorum ?? 0)',
    ''
  ]),
  needless('A4', 'what a store writes while it is measured counts as other files', 1, [
    'store/retention/diskUsage',
    'noiseBytes + Math.abs(after.freeBytes - before.freeBytes)',
    'noiseBytes'
  ]),
  ...RETENTION_BUGS,
  ...FORMER_BUGS
]
