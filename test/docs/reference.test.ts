// tier: thorough (takes seconds)
import { readFileSync, statSync } from 'node:fs'
import t from 'tap'
import { serving, startBroker } from '../broker/helpers.ts'
import { declaredMetrics, referencePages } from './reference.ts'

t.test('the generated pages and figures are up to date', async t => {
  for (const [path, generate] of Object.entries(referencePages)) {
    const isCurrent = readFileSync(path, 'utf8') === generate()
    t.ok(
      isCurrent,
      `${path} matches the code and the raw data; if not, run "npm run docs:reference"`
    )
  }
})

t.test('the changelog and the test results do not grow into diaries', async t => {
  t.ok(statSync('CHANGELOG.md').size <= 12_000, 'the changelog has at most 12 KB')
  t.ok(statSync('docs/internals/test-results.md').size <= 8_000, 'the results have at most 8 KB')
})

t.test('the metrics page lists every metric that a broker exports', async t => {
  const broker = await startBroker(t, { metricsExporterType: 'PROM' })
  await serving(broker)
  const declared = new Map(declaredMetrics().map(metric => [metric.name, metric]))
  for (const { name, type, help } of await broker.metrics())
    t.strictSame(declared.get(name), { name, type, help }, name)
})
