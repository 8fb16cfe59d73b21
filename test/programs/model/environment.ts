import { runMqadmin } from '../../../src/admin/index.ts'
import { type Client, connect, type PushConsumer, RetryLater } from '../../../src/client/index.ts'
import type { Platform } from '../../../src/platform/index.ts'
import { Applications } from '../sim/availability/applications.ts'
import { Backlogs } from '../sim/backlogs/workload.ts'
import { Chains } from './chains.ts'
import { CLUSTER, type ModelCluster, NAME_SERVER, type Restart } from './cluster.ts'
import { Drafts } from './debounce.ts'
import { Handlers } from './handlers.ts'
import { type Group, type Kind, overlapRestart, RETRIES, TICK_PERIOD_MS, Topic } from './model.ts'

/** Sharding keys, lite topics, and keys of compacted values. */
export const KEYS = ['k0', 'k1', 'k2'] as const
const QUEUES = 3
const ATTRIBUTES: Readonly<Record<Kind, string | null>> = {
  ordinary: null,
  byKey: '+order.by=KEY',
  lite: '+message.type=LITE',
  priority: '+message.type=PRIORITY',
  compacted: '+cleanup.policy=COMPACTION'
}
const MOVE_RESTARTS: readonly Restart[] = ['powerLoss', 'powerLoss', 'recreate', 'damage']
const RETRY_AFTER_MS = 1_000
/** `settle` needs so long without a delivery or a due time before it ends, and after that, ms. */
const QUIET_BEFORE_MS = 300
const QUIET_AFTER_MS = 700
/** A message that takes longer is lost or stuck. It covers lock expiry and route updates, ms. */
const SETTLE_MS_MAX = 150_000
/** Brokers notice within this time that the clock has jumped, ms. */
const CLOCK_POLL_MS = 1_100
const POLL_MS = 100
/** After a restart, requests that began before it may still fail for so long, ms. */
const AFTERMATH_MS = 3_500

/** Locks and invisible times of a dead consumer expire within this time, ms. */
const LEASE_MS = 64_000

function clientOf(cluster: ModelCluster, platform: Platform): Promise<Client> {
  return connect(NAME_SERVER, {
    ...cluster.credentials,
    platform,
    logger: cluster.log.of('client', () => false),
    retryWithinMs: 60_000,
    compressFromBytes: Number.POSITIVE_INFINITY
  })
}

/** The cluster, the clients and the model of one run. Commands change them together. */
export class Environment {
  readonly cluster: ModelCluster
  readonly mq: Client
  readonly topics: readonly Topic[]
  readonly chains: Chains
  readonly drafts: Drafts
  hasRestarted: boolean = false
  readonly handlers: Handlers
  /** Times at which the cluster was settled. No message entered a queue around them. */
  readonly settledMs: number[] = []
  /** How often each case was reached. */
  readonly counts = new Map<string, number>()
  readonly #consumers = new Map<Group, PushConsumer>()
  readonly #fail: (error: unknown) => void
  /** The client of all consumers, in a process of its own. */
  #workers!: Client
  #restart: Promise<void> | null = null
  #names = 0
  #applications: Applications | null = null
  #backlogs: Backlogs | null = null

  private constructor(
    cluster: ModelCluster,
    mq: Client,
    kinds: readonly Kind[],
    fail: (error: unknown) => void
  ) {
    this.cluster = cluster
    this.mq = mq
    this.topics = kinds.map(kind => new Topic(kind))
    this.chains = new Chains(this, fail)
    this.drafts = new Drafts(this, fail)
    this.handlers = new Handlers(this, fail)
    this.#fail = fail
  }

  /** Starts the cluster, with a topic of each kind and two running groups for each topic. */
  static async start(
    cluster: ModelCluster,
    kinds: readonly Kind[],
    fail: (error: unknown) => void
  ): Promise<Environment> {
    await cluster.start()
    await cluster.scheduler.delay(POLL_MS)
    const environment = new Environment(
      cluster,
      await clientOf(cluster, cluster.platform),
      kinds,
      fail
    )
    environment.#workers = await clientOf(cluster, cluster.respawnWorkers())
    await environment.#runOn(environment.#workers)
    for (const topic of environment.topics) {
      await environment.createTopic(topic)
      for (const group of topic.groups) await environment.#createGroup(group)
    }
    await environment.settle()
    return environment
  }

  get nowMs(): number {
    return this.cluster.nowMs
  }

  /** Whether a restart is under way, so that requests may be repeated. */
  get isDisturbed(): boolean {
    return this.#restart !== null
  }

  /** Resolves when no restart is under way. */
  async untilUndisturbed(): Promise<void> {
    while (this.#restart !== null) await this.#restart
  }

  /** Returns whether a request failed because the only broker is down, and its routes are gone. */
  isUnrouted(error: unknown): boolean {
    return this.isDisturbed && error instanceof Error && error.message.includes('no route exists')
  }

  get groups(): Group[] {
    return this.topics.flatMap(topic => topic.groups)
  }

  /** Returns a new name for a message or job. */
  nextName(): string {
    return `m${++this.#names}`
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1)
  }

