// tier: fast
import t from 'tap'
import type { System } from '../../bench/harness/system.ts'
import type { Row } from '../../bench/report/results.ts'
import { measureThreads, slowdownLines } from '../../bench/rows/threads.ts'

const SECONDS = 2

/** Measures two systems whose p50 is their number of threads. Returns the last rows and the events. */
async function measure(pairs: number): Promise<{ rows: Row[]; events: string; rates: number[] }> {
  const events: string[] = []
  const rates: number[] = []
  const system = (name: string): System => ({
    name,
    space: 'fresh',
    async start() {
      events.push(`+${name}`)
      return null
    },
    async measure({ connections, inflight }, { seconds, rate }) {
      if (rate !== null) rates.push(rate)
      else if (seconds > SECONDS) events.push('warm')
      else if (events.at(-1) !== name) events.push(name)
      const p50Ms = connections * inflight
      return { messagesPerSecond: 1, p50Ms, cpuMicrosPerMessage: {}, residentMb: {} }
    },
    async stop() {
      events.push(`-${name}`)
    }
  })
  let rows: Row[] = []
  const options = { pairs, rounds: 2, seconds: SECONDS }
  for await (rows of measureThreads(() => [system('a'), system('b')], options));
  return { rows, events: events.join(' '), rates }
}

t.test('in rounds, each system starts and warms up once, and gets all loads in a row', async t => {
  const { rows, events, rates } = await measure(0)
  t.equal(events, '+a warm +b warm a b a -a -b')
  t.same(
    rows.map(({ series }) => series[1]!.reports.map(({ p50Ms }) => p50Ms)),
    [1, 2, 4, 6, 16, 32, 64, 1].map(threads => [threads, threads])
  )
  t.same(rates, [1_000, 1_000, 1_000, 1_000], 'others send once in each round of each system')
  t.equal(slowdownLines(rows)[4], '| 6 threads | 6.00 | 6.00 |')
})

t.test('in pairs, each system starts anew and runs alone', async t => {
  const { events } = await measure(2)
  t.equal(events, '+a warm a -a +b warm b -b +b warm b -b +a warm a -a')
})
