/**
 * Compares sends to one group and to three, on one core and on all cores, in interleaved rounds:
 *
 *   node build/bench/scenarios/groups.js [--rounds 4] [--seconds 4] [--size 1024]
 *
 * Each group has three members. Load generators and brokers share the cores. Both setups get the
 * same load processes with the same number of requests in flight. All groups are warmed up first,
 * because V8 takes longer to optimize a leader that gets a third of the messages. Prints medians,
 * and the ratios in docs/operating/scaling.md. Linux only (taskset).
 */
import { execFileSync } from 'node:child_process'
import { availableParallelism } from 'node:os'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { Brokers } from '../brokers.ts'
import { runLoad } from '../harness/system.ts'
import { median } from '../report/figures.ts'

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: '4' },
    seconds: { type: 'string', default: '4' },
    size: { type: 'string', default: '1024' }
  }
})
const GROUPS = 3
const CONNECTIONS = 12
const OFFSET = 100
const OPTIMIZE_SECONDS = 20
const cores = availableParallelism()

/** Lets these processes and all their threads run on the first `count` cores. */
function pin(pids: readonly string[], count: number): void {
  for (const pid of pids) execFileSync('taskset', ['-a', '-p', '-c', `0-${count - 1}`, pid])
}

async function sends(groups: readonly Brokers[], seconds: string): Promise<number> {
  const reports = await Promise.all(
    all.map(async (_, i) => {
      const group = groups[i % groups.length]!
      const address = group.addresses[await group.leader()]!
      const load = { address, warmup: 1, connections: CONNECTIONS / GROUPS }
      const words = Object.entries({ ...load, seconds, size: options.size })
      return await runLoad(
        'loads/sendLoad.js',
        words.flatMap(([name, value]) => [`--${name}`, String(value)])
      )
    })
  )
  return reports.reduce((sum, { messagesPerSecond }) => sum + messagesPerSecond, 0)
}

const all: Brokers[] = []
const rates = new Map<string, number[]>()
try {
  for (let i = 0; i < GROUPS; i++) {
    const settings = { flushDiskType: 'ASYNC_FLUSH' }
    all.push(await Brokers.start({ name: `g${i}`, members: 3, settings, offset: i * OFFSET }))
  }
  await sends(all, String(OPTIMIZE_SECONDS))
  const pids = all.flatMap(group => group.addresses.map((_, member) => group.pid(member)))
  for (let round = 0; round < Number(options.rounds); round++)
    for (const count of new Set([1, cores])) {
      pin([...pids, String(process.pid)], count)
      for (const groups of [all.slice(0, 1), all]) {
        const name = `${count} of ${cores} cores, groups: ${groups.length}`
        rates.set(name, [...(rates.get(name) ?? []), await sends(groups, options.seconds)])
      }
    }
} finally {
  for (const group of all) await group.end()
}
const [first] = rates.values()
console.log('| | messages/s | ratio to the first |')
console.log('|---|---|---|')
for (const [name, found] of rates) {
  const ratios = found.map((rate, round) => rate / first![round]!)
  console.log(`| ${name} | ${Math.round(median(found))} | ${median(ratios).toFixed(2)} |`)
}
