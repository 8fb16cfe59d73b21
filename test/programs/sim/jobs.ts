import { Admin, type Client, connect, type ReceivedMessage } from '../../../src/client/index.ts'
import { SCHEDULED_AT_MS } from '../../../src/protocol/index.ts'
import { QueueReader } from '../../helpers/readers.ts'
import type { SeededRandom } from '../../helpers/seededRandom.ts'
import type { SimGroup } from './group.ts'
import type { SimProcess } from './machine.ts'
import { pause, withRetries } from './retry.ts'

/** Runs from this seed on have a `JobClient`, so that all earlier seeds keep their meaning. */
export const JOB_SEEDS_FROM = 10_000_000

const JOBS = 'SimJobs'
const TICKS = 'SimTicks'
export const VALUES = 'SimValues'
const PRIORITIES = 3
const VALUE_KEYS = 5
const RETRY_MS = 50
const DELAY_MS = [200, 3_000] as const
/** Longer than any run, ms. */
const WINDOW_MS = 86_400_000

interface Job {
  readonly priority: number
  readonly isDelayed: boolean
  cancel: 'none' | 'tried' | 'done'
}

/**
 * A client that sends jobs with priorities and deduplication keys, cancels some, keeps a recurring
 * job, and overwrites the values of a compacted topic.
 */
export class JobClient {
  /** How often each case was reached. */
  readonly counts = new Map<string, number>()
  readonly group: SimGroup
  readonly #random: SeededRandom
  readonly #process: SimProcess
  readonly #jobs = new Map<string, Job>()
  /** The last acknowledged value of each key. */
  readonly #values = new Map<string, { body: string; queueOffset: number }>()
  /** Jobs whose second send was not recognized as a duplicate. */
  readonly #unrecognized: string[] = []
  #senders: Promise<void>[] = []
  #mq!: Client
  #reader!: QueueReader
  #working = true

  constructor(group: SimGroup, random: SeededRandom, process: SimProcess) {
    this.group = group
    this.#random = random
    this.#process = process
  }

