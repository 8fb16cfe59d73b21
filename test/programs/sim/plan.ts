import type { Dice } from './seededRandom.ts'

export const FAULTS = [
  'kill',
  'killAll',
  'killLeader',
  'powerLoss',
  'powerLossAll',
  'isolate',
  'split',
  'oneWay',
  'flap',
  'cut',
  'slowLink',
  'slowDisk',
  'diskStall',
  'stall',
  'stallClient',
  'clockJump',
  'restart',
  'failWrite',
  'failSync',
  'failRead',
  'failState',
  'diskFull',
  'bitRot',
  'rotAtStart',
  'hardCase',
  'wipe',
  'killNameServer',
  'transfer',
  'trim',
  'members',
  'killInElection',
  'clocksJump',
  'smallDisk',
  'foreignFile',
  'noNameServer',
  'bucket'
] as const
export type FaultKind = (typeof FAULTS)[number]

/**
 * Decisions of a seed before the start: each run draws its own subset of faults and its own rates
 * (swarm).
 */
export interface Plan {
  readonly seed: number
  readonly syncFlush: boolean
  readonly flushIntervalMs: number
  readonly segmentBytes: number
  /** Age at which a segment may go; null: nothing goes. */
  readonly reservedMs: number | null
  /** null: the group has no bucket. */
  readonly history: TieredPlan | null
  readonly queueFileBytes: number
  readonly latencyMs: number
  readonly windowBytes: number
  readonly diskMs: number
  readonly syncMs: number
  readonly clockDrift: boolean
  /** Mean time between two faults of the kind, ms of virtual time; 0 for event-triggered faults. */
  readonly faults: ReadonlyMap<FaultKind, number>
  /** How long a fault lasts at most. */
  readonly spanMaxMs: number
  readonly faultyMs: number
  /** Short elections, for runs with many of them; null: the usual ones. */
  readonly raftTimings: Readonly<Record<string, number>> | null
  readonly senders: number
  readonly batchSenders: number
  readonly delaySenders: number
  readonly transactionSenders: number
  /** Share of deliveries that the shared group sends back to be delivered again. */
  readonly laterShare: number
  readonly pauseMs: number
  readonly bodyBytesMax: number
  readonly orderly: boolean
}

export interface TieredPlan {
  /** Age at which a segment leaves the bucket; null: never. */
  readonly reservedMs: number | null
  readonly pointMs: number
}

const FAULT_SHARE = 0.25
/** Runs in which disks may be small or hold foreign files. They all have small segments. */
const DISKS_SHARE = 0.4
const ROT_SHARE = 0.5
const LATER_FAULTS: readonly FaultKind[] = [
  'trim',
  'members',
  'rotAtStart',
  'clocksJump',
  'smallDisk',
  'foreignFile',
  'noNameServer',
  'bucket'
]
/** Faults that remove acknowledged entries from a disk. */
const HARMS: readonly FaultKind[] = [
  'powerLoss',
  'failWrite',
  'failSync',
  'failRead',
  'bitRot',
  'rotAtStart',
  'hardCase'
]
/** The smallest that there may be. */
const SEGMENT_BYTES_MIN = 65_536
const TRIMMED_PAUSE_MS_MAX = 50
const BODY_BYTES = [20, 20, 200, 200, 200, 2_000, 2_000, 2_000, 20_000]
/** Runs with few messages and many elections. */
const STORM_SHARE = 0.35
const STORM_TIMINGS = {
  electionTimeoutMs: 300,
  electionJitterMs: 100,
  heartbeatMs: 50,
  voteRoundMs: 100,
  voteRetryMinMs: 20,
  voteRetryMaxMs: 100
}

