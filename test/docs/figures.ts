/** Generates the figures of the benchmarks and the test results, in all pages, from their raw data. */
import { existsSync, readFileSync } from 'node:fs'
import type { Report } from '../../bench/loads/window.ts'
import { median, medianOf, medianRange, ratio, ratiosOf } from '../../bench/report/figures.ts'
import { kindMedian } from '../../bench/report/kindFigures.ts'
import type { Saved, SavedBacklog, SavedJobs } from '../../bench/report/results.ts'
import { type ServiceSeries, serviceMedian } from '../../bench/report/serviceFigures.ts'
import { generatedPage } from '../programs/interop/results.ts'
import type { StepResult } from '../runner/runSchedule.ts'
import { stepsOf } from '../runner/steps.ts'
import { allSuites } from '../runner/suites.ts'
import { CHINESE, ENGLISH, failoverTable, failoverTrials } from './failoverTable.ts'
import { code, table } from './markdown.ts'

/** A line that `scripts/suite.sh search` writes at the end of a target. */
interface Search {
  readonly commit: string
  readonly target: string
  readonly firstSeed: number
  readonly seeds?: number
  readonly failed: readonly number[]
}

const LOADS: Readonly<Record<string, string>> = {
  '1k': '256 open sends',
  java: 'Java producer',
  batch: 'batches',
  single: 'one at a time'
}
const PEER_FILES = ['rocketmq5', 'rocketmq5-async', 'rocketmq', 'nats', 'kafka']
const TARGETS: Readonly<Record<string, string>> = {
  core: 'bare Raft cores',
  cluster: 'clusters with the job client',
  healthy: 'healthy clusters with default settings',
  bucket: 'clusters with tiered storage',
  scaling: 'clusters that add and drain groups',
  forks: 'restores and site failovers',
  keys: 'order by key',
  model: 'all features against the model',
  'differential-5.5.1': 'the same requests to RocketMQ 5.5.1',
  'differential-4.9.7': 'the same requests to RocketMQ 4.9.7'
}

function json<T>(path: string): T {
  return JSON.parse(readFileSync(path, 'utf8'))
}

function jsonLines<T>(path: string): T[] {
  return readFileSync(path, 'utf8')
    .split('\n')
    .flatMap(line => (line === '' ? [] : (JSON.parse(line) as T)))
}

const run = (name: string): Saved => json(`bench/results/${name}.json`)
const jobs = (): SavedJobs => json('bench/results/jobs.json')

function whole(value: number): string {
  return Math.round(value).toLocaleString('en').replaceAll(',', ' ')
}

/** Keeps two significant digits of a small number. */
function rounded(value: number): string {
  return value >= 9.95 ? whole(value) : value.toFixed(value < 0.995 ? 2 : 1)
}

/** Marks the rows in which a peer is better. */
function lost(text: string, isLost: boolean): string {
  return isLost ? `**${text}**` : text
}

function reportsOf(file: string, row: string, system = 0): readonly Report[] {
  return run(file).rows.find(({ load }) => load.row === row)!.systems[system]!.reports
}

const rateOf = (reports: readonly Report[]): number =>
  medianOf(reports, report => report.messagesPerSecond)
const memoryOf = (reports: readonly Report[]): number =>
  medianOf(reports, report => report.anonymousMb?.['leader'])

/** Returns ours and the peer's series at each rate. */
function servicePairs(file: string): [ServiceSeries, ServiceSeries][] {
  const { services = [], options } = run(file)
  return options.rates.map(
    rate => services.filter(each => each.rate === rate) as [ServiceSeries, ServiceSeries]
  )
}

function latencyTable(file: string): string {
  const rows = servicePairs(file).map(([ours, peer]) => {
    const cells = (['consumerP50Ms', 'consumerP99Ms'] as const).flatMap(figure => {
      const [own, other] = [serviceMedian(ours, figure), serviceMedian(peer, figure)]
      return [rounded(own), lost(rounded(other), other < own)]
    })
    const failed = [ours, peer].map(({ reports }) =>
      reports.reduce((sum, { failedSends }) => sum + failedSends, 0)
    )
    return [whole(ours.rate), ...cells, failed.join(', ')]
  })
  const columns = ['p50, ms', 'RocketMQ', 'p99, ms', 'RocketMQ', 'failed sends: LedgerMQ, RocketMQ']
  return table(['messages/s', ...columns], rows)
}