  pause(ms: number): Promise<void> {
    return this.cluster.scheduler.delay(ms)
  }

  /** Runs `mqadmin`, and resolves to its output. Rejects if it fails. */
  async mqadmin(...words: (string | number)[]): Promise<string> {
    let text = ''
    const print = (more: string): void => {
      text += more
    }
    const { platform, credentials } = this.cluster
    const io = { stdout: print, stderr: print, env: {}, platform, credentials }
    const status = await runMqadmin([...words.map(String), '-n', NAME_SERVER], io)
    if (status !== 0) throw new Error(`mqadmin ${words.join(' ')} failed: ${text}`)
    return text
  }

  async updateTopic(name: string, queues: number, ...more: string[]): Promise<void> {
    await this.mqadmin(
      'updateTopic',
      '-c',
      CLUSTER,
      '-t',
      name,
      '-r',
      queues,
      '-w',
      queues,
      ...more
    )
    // The name server learns of it a moment later.
    await this.pause(POLL_MS)
  }

  async createTopic(topic: Topic): Promise<void> {
    const attributes = ATTRIBUTES[topic.kind]
    // A topic is never recreated with fewer queues: sends would fail until the next route update.
    topic.queues ||= QUEUES
    topic.haveKeysMoved ||= topic.kind === 'priority' && this.cluster.layout.hasTwoGroups === true
    const more = attributes === null ? [] : ['-a', attributes]
    await this.updateTopic(topic.name, topic.queues, ...more)
  }

