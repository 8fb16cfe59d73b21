/**
 * Measures a group under lasting faults: slow disks, slow links and stalls. Prints the table of
 * docs/operating/failover.md. `scripts/suite.sh lasting-faults --help` shows the options.
 *
 * Exits with status 1 if a row misses a goal, and with 2 if it cannot run here.
 */
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { Command, Option } from 'commander'
import { resolveClassPath } from '../../../bench/peers/rocketmq.ts'
import { isInside, missingNamespaces, runInside } from '../chaos/isolation.ts'
import { buildTools } from './cluster.ts'
import { measure, type Result } from './measure.ts'
import type { Row } from './row.ts'
import { ROWS } from './rows.ts'

/** Elections in a minute, or in a shorter run. */
const ELECTIONS_MAX = 3

const options = new Command('lasting-faults')
  .description('Measures a group of real processes under lasting faults (root, Linux, cc).')
  .option('--only <pattern>', 'the rows whose whole names match this regular expression', '.*')
  .option('--list', 'show the rows')
  .option('--seconds <number>', 'duration of each fault', Number, 60)
  .option('--jobs <number>', 'rows that run side by side', Number, 4)
  .option('--slack <ms>', 'added to the goals for times, on a busy machine', Number, 0)
  .addOption(new Option('--system <name>').choices(['ledgermq', 'rocketmq']).default('ledgermq'))
  .option('--directory <directory>', 'keep histories and logs there')
  .option('--tap', 'print TAP instead of a table')
  .parse()
  .opts<{
    only: string
    list?: true
    seconds: number
    jobs: number
    slack: number
    system: 'ledgermq' | 'rocketmq'
    directory?: string
    tap?: true
  }>()

const isOwn = options.system === 'ledgermq'
const rows = ROWS.filter(
  row => new RegExp(`^(${options.only})$`).test(row.name) && (isOwn || row.ownOnly !== true)
)

// The clients of a row that failed may still be retrying.
process.exit(isInside() ? await runRow(rows[0]!, options.directory!) : await main())

async function main(): Promise<number> {
  if (options.list) {
    for (const { name, title } of rows) console.log(`${name.padEnd(20)} ${title}`)
    return 0
  }
  const lacking =
    rows.length === 0 ? 'No row has that name: --list shows them.' : await missingNamespaces()
  if (lacking !== null) {
    console.error(lacking)
    return 2
  }
  // The rows have no network for downloads.
  if (!isOwn) await resolveClassPath()
  for (const row of rows) await row.install?.()
  const root = options.directory ?? (await mkdtemp(join(tmpdir(), 'ledgermq-lasting-faults-')))
  await mkdir(root, { recursive: true })
  buildTools(root)
  process.setMaxListeners(rows.length + 1)
  if (!options.tap) {
    console.log('| fault | sends | failed | longest gap | delivery | elections | lost | |')
    console.log('|---|---|---|---|---|---|---|---|')
  }
  let status = 0
  const work = async (queue: Row[]): Promise<void> => {
    for (let row = queue.shift(); row !== undefined; row = queue.shift())
      if (!report(row, await runIsolated(row, root))) status = 1
  }
  const shared = rows.filter(row => row.alone !== true)
  await Promise.all(Array.from({ length: options.jobs }, () => work(shared)))
  await work(rows.filter(row => row.alone === true))
  if (options.directory === undefined && status === 0) await rm(root, { recursive: true })
  else console.error(`Histories and logs are in ${root}.`)
  return status
}

/** Runs the row in namespaces of its own. Resolves to null if it ended early. */
async function runIsolated(row: Row, root: string): Promise<Result | null> {
  await rm(join(root, row.name), { recursive: true, force: true })
  const args = [...process.argv.slice(2), '--only', row.name, '--directory', root]
  if ((await runInside(args, { LEDGERMQ_CHAOS_MEMBERS: String(row.members ?? 3) })) !== 0)
    return null
  return JSON.parse(await readFile(join(root, row.name, 'result.json'), 'utf8')) as Result
}

async function runRow(row: Row, root: string): Promise<number> {
  const directory = join(root, row.name)
  const { system, seconds } = options
  const result = await measure(row, seconds * 1000, { system, tools: root, directory })
  await writeFile(join(directory, 'result.json'), JSON.stringify(result))
  return 0
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`
}

function missedGoals(row: Row, result: Result): string[] {
  const missed = [...result.violations]
  const electionsMax = ELECTIONS_MAX * Math.max(1, options.seconds / 60)
  if (result.elections > electionsMax) missed.push(`more than ${electionsMax} elections`)
  // A group that stops for good has no elections either.
  const gapMsMax = row.gapMsMax ?? (options.seconds * 1000) / 2
  if (result.gapMs > gapMsMax + options.slack) missed.push(`a gap above ${seconds(gapMsMax)}`)
  if (row.deliveryMsMax !== undefined && result.deliveryMs > row.deliveryMsMax + options.slack)
    missed.push(`a delivery after more than ${seconds(row.deliveryMsMax)}`)
  return missed
}

/** Prints the row, and returns whether it met its goals. */
function report(row: Row, result: Result | null): boolean {
  if (result === null) {
    console.log(
      options.tap ? `not ok - ${row.title} ended early` : `| ${row.title} | ended early |`
    )
    return false
  }
  const { acknowledged, failed, gapMs, deliveryMs, elections, lost, note } = result
  const missed = missedGoals(row, result)
  const remarks = [note, ...missed.map(text => `MISSED: ${text}`)].filter(Boolean).join('; ')
  const [gap, delivery] = [seconds(gapMs), seconds(deliveryMs)]
  if (options.tap) {
    console.log(`${missed.length === 0 ? 'ok' : 'not ok'} - lasting fault: ${row.title}`)
    console.log(`# ${failed} failed, gap ${gap}, delivery ${delivery}, ${elections} elections`)
    if (remarks !== '') console.log(`# ${remarks}`)
  } else {
    const cells = [row.title, acknowledged, failed, gap, delivery, elections, lost, remarks]
    console.log(`| ${cells.join(' | ')} |`)
  }
  return missed.length === 0
}