/** Returns the median ratio of the rates in zones, and its 90 % interval. */
function zoneRatio(file: string, loadName: string): string {
  const [ours, peer] = run(file).rows.find(({ load }) => load.name === loadName)!.systems
  const ratios = ratiosOf(ours!.reports, peer!.reports, report => report.messagesPerSecond)
  const [middle, low, high] = [median(ratios), ...medianRange(ratios)].map(each => each.toFixed(2))
  return `${middle} (${low}–${high})`
}

function zonesTable(file: string): string {
  if (!existsSync(`bench/results/${file}.json`))
    return `Not recorded for this version: ${code(`bench/measure.sh ${file}`)} measures it.`
  const { rows, options } = run(file)
  const lines = rows.map(({ load, systems }) => {
    const ours = systems[0]!.reports
    const peer = systems.find(({ system }) => system.startsWith('RocketMQ'))?.reports
    if (peer === undefined) throw new Error(`bench/results/${file}.json lacks RocketMQ`)
    const times = ratio(ours, peer)
    const [own, other] = [ours, peer].map(reports => medianOf(reports, report => report.p50Ms)) as [
      number,
      number
    ]
    return [
      load.name,
      whole(rateOf(ours)),
      whole(rateOf(peer)),
      lost(zoneRatio(file, load.name), times < 1),
      rounded(own),
      lost(rounded(other), other < own)
    ]
  })
  const columns = ['senders', 'messages/s', 'RocketMQ', 'ratio', 'p50, ms', 'RocketMQ']
  const rounds = `${options.pairs || options.rounds} alternating rounds of ${options.seconds} s`
  const source = `Medians of ${rounds}, with the ratio's 90 % interval, on commit ${commitOf(file)} with Node.js ${nodeOf(file)}.`
  return `${table(columns, lines)}\n\n${source}`
}

function throughputTable(): string {
  const rows = [...PEER_FILES, 'rocketmq5-tls'].map(run).flatMap(({ rows }) =>
    rows[0]!.systems.slice(1).flatMap(({ system }) =>
      rows
        .flatMap(({ load, systems }) => {
          const peer = systems.find(each => each.system === system)
          if (peer === undefined || peer.reports.length === 0) return []
          const ours = systems[0]!.reports
          const times = ratio(ours, peer.reports)
          const rates = [ours, peer.reports].map(reports => whole(rateOf(reports)))
          return [[LOADS[load.row]!, ...rates, lost(rounded(times), times < 1)]]
        })
        .map((cells, at) => [at === 0 ? system : '', ...cells])
    )
  )
  return table(['peer', 'load', 'LedgerMQ', 'peer', 'ratio'], rows)
}

function nodeTable(): string {
  const rows = ['rocketmq5', 'node20'].map(file => {
    const reports = reportsOf(file, '1k')
    const cpuUs = medianOf(reports, report => report.cpuMicrosPerMessage['leader'])
    const rates = [reports, reportsOf(file, 'single')].map(each => whole(rateOf(each)))
    return [nodeOf(file), ...rates, rounded(cpuUs), whole(memoryOf(reports))]
  })
  const columns = [LOADS['1k']!, LOADS['single']!, "leader's CPU, µs", "leader's memory, MiB"]
  return table(['Node.js', ...columns], rows)
}

function commitOf(file: string): string {
  return /commit (\w+)/.exec(run(file).machine)![1]!
}

function nodeOf(file: string): string {
  return /Node v(\d+\.\d+)/.exec(run(file).machine)![1]!
}

/** Returns the median time of ours and of BullMQ, ms. */
function jobTimes(isBulk: boolean): [number, number] {
  const series = jobs().series.filter(each => each.isBulk === isBulk)
  return series.map(({ tookMs }) => median(tookMs)) as [number, number]
}

function backlogTable(): string {
  const { runs } = json<SavedBacklog>('bench/results/backlog.json')
  const rows = Object.keys(runs[0]!.rates).map(reader => {
    const [own, other] = ['LedgerMQ', 'RocketMQ'].map(system =>
      median(runs.filter(each => each.system.startsWith(system)).map(({ rates }) => rates[reader]!))
    ) as [number, number]
    return [reader, whole(own), whole(other), lost(rounded(own / other), own < other)]
  })
  return table(['reader, a second', 'LedgerMQ', 'RocketMQ', 'ratio'], rows)
}

function jobsTable(): string {
  const rows = [false, true].map(isBulk => {
    const [own, other] = jobTimes(isBulk)
    return [isBulk ? 'in bulk' : 'one by one', whole(own), whole(other), rounded(other / own)]
  })
  return table(['added', 'LedgerMQ, ms', `${jobs().series[1]!.system}, ms`, 'ratio'], rows)
}

