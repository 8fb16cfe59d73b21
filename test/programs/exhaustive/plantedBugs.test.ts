// tier: thorough (each bug needs a search)
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { MUTANTS } from '../sim/mutantList.ts'
import { plant } from '../sim/plant.ts'
import { SCENARIOS } from './scenarios.ts'
import type { Search } from './search.ts'

t.setTimeout(600_000)

const FOLDERS = ['src/raft/core', 'test/raft/core', 'test/programs/exhaustive']
const ACTIONS_MAX = 16

/** Each planted bug of the rules for recovery, the scenario that finds it, and the broken rule. */
const BUGS: [string, string, RegExp][] = [
  ['M19', 'majority', /^leader completeness/],
  ['R-D6', 'killed-leader', /^leader completeness/],
  ['R-D6a', 'late-message', /^leader completeness/],
  ['R-D6w', 'first-start', /^progress/],
  ['R-D6wa', 'majority', /^leader completeness/],
  ['R-D6wb', 'majority', /^leader completeness/],
  ['R-D6wc', 'majority', /^unmarked fork/],
  ['R-D6wd', 'promotion', /^leader completeness/],
  ['R-D6x', 'promotion', /^leader completeness/],
  ['R-D6xa', 'slave', /^progress: no leader without the operator/],
  ['R-D6xb', 'demotion', /^progress: no leader, and no member logs why/],
  ['R-M7', 'removal', /^commit rule/]
]

t.test('every planted bug of R-D6, R-D6w and R-D6x is listed here', async t => {
  const ids = MUTANTS.map(({ id }) => id).filter(id => id.startsWith('R-D6'))
  t.strictSame(
    ids.filter(id => !BUGS.some(([listed]) => listed === id)),
    []
  )
})

for (const [id, name, rule] of BUGS) {
  const mutant = MUTANTS.find(each => each.id === id)!
  t.test(`the scenario ${name} finds ${id}: ${mutant.bug}`, async t => {
    const copy = join(t.testdir(), 'build')
    t.equal(plant(mutant, copy, FOLDERS), null)
    writeFileSync(join(copy, 'package.json'), '{ "type": "module" }')
    const url = pathToFileURL(join(copy, 'test/programs/exhaustive/search.js'))
    const planted = (await import(url.href)) as { Search: typeof Search }
    const scenario = SCENARIOS.find(each => each.name === name)!
    t.ok(scenario.isQuick, 'CI shows that the scenario passes without the bug')
    const { violation, trace } = new planted.Search(scenario).run()
    const actions = trace.filter(line => !line.startsWith(' '))
    t.match(violation, rule)
    t.ok(actions.length > 0 && actions.length <= ACTIONS_MAX, actions.join('; '))
  })
}
