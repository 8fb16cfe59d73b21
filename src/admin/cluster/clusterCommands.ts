import { compareText, groupsIn } from '../../client/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { flag, integer, value } from '../cli/options.ts'
import { inRounds } from '../cli/rounds.ts'
import { format, table } from '../text/format.ts'
import { figureOf, trafficOf } from './traffic.ts'

const HOUR_MS = 3_600_000
const BASE_LINE = '%-16s  %-22s  %-4s  %-22s %-16s %19s %19s %10s %5s %6s'
const BASE_TITLES =
  '#Cluster Name|#Broker Name|#BID|#Addr|#Version|#InTPS(LOAD)|#OutTPS(LOAD)|#PCWait(ms)|#Hour|#SPACE'
const COUNTS = table(
  '%-16s  %-32s %14s %14s %14s %14s%n',
  '#Cluster Name|#Broker Name|#InTotalYest|#OutTotalYest|#InTotalToday|#OutTotalToday'
)

interface Row {
  readonly clusterName: string
  readonly brokerName: string
  readonly brokerId: number
  readonly brokerAddr: string
  /** Null if the broker did not respond. */
  readonly stats: ReturnType<typeof statsOf> | null
}

export const clusterList = command({
  name: 'clusterList',
  description: 'Show the brokers of all clusters',
  example: '-c RaftCluster',
  options: {
    moreStats: flag('m', 'message counts of yesterday and today'),
    interval: value('i', 'repeat at this interval, seconds', integer, 0),
    clusterName: value('c', 'only this cluster')
  },
  run: (context, { interval, clusterName }) =>
    inRounds(context, interval, () => brokersOf(context, clusterName)),
  isEndless: ({ interval }) => interval > 0,
  text: (rows, { moreStats, interval }) =>
    (moreStats ? countsText(rows) : statesText(rows)) + (interval > 0 ? '\n' : '')
})

/** Yields all registered brokers. A missing group has no row, because scripts parse the rows. */
async function* brokersOf(
  { admin, platform, omissions }: CommandContext,
  requested: string | null
) {
  const { clusters, brokers } = await admin.nameServers.membership()
  if (requested !== null && !clusters.has(requested))
    throw new CommandError(
      `there is no cluster ${requested} (known: ${[...clusters.keys()].join(', ')})`
    )
  omissions.present(groupsIn({ clusters, brokers }, requested))
  const rows: Row[] = []
  for (const [clusterName, names] of clusters) {
    if (requested !== null && clusterName !== requested) continue
    for (const brokerName of [...names].sort(compareText)) {
      const addresses = [...(brokers.get(brokerName)?.addresses ?? [])].sort(([a], [b]) => a - b)
      for (const [brokerId, brokerAddr] of addresses) {
        const info = await admin.brokers
          .runtimeInfo(brokerAddr)
          .catch(error => void omissions.failed(brokerAddr, error))
        const stats = info === undefined ? null : statsOf(info, platform.clock.wallMs())
        rows.push({ clusterName, brokerName, brokerId, brokerAddr, stats })
      }
    }
  }
  yield rows
}

function statsOf(info: ReadonlyMap<string, string>, nowMs: number) {
  const figure = (name: string): number => figureOf(info, name) ?? 0
  const all = trafficOf(info)
  const traffic = (kind: 'put' | 'get', pool: string) => ({
    tps: all[`${kind}Tps`] ?? 0,
    queueSize: figure(`${pool}ThreadPoolQueueSize`),
    waitMs: figure(`${pool}ThreadPoolQueueHeadWaitTimeMills`),
    yesterday: all[`${kind}Yesterday`] ?? 0,
    today: all[`${kind}Today`] ?? 0
  })
  const earliestMs = figure('earliestMessageTimeStamp')
  return {
    version: info.get('brokerVersionDesc') ?? null,
    ledgermqVersion: info.get('ledgermqVersion') ?? null,
    in: traffic('put', 'send'),
    out: traffic('get', 'pull'),
    pageCacheWaitMs: figure('pageCacheLockTimeMills'),
    // A store without messages has no age; RocketMQ prints the hours since 1970.
    ageHours: earliestMs > 0 ? (nowMs - earliestMs) / HOUR_MS : null,
    diskRatio: figure('commitLogDiskRatio')
  }
}

function countsText(rows: readonly Row[]): string {
  return COUNTS.of(rows, ({ clusterName, brokerName, stats }) => {
    const counts = [stats?.in.yesterday, stats?.out.yesterday, stats?.in.today, stats?.out.today]
    return [clusterName, brokerName, ...counts.map(count => count ?? 0)]
  })
}

/** Formats RocketMQ's table, with an extra column if any broker reports a LedgerMQ version. */
function statesText(rows: readonly Row[]): string {
  const { of } = rows.some(({ stats }) => stats?.ledgermqVersion)
    ? table(`${BASE_LINE} %9s%n`, `${BASE_TITLES}|#LedgerMQ`)
    : table(`${BASE_LINE}%n`, BASE_TITLES)
  return of(rows, ({ clusterName, brokerName, brokerId, brokerAddr, stats }) => {
    const names = [clusterName, brokerName, brokerId, brokerAddr]
    if (stats === null) return names
    const loads = [stats.in, stats.out].map(each =>
      format('%9.2f(%s,%sms)', each.tps, each.queueSize, each.waitMs)
    )
    const disk = [(stats.ageHours ?? 0).toFixed(2), stats.diskRatio.toFixed(4)]
    return [
      ...names,
      stats.version,
      ...loads,
      stats.pageCacheWaitMs,
      ...disk,
      stats.ledgermqVersion
    ]
  })
}
