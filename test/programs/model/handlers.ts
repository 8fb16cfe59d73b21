/**
 * Jobs whose handlers take long, hang, are aborted, or kill their process. They run on a machine of
 * their own, where a supervisor restarts the worker.
 */
import { type Client, connect, type Delivery } from '../../../src/client/index.ts'
import type { Machine } from '../sim/machine.ts'
import { NAME_SERVER } from './cluster.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { RETRIES } from './model.ts'

/** The topics, which are also the groups, and their attributes. */
export const JOB_TOPICS = {
  'jobs-ordinary': '+message.type=NORMAL',
  'jobs-priority': '+message.type=PRIORITY',
  'jobs-byKey': '+order.by=KEY'
} as const
export type JobTopic = keyof typeof JOB_TOPICS
export const TROUBLES = ['none', 'long', 'hangs', 'crashes', 'isAborted'] as const
export type HandlerFault = (typeof TROUBLES)[number]

/** A long job outlasts a lease that is not renewed, ms. */
const LONG_MS = 37_000
const TIMEOUT_MS = 40_000
/** Time in which a handler kills its process, in which an untroubled one ends, and of a restart. */
const CRASH_MS = 100
const SHORT_MS = 500
const RESTART_MS = 200
const POLL_MS = 500

interface Job {
  readonly name: string
  readonly trouble: HandlerFault
  /** The attempt of each call. */
  readonly attempts: number[]
  isRunning: boolean
  isDone: boolean
  hasTimedOut: boolean
  /** Whether `abort` has confirmed that it is aborted. */
  isAborted: boolean
  messageId: string | null
}

export class Handlers {
  readonly #environment: Environment
  readonly #fail: (error: unknown) => void
  readonly #created = new Set<JobTopic>()
  #machine: Machine | null = null
  #worker: Client | null = null
  #jobs = new Map<string, Job>()
  /** Whether a restart or a crash may have lost deliveries and acknowledgements of these jobs. */
  #isDisturbed = false
  #hasSeenRestart = false
  /** What the current jobs wait for; null if there are none. */
  busy: string | null = null

  constructor(environment: Environment, fail: (error: unknown) => void) {
    this.#environment = environment
    this.#fail = fail
  }

