/**
 * Lasting faults for the simulations of cores and of clusters: how slow the working majority is,
 * what is wrong with the other members, and the progress that is due nevertheless
 * (docs/internals/durability.md).
 */
import type { SeededRandom } from '../../helpers/seededRandom.ts'

export const LARGE_ENTRY_BYTES = 4_000_000
export const MTU_BYTES = 1_400
const SYNC_MS_MAX = 5_000
const DELAY_MS_MAX = 200
/** 10 Mbit/s. */
const BYTES_PER_MS_MIN = 1_250
const STALL_MS_MAX = 2_500
/** Share of runs that have one kind of slowness, and of their members that it affects. */
const KIND_SHARE = 0.4
const MEMBER_SHARE = 0.6

/** A link has the greater delay and the lower bandwidth of its two members. */
export interface Speed {
  /** Duration of a sync of the log or the hard state. */
  readonly syncMs: number
  /** One way. */
  readonly delayMs: number
  readonly bytesPerMs: number
  /** The process alternately stalls for `stallMs` and runs for `runMs`; 0 if it never stalls. */
  readonly stallMs: number
  readonly runMs: number
}

export const FULL_SPEED: Speed = {
  syncMs: 1,
  delayMs: 0.5,
  bytesPerMs: 125_000,
  stallMs: 0,
  runMs: 0
}

/**
 * Faults of a member outside the majority, in addition to the frozen ones.
 *
 * - deaf, mute: it receives nothing, or nothing that it sends arrives.
 * - halfConnected: it is partitioned from one member of the majority.
 * - mtu: its packets above MTU_BYTES are dropped.
 */
export const OUTSIDER_FAULTS = [
  'none',
  'dead',
  'isolated',
  'deaf',
  'mute',
  'halfConnected',
  'hungDisk',
  'mtu'
] as const
export type ExternalFault = (typeof OUTSIDER_FAULTS)[number]

export function drawSpeeds<T>(random: SeededRandom, members: readonly T[]): Map<T, Speed> {
  const [disks, delays, thin, stalls] = [0, 1, 2, 3].map(() => random.chance(KIND_SHARE))
  const affects = (isInRun: boolean | undefined): boolean =>
    isInRun === true && random.chance(MEMBER_SHARE)
  const draw = (): Speed => ({
    ...FULL_SPEED,
    ...(affects(disks) && { syncMs: random.skewed(50, SYNC_MS_MAX) }),
    ...(affects(delays) && { delayMs: random.skewed(10, DELAY_MS_MAX) }),
    ...(affects(thin) && { bytesPerMs: random.skewed(1, 10) * BYTES_PER_MS_MIN }),
    ...(affects(stalls) && {
      stallMs: random.skewed(200, STALL_MS_MAX),
      runMs: random.skewed(200, 5_000)
    })
  })
  return new Map(members.map(member => [member, draw()]))
}

/** Returns the worst value of each kind. */
export function slowest(speeds: readonly Speed[]): Speed {
  const max = (key: keyof Speed): number => Math.max(...speeds.map(speed => speed[key]))
  return {
    syncMs: max('syncMs'),
    delayMs: max('delayMs'),
    bytesPerMs: Math.min(...speeds.map(speed => speed.bytesPerMs)),
    stallMs: max('stallMs'),
    runMs: max('runMs')
  }
}

/** Returns the time for a request, a sync and the response, if both members stall once. */
export function roundMs({ syncMs, delayMs, stallMs }: Speed): number {
  return syncMs + 2 * delayMs + 2 * stallMs
}

/**
 * The slowest failover at full speed: a leader finds that its disk hangs or that its entries do not
 * arrive, its followers time out, and a transfer fails.
 */
const TIMEOUTS_MS = 20_000
/**
 * A failover and a commit take five rounds. The rest allows for split votes, and for timeouts that
 * must first grow.
 */
const ROUNDS = 20
/** A new leader sends again what its predecessor had begun to send. */
const TRANSMISSIONS = 3

/** Returns the time within which a send must succeed that waits for `bytes` to be replicated. */
export function sendBoundMs(speed: Speed, bytes: number): number {
  return TIMEOUTS_MS + ROUNDS * roundMs(speed) + (TRANSMISSIONS * bytes) / speed.bytesPerMs
}

/** A consumer leaves a member that no longer gets entries, and retries a failed pull. */
const CONSUMER_MS = 8_000
const CONSUMER_ROUNDS = 6

/** Returns the time within which an acknowledged message must be delivered. */
export function deliveryBoundMs(speed: Speed, bytes: number): number {
  return CONSUMER_MS + CONSUMER_ROUNDS * roundMs(speed) + bytes / speed.bytesPerMs
}

/** Elections until the timeouts have adapted and a leader is found that works. */
const SETTLING_ELECTIONS = 6
const ELECTIONS_PER_MINUTE = 3

/** Returns how many terms may begin in the first `ms` of lasting faults. */
export function electionsMax(ms: number): number {
  return SETTLING_ELECTIONS + Math.floor((ELECTIONS_PER_MINUTE * ms) / 60_000)
}

const SENDS_MIN = 4
/** Longer than a leader waits before its first transfer to the preferred leader. */
const STABLE_MS = 10_000
/** After repeated elections: long enough to see the next one if they exceed their rate. */
const STABLE_AGAIN_MS = 60_000 / ELECTIONS_PER_MINUTE
/** Elections within their bound do not prolong the phase beyond this. */
const PHASE_MS_MAX = 180_000

/** Whether enough sends have succeeded, and no term has begun for a while (`stableMs`). */
export function isPhaseOver(
  sends: number,
  elections: number,
  stableMs: number,
  elapsedMs: number
): boolean {
  if (sends < SENDS_MIN) return false
  return stableMs >= (elections > 1 ? STABLE_AGAIN_MS : STABLE_MS) || elapsedMs >= PHASE_MS_MAX
}

/** Returns the kinds of slowness, for the coverage of a batch. */
export function slownessOf(speed: Speed): string[] {
  return [
    ...(speed.syncMs > FULL_SPEED.syncMs ? ['slowDisk'] : []),
    ...(speed.delayMs > FULL_SPEED.delayMs ? ['delay'] : []),
    ...(speed.bytesPerMs < FULL_SPEED.bytesPerMs ? ['thinLink'] : []),
    ...(speed.stallMs > 0 ? ['stalls'] : [])
  ]
}

export function describeSpeed(speed: Speed): string {
  const { syncMs, delayMs, bytesPerMs, stallMs, runMs } = speed
  const texts: Record<string, string> = {
    slowDisk: `sync ${Math.round(syncMs)} ms`,
    delay: `delay ${Math.round(delayMs)} ms`,
    thinLink: `${Math.round(bytesPerMs / 125)} Mbit/s`,
    stalls: `stalls ${Math.round(stallMs)} ms after ${Math.round(runMs)} ms`
  }
  const kinds = slownessOf(speed)
  return kinds.length === 0 ? 'fast' : kinds.map(kind => texts[kind]).join(', ')
}
