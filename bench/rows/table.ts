import { execFileSync } from 'node:child_process'
import os from 'node:os'
import process from 'node:process'
import { memoryLimitOf } from '../../test/programs/production/definition.ts'
import { Floor } from '../clusters/floor.ts'
import { LedgerMq, POSITIONS, type Variant } from '../clusters/ledgermq.ts'
import {
  LOADS,
  type Load,
  type Options,
  type PeerName,
  type RowName,
  type Space
} from '../harness/options.ts'
import { alternate } from '../harness/rounds.ts'
import {
  measurePairs,
  measureRow,
  reportSkipped,
  start,
  startPeers,
  stop,
  warmUp
} from '../harness/running.ts'
import type { System } from '../harness/system.ts'
import { WARM_UP_HEAD, warmUntilLevel, warmUpLine } from '../harness/warmUp.ts'
import { measureProducer, resolveProducer } from '../peers/javaProducer.ts'
import { kafkaSystems } from '../peers/kafka.ts'
import { Nats } from '../peers/nats.ts'
import { NO_FSYNC, RocketMq } from '../peers/rocketmq.ts'
import { CASES_HEAD, type Case, caseLine, lastRejection, uncertainty } from '../report/cases.ts'
import {
  known,
  medianOf,
  PAIRS_HEAD,
  pairLine,
  type Series,
  TABLE_HEAD,
  tableLine
} from '../report/figures.ts'
import { type Result, type Row, save } from '../report/results.ts'
import { SERVICES_HEAD, serviceLine, shapeName } from '../report/serviceFigures.ts'
import { fillBacklog, readBacklog, readDuring, sendToGroups } from './consume.ts'
import { longBacklog, manyClients, manyQueues } from './flat.ts'
import { ledgerMqSide, measureKinds, printKinds, rocketMqSide } from './kinds.ts'
import { openLoop } from './openLoop.ts'
import { measureServices } from './services.ts'
import { STARTS_HEAD, startLine, startTimes } from './start.ts'
import { measureThreads, slowdownLines } from './threads.ts'

/** RocketMQ rejects sends that have waited 200 ms, and its benchmark producer then sleeps for 3 s. */
export const NO_FAST_FAILURE = [
  'waitTimeMillsInSendQueue=10000',
  'osPageCacheBusyTimeOutMills=10000'
]

const CONTROLLER = { version: '5.5.1', mode: 'controller', more: NO_FAST_FAILURE } as const

const PEERS: Readonly<Record<PeerName, (options: Options) => System[]>> = {
  nats: () => [new Nats('always'), new Nats('default')],
  rocketmq: ({ rows, zones }) => [
    new RocketMq({ more: NO_FAST_FAILURE, zones }),
    ...(rows.includes('secured')
      ? [new RocketMq({ more: NO_FAST_FAILURE, security: 'accounts', zones })]
      : [])
  ],
  rocketmq5: ({ zones }) => [new RocketMq({ ...CONTROLLER, zones })],
  'rocketmq5-async': ({ zones }) => [
    new RocketMq({ ...CONTROLLER, more: [...NO_FAST_FAILURE, NO_FSYNC], zones })
  ],
  'rocketmq5-tls': ({ zones }) => [new RocketMq({ ...CONTROLLER, security: 'tls', zones })],
  kafka: kafkaSystems
}

/** Rows that have clusters of their own. */
const FLAT_ROWS = ['queues', 'clients', 'backlog'] as const
const OWN_ROWS: readonly RowName[] = ['services', 'threads', ...FLAT_ROWS, 'start', 'kinds']

export function machine(): string {
  const cpus = os.cpus()
  const gib = Math.round(os.totalmem() / 1024 ** 3)
  return `${cpus.length} × ${cpus[0]?.model.trim()}, ${gib} GiB, Linux ${os.release()}, Node ${process.version}, commit ${commit()}`
}

function commit(): string {
  try {
    const args = ['describe', '--always', '--dirty', '--exclude=*']
    return execFileSync('git', args, { encoding: 'utf8', stdio: 'pipe' }).trim()
  } catch {
    return 'unknown'
  }
}

