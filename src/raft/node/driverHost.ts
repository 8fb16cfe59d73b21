import type { Effect, Raft, SnapshotFacts } from '../core/index.ts'
import type { Manifest, RaftLog } from '../log/index.ts'
import type { ProposalSource, RaftOptions, RaftTimings, StateMachine } from '../types.ts'

/** Log lines for role changes. */
export const ROLE_LINES = {
  follower: 'Became follower',
  preCandidate: 'Election timeout, started a pre-vote',
  candidate: 'Started an election',
  leader: 'Became leader',
  stopped: 'Raft node stopped'
} as const

export type Role = Extract<Effect, { kind: 'roleChanged' }>
export type TransferEnd = Extract<Effect, { kind: 'transferEnded' }>

export type MembershipEnd = Extract<Effect, { kind: 'membershipEnded' }>

export interface DriverHost {
  roleChanged(role: Role): void
  committed(index: number): void
  transferBegan(): void
  transferEnded(end: TransferEnd): void
  membershipEnded(end: MembershipEnd): void
  /** The members changed, or this node's own role among them. */
  configurationChanged(): void
  /** The leader's address became known after the role change. */
  peerAddressChanged(peerId: string): void
  /** The core has stopped: replace the log with the copy, and reopen everything. */
  switchLog(snapshot: SnapshotFacts): void
  /** Delete what precedes the snapshot, and reopen everything (R-S2). */
  discard(manifest: Manifest): void
  /** The node has stopped itself; close everything. */
  fatal(reason: string): void
}

export interface DriverParts {
  options: RaftOptions
  timings: RaftTimings
  core: Raft
  log: RaftLog
  source: ProposalSource
  machine: StateMachine
  host: DriverHost
}