  /** Starts jobs, which run while the following commands do. The environment must be settled. */
  async begin(topic: JobTopic, troubles: readonly HandlerFault[]): Promise<void> {
    const environment = this.#environment
    if (!this.#created.has(topic)) await environment.updateTopic(topic, 2, '-a', JOB_TOPICS[topic])
    this.#created.add(topic)
    this.#jobs = new Map()
    this.#isDisturbed = this.#hasSeenRestart = false
    await this.#startWorker(topic)
    // Keys share their worker's fate, so a crash there gets no company.
    const isAlone = topic === 'jobs-byKey' && troubles.includes('crashes')
    for (const trouble of isAlone ? (['crashes'] as const) : troubles) {
      const name = environment.nextName()
      const flags = { isRunning: false, isDone: false, hasTimedOut: false, isAborted: false }
      this.#jobs.set(name, { name, trouble, attempts: [], messageId: null, ...flags })
      await environment.mq.send(topic, name, { shardingKey: name })
      environment.count(`jobs with trouble: ${trouble}`)
    }
    this.busy = `the jobs of ${topic} do not end`
    this.#watch(topic).catch(this.#fail)
  }

  async #startWorker(topic: JobTopic): Promise<void> {
    const { cluster } = this.#environment
    this.#machine ??= cluster.addMachine('jobs', 32)
    const worker = await connect(NAME_SERVER, {
      ...cluster.credentials,
      platform: cluster.respawn(this.#machine),
      logger: cluster.log.of('jobs', () => false)
    })
    this.#worker = worker
    const options = { group: topic, retries: RETRIES, backoff: 100, consumeTimeoutMs: TIMEOUT_MS }
    await worker.consume(topic, { ...options, consumeFrom: 'first' }, (name, delivery) =>
      this.#handle(topic, worker, this.#jobs.get(String(name)), delivery)
    )
  }

  async #handle(topic: JobTopic, worker: Client, job: Job | undefined, delivery: Delivery) {
    const environment = this.#environment
    const { attempt, signal } = delivery
    environment.cluster.log.add('RECEIVED', topic, job?.name ?? '?', {
      attempt,
      trouble: job?.trouble
    })
    this.#noteRestart()
    if (job === undefined) return this.#expect(false, 'a job of an earlier step ran again')
    const { name, trouble, attempts } = job
    const isRepeated = job.isDone || job.isRunning || attempt !== attempts.length + 1
    this.#expect(!isRepeated || this.#isDisturbed, `${name} ran again, as attempt ${attempt}`)
    this.#expect(attempt <= RETRIES + 1, `${name} has exceeded its retries`)
    // A redelivery by key, or of a lease that had ended before, starts before it is aborted again.
    const mayStart = !job.isAborted || topic === 'jobs-byKey' || this.#hasSeenRestart
    this.#expect(mayStart, `${name} ran after its abort`)
    attempts.push(attempt)
    job.messageId = delivery.message.messageId
    job.isRunning = true
    if ((trouble === 'hangs' && attempts.length === 1) || trouble === 'isAborted') {
      signal.addEventListener('abort', () => {
        job.hasTimedOut = signal.reason.code === 'TIMEOUT'
        job.isRunning = false
      })
      return await new Promise<void>(() => {})
    }
    await environment.pause(
      trouble === 'long' ? LONG_MS : trouble === 'crashes' ? CRASH_MS : SHORT_MS
    )
    if (worker === this.#worker && trouble === 'crashes') this.#crash(topic)
    if (worker !== this.#worker) await new Promise<void>(() => {})
    job.isRunning = false
    job.isDone = true
  }

  #crash(topic: JobTopic): void {
    this.#machine!.kill()
    this.#worker = null
    this.#isDisturbed = true
    for (const job of this.#jobs.values()) job.isRunning = false
    this.#environment.count('crashed workers')
    this.#environment
      .pause(RESTART_MS)
      .then(() => this.#environment.untilUndisturbed())
      .then(() => this.#startWorker(topic))
      .catch(this.#fail)
  }

  /** Waits until the brokers count no open job, then compares the outcomes. */
  async #watch(topic: JobTopic): Promise<void> {
    const environment = this.#environment
    const jobs = [...this.#jobs.values()]
    for (let isOpen = true; isOpen; ) {
      await environment.pause(POLL_MS)
      for (const job of jobs) await this.#abort(topic, job)
      if (this.#noteRestart()) continue
      const before = jobs.filter(job => job.isRunning)
      const counts = await environment.mq.counts(topic, topic).catch(() => null)
      if (counts === null || this.#noteRestart()) continue
      const running = before.filter(job => job.isRunning).length
      if (!this.#isDisturbed)
        check(counts.running >= running, `${running} jobs run, but ${counts.running} are counted`)
      const isIdle = this.#worker !== null && jobs.every(job => !job.isRunning)
      isOpen = !isIdle || counts.waiting + counts.running + counts.retrying > 0
    }
    const dead: string[] = []
    for await (const letter of environment.mq.deadLetters(topic, topic)) {
      dead.push(String(letter.value))
      await letter.discard()
    }
    for (const { name, trouble, attempts, isDone, hasTimedOut } of jobs) {
      const letters = dead.filter(each => each === name).length
      const outcome = `${name} (${trouble}) has ${letters} dead letters after the attempts ${attempts}`
      // A restart may lose a delivery, which costs an attempt.
      if (this.#hasSeenRestart) check(letters <= 1 && (isDone || letters === 1), outcome)
      else if (trouble === 'crashes') check(letters === 1 && attempts.length > RETRIES, outcome)
      else if (trouble === 'isAborted') check(letters === 1, outcome)
      else check(letters === 0 && isDone, outcome)
      if (trouble === 'hangs' && !this.#isDisturbed) check(hasTimedOut, `${name} got no signal`)
    }
    await this.#worker?.close()
    this.busy = null
  }

  async #abort(topic: JobTopic, job: Job): Promise<void> {
    if (job.trouble !== 'isAborted' || !job.isRunning) return
    const { mq } = this.#environment
    const isAborted = await mq.abort(topic, topic, job.messageId!).catch(() => false)
    this.#noteRestart()
    check(isAborted || this.#isDisturbed, `${job.name} runs, but was not aborted`)
    job.isAborted ||= isAborted
  }

  #noteRestart(): boolean {
    const { isDisturbed } = this.#environment
    this.#hasSeenRestart ||= isDisturbed
    this.#isDisturbed ||= isDisturbed
    return isDisturbed
  }

  /** Like `check`, within a handler, whose exceptions the client would catch. */
  #expect(holds: boolean, violation: string): void {
    if (!holds) this.#fail(new Error(violation))
  }
}
