// tier: fast
import t from 'tap'
import { allSlices } from '../../src/migration/verify/slices.ts'

const MIB = 1024 * 1024
const CACHED_BLOCKS = 16
const IN_FLIGHT = 16

/** `queueOf` returns the queue of each message in a log of 1 KiB messages. */
function read(messages: number, queueOf: (n: number) => number) {
  const queues: number[][] = []
  for (let n = 0; n < messages; n++) {
    queues[queueOf(n)] ??= []
    queues[queueOf(n)]!.push(n * 1024)
  }
  const spans = queues.map(({ length: end }, queueId) => ({ topic: 'T', queueId, first: 0, end }))
  const nexts = queues.map(() => 0)
  const responses: (() => void)[] = []
  const cached = new Set<number>()
  let [loads, slices] = [0, 0]
  for (const { queueId, first, end, locate } of allSlices(spans)) {
    if (first !== nexts[queueId] || end <= first) throw new Error(`a gap before ${first}`)
    nexts[queueId] = end
    slices += 1
    for (const position of queues[queueId]!.slice(first, end)) {
      const block = Math.floor(position / MIB)
      if (!cached.delete(block)) loads += 1
      cached.add(block)
      if (cached.size > CACHED_BLOCKS) cached.delete(cached.values().next().value!)
    }
    responses.push(() => locate(end - 1, queues[queueId]![end - 1]!))
    if (responses.length === IN_FLIGHT) responses.shift()!()
  }
  const isComplete = nexts.every((next, id) => next === queues[id]!.length)
  return { isComplete, passes: loads / (messages / 1024), slices }
}

const LOGS: Record<string, (n: number) => number> = {
  'one queue': () => 0,
  '32 queues in batches': n => (n >> 2) % 32,
  '500 queues': n => n % 500,
  'queues that begin late, and a sparse one': n =>
    n % 5_000 === 0 ? 0 : 1 + (n >> 15) * 8 + (n % 8)
}

for (const [name, queueOf] of Object.entries(LOGS))
  t.test(`a verification reads each message once, and the log hardly more: ${name}`, async t => {
    const { isComplete, passes, slices } = read(200_000, queueOf)
    t.ok(isComplete)
    t.ok(passes < 2, `${passes} passes in ${slices} slices`)
  })
