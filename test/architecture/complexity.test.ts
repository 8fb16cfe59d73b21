// tier: default
/**
 * Biome can exempt only whole files from its limit on complexity. This test narrows the exemptions
 * to functions: complexFunctions.json names a file once for each function that exceeds the limit.
 */
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import t from 'tap'

const readJson = (path: string) => JSON.parse(readFileSync(path, 'utf8'))

t.test('the list of complex functions has an entry for each of them, and no other', async t => {
  const listed: string[] = readJson('test/architecture/complexFunctions.json').overrides[0].includes
  const { noExcessiveCognitiveComplexity } = readJson('biome.json').linter.rules.complexity
  const rules = { preset: 'none', complexity: { noExcessiveCognitiveComplexity } }
  const folder = t.testdir({ 'limit.json': JSON.stringify({ linter: { rules } }) })
  const options = [
    `--config-path=${folder}/limit.json`,
    '--reporter=json',
    '--max-diagnostics=none'
  ]
  const { stdout } = spawnSync('node_modules/.bin/biome', ['lint', ...options, ...new Set(listed)])
  const diagnostics: { category: string; location: { path: string } }[] = JSON.parse(
    String(stdout)
  ).diagnostics
  const found = diagnostics
    .filter(({ category }) => category === 'lint/complexity/noExcessiveCognitiveComplexity')
    .map(({ location }) => location.path)
  t.strictSame(
    found.sort((a, b) => (a < b ? -1 : 1)),
    listed,
    'split a new function that is too complex; remove the entry of one that no longer is'
  )
})
