/**
 * `scripts/suite.sh differential`: sends the same seeded requests to RocketMQ and to LedgerMQ, and fails
 * on each difference that differences/ does not list. See docs/internals/differential-test.md.
 */
import { parseArgs } from 'node:util'
import { resolveClassPath } from '../../../bench/peers/rocketmq.ts'
import { RELEASES, type Release } from './comparison.ts'
import { Counts, note } from './counts.ts'
import { DIFFERENCES } from './differences/index.ts'
import { runSeed } from './scenarios.ts'
import { startLedgerMq, startRocketMq } from './servers.ts'

const { values: options } = parseArgs({
  options: {
    release: { type: 'string', multiple: true, default: [...RELEASES] },
    seeds: { type: 'string', default: '1..40' },
    steps: { type: 'string', default: '300' },
    sessions: { type: 'string', default: '40' },
    'keep-going': { type: 'boolean', default: false },
    seconds: { type: 'string', default: 'Infinity' },
    trace: { type: 'boolean', default: false },
    rare: { type: 'boolean', default: false },
    'no-grpc': { type: 'boolean', default: false },
    set: { type: 'string', multiple: true, default: [] }
  }
})
const PROGRESS_MS = 60_000
/** After SIGTERM, the run ends early and reports its results. */
let isTerminated = false

/** Parses a list of seeds and ranges, such as `3,10..20`. */
function parseSeeds(text: string): number[] {
  return text.split(',').flatMap(range => {
    const [first, last = first] = range.split('..').map(Number) as [number, number?]
    return Array.from({ length: last - first + 1 }, (_, at) => first + at)
  })
}

async function compareWith(release: Release): Promise<Counts> {
  const waiting = parseSeeds(options.seeds)
  const tally = new Counts(DIFFERENCES)
  const changes = Object.fromEntries(options.set.map(setting => setting.split('=')))
  const hasGrpc = release !== '4.9.7' && !options['no-grpc']
  const [theirs, ours] = await Promise.all([
    startRocketMq(release, hasGrpc),
    startLedgerMq(release, hasGrpc, changes)
  ])
  const startMs = performance.now()
  const isOver = (): boolean =>
    isTerminated || performance.now() - startMs > Number(options.seconds) * 1000
  const keepGoing = options['keep-going']
  const run = {
    release,
    addresses: { theirs, ours },
    tally,
    hasGrpc,
    keepGoing,
    traces: options.trace,
    favorsRare: options.rare,
    isOver
  }
  const progress = setInterval(() => {
    note(`${release}: ${tally.total} requests, ${tally.failures.size} failed seeds`)
  }, PROGRESS_MS)
  const work = async (): Promise<void> => {
    while (waiting.length > 0 && !isOver())
      await runSeed(run, waiting.shift()!, Number(options.steps))
  }
  await Promise.all(Array.from({ length: Number(options.sessions) }, work))
  clearInterval(progress)
  const seconds = Math.round((performance.now() - startMs) / 1000)
  note(`${release}: ${tally.total} requests in ${seconds} s`)
  await Promise.all([theirs.stop(), ours.stop()])
  return tally
}

function counts(of: ReadonlyMap<string, number>): string {
  const sorted = [...of].sort((a, b) => b[1] - a[1])
  return sorted.map(([name, count]) => `${name} ${count}`).join(', ')
}

function report(tally: Counts): void {
  const lines = [
    `${tally.requests.size} kinds of requests: ${counts(tally.requests)}`,
    `encodings: ${counts(tally.encodings)}`,
    `${tally.listed.size} of ${DIFFERENCES.length} listed differences occurred`,
    `${tally.passed} requests in seeds that passed`
  ]
  if (tally.failures.size > 0) lines.push(`failed seeds: ${[...tally.failures.keys()].join(',')}`)
  note(lines.join('\n'))
}

// Leaves through the exit handlers, which end the servers.
process.on('SIGINT', () => process.exit(130))
process.on('SIGTERM', () => {
  isTerminated = true
})

const unseen = new Set(DIFFERENCES.filter(({ rules }) => rules.length > 0))
for (const [at, name] of options.release.entries()) {
  const release = RELEASES.find(each => each === name)
  if (release === undefined) throw new Error(`--release must be ${RELEASES.join(' or ')}`)
  const title = `${at + 1} - the responses of RocketMQ ${release}`
  const classPath = await resolveClassPath(release)
  if ('reason' in classPath) {
    console.log(`ok ${title} # SKIP ${classPath.reason}`)
    continue
  }
  const tally = await compareWith(release)
  report(tally)
  for (const difference of tally.listed.keys()) unseen.delete(difference)
  const hasPassed = tally.failures.size === 0 && tally.total > 0
  console.log(`${hasPassed ? 'ok' : 'not ok'} ${title}: ${tally.total} requests compared`)
  if (!hasPassed) process.exitCode = 1
}
for (const { subject } of unseen) console.log(`# listed, but did not occur: ${subject}`)
console.log(`1..${options.release.length}`)