/** Measures and prints all rows that were asked for. */
export async function table(options: Options): Promise<void> {
  const loadAverage = os.loadavg()[0]!
  const result: Result = {
    machine: machine(),
    loadAverage,
    options,
    rows: [],
    cases: [],
    starts: [],
    warmUps: []
  }
  const times = options.pairs > 0 ? `${options.pairs} pairs` : `${options.rounds} rounds`
  console.log(`${machine()}; load on the same machine; medians of ${times} of ${options.seconds} s`)
  console.log('Disk: "warm" writes to blocks that were written before, all others into new files')
  if (options.zones !== null) {
    const { roundTripMs, fsyncMs } = options.zones
    console.log(
      `Zones: ${roundTripMs} ms more for a round trip between members, ${fsyncMs} ms for an fsync`
    )
  }
  console.log(`Load average of the machine before the start: ${loadAverage.toFixed(2)}\n`)
  if (options.rows.includes('services')) await manyServices(options, result)
  if (options.rows.includes('threads')) await waitingThreads(options, result)
  // `secured` and `tls` only add systems to other rows.
  const shared = options.rows.filter(row => ![...OWN_ROWS, 'secured', 'tls'].includes(row))
  if (shared.length > 0) await (options.pairs > 0 ? inPairs : besidePeers)(options, result)
  if (FLAT_ROWS.some(row => options.rows.includes(row))) await flatness(options, result)
  if (options.rows.includes('start')) await starting(options, result)
  if (options.rows.includes('kinds')) await everyKind(options, result)
  printPairs(result.rows)
  printMemory(result)
  printWarmUps(result)
  printDoubts(result)
}

/** Measures in fresh space if both are asked for, because that is a broker's default. */
async function manyServices(options: Options, result: Result): Promise<void> {
  const open: Options = { ...options, rows: ['services'], spaces: options.spaces.slice(-1) }
  const ours = [...open.spaces.map(space => ledgerMq(open, space, space)), ...variantsOf(open)]
  for (const system of ours) await start(system)
  const peers = open.peers.flatMap(peer => PEERS[peer](open))
  const systems = [...ours, ...(await startPeers(peers.filter(peer => peer.target !== undefined)))]
  if (systems.length === 0) return
  for await (const services of measureServices(systems, open)) {
    result.services = services
    await save(result)
  }
  await stop(systems)
  const lines = result.services!.map(serviceLine)
  console.log([`Services: ${shapeName(open.shape)}`, '', ...SERVICES_HEAD, ...lines, ''].join('\n'))
}

/** Measures in fresh space if both are asked for, like `manyServices`. */
async function waitingThreads(options: Options, result: Result): Promise<void> {
  const own: Options = { ...options, spaces: options.spaces.slice(-1) }
  const create = (): System[] =>
    [...oursOf(own), ...variantsOf(own), ...own.peers.flatMap(peer => PEERS[peer](own))].filter(
      (system: System) => system.target !== undefined
    )
  for await (const rows of measureThreads(create, own)) {
    result.rows = rows
    await save(result)
  }
  for (const line of TABLE_HEAD) console.log(line)
  for (const row of result.rows) printRow(row)
  console.log(['', ...slowdownLines(result.rows), ''].join('\n'))
}

/** Rows that compare all systems, and rows that need the same LedgerMQ cluster. */
async function besidePeers(options: Options, result: Result): Promise<void> {
  const asked = (row: RowName): boolean => options.rows.includes(row)
  const ours = oursOf(options)
  const floors = options.floor ? options.spaces.map(space => new Floor(space, options.zones)) : []
  const variants = variantsOf(options)
  for (const system of [...ours, ...variants, ...floors]) await start(system)
  const peers = await startPeers(options.peers.flatMap(peer => PEERS[peer](options)))
  const systems = [...ours, ...variants, ...floors, ...peers]

  for (const line of TABLE_HEAD) console.log(line)
  const add = async (row: Row): Promise<void> => {
    result.rows.push(row)
    printRow(row)
    await save(result)
  }
  const loads = LOADS.filter(({ row }) => asked(row))
  for (const load of loads) {
    for (const system of systems) {
      const done = await warmUntilLevel(system, load, load === loads[0])
      if (done !== null) result.warmUps.push({ load: load.name, system: system.name, ...done })
    }
    await add(await measureRow(load, systems, options))
  }
  if (asked('java')) {
    const row = await javaRow(systems, options)
    if (row !== null) await add(row)
  }
  const [first] = ours
  if (first === undefined) return stop(systems)
  for (const load of loads.filter(({ inflight }) => asked('consume') && inflight > 1)) {
    const series: Series[] = []
    for (const each of [first, ...variants])
      series.push({ system: each.name, space: each.space, reports: [await each.consume(load)] })
    await add({ load: { ...load, row: 'consume', name: `consume ${load.name}` }, series })
  }

  const closed = result.rows.find(({ load }) => load.row === '1k')?.series ?? []
  const sends = closed.find(({ system }) => system === first.name)?.reports ?? []
  await printCases(result, [
    ...(asked('half') || asked('curve')
      ? [() => openLoop(LOADS[0]!, closed, systems, options)]
      : []),
    ...(asked('groups') ? [() => sendToGroups(first, options)] : []),
    ...(asked('backlog-read') || asked('read-during')
      ? [() => fillBacklog(first, options).then(() => [])]
      : []),
    ...(asked('read-during') ? [() => readDuring(first, sends, options)] : []),
    ...(asked('backlog-read') ? [() => readBacklog(first, sends, options)] : [])
  ])
  await stop(systems)
}

