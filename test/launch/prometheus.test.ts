// tier: default; needs: promtool
/** Alert rules and Grafana board: the metrics that they name exist, and Prometheus reads them. */
import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import t from 'tap'
import { startMetrics } from '../../src/launch/startup/metricsStart.ts'
import { silentLogger } from '../../src/platform/index.ts'
import { serving, startBroker } from '../broker/helpers.ts'
import { freePort } from '../helpers/freePorts.ts'
import { needs } from '../helpers/needs.ts'

const run = promisify(execFile)
const RULES = 'deploy/prometheus/ledgermq.rules.yml'
const BOARD = 'deploy/prometheus/grafana.json'

/** Finds the expressions of the board, below whatever key. */
function expressions(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return []
  return Object.entries(value).flatMap(([key, inner]) =>
    key === 'expr' ? [String(inner)] : expressions(inner)
  )
}

t.test('all metrics of the alert rules and of the board exist', async t => {
  const port = await freePort()
  const broker = await startBroker(t, {
    metricsExporterType: 'PROM',
    metricsPromExporterHost: '127.0.0.1',
    metricsPromExporterPort: String(port)
  })
  await serving(broker)
  const server = await startMetrics(broker, silentLogger)
  t.teardown(() => server?.close())
  const response = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
  const known = new Set([...response.matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name))
  t.match(response, /^ledgermq_raft_leads\{.*\} 1$/m)
  t.match(response, /^ledgermq_memory_used_bytes\{.*share="log".*\} \d+$/m)
  t.match(response, /^ledgermq_memory_limit_bytes\{.*share="state".*\} [1-9]\d+$/m)
  t.match(response, /^process_resident_memory_bytes\{.*node_id="b".*\} \d+$/m)
  const texts = [
    readFileSync(RULES, 'utf8'),
    ...expressions(JSON.parse(readFileSync(BOARD, 'utf8')))
  ]
  const names = texts.flatMap(text =>
    [...text.matchAll(/\b(?:rocketmq|ledgermq|process|nodejs)_\w+/g)].map(
      ([name]) => name as string
    )
  )
  t.ok(names.length > 40, 'there is something to compare')
  for (const name of new Set(names)) t.ok(known.has(name.replace(/_(?:count|bucket)$/, '')), name)
})

t.test(
  'each alert has a case in which it fires, a scenario on a real cluster and a remedy',
  async t => {
    const cases = readFileSync('deploy/prometheus/ledgermq.test.yml', 'utf8')
    const scenes = readFileSync('test/programs/alerts/scenarios.ts', 'utf8')
    const guide = readFileSync('docs/operating/monitoring.md', 'utf8')
    for (const [, name = ''] of readFileSync(RULES, 'utf8').matchAll(/- alert: LedgerMQ(\w+)/g)) {
      t.match(cases, new RegExp(`alertname: LedgerMQ${name}\\s+exp_alerts:\\s+- `), name)
      t.ok(scenes.includes(`'${name}'`), name)
      t.ok(guide.includes(`| \`LedgerMQ${name}\` |`), name)
    }
  }
)

t.test('the alerts fire when they should, and only then', needs('promtool'), async t => {
  try {
    await run('promtool', ['test', 'rules', 'ledgermq.test.yml'], { cwd: 'deploy/prometheus' })
    t.pass('promtool agrees')
  } catch (error) {
    t.fail((error as { stdout?: string }).stdout ?? String(error))
  }
})
