/**
 * Runs RocketMQ's clients and ours through faults, for the table in docs/operating/failover.md.
 * Prints TAP. Exits with status 1 if a cell misses a goal, and with 2 if it cannot run here.
 */
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { Command } from 'commander'
import { isInside, missingNamespaces, runInside } from '../../chaos/isolation.ts'
import { CONTROLLER_VERSION, rocketMqClassPath } from '../../chaos/systems.ts'
import { buildTools } from '../../lastingFaults/cluster.ts'
import { CLIENTS, type Client, KINDS, type Kind, topicOf } from './clients.ts'
import { FAULTS, type Fault } from './faults.ts'
import { type Cells, measure } from './measure.ts'
import { recordCells } from './table.ts'
import type { Figures } from './tally.ts'

const namesOf = (all: readonly { name: string }[]): string => all.map(({ name }) => name).join()

const options = new Command('client-faults')
  .description('Runs the official clients through faults (root, Linux, cc, JDK 17, Maven, Go).')
  .option('--only <names>', 'the faults', namesOf(FAULTS))
  .option('--clients <names>', 'the clients', namesOf(CLIENTS))
  .option('--slack <ms>', 'added to the goals for times, on a busy machine', Number, 0)
  .option('--record', 'put the figures into the table')
  .option('--directory <directory>', 'keep events and logs there')
  .parse()
  .opts<{ only: string; clients: string; slack: number; record?: true; directory?: string }>()

const faults = selected(FAULTS, options.only)
const clients = selected(CLIENTS, options.clients)

process.exit(isInside() ? await runFault(faults[0]!, options.directory!) : await main())

function selected<T extends { name: string }>(all: readonly T[], names: string): T[] {
  return names.split(',').map(name => {
    const found = all.find(each => each.name === name)
    if (found === undefined) throw new Error(`${name} is not one of ${namesOf(all)}`)
    return found
  })
}

function clientsOf({ routePollMs }: Fault): Client[] {
  return clients.filter(({ name }) => routePollMs === undefined || name.startsWith('java'))
}

async function main(): Promise<number> {
  const lacking = await missingNamespaces()
  if (lacking !== null) {
    console.error(lacking)
    return 2
  }
  // The runs have no network for downloads.
  if (faults.some(fault => fault.isRocketMq)) await rocketMqClassPath(CONTROLLER_VERSION)
  await Promise.all(clients.map(client => client.install?.()))
  const root = options.directory ?? (await mkdtemp(join(tmpdir(), 'ledgermq-client-faults-')))
  await mkdir(root, { recursive: true })
  buildTools(root)
  let status = 0
  for (const fault of faults) if (!(await report(fault, root))) status = 1
  if (options.directory === undefined && status === 0) await rm(root, { recursive: true })
  else console.error(`Events and logs are in ${root}.`)
  return status
}

async function runFault(fault: Fault, root: string): Promise<number> {
  const directory = join(root, fault.name)
  const cells = await measure(fault, clientsOf(fault), root, directory)
  await writeFile(join(directory, 'result.json'), JSON.stringify(cells))
  return 0
}

/** Runs the fault in namespaces of its own. Resolves to whether all cells met their goals. */
async function report(fault: Fault, root: string): Promise<boolean> {
  await rm(join(root, fault.name), { recursive: true, force: true })
  const args = [...process.argv.slice(2), '--only', fault.name, '--directory', root]
  if ((await runInside(args)) !== 0) {
    console.log(`not ok - ${fault.title} ended early`)
    return false
  }
  const cells: Cells = JSON.parse(await readFile(join(root, fault.name, 'result.json'), 'utf8'))
  if (options.record) recordCells(fault.name, cells)
  const results = clientsOf(fault).flatMap(client =>
    client.kinds.map(kind => {
      const figures = cells[topicOf(client, kind)]!
      const isOk = fault.isRocketMq || meetsGoals(fault, client, kind, figures)
      console.log(`${isOk ? 'ok' : 'not ok'} - ${fault.title}: ${client.title}, ${KINDS[kind]}`)
      console.log(`# ${Object.entries(figures).flat().join(' ')}`)
      return isOk
    })
  )
  return !results.includes(false)
}

function meetsGoals(fault: Fault, client: Client, kind: Kind, figures: Figures): boolean {
  if (figures.lost > 0 || (kind === 'orderly' && figures.reordered > 0)) return false
  // A single message waits for its lease or transaction check if the crash takes a request along.
  const mayWait = client.needsProxy || kind === 'pop' || kind === 'transactional'
  const waitedMs = mayWait ? figures.stallMs : figures.deliveryMs
  return waitedMs <= (fault.deliveryMsMax ?? Number.POSITIVE_INFINITY) + options.slack
}
