import type { SeededRandom } from '../../helpers/seededRandom.ts'

/** Topic of the single and batch senders. */
export const TOPIC = 'Sim'

/** Runs from this seed on draw `SURROUNDING_FAULTS`, so that all earlier seeds keep their meaning. */
export const SURROUNDING_SEEDS_FROM = 2_000_000_000
/** Four of five runs from this seed on have default settings and no faults (healthy/scenario.ts). */
export const HEALTHY_SEEDS_FROM = 3_000_000_000
const SURROUNDING_FAULTS = [
  'restartNameServers',
  'stallNameServer',
  'isolateNameServer',
  'slowLookups',
  'nearlyFull'
] as const
const SURROUNDING_SHARE = 0.4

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
  'bucket',
  'scaling',
  'backlogs',
  'powerLossInMove',
  ...SURROUNDING_FAULTS
] as const
export type FaultKind = (typeof FAULTS)[number]

/**
 * Decisions of a seed before the start: each run draws its own subset of faults and its own rates
 * (swarm).
 */
export interface Plan {
  readonly seed: number
  /** Whether the run has default settings and harmless events, instead of faults. */
  readonly isHealthy: boolean
  /** Whether the brokers are wired without any optional feature (coreOnly.ts). */
  readonly isCoreOnly?: true
  /** Number of broker groups, from 1 to 3. */
  readonly groups: number
  /** Sizes of the log's caches; null: consumers that keep up are served from memory. */
  readonly caches: { readonly tailCacheBytes: number; readonly readCacheBytes: number } | null
  /** `autoCreateTopicEnable`. */
  readonly createsTopics: boolean
  readonly syncFlush: boolean
  readonly flushIntervalMs: number
  readonly segmentBytes: number
  /** Age at which a segment may go; null: nothing goes. */
  readonly reservedMs: number | null
  /** Whether a run that may trim its log sets `cleanFileForciblyEnable`; see `isForcible`. */
  readonly forcesCleaning: boolean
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
const FORCIBLE_SHARE = 0.25
const MOVE_LOSS_SHARE = 0.4
/** Each run with backlogs has one of these sets of faults, in addition to those of its seed. */
const MOVE_FAULTS: readonly (readonly FaultKind[])[] = [
  ['wipe'],
  ['powerLossInMove'],
  ['powerLossInMove', 'bitRot']
]
const LATER_FAULTS: readonly FaultKind[] = [
  'trim',
  'members',
  'rotAtStart',
  'clocksJump',
  'smallDisk',
  'foreignFile',
  'noNameServer',
  'bucket',
  'scaling',
  'backlogs',
  'powerLossInMove',
  ...SURROUNDING_FAULTS
]
/** Faults that remove acknowledged entries from a disk. */
const DAMAGE_KINDS: readonly FaultKind[] = [
  'powerLoss',
  'powerLossInMove',
  'failWrite',
  'failSync',
  'failRead',
  'bitRot',
  'rotAtStart',
  'hardCase'
]
/** Faults that make the log outgrow its disks. */
const DISK_KINDS: readonly FaultKind[] = ['smallDisk', 'foreignFile', 'nearlyFull']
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

/** For long runs, in which idle members would otherwise cause a large part of the events. */
const IDLE_TIMINGS = { tickMs: 100, heartbeatMs: 300 }

/** Returns the plan of a seed. Even seeds have several groups and small caches. */
export function drawPlan(
  seed: number,
  random: SeededRandom,
  expected: RunOptions = NOTHING_EXPECTED
): Plan {
  if (expected.faults.includes('backlogs')) return withBacklogs(seed, random, expected)
  const plan = drawForOneGroup(seed, random, expected)
  if (seed >= HEALTHY_SEEDS_FROM && seed % 5 !== 0 && expected.faults.length === 0)
    return healthy(plan, expected.groups ?? (seed % 3 === 0 ? 2 : 1))
  const own = random.fork('groups')
  const several = own.pick([2, 2, 3])
  if (expected.faults.includes('scaling'))
    return withScaling(plan, Math.max(2, expected.groups ?? several))
  const groups = expected.groups ?? (seed % 2 === 0 ? several : 1)
  if (groups === 1) return plan
  const senders = Math.max(plan.senders, groups)
  return {
    ...plan,
    groups,
    caches: {
      tailCacheBytes: own.pick([1_024, 4_096]),
      readCacheBytes: own.pick([1_024, 16_384, 65_536])
    },
    // Each group has faults of its own, so a shorter run has no fewer of them.
    faultyMs: (2 * plan.faultyMs) / (groups + 1),
    // Every group needs a sender. Together they send no more than to one group.
    senders,
    pauseMs: (plan.pauseMs * senders) / plan.senders
  }
}

function drawForOneGroup(seed: number, random: SeededRandom, expected: RunOptions): Plan {
  const drawnSync = random.chance(0.6)
  const syncFlush = expected.flush === null ? drawnSync : expected.flush === 'sync'
  const storm = random.chance(STORM_SHARE)
  const faults = new Map<FaultKind, number>()
  const draw = (kind: FaultKind, from: SeededRandom): void => {
    const meanMs = storm ? from.skewed(300, 5_000) : from.skewed(1_500, 20_000)
    if (from.chance(FAULT_SHARE) || expected.faults.includes(kind)) faults.set(kind, meanMs)
  }
  for (const kind of FAULTS) if (!LATER_FAULTS.includes(kind)) draw(kind, random)
  // Chance of their own: the seeds of before them mean what they meant.
  const later = random.fork('later')
  draw('trim', later)
  draw('members', later)
  draw('clocksJump', random.fork('clocksJump'))
  draw('noNameServer', random.fork('noNameServer'))
  for (const kind of SURROUNDING_FAULTS) {
    const own = random.fork(kind)
    const isDrawn = own.chance(SURROUNDING_SHARE) && seed >= SURROUNDING_SEEDS_FROM
    if (isDrawn || expected.faults.includes(kind))
      faults.set(kind, kind === 'nearlyFull' ? 0 : own.skewed(1_500, 20_000))
  }
  const disks = random.fork('disks')
  const hasDisks = disks.chance(DISKS_SHARE)
  for (const kind of ['smallDisk', 'foreignFile'] as const)
    if (hasDisks || expected.faults.includes(kind)) draw(kind, disks)
  const moves = random.fork('powerLossInMove')
  const mayMove = faults.has('trim') || faults.has('smallDisk')
  if ((mayMove && moves.chance(MOVE_LOSS_SHARE)) || expected.faults.includes('powerLossInMove'))
    faults.set('powerLossInMove', moves.skewed(1_000, 5_000))
  // Faults at a start need starts, and a log that others do not have yet.
  const rot = random.fork('rotAtStart')
  const mayRot = faults.has('killAll') && rot.chance(ROT_SHARE)
  if (mayRot || expected.faults.includes('rotAtStart')) faults.set('rotAtStart', 0)
  // While entries are lost on one disk, no other disk may lose any: damaged members would need its
  // vote (R-D6w).
  if (faults.has('wipe')) {
    for (const kind of [...DAMAGE_KINDS, 'powerLossAll', 'killInElection', 'members'] as const) {
      faults.delete(kind)
    }
  }
  // Each disk may lose data, so it would be impossible to know which majority retains what.
  if (!syncFlush && faults.has('powerLossAll')) faults.delete('members')
  // Without fsync a power loss of all takes acknowledged messages: only what is left then has to agree, so no other damage.
  if (!syncFlush && faults.has('powerLossAll')) for (const kind of DAMAGE_KINDS) faults.delete(kind)
  const segmentBytes = random.pick([65_536, 262_144, 1_048_576])
  const plan: Plan = {
    seed,
    isHealthy: false,
    groups: 1,
    caches: null,
    createsTopics: true,
    syncFlush,
    flushIntervalMs: random.pick([10, 50, 500]),
    segmentBytes,
    reservedMs: null,
    forcesCleaning: random.fork('forcible').chance(FORCIBLE_SHARE),
    history: null,
    queueFileBytes: random.pick([200, 2_000, 20_000]),
    latencyMs: random.skewed(0.05, 10),
    windowBytes: random.pick([16_384, 262_144, 4_194_304]),
    diskMs: random.skewed(0.02, 1),
    syncMs: random.skewed(0.1, 10),
    clockDrift: random.chance(0.3),
    faults,
    spanMaxMs: storm ? 2_000 : 15_000,
    faultyMs: random.between(5_000, 30_000),
    raftTimings: storm ? STORM_TIMINGS : null,
    senders: 1 + random.below(storm ? 2 : 4),
    batchSenders: random.below(3),
    delaySenders: random.below(2),
    transactionSenders: random.below(2),
    laterShare: random.chance(0.3) ? 0.1 : 0,
    // Few runs have much traffic: it costs the most time and meets the least.
    pauseMs: storm ? random.skewed(20, 200) : random.skewed(random.chance(0.1) ? 1 : 8, 200),
    // A batch must fit into a segment.
    bodyBytesMax: Math.min(random.pick(BODY_BYTES), segmentBytes / 16),
    orderly: random.chance(0.3)
  }
  if (expected.faults.includes('bucket'))
    return withTieredStorage(plan, faults, random.fork('bucket'))
  if (faults.has('trim')) return { ...plan, ...trimmed(later) }
  return mayTrim(plan) ? { ...plan, ...trimmed(later), reservedMs: null } : plan
}

/** Keeps only the speeds of a plan's disks and network. */
function healthy(plan: Plan, groups: number): Plan {
  const files = { segmentBytes: SEGMENT_BYTES_MIN, queueFileBytes: 2_000 }
  const quiet = { windowBytes: 262_144, raftTimings: IDLE_TIMINGS, faults: new Map(), faultyMs: 0 }
  return { ...plan, ...files, ...quiet, isHealthy: true, groups, clockDrift: false }
}

/** Only `--with bucket` enables tiered storage, so that all other seeds keep their meaning. */
function withTieredStorage(plan: Plan, faults: Map<FaultKind, number>, random: SeededRandom): Plan {
  // Full disks may leave gaps, which the clients' checks would report as losses. test/tiered covers
  // them.
  faults.delete('smallDisk')
  faults.delete('foreignFile')
  faults.delete('nearlyFull')
  faults.set('bucket', random.skewed(1_000, 10_000))
  faults.set('trim', random.skewed(1_000, 5_000))
  const reservedMs = random.chance(0.3) ? random.skewed(2_000, 20_000) : null
  return {
    ...plan,
    ...trimmed(random),
    history: { reservedMs, pointMs: random.skewed(1_000, 20_000) }
  }
}

/** Returns the plan for `--with scaling`, without the faults that may delete messages. */
function withScaling(plan: Plan, groups: number): Plan {
  const faults = new Map(plan.faults).set('scaling', 0)
  for (const kind of ['trim', 'smallDisk', 'foreignFile', 'nearlyFull', 'clocksJump'] as const)
    faults.delete(kind)
  if (!plan.syncFlush) faults.delete('powerLossAll')
  // Each group has faults in each step. At the usual rates, no step would make progress under them.
  for (const [kind, meanMs] of faults) faults.set(kind, meanMs * groups)
  const faultyMs = plan.faultyMs / groups
  return { ...plan, groups, faults, faultyMs, raftTimings: IDLE_TIMINGS, reservedMs: null }
}

/** Returns the plan for `--with backlogs`, whose disks and clocks only the workload changes. */
function withBacklogs(seed: number, random: SeededRandom, expected: RunOptions): Plan {
  const added = random.fork('backlogs').pick(MOVE_FAULTS)
  const own = expected.faults.length > 1 ? expected.faults : added
  const plan = drawForOneGroup(seed, random, { ...expected, faults: own })
  const faults = new Map(plan.faults).set('backlogs', 0)
  for (const kind of [...DISK_KINDS, 'diskFull', 'trim', 'clockJump', 'clocksJump'] as const)
    faults.delete(kind)
  if (!plan.syncFlush) faults.delete('powerLossAll')
  // The default mean could exceed the periods of faults.
  for (const kind of own) if (faults.has(kind)) faults.set(kind, Math.min(faults.get(kind)!, 2_500))
  const files = { segmentBytes: SEGMENT_BYTES_MIN, queueFileBytes: 2_000 }
  const retention = { reservedMs: null, forcesCleaning: false }
  return { ...plan, ...files, ...retention, faults, raftTimings: IDLE_TIMINGS }
}

/** Whether the log may lose its beginning in this run. */
export function mayTrim({ reservedMs, faults }: Plan): boolean {
  return reservedMs !== null || faults.has('backlogs') || DISK_KINDS.some(kind => faults.has(kind))
}

/**
 * Whether the brokers follow RocketMQ's rule, and delete unconsumed messages. In all other runs,
 * each group must receive every message. A retention of seconds makes a group count as having left
 * after any failover, so it is combined with full disks only under that rule.
 */
export function isForcible(plan: Plan): boolean {
  const { reservedMs, faults, history, forcesCleaning } = plan
  const mayLeave = reservedMs !== null && DISK_KINDS.some(kind => faults.has(kind))
  return mayTrim(plan) && history === null && (forcesCleaning || mayLeave)
}

/** Where the log's beginning goes there must be several segments, made of few messages. */
function trimmed(random: SeededRandom): Partial<Plan> {
  const segmentBytes = SEGMENT_BYTES_MIN
  return {
    segmentBytes,
    bodyBytesMax: segmentBytes / 16,
    reservedMs: random.skewed(100, 3_000),
    pauseMs: random.skewed(8, TRIMMED_PAUSE_MS_MAX),
    // Waiting messages keep the log, so often there are none.
    ...(random.chance(0.5) ? { delaySenders: 0, transactionSenders: 0, laterShare: 0 } : {})
  }
}

/** Faults and flush mode that a hunt needs in every run. */
export interface RunOptions {
  readonly faults: readonly FaultKind[]
  readonly flush: 'sync' | 'async' | null
  /** Replaces the seed's number of groups. */
  readonly groups?: number | undefined
}

export const NOTHING_EXPECTED: RunOptions = { faults: [], flush: null }

export function isFaultKind(name: string): name is FaultKind {
  return (FAULTS as readonly string[]).includes(name)
}

export function describePlan(plan: Plan): string {
  const { isHealthy, faults, raftTimings, history, caches, ...flat } = plan
  if (isHealthy) return `seed=${plan.seed} groups=${plan.groups} healthy`
  const others = { ...flat, ...caches }
  const rest = history === null ? others : { ...others, tieredMs: history.reservedMs }
  const kinds = [...faults].map(([kind, ms]) => `${kind}/${Math.round(ms)}`)
  const rounded = Object.entries(rest).map(
    ([key, value]) => `${key}=${typeof value === 'number' ? Number(value.toPrecision(4)) : value}`
  )
  return `${rounded.join(' ')} ${raftTimings === STORM_TIMINGS ? 'storm ' : ''}faults=${kinds.join(',') || 'none'}`
}

/**
 * Returns the position at which the logs of a run begin: one segment before 2^32 for seeds that end
 * in 32 or 33, before 2^48 for 48 or 49, and before 2^52 for 52 or 53.
 */
export function firstPositionOf({
  seed,
  segmentBytes
}: {
  seed: number
  segmentBytes: number
}): number {
  const bits = (seed % 100) - (seed % 2)
  return [32, 48, 52].includes(bits) ? (Math.ceil(2 ** bits / segmentBytes) - 1) * segmentBytes : 0
}
