import { SeededRandom } from '../../helpers/seededRandom.ts'
import { declareFaults } from './availability/plannedFaults.ts'
import { BacklogRun } from './backlogs/scenario.ts'
import { describe, SimCluster } from './cluster.ts'
import { CoreOnlyRun } from './coreOnly.ts'
import { Faults } from './faults.ts'
import { SimGroup } from './group.ts'
import { GroupChecks } from './groupChecks.ts'
import { guardGlobals } from './guard.ts'
import { HealthyRun } from './healthy/scenario.ts'
import { JOB_SEEDS_FROM, JobClient } from './jobs.ts'
import { KeyClients } from './keys.ts'
import { LastingFaults } from './lastingFaults.ts'
import { LightQueueWorkload } from './lightMessageQueues.ts'
import { moveCounts } from './machine.ts'
import { describePlan, drawPlan, NOTHING_EXPECTED, type Plan, type RunOptions } from './plan.ts'
import { PopClients } from './pops.ts'
import { Redundancy } from './redundancy.ts'
import { RESEND_SEEDS_FROM, RESEND_TOPIC, Resends } from './resends.ts'
import { Scaling } from './scaling/scenario.ts'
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

interface GroupResult {
  readonly name: string
  readonly acknowledged: number
  readonly delivered: number
  /** Messages that were pulled at old offsets. */
  readonly reread: number
  /** Reads of log segments at the disks of its members. */
  readonly logReads: number
}

