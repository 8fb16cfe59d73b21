import { broadcastCommit } from './leaderSend.ts'
import { changeCommitted } from './members.ts'
import { panic } from './panic.ts'
import { quorumValue } from './quorum.ts'
import { releaseWaitingReads } from './reads.ts'
import { type FollowerRole, type LeaderRole, type RaftState, REMOVED_ADVICE } from './state.ts'
import type { Configuration } from './types.ts'

/** Advancing the commit index, and its consequences. */

function commitTo(s: RaftState, index: number): void {
  if (index < s.commitIndex) panic(`commit would fall from ${s.commitIndex} to ${index}`)
  if (index > s.log.validIndex) panic(`commit ${index} is beyond the valid log ${s.log.validIndex}`)
  s.commitIndex = index
  if (s.role.kind === 'leader' || s.role.kind === 'follower') s.role.commitWaitTicks = 0
  s.emit({ kind: 'committed', index })
  learnClusterId(s)
  configurationCommitted(s)
}

function configurationCommitted(s: RaftState): void {
  const committed = s.committedConfiguration
  if (committed === null || committed.index <= s.notifiedConfigurationIndex) return
  s.notifiedConfigurationIndex = committed.index
  const before = s.log.configurations[0]
  s.log.dropConfigurationsBefore(committed.index)
  detectRemoval(s, before?.configuration ?? null, committed.configuration)
  s.emit({ kind: 'configurationChanged' })
}

/**
 * Persists the cluster id once a configuration that contains this node is committed (R-D7). Earlier
 * ones may belong to another group, from whose log this one was created. A node that missed the
 * bootstrap also persists the members, because that entry may be trimmed later.
 */
function learnClusterId(s: RaftState): void {
  const clusterId = s.ownClusterId
  if (clusterId === null || clusterId === s.clusterId) return
  s.clusterId = clusterId
  s.founders ??= s.committedConfiguration!.configuration.members
  s.saveHardState()
}

/**
 * Detects that a committed configuration removes this node. A node that catches up also reads
 * configurations from before it joined, so only one that follows a configuration containing this
 * node counts.
 */
function detectRemoval(s: RaftState, before: Configuration | null, now: Configuration): void {
  const listed = s.isListedIn(now)
  if (listed || !s.isListedIn(before)) {
    if (listed) s.removed = false
    return
  }
  // A later configuration has added it again.
  if (s.removed || s.memberRole !== 'none') return
  s.removed = true
  s.report('error', `LMQ1001: configuration ${now.version} removes this node: ${REMOVED_ADVICE}`)
}

/**
 * R-C1: commits the highest index replicated on a majority, if its entry is from the current term.
 * The leader counts only its own durable log.
 */
export function advanceLeaderCommit(s: RaftState, role: LeaderRole): void {
  // R-M7: unless the configuration is durable on its own disk, the leader could lose track of which
  // voters committed an entry.
  if (s.log.countedIndex < s.configurationIndex) return
  const index = Math.min(
    quorumValue(s, role, s.log.countedIndex, p => p.matchIndex),
    s.log.validIndex
  )
  if (index <= s.commitIndex || s.log.terms.termAt(index) !== s.term) return
  commitTo(s, index)
  role.committedEndBytes = s.log.locations.endAt(index)
  if (role.change !== null) changeCommitted(s, role)
  checkRecovered(s)
  becomeReadyWhenApplied(s, role)
  if (role.waitingReads.length > 0) releaseWaitingReads(s, role)
  broadcastCommit(s, role)
}

/**
 * R-C3: commits only as far as this leader's appends have proven the log to match, and never beyond
 * a damaged entry.
 */
export function advanceFollowerCommit(s: RaftState, role: FollowerRole): void {
  const index = Math.min(role.provedCommit, s.log.validIndex)
  if (index > s.commitIndex) commitTo(s, index)
  checkRecovered(s)
}

/**
 * R-D6: ends recovery when the durable log reaches a commit index that the current leader sent to
 * this process and that lies in the leader's own term. Everything acknowledged before the power
 * loss is below it.
 */
export function checkRecovered(s: RaftState): void {
  if (!s.recovering) return
  const { role, log } = s
  if (role.kind === 'follower') {
    const commit = role.leaderCommit
    if (role.leaderId === null || commit === 0 || log.terms.termAt(commit) !== s.term) return
    if (s.provedIndex < commit || log.countedIndex < commit) return
  } else if (role.kind === 'leader') {
    if (s.commitIndex < role.ownFirstIndex || log.countedIndex < s.commitIndex) return
  } else {
    return
  }
  s.recovering = false
  s.lostConfigurations = []
  s.report('info', `recovered: the log is complete up to commit ${s.commitIndex} of term ${s.term}`)
}

/** R-E9: a leader accepts proposals once the first entry of its term is applied. */
export function becomeReadyWhenApplied(s: RaftState, role: LeaderRole): void {
  if (role.ready || s.commitIndex < role.ownFirstIndex || s.appliedIndex < role.ownFirstIndex)
    return
  role.ready = true
  s.emitRoleChanged()
}
