import { type ChildProcess, fork } from 'node:child_process'
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync
} from 'node:fs'
import { availableParallelism } from 'node:os'
import { join, resolve } from 'node:path'
import process from 'node:process'
import { pathToFileURL } from 'node:url'
import { DISK, OWN_PROCESS, testFiles } from './declarations.ts'
import { FileQueue } from './fileQueue.ts'
import type { Task } from './severalFiles.ts'

/**
 * Runs the compiled tests and writes TAP reports: `runTests.js REPORTS [--fast | --all] [PATH …]`,
 * where REPORTS is a folder, for `countTests.ts`. Each PATH selects the sources that begin with it.
 * TAP_JOBS processes (default: 4 for each core) run at a time.
 */

const ROOT = 'build/test'
const WITHOUT_DOMAINS = pathToFileURL(resolve(ROOT, 'runner/withoutDomains.js')).href
/**
 * Options of V8 that save a fifth of the CPU time: a process holds all modules, which each full
 * collection marks, and most code runs too briefly to pay for its optimization.
 */
const V8_OPTIONS = [
  '--min-semi-space-size=32',
  '--max-semi-space-size=64',
  '--initial-old-space-size=512',
  '--no-memory-reducer',
  '--no-concurrent-marking',
  '--no-parallel-scavenge',
  // Later versions count invocations instead, and reject this option.
  ...(process.versions.node.startsWith('20.') ? ['--interrupt-budget=500000'] : [])
]
/** Parent of tap's test directories. */
const FIXTURES = '.tap/fixtures'
/** Linux's file system in memory, where a sync costs nothing. */
const SHARED_MEMORY = '/dev/shm'
/** Free space that it must have, bytes. That of a container is smaller. */
const SHARED_MEMORY_BYTES_MIN = 2 * 1024 ** 3
/** Processes for each core: tests wait more than half of their time. */
const JOBS_PER_CORE = 4
const JOBS_MAX = 12
/** Time limit of a file, s. */
const FILE_LIMIT_S = 900
/** Time limit of a file whose process is too busy to notice the one above, ms. */
const BUSY_LIMIT_MS = 1_200_000
/** Characters shown of the error output of a process that fails. */
const LAST_WORDS_MAX = 4000
/** Files that take longer are named, ms. */
const NAMED_MS = 5000

const [reports = '', ...paths] = process.argv.slice(2)
const mode = paths[0]?.startsWith('-') ? paths.shift() : undefined
if (mode !== undefined && mode !== '--fast' && mode !== '--all') {
  console.error(`Unknown option ${mode}: use --fast, --all or none.`)
  process.exit(2)
}
const isFast = mode === '--fast'
const isAll = mode === '--all'
const ENVIRONMENT = {
  ...process.env,
  TESTS: isAll ? 'all' : 'usual',
  // Some files set it for their whole process, and a seed's run depends on the local hour.
  TZ: 'UTC',
  TAP_TIMEOUT: String(FILE_LIMIT_S),
  // tap removes a test's directory before its teardown stops the servers that write there.
  TAP_SAVE_FIXTURE: '1',
  // Node.js 20 parses these at each start, for 75 ms. No test talks to another machine.
  NODE_EXTRA_CA_CERTS: undefined,
  // Programs of bin end before optimizing them pays.
  LEDGERMQ_NODE_OPTIONS: process.env['LEDGERMQ_NODE_OPTIONS'] ?? '--no-opt --single-threaded-gc'
}
const files = testFiles()
  .filter(({ tier }) => isAll || tier === 'fast' || (tier === 'default' && !isFast))
  .filter(({ path }) => paths.length === 0 || paths.some(start => path.startsWith(start)))
  .map(({ path, ...rest }) => ({ file: path.replace(/^test\/(.*)ts$/, '$1js'), ...rest }))
const needing = (need: string): string[] =>
  files.flatMap(({ file, needs }) => (needs.includes(need) ? file : []))
const alone = needing(OWN_PROCESS)
const onDisk = needing(DISK)
const shared = new FileQueue(files.filter(({ file }) => !alone.includes(file)))
const memory = createMemoryFolder(process.env['TEST_MEMORY'] ?? usualMemory())
const troubles: string[] = []

const jobs = Number(
  process.env['TAP_JOBS'] ?? Math.min(JOBS_MAX, JOBS_PER_CORE * availableParallelism())
)
await Promise.all(Array.from({ length: jobs }, (_, index) => runSerially(index)))
writeFileSync(join(reports, 'processes.tap'), troubles.map(text => `not ok - ${text}\n`).join(''))

