import { sendPendingToAll } from './leaderSend.ts'
import { syncProgressWithMembers } from './members.ts'
import { panic } from './panic.ts'
import { BLANK_BYTES } from './position.ts'
import { countVoters } from './quorum.ts'
import { confirmReads } from './reads.ts'
import type { LeaderRole, RaftState } from './state.ts'
import {
  type Configuration,
  ENTRY_HEADER_BYTES,
  EntryKind,
  type Member,
  type ProposalRejection
} from './types.ts'

/** Free disk space, in permille, below which a node accepts only commands (over 90 % used). */
export const FREE_PERMILLE_MIN = 100

export function propose(s: RaftState, entryKind: 1 | 2, sizeBytes: number, token: number): void {
  const role = s.role
  const reason =
    role.kind === 'leader' ? rejectionReason(s, role, entryKind, sizeBytes) : 'notLeader'
  if (reason !== null || role.kind !== 'leader') {
    s.emit({ kind: 'proposalRefused', token, reason: reason ?? 'notLeader', leaderId: s.leaderId })
    return
  }
  appendOwn(s, role, entryKind, sizeBytes, token, null)
}

function rejectionReason(
  s: RaftState,
  role: LeaderRole,
  entryKind: 1 | 2,
  sizeBytes: number
): ProposalRejection | null {
  if (sizeBytes < ENTRY_HEADER_BYTES) panic(`an entry of ${sizeBytes} bytes has no header`)
  if (!role.ready) return 'notReady'
  if (role.transfer !== null) return 'transferring'
  if (sizeBytes > Math.min(s.limits.entryBytes, s.options.segmentBytes - BLANK_BYTES))
    return 'tooLarge'
  if (s.diskLevel === 'full') return 'diskFull'
  if (entryKind === EntryKind.messages && !majorityHasSpace(s, role)) return 'diskFull'
  if (s.log.lastIndex - s.commitIndex >= s.limits.uncommittedEntries) return 'busy'
  const uncommittedBytes = s.log.index.endPosition - role.committedEndBytes
  if (uncommittedBytes > 0 && uncommittedBytes + sizeBytes > s.limits.uncommittedBytes)
    return 'busy'
  return null
}

/** Whether a majority has disk space for messages. Otherwise they would only time out. */
function majorityHasSpace(s: RaftState, role: LeaderRole): boolean {
  if (s.diskLevel !== 'ok') return false
  return countVoters(role, p => p.freePermille >= FREE_PERMILLE_MIN) >= s.majority
}

/** Sends the entry to the disk and the followers in parallel. */
function appendOwn(
  s: RaftState,
  role: LeaderRole,
  entryKind: EntryKind,
  sizeBytes: number,
  token: number,
  configuration: Configuration | null
): void {
  const positionBytes = s.log.positionFor(sizeBytes)
  s.log.add(s.term, positionBytes, sizeBytes, 0, configuration)
  if (configuration !== null) {
    s.configurationChanged()
    syncProgressWithMembers(s, role)
  }
  s.emit({
    kind: 'appendOwn',
    writeSeq: s.log.writeIssued(),
    index: s.log.lastIndex,
    term: s.term,
    positionBytes,
    sizeBytes,
    entryKind,
    token,
    configuration,
    isFork: entryKind === EntryKind.noop && role.isFork
  })
  sendPendingToAll(s, role)
}

/**
 * Appends the next configuration, which takes effect immediately (R-M3). It differs by at most one
 * voter (R-M1).
 */
export function appendConfiguration(
  s: RaftState,
  role: LeaderRole,
  members: readonly Member[]
): void {
  const { voters } = s
  const commonVoters = (a: readonly Member[], b: readonly Member[]): number =>
    a.filter(x => x.role === 'voter' && b.some(y => y.uid === x.uid && y.role === 'voter')).length
  const kept = commonVoters(voters, members)
  const added = members.filter(member => member.role === 'voter').length - kept
  if (voters.length - kept + added > 1) panic('a change of more than one voter')
  const configuration: Configuration = {
    version: (s.configuration?.version ?? 0) + 1,
    clusterId: s.configuration?.clusterId ?? '',
    members
  }
  const bodyBytes = s.options.configurationBodyBytes(configuration)
  const text = members.map(m => (m.role === 'voter' ? m.id : `${m.id} (learner)`)).join(', ')
  s.report('info', `proposing configuration ${configuration.version}: ${text}`)
  appendOwn(s, role, EntryKind.configuration, ENTRY_HEADER_BYTES + bodyBytes, 0, configuration)
  // A sole voter gets no replies that would confirm waiting reads.
  confirmReads(s, role)
}

/**
 * R-C2: every term begins with an entry of its own. The first leader's entry lists the bootstrap
 * members (R-D7).
 */
export function appendFirstOfTerm(s: RaftState, role: LeaderRole): void {
  role.ownFirstIndex = s.log.lastIndex + 1
  if (s.log.lastIndex > 0) {
    appendOwn(s, role, EntryKind.noop, ENTRY_HEADER_BYTES, 0, null)
    return
  }
  const configuration: Configuration = {
    version: 1,
    clusterId: s.options.newClusterId,
    members: s.founders ?? []
  }
  const bodyBytes = s.options.configurationBodyBytes(configuration)
  appendOwn(s, role, EntryKind.configuration, ENTRY_HEADER_BYTES + bodyBytes, 0, configuration)
}
