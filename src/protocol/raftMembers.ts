/** Priority of a learner that never becomes a voter, like the slaves of a master. */
export const SLAVE_PRIORITY = -1

/** Returns whether a member is a learner that never becomes a voter. */
export function isSlave(member: { readonly role: string; readonly priority: number }): boolean {
  return member.role === 'learner' && member.priority < 0
}

/** Returns whether the member with this id has `brokerRole=SLAVE` in its file. It may vote. */
export function isSlaveId(id: string): boolean {
  return /^s\d+$/.test(id)
}

/** Transient rejections of membership changes, which the caller should retry. */
export const TRANSIENT_REJECTIONS: readonly string[] = [
  'notLeader',
  'notReady',
  'transferring',
  'pending',
  'isLeader',
  'notAsked',
  'lost'
]

/** Duration from which a member's sync or round trip is reported as slow, ms. */
export const SLOW_MS = 250

/**
 * Maximum number of committed entries that a ready member may lag by. An entry contains up to a few
 * MB.
 */
export const READY_LAG_ENTRIES_MAX = 100