  async start(): Promise<void> {
    const { plan, nameServerAddresses: nameServers } = this.group
    const options = { nameServers, platform: this.#process.platform }
    const admin = new Admin(options)
    const create = (topic: string, queues: number, attributes = {}) =>
      this.#withRetries(() => this.group.createTopic(admin, topic, { queues, attributes }))
    await create(JOBS, PRIORITIES, { 'message.type': 'PRIORITY' })
    await create(VALUES, 1, { 'cleanup.policy': 'COMPACTION' })
    await create(TICKS, 1)
    await admin.close()
    const logger = this.group.log.of('jobs', () => false)
    this.#mq = await this.#withRetries(() => connect({ ...options, logger }))
    this.#reader = new QueueReader({ ...options, group: 'sim_jobs_reader' })
    await this.#withRetries(() => this.#reader.start())
    await this.#withRetries(() => this.#mq.every('* * * * * *', TICKS, 'tick', { name: 'tick' }))
    this.#senders = [this.#writeValues(this.#random.fork('values'))]
    // Deduplication keys hold the log, so these runs would never reach retention.
    if (plan.reservedMs === null) this.#senders.push(this.#sendJobs(this.#random.fork('jobs')))
    for (const sender of this.#senders)
      sender.catch((error: unknown) => this.group.violation(`a job client failed: ${error}`))
  }

  async finish(): Promise<void> {
    this.#working = false
    await Promise.all(this.#senders)
  }

  /** Resolves to the violations. Never resolves if a job or the next tick does not arrive. */
  async check(): Promise<string[]> {
    const { faults } = this.group.plan
    // A full disk deletes jobs and their keys early, and a clock step ends or repeats a period.
    const isExact = !(['smallDisk', 'foreignFile', 'clocksJump'] as const).some(f => faults.has(f))
    const found = await this.#checkValues()
    if (isExact) found.push(...(await this.#checkTicks()), ...(await this.#checkJobs()))
    return found
  }

  async close(): Promise<void> {
    await this.#withRetries(() => this.#mq.removeRepeatingJob(TICKS, 'tick'))
    await Promise.all([this.#mq.close(), this.#reader.close()])
  }

  async #sendJobs(random: SeededRandom): Promise<void> {
    for (let sequence = 0; this.#working; sequence++) {
      const name = `job ${sequence}`
      const job: Job = {
        priority: random.below(PRIORITIES),
        isDelayed: random.chance(0.4),
        cancel: 'none'
      }
      this.#jobs.set(name, job)
      const delay = job.isDelayed ? { delayMs: Math.ceil(random.skewed(...DELAY_MS)) } : {}
      const options = {
        priority: job.priority,
        deduplicationKey: name,
        deduplicationWindowMs: WINDOW_MS
      }
      const send = () =>
        this.#withRetries(() => this.#mq.send(JOBS, name, { ...options, ...delay }))
      await send()
      await this.#pause(random.between(0, 8 * this.group.plan.pauseMs))
      if (random.chance(0.3)) {
        if ((await send()).isDuplicate === true) this.#count('duplicates')
        else this.#unrecognized.push(name)
      } else if (random.chance(0.4)) await this.#cancel(name, job)
    }
  }

  async #cancel(deduplicationKey: string, job: Job): Promise<void> {
    job.cancel = 'tried'
    const { inTime } = await this.#withRetries(() => this.#mq.cancel(JOBS, { deduplicationKey }))
    if (!inTime) return
    job.cancel = 'done'
    this.#count('cancelled')
  }

  async #writeValues(random: SeededRandom): Promise<void> {
    for (let sequence = 0; this.#working; sequence++) {
      // Some keys are rarely written, so that retention has to relocate their values.
      const key = `k${random.below(1 + random.below(VALUE_KEYS))}`
      const body = `${key} ${sequence}`
      const { queueOffset } = await this.#withRetries(() =>
        this.#mq.send(VALUES, body, { keys: key })
      )
      this.#values.set(key, { body, queueOffset })
      await this.#pause(random.between(0, 16 * this.group.plan.pauseMs))
    }
  }

  /** Each job is stored once and delivered by priority, unless it was cancelled in time. */
  async #checkJobs(): Promise<string[]> {
    if (this.#jobs.size === 0) return []
    const found = this.#unrecognized.map(name => `${name} was not recognized as a duplicate`)
    await this.#pause(DELAY_MS[1])
    const stored = (await this.#read(JOBS)).map(textOf)
    for (const name of stored.filter((each, at) => stored.indexOf(each) < at))
      found.push(`${name} is stored twice`)
    const owed = new Set(
      [...this.#jobs].flatMap(([name, job]) => (job.cancel === 'none' ? [name] : []))
    )
    const delivered = new Set<string>()
    let lowest = PRIORITIES
    const options = { group: 'sim_jobs', consumeFrom: 'first', concurrency: 1 } as const
    await this.#withRetries(() =>
      this.#mq.consume(JOBS, options, value => {
        const name = String(value)
        const { priority, isDelayed, cancel } = this.#jobs.get(name)!
        if (cancel === 'done') found.push(`${name} was cancelled in time, and is delivered`)
        if (delivered.has(name)) return
        if (priority > lowest && !isDelayed)
          found.push(`${name} is delivered after a lower priority`)
        lowest = Math.min(lowest, priority)
        delivered.add(name)
        owed.delete(name)
        this.#count('delivered')
      })
    )
    while (owed.size > 0) await this.#pause(RETRY_MS)
    return found
  }

  /** The recurring job still fires, and no tick has fired twice. */
  async #checkTicks(): Promise<string[]> {
    const [queue] = await this.#withRetries(() => this.#reader.queues(TICKS))
    const end = (): Promise<number> => this.#withRetries(() => this.#reader.maxOffset(queue!))
    for (const before = await end(); (await end()) === before; ) await this.#pause(10 * RETRY_MS)
    const times = (await this.#read(TICKS)).map(tick =>
      Number(tick.properties.get(SCHEDULED_AT_MS))
    )
    this.#count('ticks', times.length)
    const repeats = times.flatMap((ms, at) =>
      at > 0 && ms <= times[at - 1]! ? [`the tick of ${ms} follows that of ${times[at - 1]}`] : []
    )
    // The group's time is the median of its clocks. It may go back once for each clock that was
    // set back, and the ticks with it.
    const { brokers, checker, log } = this.group
    // All members may have been down at the jump.
    checker.countClockJumps()
    const setbacks = brokers.reduce((sum, { clockSetbacks }) => sum + clockSetbacks, 0)
    const allowed = checker.hasGroupClockJumped ? setbacks : 0
    const isUnreported = repeats.length > (log.warnings.get('LMQ3072') ?? 1)
    this.#count('ticks repeated', repeats.length)
    return repeats.length > allowed || isUnreported ? repeats : []
  }

  /** Each key has its last acknowledged value, or one that was stored after it. */
  async #checkValues(): Promise<string[]> {
    const messages = await this.#read(VALUES)
    this.#count('values compacted', (messages.at(-1)?.queueOffset ?? -1) + 1 - messages.length)
    return [...this.#values].flatMap(([key, { body, queueOffset }]) => {
      const last = messages.findLast(message => textOf(message).startsWith(`${key} `))
      const isKept = last !== undefined && (last.queueOffset > queueOffset || textOf(last) === body)
      return isKept ? [] : [`the value ${body} at offset ${queueOffset} is lost`]
    })
  }

  async #read(topic: string): Promise<ReceivedMessage[]> {
    const reader = this.#reader
    const all: ReceivedMessage[] = []
    for (const queue of await this.#withRetries(() => reader.queues(topic))) {
      const end = await this.#withRetries(() => reader.maxOffset(queue))
      for (let offset = await this.#withRetries(() => reader.minOffset(queue)); offset < end; ) {
        const page = await this.#withRetries(() => reader.fetch(queue, offset))
        all.push(...page.messages)
        if (page.nextOffset <= offset) await this.#pause(RETRY_MS)
        offset = page.nextOffset
      }
    }
    return all
  }

  #count(what: string, count = 1): void {
    const name = `jobs ${what}`
    this.counts.set(name, (this.counts.get(name) ?? 0) + count)
  }

  #pause(ms: number): Promise<void> {
    return pause(this.#process, ms)
  }

  #withRetries<T>(run: () => Promise<T>): Promise<T> {
    return withRetries(this.#process, RETRY_MS, run)
  }
}

function textOf({ body }: ReceivedMessage): string {
  return String(JSON.parse(body.toString()))
}