function kindsTable(): string {
  const rows = run('kinds').kinds!.map(each => [
    each.kind,
    ...(['messagesPerSecond', 'leaderUs'] as const).map(figure => whole(kindMedian(each, figure)))
  ])
  return table(['kind', 'messages/s', "leader's CPU, µs"], rows)
}

/** Compares the formula of docs/operating/production.md with the leader's measured share. */
function sizingTable(): string {
  const all = servicePairs('rocketmq5').map(([ours]) => ours)
  const { groupsPerTopic } = run('rocketmq5').options.shape
  const row = (name: string, share: (series: ServiceSeries) => number): string[] => [
    name,
    ...all.map(series => share(series).toFixed(2))
  ]
  return table(
    ['messages per second', ...all.map(({ rate }) => whole(rate))],
    [
      row('formula', ({ rate }) => 0.45 + (rate * (15 + 30 * groupsPerTopic)) / 1e6),
      row('measured', series => (series.rate * serviceMedian(series, 'leaderUs')) / 1e6)
    ]
  )
}

/** Lists the suites of the long schedules by the last result of their steps. */
function stepsTable(): string {
  const results = jsonLines<StepResult>('test/docs/results/steps.jsonl')
  const outcomes = { passed: true, '**failed**': false, 'not run': undefined }
  const rows = (['night', 'release'] as const).flatMap(schedule => {
    const all = stepsOf(allSuites(), schedule)
    return Object.entries(outcomes).flatMap(([outcome, hasPassed]) => {
      const steps = all.filter(
        ({ title }) => results.findLast(result => result.title === title)?.hasPassed === hasPassed
      )
      if (steps.length === 0) return []
      const suites = [...new Set(steps.map(({ suite }) => suite))].map(suite => {
        const [count, of] = [steps, all].map(list => list.filter(s => s.suite === suite).length)
        return code(suite.name) + (count === of ? '' : ` (${count} of ${of})`)
      })
      return [[code(schedule), outcome, `${steps.length} of ${all.length}`, suites.join(', ')]]
    })
  })
  return table(['schedule', 'result', 'steps', 'suites'], rows)
}

/** Adds a search to a list, which has one for each target. */
function joinSearches(all: Search[], next: Search): Search[] {
  const at = all.findIndex(({ target }) => target === next.target)
  if (at < 0) return [...all, next]
  const { seeds, failed } = all[at]!
  return all.with(at, { ...next, seeds: seeds! + next.seeds!, failed: [...failed, ...next.failed] })
}

function searchTable(): string {
  const rows = jsonLines<Search>('test/docs/results/search.jsonl')
    .filter(({ seeds = 0 }) => seeds > 0)
    .reduce(joinSearches, [])
    .map(({ target, commit, seeds, failed }) => [
      TARGETS[target] ?? target,
      commit.slice(0, 8),
      whole(seeds!),
      lost(failed.join(', ') || 'none', failed.length > 0)
    ])
  return table(['simulation', 'last searched on', 'seeds', 'failed'], rows)
}

const TABLES: Readonly<Record<string, () => string>> = {
  zones: () => zonesTable('zones'),
  'zones-async': () => zonesTable('zones-async'),
  fsync: () => latencyTable('rocketmq5'),
  async: () => latencyTable('rocketmq5-async'),
  throughput: throughputTable,
  node: nodeTable,
  backlog: backlogTable,
  jobs: jobsTable,
  kinds: kindsTable,
  sizing: sizingTable,
  failover: () => failoverTable(ENGLISH),
  'failover-zh': () => failoverTable(CHINESE),
  steps: stepsTable,
  search: searchTable
}

/** Returns our rate with 256 open sends in each peer's run. */
function ratesBesidePeers(): number[] {
  return PEER_FILES.map(file => rateOf(reportsOf(file, '1k')))
}

