/** A steady load of the job queue's features, through clients of several versions. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Client, connect } from '../../../src/client/index.ts'

const KINDS = ['plain', 'retried', 'delayed', 'step', 'long', 'unique'] as const
const INTERVAL_MS = 20
const DELAY_MS = 1_500
/** Time for a send on a slow machine. */
const RETRY_WITHIN_MS = 60_000

interface Job {
  readonly id: number
  readonly kind: (typeof KINDS)[number]
}

export class JobLoad {
  /** Number of acknowledged sends. */
  sent = 0
  readonly #clients: readonly Client[]
  readonly #open = new Map<number, Job>()
  readonly #failedOnce = new Set<number>()
  /** Ids of the messages that each step has sent. */
  readonly #results = new Map<number, Set<string>>()
  #sending: Promise<void> = Promise.resolve()
  #isSending = true

  private constructor(clients: readonly Client[]) {
    this.#clients = clients
  }

  /** Starts one client with each `connect`. All of them send, and work in the same groups. */
  static async start(nameServers: string, versions: readonly (typeof connect)[]): Promise<JobLoad> {
    const options = { nameServers, retryWithinMs: RETRY_WITHIN_MS, onError: () => {} }
    const load = new JobLoad(await Promise.all(versions.map(each => each(options))))
    for (const mq of load.#clients) await load.#consume(mq)
    load.#sending = load.#send()
    return load
  }

  async #consume(mq: Client): Promise<void> {
    const options = { group: 'workers', concurrency: 20 }
    await mq.consume('Jobs', options, async (job, { complete }) => {
      const { id, kind } = job as Job
      if (kind === 'long') await pause(DELAY_MS)
      if (kind === 'retried' && !this.#failedOnce.has(id)) {
        this.#failedOnce.add(id)
        throw new Error('the first attempt fails')
      }
      if (kind === 'step') await complete({ send: [{ topic: 'Results', value: id }] })
      else this.#open.delete(id)
    })
    await mq.consume('Results', { group: 'readers' }, async (value, { message }) => {
      const id = value as number
      this.#open.delete(id)
      const ids = this.#results.get(id) ?? new Set()
      this.#results.set(id, ids.add(message.offsetMessageId))
    })
  }

  async #send(): Promise<void> {
    for (let id = 0; this.#isSending; id++) {
      const job: Job = { id, kind: KINDS[id % KINDS.length]! }
      const mq = this.#clients[Math.floor(id / KINDS.length) % this.#clients.length]!
      this.#open.set(id, job)
      await mq.send('Jobs', job, {
        ...(job.kind === 'delayed' && { delayMs: DELAY_MS }),
        // A send that is retried must not make a second step.
        ...(job.kind === 'step' && { deduplicationKey: `step-${id}` }),
        ...(job.kind === 'unique' && { deduplicationKey: `${id}`, uniqueWhileWaiting: true })
      })
      this.sent += 1
      await pause(INTERVAL_MS)
    }
  }

  /** Rejects if a send has failed. */
  stopSending(): Promise<void> {
    this.#isSending = false
    return this.#sending
  }

  /** Returns the jobs that have not completed. */
  missing(): Job[] {
    return [...this.#open.values()]
  }

  /** Returns the ids of the steps whose message was stored more than once. */
  doubledSteps(): number[] {
    return [...this.#results].filter(([, ids]) => ids.size > 1).map(([id]) => id)
  }

  async close(): Promise<void> {
    await this.stopSending().catch(() => {})
    await Promise.all(this.#clients.map(mq => mq.close()))
  }
}