export interface RunResult {
  readonly seed: number
  readonly plan: string
  readonly violations: readonly string[]
  readonly traceHash: string
  readonly events: number
  readonly virtualMs: number
  readonly faults: Readonly<Record<string, number>>
  /** Codes of the warnings that were logged. */
  readonly warnings: readonly string[]
  /** Ids of the faults, group by group in their order. */
  readonly happened: readonly string[]
  readonly senders: readonly string[]
  readonly faultyMs: number
  readonly groups: readonly GroupResult[]
  readonly acknowledged: number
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

/** The part of a result that a scenario's clients and faults have counted. */
export interface Figures
  extends Pick<RunResult, 'happened' | 'senders' | 'acknowledged' | 'duplicates'>,
    Partial<Pick<RunResult, 'groups' | 'trimmed' | 'gone' | 'registerReads'>> {
  readonly counted: readonly ({ counts: ReadonlyMap<string, number> } | null)[]
}

/** The clients, faults and checks of a run. */
export interface Scenario {
  run(): Promise<void>
  figures(): Figures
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
  const clusterRandom = random.fork('cluster')
  const cluster = new SimCluster(plan, clusterRandom)
  const groups = plan.isHealthy
    ? []
    : cluster.brokerMachines.map((_, at) => new SimGroup(cluster, at, clusterRandom))
  declareFaults(cluster.availability, plan)
  cluster.availability.watchLog(cluster.log)
  const scenario = plan.isHealthy
    ? new HealthyRun(cluster, random.fork('healthy'), cut)
    : withFaults(groups, random, cut)
  const { scheduler } = cluster
  const rejected = (error: unknown): void => {
    cluster.violation(`a rejection that nobody handled: ${describe(error)}`)
  }
  const release = guardGlobals(what => cluster.violation(what))
  process.on('unhandledRejection', rejected)
  let countdown = CHECK_EVERY_EVENTS
  scheduler.afterEvent = () => {
    if (--countdown > 0) return
    countdown = CHECK_EVERY_EVENTS
    for (const { checker } of groups) checker.look()
  }
  scheduler.after(0, null, 'sim', () => {
    scenario.run().then(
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
  const { counted, ...figures } = scenario.figures()
  const moves = { counts: moveCounts(cluster.brokerMachines.flat()) }
  return {
    seed,
    plan: describePlan(plan),
    violations: cluster.violations,
    traceHash: scheduler.traceHash,
    events: scheduler.events,
    virtualMs: scheduler.nowMs,
    ...{ groups: [], trimmed: 0, gone: 0, registerReads: 0 },
    ...figures,
    faults: added([...counted, cluster.availability, moves]),
    warnings: [...cluster.log.warnings.keys()],
    faultyMs: plan.faultyMs,
    committedEntries: sum(groups, ({ checker }) => checker.committedCount),
    statesCompared: sum(groups, ({ checker }) => checker.statesCompared),
    elections: sum(groups, ({ checker }) => checker.electionsWon),
    fatals: cluster.fatals,
    lines: cluster.log.lines
  }
}

function withFaults(groups: readonly SimGroup[], random: SeededRandom, cut: RunCut): Scenario {
  const { plan } = groups[0]!
  if (plan.isCoreOnly) return new CoreOnlyRun(groups[0]!, random)
  if (plan.faults.has('scaling')) return new Scaling(groups, random, cut)
  if (plan.faults.has('backlogs')) return new BacklogRun(groups[0]!, random, cut)
  return withFixedGroups(groups, random, cut)
}

function withFixedGroups(groups: readonly SimGroup[], random: SeededRandom, cut: RunCut): Scenario {
  const { cluster, plan } = groups[0]!
  const { seed } = plan
  const workload = new Workload(cluster, groups, random.fork('workload'), cut.senders)
  const faultRandom = random.fork('faults')
  const checks = workload.histories.map(history => {
    const { group } = history
    const redundancy = new Redundancy(group, random.fork('redundancy'), workload.consumerProcess)
    return new GroupChecks(
      workload,
      history,
      new Faults(group, faultRandom, cut.faults),
      redundancy
    )
  })
  const main = random.fork('main group').pick(checks)
  const groupOf = (client: string): SimGroup => random.fork(`group of ${client}`).pick(groups)
  const popRandom = random.fork('pops')
  const hasPops = popRandom.chance(POP_SHARE) && cut.senders?.has('pops') !== false
  const pops = hasPops ? new PopClients(groupOf('pops'), popRandom, workload.consumerProcess) : null
  const stepRandom = random.fork('steps')
  const hasSteps = stepRandom.chance(STEPS_SHARE) && cut.senders?.has('steps') !== false
  const steps = hasSteps ? new Steps(groupOf('steps'), stepRandom, workload.consumerProcess) : null
  const timedRandom = random.fork('timed')
  const hasTimed = timedRandom.chance(TIMED_SHARE) && cut.senders?.has('timed') !== false
  const timed = hasTimed
    ? new TimedClient(groupOf('timed'), timedRandom, workload.consumerProcess)
    : null
  const lightRandom = random.fork('light')
  const hasLight = lightRandom.chance(LIGHT_SHARE) && cut.senders?.has('light') !== false
  const light = hasLight
    ? new LightQueueWorkload(groupOf('light'), lightRandom, workload.consumerProcess)
    : null
  const keyRandom = random.fork('keys')
  const hasKeys = keyRandom.chance(KEYS_SHARE) && cut.senders?.has('keys') !== false
  const keys = hasKeys ? new KeyClients(groupOf('keys'), keyRandom, workload.consumerProcess) : null
  const hasJobs = seed >= JOB_SEEDS_FROM && cut.senders?.has('jobs') !== false
  const jobs = hasJobs
    ? new JobClient(groupOf('jobs'), random.fork('jobs'), workload.consumerProcess)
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
    ? new LastingFaults(main.group, main.faults, random.fork('lasting'), workload.consumerProcess)
    : null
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
  const offlineRandom = random.fork('aside')
  const mayStayDown = !plan.faults.has('members') && !plan.faults.has('wipe')
  const offline =
    offlineRandom.chance(OFFLINE_SHARE) && mayStayDown
      ? offlineRandom.pick(main.group.brokers)
      : null
  const story = new EventSequence(
    checks,
    main,
    workload,
    { pops, steps, timed, light, keys, jobs, resends, lasting },
    offline
  )
  const figures = (): Figures => ({
    counted: [
      steps,
      light,
      jobs,
      lasting,
      ...checks.flatMap(each => [each, each.faults, each.redundancy])
    ],
    happened: checks.flatMap(({ faults }) => faults.happened),
    senders: [...workload.senderNames, ...others.filter(name => name !== '')],
    groups: workload.histories.map(({ group, acknowledged, delivered, reread }) => ({
      name: group.name,
      acknowledged: acknowledged.length,
      delivered: delivered.length,
      reread: reread.length,
      logReads: sum(group.brokers, ({ logReads }) => logReads)
    })),
    acknowledged: sum(workload.histories, ({ acknowledged }) => acknowledged.length),
    duplicates: sum(checks, ({ duplicates }) => duplicates),
    trimmed: sum(checks, ({ trimmed }) => trimmed.length),
    gone: sum(checks, ({ gone }) => gone),
    registerReads: workload.registerReads
  })
  return { run: () => story.tell(), figures }
}

function sum<T>(items: readonly T[], count: (item: T) => number): number {
  return items.reduce((total, item) => total + count(item), 0)
}

function added(parts: Figures['counted']): Record<string, number> {
  const totals: Record<string, number> = {}
  for (const part of parts)
    for (const [name, count] of part?.counts ?? []) totals[name] = (totals[name] ?? 0) + count
  return totals
}