const FIGURES: Readonly<Record<string, () => string>> = {
  commit: () => commitOf('rocketmq5'),
  node: () => nodeOf('rocketmq5'),
  securedCommit: () => commitOf('rocketmq5-tls'),
  securedNode: () => nodeOf('rocketmq5-tls'),
  cpuVendor: () => /× (\w+)/.exec(run('rocketmq5').machine)![1]!,
  cpuFamily: () => /× \S+ (\w+)/.exec(run('rocketmq5').machine)![1]!,
  pairs: () => `${Math.min(run('zones').options.rounds, run('zones-async').options.rounds)}`,
  dledger1: () => zoneRatio('zones-async', '1 thread'),
  dledger4: () => zoneRatio('zones-async', '4 threads'),
  dledger64: () => zoneRatio('zones-async', '64 threads'),
  controller1: () => zoneRatio('zones', '1 thread'),
  controller4: () => zoneRatio('zones', '4 threads'),
  controller64: () => zoneRatio('zones', '64 threads'),
  failoverTrials: () => `${Math.min(...failoverTrials().map(trials => trials.length))}`,
  failoverRelease: () => failoverTrials()[0]![0]!.version,
  failoverCommit: () => failoverTrials().at(-1)![0]!.version,
  javaMemory: () => whole(memoryOf(reportsOf('rocketmq5-tls', 'java'))),
  javaPeerMemory: () => whole(memoryOf(reportsOf('rocketmq5-tls', 'java', 1))),
  rate: () => whole(rateOf(reportsOf('rocketmq5', '1k'))),
  rateMin: () => whole(Math.min(...ratesBesidePeers())),
  rateMax: () => whole(Math.max(...ratesBesidePeers())),
  memory: () => whole(memoryOf(reportsOf('rocketmq5', '1k'))),
  singleRate: () => whole(rateOf(reportsOf('rocketmq5', 'single'))),
  cpuUs: () =>
    rounded(medianOf(reportsOf('rocketmq5', '1k'), each => each.cpuMicrosPerMessage['leader'])),
  jobRatio: () => rounded(jobTimes(false)[1] / jobTimes(false)[0])
}

/** The pages with figures, and the phrases of their text that contain one. */
const PHRASES: Readonly<Record<string, readonly string[]>> = {
  'README.md': [
    'neither waits for fsync | {dledger1} | {dledger4} | {dledger64} |',
    'both with fsync | {controller1} | {controller4} | {controller64} |',
    'medians of {pairs} alternating pairs',
    'sums of {failoverTrials} trials',
    'RocketMQ {failoverRelease} has a controller',
    'LedgerMQ (commit {failoverCommit})'
  ],
  'README.zh-CN.md': [
    '都不等待刷盘 | {dledger1} | {dledger4} | {dledger64} |',
    '都同步刷盘 | {controller1} | {controller4} | {controller64} |',
    '交替测量 {pairs} 对',
    '各 {failoverTrials} 次试验',
    'RocketMQ {failoverRelease} 使用 Controller',
    'LedgerMQ（提交 {failoverCommit}）'
  ],
  'bench/README.md': [
    'commit {commit} with Node.js {node} ',
    'two cores of an {cpuVendor} {cpuFamily},',
    'ran on commit {securedCommit}, with Node.js {securedNode}.',
    'ranged from {rateMin} to {rateMax} messages',
    'our leader used {javaMemory} MiB, and that of RocketMQ 5.5.1 {javaPeerMemory} MiB'
  ],
  'docs/guides/node/comparison.md': ['jobs {jobRatio} times as fast as BullMQ'],
  'docs/internals/test-results.md': [],
  'docs/operating/production.md': [
    '| {memory} MiB at {rate} messages per second',
    'each response: {singleRate} messages per second'
  ],
  'docs/zh-CN/production.md': [
    'Leader 每条 {cpuUs} 微秒',
    '每秒 {rate} 条消息时 {memory} MiB',
    '同步发送每秒 {singleRate} 条'
  ]
}

/** Returns a page with current figures. Throws if it lacks one of its phrases. */
function pageOf(path: string, phrases: readonly string[]): string {
  let text = generatedPage(path, name => TABLES[name]!())
  for (const phrase of phrases) {
    const escaped = phrase.replace(/[.()[\]|]/g, '\\$&')
    const pattern = new RegExp(
      escaped.replace(/\{\w+\}/g, '[\\w.]+(?: \\d{3})*(?: \\([\\d.–]+\\))?')
    )
    if (!pattern.test(text)) throw new Error(`${path} lacks the phrase "${phrase}"`)
    text = text.replace(pattern, () => phrase.replace(/\{(\w+)\}/g, (_, name) => FIGURES[name]!()))
  }
  return text
}

/** The generators, by the path of their page. */
export const figurePages: Readonly<Record<string, () => string>> = Object.fromEntries(
  Object.entries(PHRASES).map(([path, phrases]) => [path, () => pageOf(path, phrases)])
)
