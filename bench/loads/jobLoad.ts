/** One side of jobs.ts: a process that adds and handles jobs on its parent's command. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import process from 'node:process'
import { connect } from '../../src/client/index.ts'

/** Jobs of one bulk, on both sides. */
const BULK = 1_000

export interface Round {
  readonly queue: string
  readonly jobs: number
  readonly concurrency: number
  readonly isBulk: boolean
}

export interface Spent {
  readonly tookMs: number
  readonly cpuMs: number
}

interface Job {
  readonly id: number
}

/** A connected producer and a running worker. */
interface Pair {
  add(jobs: readonly Job[]): Promise<unknown>
  /** Resolves when the server has stored that all handled jobs are done. */
  settle(): Promise<unknown>
  close(): Promise<unknown>
}

type Start = (round: Round, done: (job: Job) => void) => Promise<Pair>

const [system, address, directory] = process.argv.slice(2) as [string, string, string]

const ledgerMq: Start = async ({ queue, concurrency, isBulk }, done) => {
  const mq = await connect(address, isBulk ? { batching: { messagesMax: BULK } } : {})
  const consumer = await mq.consume(queue, { group: queue, concurrency }, job => done(job as Job))
  return {
    add: jobs => Promise.all(jobs.map(job => mq.send(queue, job))),
    // The last handler has not returned yet.
    settle: () => new Promise(setImmediate).then(() => consumer.commit()),
    close: () => mq.close()
  }
}

const bullMq: Start = async ({ queue: name, concurrency, isBulk }, done) => {
  const { Queue, Worker } = createRequire(join(directory, 'package.json'))('bullmq')
  const connection = { host: '127.0.0.1', port: Number(address) }
  const queue = new Queue(name, { connection })
  const worker = new Worker(name, async () => {}, { connection, concurrency })
  worker.on('completed', ({ data }: { data: Job }) => done(data))
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()])
  const bulks = (jobs: readonly Job[]) =>
    Array.from({ length: Math.ceil(jobs.length / BULK) }, (_, i) =>
      queue.addBulk(jobs.slice(i * BULK, (i + 1) * BULK).map(data => ({ name: 'job', data })))
    )
  return {
    add: jobs => Promise.all(isBulk ? bulks(jobs) : jobs.map(job => queue.add('job', job))),
    settle: async () => {},
    close: async () => {
      await worker.close()
      await queue.obliterate()
      await queue.close()
    }
  }
}

let pair: Pair | null = null
let run: () => Promise<Spent>

async function prepare(round: Round): Promise<void> {
  const jobs = Array.from({ length: round.jobs }, (_, id) => ({
    id,
    to: `customer-${id}@example.com`,
    subject: 'Your order is on its way',
    total: 12.5
  }))
  const open = new Set(jobs.map(({ id }) => id))
  let end = (): void => {}
  const handled = new Promise<void>(resolve => {
    end = resolve
  })
  await pair?.close()
  const started = await (system === 'bullmq' ? bullMq : ledgerMq)(round, ({ id }) => {
    if (open.delete(id) && open.size === 0) end()
  })
  pair = started
  // Connections are made, and routes and scripts loaded, before the time runs.
  await started.add([{ id: -1 }])
  run = async () => {
    const cpu = process.cpuUsage()
    const beganMs = performance.now()
    await Promise.all([started.add(jobs), handled])
    await started.settle()
    const { user, system: kernel } = process.cpuUsage(cpu)
    return { tookMs: performance.now() - beganMs, cpuMs: (user + kernel) / 1_000 }
  }
}

process.on('disconnect', () => process.exit())
process.on('message', (message: Round | 'run') => {
  void (message === 'run' ? run() : prepare(message)).then(spent => process.send!(spent ?? {}))
})