export function drawPlan(seed: number, dice: Dice, expected: RunOptions = NOTHING_EXPECTED): Plan {
  const drawnSync = dice.chance(0.6)
  const syncFlush = expected.flush === null ? drawnSync : expected.flush === 'sync'
  const storm = dice.chance(STORM_SHARE)
  const faults = new Map<FaultKind, number>()
  const draw = (kind: FaultKind, from: Dice): void => {
    const meanMs = storm ? from.skewed(300, 5_000) : from.skewed(1_500, 20_000)
    if (from.chance(FAULT_SHARE) || expected.faults.includes(kind)) faults.set(kind, meanMs)
  }
  for (const kind of FAULTS) if (!LATER_FAULTS.includes(kind)) draw(kind, dice)
  // Chance of their own: the seeds of before them mean what they meant.
  const later = dice.fork('later')
  draw('trim', later)
  draw('members', later)
  draw('clocksJump', dice.fork('clocksJump'))
  draw('noNameServer', dice.fork('noNameServer'))
  const disks = dice.fork('disks')
  const hasDisks = disks.chance(DISKS_SHARE)
  for (const kind of ['smallDisk', 'foreignFile'] as const)
    if (hasDisks || expected.faults.includes(kind)) draw(kind, disks)
  // Faults at a start need starts, and a log that others do not have yet.
  const rot = dice.fork('rotAtStart')
  const mayRot = faults.has('killAll') && rot.chance(ROT_SHARE)
  if (mayRot || expected.faults.includes('rotAtStart')) faults.set('rotAtStart', 0)
  // While entries are lost on one disk, no other disk may lose any: damaged members would need its
  // vote (R-D6w).
  if (faults.has('wipe')) {
    for (const kind of [...HARMS, 'powerLossAll', 'killInElection', 'members'] as const) {
      faults.delete(kind)
    }
  }
  // Each disk may lose data, so it would be impossible to know which majority retains what.
  if (!syncFlush && faults.has('powerLossAll')) faults.delete('members')
  // Without fsync a power loss of all takes acknowledged messages: only what is left then has to agree, so no other harm.
  if (!syncFlush && faults.has('powerLossAll')) for (const kind of HARMS) faults.delete(kind)
  const segmentBytes = dice.pick([65_536, 262_144, 1_048_576])
  const plan: Plan = {
    seed,
    syncFlush,
    flushIntervalMs: dice.pick([10, 50, 500]),
    segmentBytes,
    reservedMs: null,
    history: null,
    queueFileBytes: dice.pick([200, 2_000, 20_000]),
    latencyMs: dice.skewed(0.05, 10),
    windowBytes: dice.pick([16_384, 262_144, 4_194_304]),
    diskMs: dice.skewed(0.02, 1),
    syncMs: dice.skewed(0.1, 10),
    clockDrift: dice.chance(0.3),
    faults,
    spanMaxMs: storm ? 2_000 : 15_000,
    faultyMs: dice.between(5_000, 30_000),
    raftTimings: storm ? STORM_TIMINGS : null,
    senders: 1 + dice.below(storm ? 2 : 4),
    batchSenders: dice.below(3),
    delaySenders: dice.below(2),
    transactionSenders: dice.below(2),
    laterShare: dice.chance(0.3) ? 0.1 : 0,
    // Few runs have much traffic: it costs the most time and meets the least.
    pauseMs: storm ? dice.skewed(20, 200) : dice.skewed(dice.chance(0.1) ? 1 : 8, 200),
    // A batch must fit into a segment.
    bodyBytesMax: Math.min(dice.pick(BODY_BYTES), segmentBytes / 16),
    orderly: dice.chance(0.3)
  }
  if (expected.faults.includes('bucket'))
    return withTieredStorage(plan, faults, dice.fork('bucket'))
  if (faults.has('trim')) return { ...plan, ...trimmed(later) }
  return mayTrim(plan) ? { ...plan, ...trimmed(later), reservedMs: null } : plan
}

/** Only `--with bucket` enables tiered storage, so that all other seeds keep their meaning. */
function withTieredStorage(plan: Plan, faults: Map<FaultKind, number>, dice: Dice): Plan {
  // Full disks may leave gaps, which the clients' checks would report as losses. test/tiered covers
  // them.
  faults.delete('smallDisk')
  faults.delete('foreignFile')
  faults.set('bucket', dice.skewed(1_000, 10_000))
  faults.set('trim', dice.skewed(1_000, 5_000))
  const reservedMs = dice.chance(0.3) ? dice.skewed(2_000, 20_000) : null
  return { ...plan, ...trimmed(dice), history: { reservedMs, pointMs: dice.skewed(1_000, 20_000) } }
}

/** Whether the log may lose its beginning in this run. */
export function mayTrim({ reservedMs, faults }: Plan): boolean {
  return reservedMs !== null || faults.has('smallDisk') || faults.has('foreignFile')
}

/** Where the log's beginning goes there must be several segments, made of few messages. */
function trimmed(dice: Dice): Partial<Plan> {
  const segmentBytes = SEGMENT_BYTES_MIN
  return {
    segmentBytes,
    bodyBytesMax: segmentBytes / 16,
    reservedMs: dice.skewed(100, 3_000),
    pauseMs: dice.skewed(8, TRIMMED_PAUSE_MS_MAX),
    // Waiting messages keep the log, so often there are none.
    ...(dice.chance(0.5) ? { delaySenders: 0, transactionSenders: 0, laterShare: 0 } : {})
  }
}

/** Faults and flush mode that a hunt needs in every run. */
export interface RunOptions {
  readonly faults: readonly FaultKind[]
  readonly flush: 'sync' | 'async' | null
}

export const NOTHING_EXPECTED: RunOptions = { faults: [], flush: null }

export function isFaultKind(name: string): name is FaultKind {
  return (FAULTS as readonly string[]).includes(name)
}

export function describePlan(plan: Plan): string {
  const { faults, raftTimings, history, ...others } = plan
  const rest = history === null ? others : { ...others, tieredMs: history.reservedMs }
  const kinds = [...faults].map(([kind, ms]) => `${kind}/${Math.round(ms)}`)
  const rounded = Object.entries(rest).map(
    ([key, value]) => `${key}=${typeof value === 'number' ? Number(value.toPrecision(4)) : value}`
  )
  return `${rounded.join(' ')} ${raftTimings === null ? '' : 'storm '}faults=${kinds.join(',') || 'none'}`
}
