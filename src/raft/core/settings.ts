import type { Limits, Timings } from './types.ts'

const MIB = 1024 * 1024

/**
 * Time without a heartbeat after which followers replace their leader, ms. The section Timing of
 * docs/internals/raft-design.md lists what depends on it.
 */
export const ELECTION_TIMEOUT_MS = 1000

export const DEFAULT_TIMINGS: Timings = {
  tickMs: 50,
  heartbeatMs: 100,
  electionTimeoutMs: ELECTION_TIMEOUT_MS,
  electionJitterMs: 300,
  priorityDelayMs: 150,
  applyLagDelayMs: 300,
  voteRoundMs: 250,
  voteRetryMinMs: 50,
  voteRetryMaxMs: 300,
  goneJitterMs: 150,
  transferTimeoutMs: ELECTION_TIMEOUT_MS,
  preferredCheckMs: 1000,
  preferredFitMs: 5000,
  repairIntervalMs: 200,
  offerIntervalMs: 3000,
  offerRetryMs: 5000
}

export const DEFAULT_LIMITS: Limits = {
  windowBytes: 16 * MIB,
  windowFrames: 256,
  frameBytes: MIB,
  uncommittedBytes: 64 * MIB,
  uncommittedEntries: 10_000,
  applyLagLimitBytes: 64 * MIB,
  entryBytes: 16 * MIB,
  tailBytes: 128 * MIB,
  tailEntries: 65_536,
  waitingReads: 1024
}

/** The timings in ticks, each at least one. */
export interface TickTimings {
  readonly heartbeat: number
  readonly election: number
  /**
   * Time without a heartbeat after which a voter no longer considers its leader active: 0.8 T
   * (R-E4).
   */
  readonly leaderLease: number
  readonly jitter: number
  readonly priorityDelay: number
  readonly applyLagDelay: number
  readonly voteRound: number
  readonly voteRetryMin: number
  readonly voteRetryMax: number
  readonly goneJitter: number
  readonly transfer: number
  readonly preferredCheck: number
  readonly preferredFit: number
  readonly repair: number
  readonly offer: number
  readonly offerRetry: number
  /** Time after which a join request expires. */
  readonly joinRequest: number
}

export function toTicks(t: Timings): TickTimings {
  const ticks = (ms: number): number => Math.max(1, Math.ceil(ms / t.tickMs))
  const ticksOrZero = (ms: number): number => Math.ceil(ms / t.tickMs)
  const election = ticks(t.electionTimeoutMs)
  return {
    heartbeat: ticks(t.heartbeatMs),
    election,
    leaderLease: Math.max(1, Math.floor(election * 0.8)),
    jitter: ticksOrZero(t.electionJitterMs),
    priorityDelay: ticksOrZero(t.priorityDelayMs),
    applyLagDelay: ticksOrZero(t.applyLagDelayMs),
    voteRound: ticks(t.voteRoundMs),
    voteRetryMin: ticks(t.voteRetryMinMs),
    voteRetryMax: ticks(t.voteRetryMaxMs),
    goneJitter: ticksOrZero(t.goneJitterMs),
    transfer: ticks(t.transferTimeoutMs),
    preferredCheck: ticks(t.preferredCheckMs),
    preferredFit: ticks(t.preferredFitMs),
    repair: ticks(t.repairIntervalMs),
    offer: ticks(t.offerIntervalMs),
    offerRetry: ticks(t.offerRetryMs),
    joinRequest: 10 * election
  }
}
