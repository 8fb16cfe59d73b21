/**
 * Runs 10 000 jobs through `connect()` and through BullMQ, alternately, and measures the time from
 * the first add until the last completion is stored. Both servers sync their disk before they
 * respond.
 *
 *   npm run build -- --all && node build/bench/scenarios/jobs.js [--jobs 10000] [--concurrency 20]
 *     [--rounds 5] [--members 1] [--json FILE]
 *
 * Needs Linux and `redis-server` (or REDIS_SERVER). Installs BullMQ into ~/.cache/ledgermq-bench.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { Brokers } from '../brokers.ts'
import { cpuSeconds } from '../harness/processes.ts'
import type { Round, Spent } from '../loads/jobLoad.ts'
import { installBullMq, Redis } from '../peers/redis.ts'
import { median } from '../report/figures.ts'
import type { SavedJobs } from '../report/results.ts'
import { machine } from '../rows/table.ts'

/** As a topic has that its first message creates. */
const QUEUES = 4

const { values } = parseArgs({
  options: {
    jobs: { type: 'string', default: '10000' },
    concurrency: { type: 'string', default: '20' },
    rounds: { type: 'string', default: '5' },
    members: { type: 'string', default: '1' },
    json: { type: 'string' }
  }
})
const jobs = Number(values.jobs)
const concurrency = Number(values.concurrency)
const rounds = Number(values.rounds)
const members = values.members === '3' ? 3 : 1

interface Side {
  readonly name: string
  /** Adds and handles the jobs. */
  readonly load: ChildProcess
  readonly serverPids: readonly string[]
  prepare(queue: string): Promise<void>
}

type Result = Spent & { readonly serverCpuMs: number }

const saved: SavedJobs = { machine: machine(), jobs, concurrency, series: [] }

function startLoad(...args: string[]): ChildProcess {
  return fork(fileURLToPath(new URL('../loads/jobLoad.js', import.meta.url)), args)
}

async function measure({ load, serverPids, prepare }: Side, round: Round): Promise<Result> {
  const invoke = async (message: Round | 'run'): Promise<Spent> => {
    const ended = new AbortController()
    load.send(message)
    const died = once(load, 'exit', ended).then(() => Promise.reject(new Error('a load ended')))
    const [response] = await Promise.race([once(load, 'message'), died]).finally(() =>
      ended.abort()
    )
    return response as Spent
  }
  const serverMs = (): number => serverPids.reduce((sum, pid) => sum + cpuSeconds(pid) * 1_000, 0)
  await prepare(round.queue)
  await invoke(round)
  const beforeMs = serverMs()
  return { ...(await invoke('run')), serverCpuMs: serverMs() - beforeMs }
}

async function compare(sides: readonly [Side, Side], isBulk: boolean): Promise<void> {
  const results = sides.map((): Result[] => [])
  // The first round is for the compiler.
  for (let round = 0; round <= rounds; round++) {
    const queue = `${isBulk ? 'Bulk' : 'Single'}${round}`
    for (const i of round % 2 === 0 ? [0, 1] : [1, 0])
      results[i]!.push(await measure(sides[i]!, { queue, jobs, concurrency, isBulk }))
  }
  const [own, other] = results.map((all, i) => {
    saved.series.push({
      system: sides[i]!.name,
      isBulk,
      tookMs: all.slice(1).map(each => each.tookMs)
    })
    const of = (read: (result: Result) => number): number => median(all.slice(1).map(read))
    const figures = [
      of(each => each.tookMs),
      all[0]!.tookMs,
      of(each => each.cpuMs),
      of(each => each.serverCpuMs)
    ]
    const cells = [isBulk ? 'in bulk' : 'one by one', sides[i]!.name, ...figures.map(Math.round)]
    console.log(`| ${cells.join(' | ')} |`)
    return figures
  })
  const ratios = own!.map((figure, i) => (other![i]! / figure).toFixed(1))
  console.log(`| | ratio | ${ratios.join(' | ')} |`)
}

const bullMq = await installBullMq()
const redis = new Redis()
const brokers = await Brokers.start({ name: 'jobs', members, settings: {} })
const loads: ChildProcess[] = []
try {
  await Promise.all([redis.start(), brokers.leader()])
  loads.push(
    startLoad('ledgermq', brokers.namesrv),
    startLoad('bullmq', String(redis.port), bullMq.directory)
  )
  const sides: [Side, Side] = [
    {
      name: `LedgerMQ, ${members === 1 ? 'one broker' : 'three brokers'}`,
      load: loads[0]!,
      serverPids: [brokers.namesrvPid, ...brokers.addresses.map((_, i) => brokers.pid(i))],
      prepare: queue => brokers.createTopic(queue, QUEUES)
    },
    {
      name: `BullMQ ${bullMq.version}, Redis ${redis.version}`,
      load: loads[1]!,
      serverPids: [redis.pid],
      prepare: async () => {}
    }
  ]
  console.log(`${jobs} jobs, concurrency ${concurrency}, medians of ${rounds} rounds, ms\n`)
  console.log('| added | system | time | first round | CPU of the client | CPU of servers |')
  console.log('|---|---|---|---|---|---|')
  await compare(sides, false)
  await compare(sides, true)
  if (values.json) await writeFile(values.json, `${JSON.stringify(saved, null, 1)}\n`)
} finally {
  for (const load of loads) load.kill('SIGKILL')
  await Promise.all([brokers.end(), redis.stop()])
}