/** Measures each load with clusters that start anew for each pair. */
async function inPairs(options: Options, result: Result): Promise<void> {
  const create = (): System[] => [
    ...options.spaces.map(space => ledgerMq(options, space, space)),
    ...variantsOf(options),
    ...(options.floor ? options.spaces.map(space => new Floor(space, options.zones)) : [])
  ]
  for (const line of TABLE_HEAD) console.log(line)
  for (const load of LOADS.filter(({ row }) => options.rows.includes(row))) {
    const row = await measurePairs(load, create, options)
    result.rows.push(row)
    printRow(row)
    await save(result)
  }
}

/** Returns one of our clusters, with the settings and the zones of the options. */
function ledgerMq(
  { settings, zones }: Options,
  space: Space,
  position: keyof typeof POSITIONS | number,
  variant: Variant = {}
): LedgerMq {
  return new LedgerMq(space, position, settings, { ...variant, zones })
}

/** Returns our cluster in each space. */
function oursOf(options: Options): LedgerMq[] {
  const variant: Variant = options.peers.includes('rocketmq5-tls')
    ? { security: 'tls', memoryMib: memoryLimitOf('brokers') / 2 ** 20 }
    : {}
  return options.spaces.map(space => ledgerMq(options, space, space, variant))
}

/** Returns the clusters that differ from ours in the first space by access control or by their build. */
function variantsOf(options: Options): LedgerMq[] {
  const { rows, against } = options
  const [space] = options.spaces
  if (space === undefined) return []
  const variants: LedgerMq[] = []
  if (rows.includes('secured'))
    variants.push(ledgerMq(options, space, 'accounts', { security: 'accounts' }))
  if (rows.includes('tls')) variants.push(ledgerMq(options, space, 'tls', { security: 'tls' }))
  for (const [i, checkout] of against.entries())
    variants.push(ledgerMq(options, space, POSITIONS.others + i, { checkout }))
  return variants
}

/** Compares every other system of a row with the first one, round by round. */
function printPairs(rows: readonly Row[]): void {
  const lines = rows.flatMap(({ load, series: [base, ...others] }) =>
    others.map(each => pairLine(load.name, each, base!))
  )
  if (lines.length > 0) console.log(['', ...PAIRS_HEAD, ...lines].join('\n'))
}

/** Runs the same producer against each system. Returns null if it cannot be built. */
async function javaRow(systems: readonly System[], options: Options): Promise<Row | null> {
  const producer = await resolveProducer()
  if ('reason' in producer) {
    reportSkipped('the Java producer', producer.reason)
    return null
  }
  const name = `1 KiB, Java producer, ${options.javaThreads} threads`
  const load: Load = { ...LOADS[0]!, row: 'java', name, inflight: options.javaThreads }
  const able = systems.filter(system => system.target !== undefined)
  const measures = able.map(
    system => async () =>
      measureProducer(
        producer.text,
        await system.target!(),
        load,
        options.seconds * options.rounds,
        system.security
      )
  )
  // One long round: each new producer needs a warm-up of its own.
  const reports = await alternate(1, systems, measures)
  const series = able.map(({ name, space }, i) => ({ system: name, space, reports: reports[i]! }))
  return { load, series }
}