  async startConsumer(group: Group): Promise<void> {
    if (group.startedMs !== null) return
    const { topic, name, isOrderly } = group
    const liteTopics = group === topic.groups[0] ? [] : KEYS
    const options = {
      group: name,
      retries: RETRIES,
      consumeFrom: 'first' as const,
      concurrency: topic.kind === 'priority' ? 1 : 4,
      ...(topic.kind === 'lite' ? { liteTopics } : { orderly: isOrderly })
    }
    group.startedMs = this.nowMs
    const consumer = await this.#workers.consume(topic.name, options, (value, delivery) => {
      const { attempt, scheduledAtMs } = delivery
      const received = scheduledAtMs === null ? String(value) : `${value}@${scheduledAtMs}`
      if (this.#receive(group, received, attempt)) throw new RetryLater({ afterMs: RETRY_AFTER_MS })
    })
    this.#consumers.set(group, consumer)
  }

  async stopConsumer(group: Group): Promise<void> {
    // A consumer that closes during a restart cannot commit its offsets.
    await this.#restart
    await this.#consumers.get(group)?.close()
    this.#consumers.delete(group)
    group.topic.tick(this.nowMs)
    group.closed(this.nowMs)
  }

  /** Kills the consumers' process, lets its leases expire, and starts its consumers again. */
  async killConsumers(): Promise<void> {
    await this.#restart
    const running = [...this.#consumers.keys()]
    const platform = this.cluster.respawnWorkers()
    this.#consumers.clear()
    await this.#runOn(null)
    // The brokers may still hand messages to its long polls.
    await this.pause(POLL_MS)
    for (const topic of this.topics) topic.tick(this.nowMs)
    for (const group of running) group.died(this.nowMs)
    await this.skipTime(LEASE_MS)
    this.#workers = await clientOf(this.cluster, platform)
    await this.#runOn(this.#workers)
    for (const group of running) await this.startConsumer(group)
  }

  /** Lets time pass at no cost. Removes all recurring jobs first, because they would skip ticks. */
  async skipTime(ms: number): Promise<void> {
    await this.settle()
    for (const topic of this.topics) {
      for (const key of topic.jobs.keys()) await this.mq.removeRepeatingJob(topic.name, key)
      topic.jobs.clear()
    }
    const beforeMs = this.nowMs
    this.cluster.jump(ms)
    // Consumers commit by their own timers, which do not jump.
    for (const { expected } of this.groups)
      for (const each of expected.values()) if (each.lastDeliveryMs > 0) each.lastDeliveryMs += ms
    const skipped = this.topics
      .flatMap(topic => topic.queued(this.nowMs))
      .filter(({ fromMs }) => fromMs > beforeMs)
    for (const message of skipped) message.fromMs = this.nowMs
    if (skipped.length > 0) await this.pause(CLOCK_POLL_MS)
    await this.settle()
  }

  /** How many times the size of its disks `wrapDisks` has sent to each broker group. */
  get wraps(): number {
    return (this.#applications ?? this.#backlogs)?.wraps ?? 0
  }

  /** Runs other applications, whose consumers come and go, until `wraps` has reached this number. */
  async wrapDisks(wraps: number): Promise<void> {
    if (wraps <= this.wraps) return
    await this.settle()
    if (this.cluster.layout.hasBacklogs) return await (await this.backlogs()).untilWraps(wraps)
    if (this.#applications === null) {
      this.#applications = new Applications(this.cluster, this.cluster.random.fork('applications'))
      await this.#applications.createTopics()
    }
    await this.#applications.start()
    await this.#applications.untilWraps(wraps)
    await this.#applications.stop()
  }

  /** Resolves to the workload that wraps the disks of a scenario with `hasBacklogs`. */
  async backlogs(): Promise<Backlogs> {
    if (this.#backlogs !== null) return this.#backlogs
    const { cluster } = this
    const random = cluster.random.fork('backlogs')
    const disturb = async (): Promise<void> => {
      for (const how of random.shuffled(MOVE_RESTARTS).slice(0, 2)) {
        await cluster.untilLeaderMoves()
        this.count(`restarts during moves: ${how}`)
        await this.beginRestart(how, 0)
        await this.untilUndisturbed()
      }
    }
    const disturber = {
      nowMs: () => this.nowMs,
      disturb,
      skipTime: (ms: number) => this.skipTime(ms)
    }
    this.#backlogs = new Backlogs(cluster, disturber, random)
    await this.#backlogs.start()
    return this.#backlogs
  }

  /** Restarts the leader after `afterMs`, while the next commands run. */
  async beginRestart(how: Restart, afterMs: number): Promise<void> {
    const { members, hasTwoGroups } = this.cluster.layout
    // Keys move while a whole group is missing from the routes, which ends their guarantees.
    if (hasTwoGroups && members === 1) return
    await this.#restart
    this.hasRestarted = true
    for (const group of this.groups) {
      group.hasSeenRestart = true
      for (const each of group.expected.values())
        if (each.lastDeliveryMs > this.nowMs - QUIET_BEFORE_MS) overlapRestart(each)
    }
    this.#restart = (async () => {
      await this.pause(afterMs)
      if (how !== 'stop') for (const group of this.groups) group.leaderStops(this.nowMs)
      await this.cluster.restartLeader(how)
      await this.pause(AFTERMATH_MS)
      this.#restart = null
    })().catch(this.#fail)
  }

  /**
   * Waits until the running groups have received all that is due, and nothing is about to happen.
   * The next command then has an exact effect. Rejects if a message does not arrive.
   */
  async settle(): Promise<void> {
    await this.#restart
    const deadlineMs = this.nowMs + SETTLE_MS_MAX
    for (let busy = this.#busy(); busy !== null; busy = this.#busy()) {
      if (this.nowMs > deadlineMs) throw new Error(busy)
      await this.pause(POLL_MS)
    }
    for (const topic of this.topics)
      for (const message of topic.queued(this.nowMs))
        message.byMs = Math.min(message.byMs, this.nowMs - 1)
    this.settledMs.push(this.nowMs)
  }

  /** Returns what `settle` is waiting for, or null. */
  #busy(): string | null {
    const { nowMs } = this
    const isNear = (ms: number): boolean =>
      ms > nowMs - QUIET_BEFORE_MS && ms < nowMs + QUIET_AFTER_MS
    for (const topic of this.topics) topic.tick(nowMs)
    for (const group of this.groups) {
      const late = group.required().find(({ fromMs }) => fromMs <= nowMs)
      if (late !== undefined && group.startedMs !== null)
        return `${group.name} did not receive ${late.name}, attempt ${group.expected.get(late)!.attempt}`
      for (const [{ name }, { lastDeliveryMs }] of group.expected)
        if (isNear(lastDeliveryMs)) return `${group.name} keeps receiving ${name}`
    }
    for (const topic of this.topics) {
      for (const { name, state, fromMs, dueByMs } of topic.messages.values()) {
        if (state === 'open') return `the transaction of ${name} was not checked`
        if (isNear(fromMs) || (fromMs <= nowMs && nowMs < dueByMs + QUIET_BEFORE_MS))
          return `${name} is due`
      }
      for (const { name, nextMs } of topic.jobs.values())
        if (isNear(nextMs) || isNear(nextMs - TICK_PERIOD_MS)) return `${name} ticks`
    }
    return this.chains.busy ?? this.drafts.busy ?? this.handlers.busy
  }

  async #runOn(workers: Client | null): Promise<void> {
    await this.chains.runOn(workers)
    await this.drafts.runOn(workers)
  }

  #receive(group: Group, name: string, attempt: number): boolean {
    this.cluster.log.add('RECEIVED', group.name, name, { attempt })
    this.count(attempt === 1 ? 'deliveries' : 'retries')
    group.topic.tick(this.nowMs)
    try {
      return group.receive(name, attempt, this.nowMs, this.isDisturbed)
    } catch (error) {
      this.#fail(error)
      return false
    }
  }

  async #createGroup(group: Group): Promise<void> {
    const { topic, name } = group
    if (topic.kind === 'lite') {
      const wildcard = group === topic.groups[0] ? ',+lite.sub.wildcard=true' : ''
      const attributes = `+lite.bind.topic=${topic.name}${wildcard}`
      await this.mqadmin('updateSubGroup', '-c', CLUSTER, '-g', name, '--attributes', attributes)
    }
    await this.startConsumer(group)
  }
}
