import { type BrokerData, compareText } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { type Command, type CommandContext, CommandError, flag, value } from '../cli/command.ts'
import { inRounds, PartialResultError } from '../cli/rounds.ts'
import { format } from '../text/format.ts'

const HOUR_MS = 3_600_000
const BASE_LINE = '%-16s  %-22s  %-4s  %-22s %-16s %19s %19s %10s %5s %6s%n'
const MORE_LINE = '%-16s  %-32s %14s %14s %14s %14s%n'

/** Key in the runtime info. RocketMQ brokers do not report it. */
const LEDGERMQ_VERSION_KEY = 'ledgermqVersion'

type RuntimeInfo = ReadonlyMap<string, string>

interface Row {
  readonly cluster: string
  readonly name: string
  readonly id: number
  readonly address: string
  /** Null if the broker did not respond. */
  readonly info: RuntimeInfo | null
}

export const clusterList: Command = {
  name: 'clusterList',
  description: 'Show the brokers of all clusters',
  options: [
    flag('m', 'moreStats', 'message counts of yesterday and today'),
    value('i', 'interval', 'repeat at this interval, seconds'),
    value('c', 'clusterName', 'only this cluster')
  ],
  async run(context) {
    const seconds = context.args.integer('i', 0)
    await inRounds(context, seconds, async () => {
      const failed = await printClusters(context)
      if (seconds > 0) context.print('%n')
      if (failed.length > 0) throw new PartialResultError(failed)
    })
  }
}

/** Returns one error message for each broker that did not respond. */
async function printClusters(context: CommandContext): Promise<readonly string[]> {
  const { args, admin } = context
  const { clusters, brokers } = await admin.nameServers.clusters()
  const requested = args.get('c')
  if (requested !== null && !clusters.has(requested))
    throw new CommandError(
      `there is no cluster ${requested} (known: ${[...clusters.keys()].join(', ')})`
    )
  const failed: string[] = []
  const rows: Row[] = []
  for (const [cluster, names] of clusters) {
    if (requested !== null && cluster !== requested) continue
    for (const name of [...names].sort(compareText))
      for (const [id, address] of sortedAddresses(brokers.get(name))) {
        const info = await infoOrNull(context, address, failed)
        rows.push({ cluster, name, id, address, info })
      }
  }
  if (args.has('m')) {
    const titles = ['#InTotalYest', '#OutTotalYest', '#InTotalToday', '#OutTotalToday']
    context.print(MORE_LINE, '#Cluster Name', '#Broker Name', ...titles)
    for (const { cluster, name, info } of rows)
      context.print(MORE_LINE, cluster, name, ...dailyCounts(info))
  } else printStates(context, rows)
  return failed
}

/** Prints RocketMQ's table, with an extra column if any broker reports a LedgerMQ version. */
function printStates(context: CommandContext, rows: readonly Row[]): void {
  const hasLedgerMq = rows.some(({ info }) => info?.has(LEDGERMQ_VERSION_KEY))
  const line = hasLedgerMq ? BASE_LINE.replace('%n', ' %9s%n') : BASE_LINE
  context.print(
    line,
    '#Cluster Name',
    '#Broker Name',
    '#BID',
    '#Addr',
    '#Version',
    '#InTPS(LOAD)',
    '#OutTPS(LOAD)',
    '#PCWait(ms)',
    '#Hour',
    '#SPACE',
    ...(hasLedgerMq ? ['#LedgerMQ'] : [])
  )
  for (const { cluster, name, id, address, info } of rows) {
    const own = hasLedgerMq ? [info?.get(LEDGERMQ_VERSION_KEY) ?? ''] : []
    context.print(line, cluster, name, id, address, ...baseCells(context, info), ...own)
  }
}

function sortedAddresses(broker: BrokerData | undefined): [number, string][] {
  return [...(broker?.addresses ?? [])].sort(([a], [b]) => a - b)
}

/**
 * Returns null if a broker does not respond. It still gets a row, and the reason is printed after
 * the table.
 */
async function infoOrNull(
  context: CommandContext,
  address: string,
  failed: string[]
): Promise<RuntimeInfo | null> {
  try {
    return await context.admin.brokers.runtimeInfo(address)
  } catch (error) {
    failed.push(`${address} (${reasonOf(error)})`)
    return null
  }
}

function dailyCounts(info: RuntimeInfo | null): number[] {
  const count = (name: string): number => Number(info?.get(name) ?? 0)
  const yesterday = (kind: string): number =>
    count(`msg${kind}TotalTodayMorning`) - count(`msg${kind}TotalYesterdayMorning`)
  const today = (kind: string): number =>
    count(`msg${kind}TotalTodayNow`) - count(`msg${kind}TotalTodayMorning`)
  return [yesterday('Put'), yesterday('Get'), today('Put'), today('Get')]
}

function baseCells(context: CommandContext, info: RuntimeInfo | null): string[] {
  if (info === null) return ['', '', '', '', '', '']
  const load = (tps: string | undefined, pool: string): string =>
    format(
      '%9.2f(%s,%sms)',
      firstNumber(tps),
      info.get(`${pool}ThreadPoolQueueSize`) ?? '0',
      info.get(`${pool}ThreadPoolQueueHeadWaitTimeMills`) ?? '0'
    )
  const earliestMs = Number(info.get('earliestMessageTimeStamp') ?? 0)
  // A store without messages has no age; RocketMQ prints the hours since 1970.
  const ageMs = earliestMs > 0 ? context.platform.clock.wallMs() - earliestMs : 0
  return [
    info.get('brokerVersionDesc') ?? '',
    load(info.get('putTps'), 'send'),
    // 4.9 and 5.x spell the key differently.
    load(info.get('getTransferedTps') ?? info.get('getTransferredTps'), 'pull'),
    info.get('pageCacheLockTimeMills') ?? '0',
    format('%.2f', ageMs / HOUR_MS),
    format('%.4f', Number(info.get('commitLogDiskRatio') ?? 0))
  ]
}

function firstNumber(text: string | undefined): number {
  const first = Number(text?.trim().split(/\s+/)[0] ?? 0)
  return Number.isFinite(first) ? first : 0
}