/** Each row has a full cluster of its own beside the same empty one. */
async function flatness(options: Options, result: Result): Promise<void> {
  const [space = 'fresh'] = options.spaces
  const empty = ledgerMq(options, space, 'empty')
  await start(empty)
  await warmUp([empty])
  const besideFull =
    (measure: typeof manyQueues): (() => Promise<Case[]>) =>
    async () => {
      const full = ledgerMq(options, space, 'full')
      await start(full)
      await warmUp([full])
      const cases = await measure(empty, full, options)
      await stop([full])
      return cases
    }
  const rows: Record<(typeof FLAT_ROWS)[number], () => Promise<Case[]>> = {
    queues: besideFull(manyQueues),
    clients: () => manyClients(empty, options),
    backlog: besideFull(longBacklog)
  }
  await printCases(
    result,
    FLAT_ROWS.filter(row => options.rows.includes(row)).map(row => rows[row])
  )
  await stop([empty])
}

async function starting(options: Options, result: Result): Promise<void> {
  const ours = ledgerMq(options, 'fresh', 'start')
  await start(ours)
  result.starts = await startTimes(ours, options)
  await stop([ours])
  await save(result)
  console.log('')
  for (const line of STARTS_HEAD) console.log(line)
  for (const each of result.starts) console.log(startLine(each))
}

async function everyKind(options: Options, result: Result): Promise<void> {
  const { spaces, against, peers, sizes, rounds } = options
  const [space = 'fresh'] = spaces
  const sides = [await ledgerMqSide(ledgerMq(options, space, space))]
  for (const [i, checkout] of against.entries()) {
    const other = ledgerMq(options, space, POSITIONS.others + i, { checkout })
    sides.push(await ledgerMqSide(other, checkout))
  }
  for (const { system } of sides) await start(system)
  if (peers.includes('rocketmq5'))
    sides.push(...(await startPeers(PEERS.rocketmq5(options))).map(rocketMqSide))
  result.kinds = await measureKinds(sides, sizes.messages, rounds)
  await stop(sides.map(({ system }) => system))
  await save(result)
  printKinds(result.kinds)
}

/** Each system is compared with the floor and with ours in the same space. */
function printRow({ load, series }: Row): void {
  for (const each of series) {
    const among = (kind: string): Series | undefined =>
      series.find(({ system, space }) => space === each.space && system.startsWith(kind))
    console.log(tableLine(load.name, each, among('floor'), among('LedgerMQ')))
  }
}

/** Measures one group of cases after the other, and prints each. */
async function printCases(
  result: Result,
  measures: readonly (() => Promise<Case[]>)[]
): Promise<void> {
  if (measures.length === 0) return
  console.log('')
  for (const line of CASES_HEAD) console.log(line)
  for (const measure of measures) {
    const cases = await measure()
    for (const each of cases) console.log(caseLine(each))
    result.cases.push(...cases)
    await save(result)
  }
}

/** Prints the leaders' memory under the first load. */
function printMemory({ rows: [first] }: Result): void {
  if (first === undefined) return
  console.log(`\n| system, ${first.load.name} | leader MiB without mapped files |\n|---|---|`)
  for (const { system, reports } of first.series) {
    const mib = medianOf(reports, report => report.anonymousMb?.['leader'])
    console.log(`| ${system} | ${known(mib, value => value.toFixed(0))} |`)
  }
}

function printWarmUps({ rows, warmUps }: Result): void {
  const lines = warmUps.map(each => warmUpLine(each.load, each.system, each))
  for (const { load, series } of rows)
    for (const { system, reports } of series)
      for (const report of reports)
        if (report.warmUp !== undefined) lines.push(warmUpLine(load.name, system, report.warmUp))
  if (lines.length > 0) console.log(['', ...WARM_UP_HEAD, ...lines].join('\n'))
}

/** Prints why figures are doubtful. */
function printDoubts({ rows, cases }: Result): void {
  for (const { load, series } of rows) {
    for (const { system, reports } of series) {
      const rejected = reports.reduce((sum, report) => sum + (report.refused ?? 0), 0)
      const why = lastRejection(reports)
      if (rejected > 0)
        console.log(`\n${system}, ${load.name}: ${rejected} rejected, the last: ${why}`)
    }
  }
  for (const each of cases) {
    const sentence = uncertainty(each)
    if (sentence !== null) console.log(`\n${sentence}`)
  }
}
