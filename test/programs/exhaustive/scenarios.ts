/** The bounds of each search. */
import type { CHANGES } from './actions.ts'

export interface Scenario {
  readonly name: string
  /** Whether `--quick` includes it. */
  readonly isQuick?: true
  /** Actions that lead from the first start to where the search begins. They use no budget. */
  readonly prefix: readonly string[]
  /** An execution ends with the election of this term's leader, and then recovers without faults. */
  readonly lastTerm: number
  /** The members that may lose power or be killed, each as often as it is listed, at any time. */
  readonly powerLosses?: readonly string[]
  readonly kills?: readonly string[]
  /** Whether a member may save its commit index. Otherwise a restart takes it back to the prefix. */
  readonly savesCommit?: true
  /** Number of entries that clients may propose, in any term. */
  readonly proposals?: number
  /** Number of messages that may arrive at any later time. */
  readonly delays?: number
  /** The change that any leader may begin, once. */
  readonly change?: `${keyof typeof CHANGES} n${number}`
  /** Whether leaders send heartbeats, with which they also promote learners. */
  readonly hasHeartbeats?: true
  /** Whether a leader's own writes are separate actions. */
  readonly hasSlowLeader?: true
  /** false: a recovering member waits for an intact majority for ever, so delays become failures. */
  readonly hasFallback?: false
  /** A member that has not saved the bootstrap members. */
  readonly notBootstrapped?: string
  /** Whether the group may end up waiting for the operator, provided that it logs that (R-D6x). */
  readonly mayWait?: true
}

/** n0 leads term 1, and its first entry is committed and synced everywhere. */
const LED = ['settle', 'poll n0 n1', 'settle', 'sync']

/** Only n0 has entry 2. Exchanging n1 and n2 gives the same state, so one of them stands for both. */
const PROPOSED = [...LED, 'propose n0']
/** n2 is a slave. The voters have synced that entry, but not saved that it is committed. */
const DEMOTED = [...LED, 'demote n2 by n0', 'send n0 n1, response lost', 'sync', 'settle']
/** Entry 2 was committed, and then lost by both members that had it. */
const FORKED = [...PROPOSED, 'send n0 n1', 'power loss n0, 1 lost', 'power loss n1, 1 lost']
/** Figure 8 of the Raft paper: n0 leads term 3 with its entry of term 1, n2 has one of term 2. */
const FIGURE_8 = [
  ...PROPOSED,
  ...['poll n2 n1', 'send n2 n1', 'step down n0'],
  ...['poll n0 n1', 'poll n0 n1', 'send n0 n1']
]
/** The slave may become a voter again at the next heartbeat, and only n0 has the last entry. */
const PROMOTED = [...DEMOTED, 'promote n2 by n0', 'send n0 n1', 'send n0 n2', 'sync', 'propose n0']

export const SCENARIOS: readonly Scenario[] = [
  { name: 'follower', prefix: PROPOSED, lastTerm: 3, powerLosses: ['n1'] },
  { name: 'leader', prefix: PROPOSED, lastTerm: 3, powerLosses: ['n0'] },
  {
    name: 'killed-leader',
    isQuick: true,
    prefix: [...PROPOSED, 'send n0 n1', 'kill n0'],
    lastTerm: 3,
    powerLosses: ['n1']
  },
  { name: 'majority', isQuick: true, prefix: PROPOSED, lastTerm: 2, powerLosses: ['n0', 'n1'] },
  {
    name: 'all',
    prefix: PROPOSED,
    lastTerm: 2,
    powerLosses: ['n0', 'n1', 'n2'],
    savesCommit: true
  },
  {
    name: 'repeated',
    prefix: PROPOSED,
    lastTerm: 2,
    powerLosses: ['n1', 'n1'],
    kills: ['n0']
  },
  {
    name: 'late-message',
    isQuick: true,
    prefix: LED,
    lastTerm: 2,
    proposals: 1,
    powerLosses: ['n1'],
    delays: 1,
    hasSlowLeader: true
  },
  {
    name: 'late-majority',
    prefix: PROPOSED,
    lastTerm: 2,
    powerLosses: ['n0', 'n1'],
    delays: 1
  },
  { name: 'after-fork', prefix: FORKED, lastTerm: 3, powerLosses: ['n2'] },
  {
    name: 'older-term',
    isQuick: true,
    prefix: FIGURE_8,
    lastTerm: 4,
    powerLosses: ['n0', 'n1'],
    savesCommit: true
  },
  {
    name: 'removal',
    isQuick: true,
    prefix: PROPOSED,
    lastTerm: 2,
    change: 'remove n2',
    powerLosses: ['n0'],
    hasSlowLeader: true,
    mayWait: true
  },
  {
    name: 'removal-majority',
    prefix: PROPOSED,
    lastTerm: 2,
    change: 'remove n2',
    powerLosses: ['n0', 'n1'],
    mayWait: true
  },
  {
    name: 'demotion',
    isQuick: true,
    prefix: LED,
    lastTerm: 2,
    change: 'demote n2',
    hasHeartbeats: true,
    powerLosses: ['n0', 'n1'],
    mayWait: true
  },
  {
    name: 'demotion-elections',
    prefix: [...LED, 'demote n2 by n0'],
    lastTerm: 3,
    hasHeartbeats: true,
    powerLosses: ['n1'],
    mayWait: true
  },
  {
    name: 'slave',
    isQuick: true,
    prefix: DEMOTED,
    lastTerm: 2,
    proposals: 1,
    powerLosses: ['n0', 'n1']
  },
  {
    name: 'promotion',
    isQuick: true,
    prefix: PROMOTED,
    lastTerm: 2,
    hasHeartbeats: true,
    powerLosses: ['n0'],
    mayWait: true
  },
  {
    name: 'promotion-majority',
    prefix: PROMOTED,
    lastTerm: 2,
    hasHeartbeats: true,
    powerLosses: ['n0', 'n1'],
    mayWait: true
  },
  {
    name: 'first-start',
    isQuick: true,
    prefix: ['connect n0 n1', 'connect n1 n0', 'poll n1 n0', 'send n1 n0'],
    lastTerm: 2,
    notBootstrapped: 'n2',
    powerLosses: ['n1'],
    hasFallback: false
  },
  { name: 'majority-elections', prefix: PROPOSED, lastTerm: 3, powerLosses: ['n0', 'n1'] }
]
