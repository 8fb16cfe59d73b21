// tier: thorough (a long run)
/**
 * Each kind of topic, with each operator's command, with a consumer in each state. The cells of one
 * command share a cluster and run concurrently, each on its own topic.
 */
import t, { type Test } from 'tap'
import { reasonOf } from '../../../src/platform/index.ts'
import { compareText } from '../../../src/protocol/index.ts'
import { TOPIC_KINDS, type TopicKind } from '../../../src/protocol/topicKinds.ts'
import { sized, thorough } from '../../helpers/needs.ts'
import { Cell, KINDS, OLD, STATES } from './cell.ts'
import { COMMANDS, type Command, type Outcome } from './commands.ts'
import { Cleanups, fixtureAt, startGroup, startTestCluster } from './fixture.ts'
import { KEYS } from './readers.ts'

/** Selects cells by kind, consumer and state, as in CELLS="lite gRPC". The suite selects all. */
const CHOSEN = process.env['CELLS']
/** Without a selection, one cell in this many runs. */
const SAMPLE = sized(37, 11)
/** One cell in this many is repeated with a failover after its command. */
const FAILOVER_SAMPLE = CHOSEN === undefined ? 37 : 7
/** Cells that share a cluster. More of them overload a small machine, and requests time out. */
const BATCH = 24
/** Each follows all other messages of its key, so nothing unexpected is still on its way. */
const NEW = KEYS.map(key => `${key}-new`)
const LAST = KEYS.map(key => `${key}-last`)

const ROWS = (Object.keys(TOPIC_KINDS) as TopicKind[]).flatMap(kind =>
  KINDS[kind].ways.flatMap(way => STATES.map(state => [kind, way, state] as const))
)

async function checkRejection(running: Promise<unknown>, { rejection }: Outcome): Promise<void> {
  if (rejection === undefined) return void (await running)
  const reason = await running.then(() => 'it succeeded', reasonOf)
  if (!rejection.test(reason)) throw new Error(`expected ${rejection}, but ${reason}`)
}

async function checkDeliveries(cell: Cell, outcome: Outcome): Promise<void> {
  await cell.proceed()
  await cell.send(NEW)
  await cell.receive([...outcome.delivered, ...NEW])
  await cell.send(LAST)
  await cell.receive(LAST)
  const expected = [...outcome.delivered, ...NEW, ...LAST]
  const found = [...cell.delivered]
  const count = (values: string[], value: string) => values.filter(each => each === value).length
  for (const value of outcome.fetched ?? [])
    if (count(found, value) > count(expected, value)) found.splice(found.indexOf(value), 1)
  const textOf = (values: string[]): string =>
    String(
      cell.isOrdered ? values.sort((a, b) => a[0]!.localeCompare(b[0]!)) : values.sort(compareText)
    )
  const inOrder = (values: string[]): string =>
    textOf(values.filter(value => outcome.unordered?.includes(value) !== true))
  const isSame = `${found.toSorted(compareText)}` === `${expected.toSorted(compareText)}`
  if (!isSame || inOrder(found) !== inOrder(expected))
    throw new Error(`expected ${expected}, but got ${cell.delivered}`)
}

/** Resolves to the faults of the command's cells. */
async function faultsOf(
  command: Command,
  rows: typeof ROWS,
  cleanups: Cleanups,
  failsOver = false
) {
  const group = failsOver ? await startGroup(cleanups) : null
  const cluster = group ?? (await startTestCluster(cleanups, command.settings))
  const fixture = await fixtureAt(cleanups, cluster.address)
  const cells = rows.map(row => new Cell(fixture, ...row))
  const faults = new Map<Cell, string>()
  const step = (run: (cell: Cell) => Promise<void>) =>
    Promise.all(
      cells
        .filter(cell => !faults.has(cell))
        .map(cell => run(cell).catch(error => faults.set(cell, `${cell.name}: ${reasonOf(error)}`)))
    )
  const outcomeOf = (cell: Cell): Outcome => command.outcomes[cell.kind](cell)
  try {
    await step(cell => cell.prepare(command.first ?? OLD))
    const run = await command.begin({ cleanups, cluster, cells })
    await step(cell => checkRejection(run(cell), outcomeOf(cell)))
    // A pop whose response dies with the leader hides its messages for the whole invisible time.
    if (failsOver)
      await step(async cell => {
        if (cell.state === 'idle') await cell.receive(outcomeOf(cell).delivered)
      })
    await group?.failOver()
    await step(cell => checkDeliveries(cell, outcomeOf(cell)))
  } finally {
    await Promise.all(cells.map(cell => cell.close()))
  }
  return [...faults.values()].sort(compareText)
}

/** Returns one in `every` rows. Each column gets different ones. */
function sampleOf(column: number, every: number): typeof ROWS {
  const chosen = ROWS.filter(row => new RegExp(CHOSEN ?? '').test(row.join(' ')))
  return chosen.filter((_, at) => (at + 7 * column) % every === 0)
}

async function check(t: Test, command: Command, rows: typeof ROWS, failsOver = false) {
  for (let at = 0; at < rows.length; at += BATCH) {
    const cleanups = new Cleanups()
    const faults = faultsOf(command, rows.slice(at, at + BATCH), cleanups, failsOver)
    for (const fault of await faults.finally(() => cleanups.run())) t.fail(fault)
  }
  t.pass(`${rows.length} cells`)
}

t.jobs = 2
const columns = Object.entries<Command>(COMMANDS)
for (const [column, [name, command]] of columns.entries())
  t.test(`${name}: each cell delivers what it states`, t =>
    check(t, command, sampleOf(column, CHOSEN === undefined ? SAMPLE : 1))
  )
for (const [column, [name, command]] of columns.entries())
  if (!['copy', 'trim'].includes(name))
    t.test(`after a failover, ${name} still has its effect`, thorough(), t =>
      check(t, command, sampleOf(column, FAILOVER_SAMPLE), true)
    )