/** Returns the shared memory if it has room, except for `--all`, which runs on the disk. */
function usualMemory(): string {
  if (isAll || !existsSync(SHARED_MEMORY)) return ''
  const { bavail, blocks, bsize } = statfsSync(SHARED_MEMORY)
  // Brokers also react to the share of a file system that is in use.
  return bavail * bsize >= SHARED_MEMORY_BYTES_MIN && bavail > blocks / 2 ? SHARED_MEMORY : ''
}

/** Creates a folder for test directories in a file system in memory; null if none is named. */
function createMemoryFolder(parent: string): string | null {
  if (parent === '') return null
  const folder = mkdtempSync(join(parent, 'ledgermq-tests-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130))
  return folder
}

async function runSerially(index: number): Promise<void> {
  for (let file = alone.shift(); file !== undefined; file = alone.shift()) {
    const startedMs = performance.now()
    await start(file, file.replace('.test.js', '').replaceAll('/', '-')).ended
    reportTime(file, startedMs)
  }
  for (let round = 1; !shared.isEmpty; round += 1) await runShared(index, round)
}

/** Runs files in one process, until none is left or the process ends. */
async function runShared(index: number, round: number): Promise<void> {
  // The name keeps the test directories of two such processes apart.
  const name = `shared-${index}-${round}`
  const { child, ended } = start('runner/severalFiles.js', name, [name])
  let file: string | undefined
  let startedMs = 0
  const next = (): void => {
    file = shared.take(index)
    startedMs = performance.now()
    if (file === undefined) child.disconnect()
    else {
      const parent = memory === null || onDisk.includes(file) ? FIXTURES : memory
      const directory = resolve(parent, fixtureName(`runner/severalFiles.js-${name}`))
      child.send({ url: pathToFileURL(resolve(ROOT, file)).href, directory } satisfies Task)
    }
  }
  child.on('message', message => {
    // tap sends messages too.
    if ((message as { done?: string }).done === undefined) return
    reportTime(file ?? '', startedMs)
    removeFixtures(`runner/severalFiles.js-${name}`)
    next()
  })
  next()
  await ended
  if (file !== undefined) troubles.push(`${name} ended with ${file}`)
}

interface Started {
  readonly child: ChildProcess
  readonly ended: Promise<void>
}

/** Starts a program of the tests with a report of its own. Notes an end that the report lacks. */
function start(program: string, name: string, argv: string[] = []): Started {
  const report = join(reports, `${name}.tap`)
  const output = openSync(report, 'w')
  // Clients warn of each fault that a test causes, which would look like failures.
  const log = join(reports, `${name}.log`)
  const errors = openSync(log, 'w')
  const child = fork(join(ROOT, program), argv, {
    execArgv: [...V8_OPTIONS, '--enable-source-maps', '--import', WITHOUT_DOMAINS],
    env: ENVIRONMENT,
    stdio: ['ignore', output, errors, 'ipc']
  })
  closeSync(output)
  closeSync(errors)
  const limit = setTimeout(() => child.kill('SIGKILL'), BUSY_LIMIT_MS)
  child.on('message', () => limit.refresh())
  const ended = new Promise<void>(done => {
    child.once('exit', (status, signal) => {
      clearTimeout(limit)
      const failed = /^ *not ok\b/m.test(readFileSync(report, 'utf8'))
      if (status !== 0 && !failed) troubles.push(`${name} ended with ${signal ?? status}`)
      if (status !== 0)
        console.error(`FAILED: ${name}\n${readFileSync(log, 'utf8').slice(-LAST_WORDS_MAX)}`)
      removeFixtures([program, ...argv].join('-'))
      done()
    })
  })
  return { child, ended }
}

/** Returns the name that tap chooses for the directory of a program, by its path and arguments. */
function fixtureName(program: string): string {
  return `${ROOT}/${program}`.replaceAll('/', '-')
}

/** Removes the test directories of a program. */
function removeFixtures(program: string): void {
  for (const parent of memory === null ? [FIXTURES] : [FIXTURES, memory])
    for (const name of existsSync(parent) ? readdirSync(parent) : [])
      try {
        if (name.startsWith(fixtureName(program)))
          rmSync(join(parent, name), { recursive: true, force: true })
      } catch {
        // A write was still under way. The next file's end, or that of the process, tries again.
      }
}

function reportTime(file: string, startedMs: number): void {
  const ms = performance.now() - startedMs
  if (ms > NAMED_MS) console.error(`${(ms / 1000).toFixed(0)} s: ${file.replace('.test.js', '')}`)
}
