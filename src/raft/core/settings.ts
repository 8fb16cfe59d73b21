import type { Limits, Timings } from './types.ts'

const MIB = 1024 * 1024

/** Default time without a heartbeat after which followers replace their leader, ms. */
export const ELECTION_TIMEOUT_MS = 1000

/**
 * Derives all timings from an election timeout in ms (docs/internals/raft-design.md, Timing). A
 * longer timeout does not delay the replacement of a leader whose process has exited.
 */
export function timingsFor(electionTimeoutMs: number): Timings {
  const part = (fraction: number): number => Math.round(fraction * electionTimeoutMs)
  const atMost = (ms: number): number => Math.min(ms, part(ms / ELECTION_TIMEOUT_MS))
  const atLeast = (ms: number): number => Math.max(ms, part(ms / ELECTION_TIMEOUT_MS))
  return {
    tickMs: atMost(50),
    heartbeatMs: part(0.1),
    electionTimeoutMs,
    electionJitterMs: part(0.3),
    priorityDelayMs: atMost(150),
    applyLagDelayMs: atMost(300),
    voteRoundMs: atMost(250),
    voteRetryMinMs: atMost(50),
    voteRetryMaxMs: atMost(300),
    goneJitterMs: atMost(150),
    transferTimeoutMs: atLeast(1000),
    slowDiskMs: atLeast(1000),
    preferredCheckMs: 1000,
    preferredFitMs: atLeast(5000),
    repairIntervalMs: 200,
    offerIntervalMs: 3000,
    offerRetryMs: 5000
  }
}

export const DEFAULT_TIMINGS: Timings = timingsFor(ELECTION_TIMEOUT_MS)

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
  /** Initial backoff of a member that keeps failing as leader (R-T3). */
  readonly leaderBackoff: number
  readonly repair: number
  readonly offer: number
  readonly offerRetry: number
  /** Time after which a join request expires. */
  readonly joinRequest: number
  /** Time without a fault after which earlier ones no longer delay an election (R-E14). */
  readonly calm: number
}

/** Leaves members three seconds to reconnect, of the ten after which a failover is fast again. */
const CALM_MS = 7_000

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
    leaderBackoff: 12 * ticks(t.preferredFitMs),
    repair: ticks(t.repairIntervalMs),
    offer: ticks(t.offerIntervalMs),
    offerRetry: ticks(t.offerRetryMs),
    joinRequest: 10 * election,
    calm: ticks(CALM_MS)
  }
}
