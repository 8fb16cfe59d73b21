/**
 * Runs all scenarios with RocketMQ's gRPC clients, prints TAP, and records the results for
 * docs/reference/integrations.md. run.sh builds the clients and starts it:
 *   node build/test/programs/interop/grpc/main.js NAMESERVER ENDPOINT LANGUAGE=COMMAND …
 * All languages run a scenario together, so that the cluster fails once for all of them.
 * SCENARIOS in the environment is a pattern that selects titles.
 */
import t from 'tap'
import { Admin } from '../../../../src/client/index.ts'
import { reasonOf } from '../../../../src/platform/index.ts'
import { type Result, recordResults } from '../results.ts'
import { Fixture, type Scenario } from './fixture.ts'
import { LANGUAGES } from './languages.ts'
import { OUTAGES } from './outages.ts'
import { SCENARIOS } from './scenarios.ts'

const LIMIT_MS = 1_800_000

const [nameServers = '', endpoint = '', ...clients] = process.argv.slice(2)
const selection = new RegExp(process.env['SCENARIOS'] ?? '')
const cluster = { admin: new Admin({ nameServers }), nameServers, endpoint }
const fixtures = clients.map(client => {
  const [key = '', command = ''] = client.split(/=(.*)/s)
  return new Fixture(cluster, key, LANGUAGES[key]!, command)
})

/** Runs a scenario for all fixtures. Each step runs when all that have not ended wait for it. */
function runTogether({ needs, steps = [], run }: Scenario): Promise<(Result | Error)[]> {
  let running = fixtures.length
  let waiting: ((done: Promise<unknown>) => void)[] = []
  let next = 0
  const advance = (): void => {
    if (waiting.length === 0 || waiting.length < running) return
    const done = steps[next++]!(cluster)
    for (const resume of waiting) resume(done)
    waiting = []
  }
  const step = async (): Promise<void> => {
    await new Promise(resolve => {
      waiting.push(resolve)
      advance()
    })
  }
  return Promise.all(
    fixtures.map(async fixture => {
      try {
        if (needs !== undefined && !fixture.has(needs)) return 'unsupported'
        return (await run(fixture, step)) ?? 'pass'
      } catch (error) {
        return new Error(reasonOf(error))
      } finally {
        running--
        advance()
      }
    })
  )
}

t.setTimeout(LIMIT_MS)
t.teardown(async () => {
  await Promise.all(fixtures.map(fixture => fixture.end()))
  await cluster.admin.close()
})
t.before(() =>
  Promise.all(
    fixtures.map(async fixture => {
      fixture.producer = await fixture.startProducer()
    })
  )
)

for (const scenario of [...SCENARIOS, ...OUTAGES].filter(({ title }) => selection.test(title)))
  t.test(scenario.title, { timeout: LIMIT_MS }, async t => {
    const programs = (await runTogether(scenario)).map((outcome, i) => {
      const { name, version, faults } = fixtures[i]!.language
      if (outcome instanceof Error) t.fail(`${name}: ${outcome.message}`)
      else if (outcome === 'unsupported') t.pass(name, { skip: 'not in this client' })
      else t.pass(typeof outcome === 'string' ? name : `${name}, with its own fault`)
      const result = outcome instanceof Error ? 'fail' : outcome
      return { name, version, results: { [scenario.title]: result }, faults }
    })
    recordResults('grpc', programs)
  })
