import { SeededRandom } from '../../helpers/seededRandom.ts'
import { describe, SimCluster } from './cluster.ts'
import { Faults } from './faults.ts'
import { guardGlobals } from './guard.ts'
import { JOB_SEEDS_FROM, JobClient } from './jobs.ts'
import { KeyClients } from './keys.ts'
import { LastingFaults } from './lastingFaults.ts'
import { LightQueueWorkload } from './lightMessageQueues.ts'
import { describePlan, drawPlan, NOTHING_EXPECTED, type Plan, type RunOptions } from './plan.ts'
import { PopClients } from './pops.ts'
import { Redundancy } from './redundancy.ts'
import { RESEND_SEEDS_FROM, RESEND_TOPIC, Resends } from './resends.ts'
import { EventSequence } from './scenario.ts'
import { Steps } from './steps.ts'
import { TimedClient } from './timers.ts'
import { Workload } from './workload.ts'

const CHECK_EVERY_EVENTS = 20
/** Runs in which clients consume by POP too. */
const POP_SHARE = 0.4
/** In which an offset is committed in every way that there is. */
const STEPS_SHARE = 0.4
/** In which messages name the time of their delivery. */
const TIMED_SHARE = 0.3
/** Runs that use light message queues. */
const LIGHT_SHARE = 0.3
/** In which a topic is ordered by key. */
const KEYS_SHARE = 0.25
/** In which two members have to go on without the third when the faults are over. */
const OFFLINE_SHARE = 0.3
/** Keeps the resending clients from dominating the cost of a busy run. */
const RESEND_PAUSE_MS_MIN = 20

export interface RunResult {
  readonly seed: number
  readonly plan: string
  readonly violations: readonly string[]
  readonly traceHash: string
  readonly events: number
  readonly virtualMs: number
  readonly faults: Readonly<Record<string, number>>
  /** Ids of the faults, in their order. */
  readonly happened: readonly string[]
  readonly senders: readonly string[]
  readonly faultyMs: number
  readonly acknowledged: number
  readonly delivered: number
  readonly duplicates: number
  /** Messages that were gone by retention at the end. */
  readonly trimmed: number
  /** Those that were acknowledged and not consumed; each was reported to the operator. */
  readonly gone: number
  readonly committedEntries: number
  readonly statesCompared: number
  readonly elections: number
  readonly registerReads: number
  readonly fatals: readonly string[]
  /** The last lines of all processes' logs. */
  readonly lines: readonly string[]
}

/** Parts left out of a run; the rest stays the same. */
export interface RunCut {
  /** Faults end so soon, ms. */
  readonly untilMs: number | null
  readonly faults: ReadonlySet<string> | null
  readonly senders: ReadonlySet<string> | null
}

export const WHOLE_RUN: RunCut = { untilMs: null, faults: null, senders: null }

