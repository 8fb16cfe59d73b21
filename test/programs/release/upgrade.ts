/**
 * A cluster of the last release is upgraded while clients use it, and then downgraded. The release is
 * built with its own dependencies, which needs a registry, and a clone that is not shallow.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, renameSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { Command } from 'commander'
import { isInside } from '../chaos/isolation.ts'
import { buildDefaultClients } from '../interop/defaultClients.ts'
import { PLAIN_HELP, runOnCluster } from '../production/environment.ts'
import { testUpgrade } from './upgradeCases.ts'

/** Commit of the last release, 0.6.0. */
const RELEASE = 'efd3f5913e4c9dfabf68f0ff8c10e9bcc8539cdd'
const ARCHIVE_BYTES_MAX = 256 * 1024 * 1024
const JAVA_CLIENT = '4.9.8'
/** Each leader's shutdown takes 35 s, and the machine may be slow. */
const TIMEOUT_MS = 900_000

const options = new Command('upgrade')
  .option('--plain', PLAIN_HELP)
  .parse()
  .opts<{ plain?: true }>()
// The namespaces have no network, so the builds come first.
const release = releaseFolder()
if (!isInside()) {
  await buildDefaultClients(JAVA_CLIENT)
  process.exit(await runOnCluster(options))
}
// Loaded late, because tap prints a report in each process that imports it.
const { default: t } = await import('tap')
t.setTimeout(TIMEOUT_MS)
await t.test('the last release', t => testUpgrade(t, release, JAVA_CLIENT))
t.end()
// The servers and clients of a failed run would keep it alive.
setImmediate(() => process.exit(t.passing() ? 0 : 1))

/** Returns the folder of the release, built at the first call. */
function releaseFolder(): string {
  const folder = resolve(`build/release-${RELEASE.slice(0, 8)}`)
  if (existsSync(folder)) return folder
  const unfinished = `${folder}.new`
  rmSync(unfinished, { recursive: true, force: true })
  mkdirSync(unfinished, { recursive: true })
  const input = execFileSync('git', ['archive', RELEASE], { maxBuffer: ARCHIVE_BYTES_MAX })
  execFileSync('tar', ['-x'], { cwd: unfinished, input })
  execFileSync(join(unfinished, 'scripts/build.sh'), { stdio: 'inherit' })
  renameSync(unfinished, folder)
  return folder
}
