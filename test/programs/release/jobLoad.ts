/** A steady load of the job queue's features, through clients of several versions. */
import assert from 'node:assert/strict'
import { setTimeout as pause } from 'node:timers/promises'
import type { Client, connect } from '../../../src/client/index.ts'
import { PAUSE_FACTOR } from '../chaos/topics.ts'
import { APPLICATION, CLIENTS_CA, IS_PRODUCTION } from '../production/environment.ts'
import { storedBodies } from './sendLoad.ts'

const KINDS = ['plain', 'retried', 'delayed', 'step', 'long', 'unique'] as const
const INTERVAL_MS = 20 * PAUSE_FACTOR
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
  readonly #nameServers: string
  readonly #clients: readonly Client[]
  readonly #open = new Map<number, Job>()
  readonly #failedOnce = new Set<number>()
  #sending: Promise<void> = Promise.resolve()
  #isSending = true

  private constructor(nameServers: string, clients: readonly Client[]) {
    this.#nameServers = nameServers
    this.#clients = clients
  }

  /** Starts one client with each `connect`. All of them send, and work in the same groups. */
  static async start(nameServers: string, versions: readonly (typeof connect)[]): Promise<JobLoad> {
    // Each version has its own platform.
    const security = IS_PRODUCTION && { ...APPLICATION, tls: { trustCertPath: CLIENTS_CA } }
    const options = { nameServers, ...security, retryWithinMs: RETRY_WITHIN_MS, onError: () => {} }
    const load = new JobLoad(nameServers, await Promise.all(versions.map(each => each(options))))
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
    await mq.consume('Results', { group: 'readers' }, id => void this.#open.delete(id as number))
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

  /**
   * Resolves to the ids of the steps whose message was stored more than once. It reads the topic
   * itself: a consumer may also receive a message again, from its retry topic.
   */
  async doubledSteps(): Promise<number[]> {
    const ids = (await storedBodies(this.#nameServers, 'Results')).map(Number)
    assert.ok(ids.length >= Math.floor(this.sent / KINDS.length), 'each step has stored a message')
    return ids.filter((id, at) => ids.indexOf(id) !== at)
  }

  async close(): Promise<void> {
    await this.stopSending().catch(() => {})
    await Promise.all(this.#clients.map(mq => mq.close()))
  }
}