/** One whole life of a cluster, decided by the seed alone. `change` alters the plan, for tests. */
export async function runSeed(
  seed: number,
  change: (plan: Plan) => Plan = p => p,
  cut: RunCut = WHOLE_RUN,
  expected: RunOptions = NOTHING_EXPECTED
): Promise<RunResult> {
  const random = new SeededRandom(seed)
  const drawn = change(drawPlan(seed, random.fork('plan'), expected))
  const plan = { ...drawn, faultyMs: Math.min(drawn.faultyMs, cut.untilMs ?? drawn.faultyMs) }
  const cluster = new SimCluster(plan, random.fork('cluster'))
  const faults = new Faults(cluster, random.fork('faults'), cut.faults)
  const workload = new Workload(cluster, random.fork('workload'), cut.senders)
  const popRandom = random.fork('pops')
  const hasPops = popRandom.chance(POP_SHARE) && cut.senders?.has('pops') !== false
  const pops = hasPops ? new PopClients(cluster, popRandom, workload.consumerProcess) : null
  const stepRandom = random.fork('steps')
  const hasSteps = stepRandom.chance(STEPS_SHARE) && cut.senders?.has('steps') !== false
  const steps = hasSteps ? new Steps(cluster, stepRandom, workload.consumerProcess) : null
  const timedRandom = random.fork('timed')
  const hasTimed = timedRandom.chance(TIMED_SHARE) && cut.senders?.has('timed') !== false
  const timed = hasTimed ? new TimedClient(cluster, timedRandom, workload.consumerProcess) : null
  const lightRandom = random.fork('light')
  const hasLight = lightRandom.chance(LIGHT_SHARE) && cut.senders?.has('light') !== false
  const light = hasLight
    ? new LightQueueWorkload(cluster, lightRandom, workload.consumerProcess)
    : null
  const keyRandom = random.fork('keys')
  const hasKeys = keyRandom.chance(KEYS_SHARE) && cut.senders?.has('keys') !== false
  const keys = hasKeys ? new KeyClients(cluster, keyRandom, workload.consumerProcess) : null
  const hasJobs = seed >= JOB_SEEDS_FROM && cut.senders?.has('jobs') !== false
  const jobs = hasJobs
    ? new JobClient(cluster, random.fork('jobs'), workload.consumerProcess)
    : null
  const hasResends = seed >= RESEND_SEEDS_FROM && cut.senders?.has('resends') !== false
  const resends = hasResends
    ? new Resends({
        client: {
          nameServers: cluster.nameServerAddresses,
          platform: workload.consumerProcess.platform
        },
        topic: RESEND_TOPIC,
        random: random.fork('resends'),
        pauseMs: Math.max(RESEND_PAUSE_MS_MIN, plan.pauseMs),
        nowMs: () => cluster.scheduler.nowMs
      })
    : null
  const hasLasting = plan.faults.size > 0 && cut.senders?.has('lasting') !== false
  const lasting = hasLasting
    ? new LastingFaults(cluster, faults, random.fork('lasting'), workload.consumerProcess)
    : null
  const redundancy = new Redundancy(cluster, random.fork('redundancy'), workload.consumerProcess)
  const others = [
    hasLasting ? 'lasting' : '',
    hasJobs ? 'jobs' : '',
    hasResends ? 'resends' : '',
    hasPops ? 'pops' : '',
    hasSteps ? 'steps' : '',
    hasTimed ? 'timed' : '',
    hasLight ? 'light' : '',
    hasKeys ? 'keys' : ''
  ]
  const { scheduler, checker } = cluster
  const rejected = (error: unknown): void => {
    cluster.violation(`a rejection that nobody handled: ${describe(error)}`)
  }
  const release = guardGlobals(what => cluster.violation(what))
  process.on('unhandledRejection', rejected)
  let countdown = CHECK_EVERY_EVENTS
  scheduler.afterEvent = () => {
    if (--countdown > 0) return
    countdown = CHECK_EVERY_EVENTS
    checker.look()
  }
  const offlineRandom = random.fork('aside')
  const mayStayDown = !plan.faults.has('members') && !plan.faults.has('wipe')
  const offline =
    offlineRandom.chance(OFFLINE_SHARE) && mayStayDown ? offlineRandom.pick(cluster.brokers) : null
  const story = new EventSequence(
    cluster,
    faults,
    workload,
    { pops, steps, timed, light, keys, jobs, resends, lasting, redundancy },
    offline
  )
  scheduler.after(0, null, 'sim', () => {
    story.tell().then(
      () => scheduler.stop(),
      (error: unknown) => {
        if (cluster.violations.length === 0) cluster.violation(describe(error))
      }
    )
  })
  try {
    const ended = await scheduler.run(Number.MAX_SAFE_INTEGER)
    if (ended !== 'stopped') cluster.violation(`the run came to nothing: ${ended}`)
  } finally {
    process.off('unhandledRejection', rejected)
    release()
  }
  return {
    seed,
    plan: describePlan(plan),
    violations: cluster.violations,
    traceHash: scheduler.traceHash,
    events: scheduler.events,
    virtualMs: scheduler.nowMs,
    faults: Object.fromEntries([
      ...faults.counts,
      ...(steps?.counts ?? []),
      ...(light?.counts ?? []),
      ...(jobs?.counts ?? []),
      ...(lasting?.counts ?? []),
      ...redundancy.counts,
      ...story.counts
    ]),
    happened: faults.happened,
    senders: [...workload.senderNames, ...others.filter(name => name !== '')],
    faultyMs: plan.faultyMs,
    acknowledged: workload.acknowledged.length,
    delivered: workload.delivered.length,
    duplicates: story.duplicates,
    trimmed: story.trimmed,
    gone: story.gone,
    committedEntries: checker.committedCount,
    statesCompared: checker.statesCompared,
    elections: checker.electionsWon,
    registerReads: workload.registerReads,
    fatals: cluster.fatals,
    lines: cluster.log.lines
  }
}
