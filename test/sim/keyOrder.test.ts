/** KEY_SEEDS=1..10000 plays more seeds, KEY_SEEDS=7..7 one again. */
import process from 'node:process'
import t from 'tap'
import { runKeyOrder } from './keyOrder/run.ts'

const USUAL_SEEDS = 60
const CASES = [
  'crashes',
  'leader changes',
  'failed commits',
  'void commands',
  'lost answers',
  'dead letters',
  'rewinds',
  'resets',
  'trims'
]

t.setTimeout(3_600_000)

t.test('each key stays in order whatever happens to leaders and consumers', async t => {
  const [first = 1, last = USUAL_SEEDS] = process.env['KEY_SEEDS']?.split('..').map(Number) ?? []
  const reached = new Map<string, number>()
  for (let seed = first; seed <= last; seed++) {
    const { violations, counts } = await runKeyOrder(seed)
    if (violations.length > 0) {
      t.fail(`seed ${seed}: ${violations[0]}`)
      return
    }
    for (const [name, count] of counts) reached.set(name, (reached.get(name) ?? 0) + count)
  }
  t.pass(
    `seeds ${first} to ${last}: ${[...reached].map(([name, count]) => `${count} ${name}`).join(', ')}`
  )
  if (last - first + 1 >= USUAL_SEEDS) for (const name of CASES) t.ok(reached.has(name), name)
})
