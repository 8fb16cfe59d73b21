// tier: default
import t from 'tap'
import { thorough } from '../../helpers/needs.ts'
import { SCENARIOS } from './scenarios.ts'
import { Search } from './search.ts'
import { RowSet } from './tables.ts'

t.setTimeout(600_000)

const majority = SCENARIOS.find(({ name }) => name === 'majority')!

t.test(
  'no execution with a power loss of the leader and one election breaks a rule',
  thorough(),
  async t => {
    const search = new Search({ ...majority, powerLosses: ['n0'] })
    const { violation, trace, states } = search.run()
    t.equal(violation, null, trace.join('\n'))
    t.ok(states > 1000, `${states} states`)
    t.doesNotThrow(() => search.verifyKeys(), 'states with one key behave alike')
  }
)

t.test('a search fails if it is cut short, or if its prefix is impossible', async t => {
  t.throws(() => new Search(majority).run(10), /More than 10 states/)
  t.throws(() => new Search({ ...majority, prefix: ['propose n1'] }).run(), /cannot propose n1/)
})

t.test('a set of rows keeps each row once, in order, while it grows', async t => {
  const set = new RowSet(2)
  const rows = Array.from({ length: 20_000 }, (_, at) => Int32Array.of(at % 7, Math.floor(at / 7)))
  t.ok(rows.every(row => !set.has(row) && set.add(row)))
  t.ok(rows.every(row => set.has(row) && !set.add(row)))
  const row = new Int32Array(2)
  set.read(12_345, row)
  t.strictSame([set.size, row], [rows.length, rows[12_345]])
})
