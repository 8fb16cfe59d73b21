/**
 * Rehearses docs/start/migration.md with its own command lines, on a real RocketMQ with accounts:
 *
 *   npm run test:migration -- [--seeds 1..5] [--release 4.9.7] [--source dledger|master|controller]
 *                             [--rounds 1] [--java]
 *
 * Each seed makes a random history, replaces RocketMQ with three members while clients run, adds
 * more history, and rolls back; `--rounds` times. Then it stops RocketMQ and imports its store.
 * After each move, everything that clients can read is compared. `--java` adds RocketMQ's Java
 * clients with their default settings, which need the default 35 s for a cutover. Needs JDK 17,
 * Maven, iproute2, procps and namespaces.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { parseArgs } from 'node:util'
import { resolveClassPath } from '../../../bench/peers/rocketmq.ts'
import { isInside, runInside } from '../../chaos/isolation.ts'
import { buildDefaultClients } from '../../interop/defaultClients.ts'
import { JAVA_CLIENT, Rehearsal } from './rehearsal.ts'
import { Runbook } from './runbook.ts'
import { Source, type SourceKind } from './source.ts'

const { values: options } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1' },
    release: { type: 'string', default: '4.9.7' },
    source: { type: 'string', default: 'dledger' },
    rounds: { type: 'string', default: '1' },
    java: { type: 'boolean', default: false }
  }
})
const { release, java } = options

if (!isInside()) {
  // The namespaces have no network.
  await resolveClassPath(release)
  if (java) await buildDefaultClients(JAVA_CLIENT)
  const [first = 1, last = first] = options.seeds.split('..').map(Number)
  const words = process.argv.slice()
  let failed = 0
  for (let seed = first; seed <= last; seed++) {
    process.argv = [...words, '--seeds', String(seed)]
    const verdict = (await runInside()) === 0 ? 'ok' : 'not ok'
    if (verdict !== 'ok') failed += 1
    console.log(`${verdict} ${seed - first + 1} - ${options.source} of ${release}, seed ${seed}`)
  }
  process.exit(failed > 0 ? 1 : 0)
}

const directory = mkdtempSync(join(tmpdir(), 'ledgermq-rehearsal-'))
const runbook = await Runbook.open(directory)
const source = new Source(release, options.source as SourceKind, runbook.workstation, runbook.old)
try {
  await new Rehearsal(runbook, source, Number(options.seeds), java).run(Number(options.rounds))
} catch (error) {
  const { stack, cause } = error as Error
  console.log(`${stack}\n${cause ?? ''}\nLogs: ${directory}`.replace(/^/gm, '# '))
  process.exit(1)
}
await Promise.all([runbook.stop(), source.stop()])
rmSync(directory, { recursive: true })
process.exit(0)
