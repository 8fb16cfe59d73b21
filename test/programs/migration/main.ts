/**
 * Rehearses docs/start/migration.md with its own command lines, on a real RocketMQ with accounts:
 *
 *   scripts/suite.sh migration [--seeds 1..5] [--release 5.5.1] [--source dledger|master|controller]
 *                             [--rounds 1] [--jobs 1] [--java] [--plain]
 *
 * Without `--plain`, clients verify the servers' certificate, and the new members enforce TLS and
 * have member certificates, as in docs/operating/production.md. A single master and its name server
 * enforce TLS too. The clients' access depends on their address.
 *
 * Each seed makes a random history, replaces RocketMQ with three members while clients run, adds
 * more history, and rolls back; `--rounds` times. Then it stops RocketMQ and imports its store.
 * Servers are paused and killed within the steps. After each move, everything that clients can read
 * is compared. The seed chooses the storage settings of 5.5, and the source unless it is given.
 * RocketMQ's Java clients poll their routes often; with `--java` they keep their defaults, which
 * need 35 s for a cutover. `--jobs` runs several seeds at once, and prints only their results. A
 * seed that fails keeps its logs and stores in TMPDIR.
 * Needs JDK 17, Maven, iproute2, procps and namespaces.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { resolveClassPath } from '../../../bench/peers/rocketmq.ts'
import { isInside } from '../chaos/isolation.ts'
import { buildDefaultClients } from '../interop/defaultClients.ts'
import { runOnCluster } from '../production/environment.ts'
import { cost, log, logTo } from './log.ts'
import { JAVA_CLIENT, Rehearsal } from './rehearsal.ts'
import { NETWORK, Runbook } from './runbook.ts'
import { Source, type SourceKind } from './source.ts'

/** Ends a seed in which a command hangs. */
const SEED_MS_MAX = 900_000
/** Time for the JVMs to print their threads after a failure. */
const THREADS_MS = 1_000

const { values: options } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1' },
    release: { type: 'string', default: '5.5.1' },
    source: { type: 'string' },
    rounds: { type: 'string', default: '1' },
    jobs: { type: 'string', default: '1' },
    java: { type: 'boolean', default: false },
    plain: { type: 'boolean', default: false }
  }
})
const { release, java } = options
const jobs = Number(options.jobs)

if (!isInside()) {
  // The namespaces have no network.
  await resolveClassPath(release)
  await buildDefaultClients(JAVA_CLIENT)
  const [first = 1, last = first] = options.seeds.split('..').map(Number)
  let next = first
  const results: boolean[] = []
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => (next = last + 1))
  const work = async (): Promise<void> => {
    while (next <= last) {
      const seed = next++
      const args = [...process.argv.slice(2), '--seeds', String(seed)]
      const isOk = (await runOnCluster({ plain: options.plain, network: NETWORK }, args)) === 0
      const title = `${kindOf(seed)} of ${release}, seed ${seed}`
      console.log(`${isOk ? 'ok' : 'not ok'} ${results.push(isOk)} - ${title}`)
    }
  }
  await Promise.all(Array.from({ length: jobs }, work))
  console.log(`1..${results.length}`)
  process.exit(results.includes(false) ? 1 : 0)
}

const kind = kindOf(Number(options.seeds))
const name = `ledgermq-rehearsal-${kind}-${release}-${options.seeds}-`
const directory = mkdtempSync(join(tmpdir(), name))
logTo(`${directory}/rehearsal.log`, jobs > 1)
const runbook = await Runbook.open(directory)
const source = new Source(release, kind, runbook.workstation, runbook.old)
process.once('uncaughtException', fail)
setTimeout(() => fail(new Error('the seed does not end')), SEED_MS_MAX)
const rehearsal = new Rehearsal(runbook, source, Number(options.seeds), java)
await rehearsal.run(Number(options.rounds)).catch(fail)
console.log(`# seed ${options.seeds} took ${cost()}`)
await Promise.all([runbook.stop(), source.stop()])
rmSync(directory, { recursive: true })
process.exit(0)

/** Prefers a single master, which costs the least CPU time. */
function kindOf(seed: number): SourceKind {
  return (options.source ?? { 2: 'controller', 5: 'dledger' }[seed % 10] ?? 'master') as SourceKind
}

async function fail({ stack, cause }: Error): Promise<never> {
  logTo(`${directory}/rehearsal.log`, false)
  log(`${stack}\n${cause ?? ''}\nLogs: ${directory}`)
  source.printThreads()
  await pause(THREADS_MS)
  process.exit(1)
}
