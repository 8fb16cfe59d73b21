import { bytesText, expiryOf, ownVersion } from '../../../platform/index.ts'
import {
  compareText,
  javaDouble,
  responseTo,
  SystemTopic,
  Version
} from '../../../protocol/index.ts'
import { PENDING_SENDS_MAX, PUT_LATENCY_BUCKETS } from '../../../store/index.ts'
import type { Handlers } from '../../core/handler.ts'
import { findings, memoryUsages, uploadLag } from '../conditions/index.ts'
import type { AdminContext } from '../context.ts'
import { systemError } from './rejections.ts'

/** RocketMQ's value for "no buffer pool". */
const NO_BUFFER_POOL = 2_147_483_647

export const statsAdminHandlers: Handlers<AdminContext> = {
  /**
   * Every key of 4.9 and 5.3, so that tools of both find theirs
   * (`AdminBrokerProcessor.prepareRuntimeInfo`). Keys about thread pools show sends that wait for
   * their commit, or 0.
   */
  async GET_BROKER_RUNTIME_INFO(request, _caller, broker) {
    const values: Record<string, string | number> = {
      ...identity(broker),
      ...dailyTotals(broker),
      ...puts(broker),
      ...rates(broker),
      ...log(broker),
      ...queues(broker),
      ...delays(broker),
      ...timers(broker),
      ...memory(broker),
      ...pending(broker),
      earliestMessageTimeStamp: await broker.store.lookups.earliestLogTime(),
      commitLogDirCapacity: await capacity(broker),
      ...(await memberTls(broker)),
      ...(await conditionsOf(broker))
    }
    const table = new Map<string, string>()
    for (const name of Object.keys(values).sort(compareText)) table.set(name, String(values[name]))
    return responseTo(request, {}, { table })
  },

  /** This node's counts of the last minute, hour and day. */
  VIEW_BROKER_STATS_DATA(request, _caller, broker) {
    const { statsName: name, statsKey: key } = request.header
    const item = broker.stats.find(name, key)
    if (item === null) return systemError(`The stats <${name}> <${key}> not exist`)
    const { minute, hour, day } = item.spans()
    return responseTo(request, {}, { statsMinute: minute, statsHour: hour, statsDay: day })
  }
}

type Part = Record<string, string | number>

/** Returns the counts with which `exportStore` finds out whether it would leave messages behind. */
function pending({ store: { queues, tables } }: AdminContext): Part {
  const stored = (topic: string): number => queues.count(topic, 0, queues.minOffset(topic, 0))
  return {
    timerMessagesStored: stored(SystemTopic.TIMER),
    transactionsStored: stored(SystemTopic.TRANS_HALF),
    transactionsOpen: tables.transactions.size,
    // The offset of its group includes a job that waits in its queue.
    popBatchesInFlight: [...tables.pops.all()].filter(
      each => each.destination !== 'queue' || each.copyOf(each.startOffset) !== undefined
    ).length
  }
}

function identity(broker: AdminContext): Part {
  const { reportedVersion } = broker.config.values
  return {
    bootTimestamp: broker.startedMs,
    runtime: runtimeText(broker.platform.clock.wallMs() - broker.startedMs),
    brokerVersion: Version[reportedVersion],
    brokerVersionDesc: reportedVersion,
    ledgermqVersion: ownVersion(),
    brokerActive: String(broker.term.isActive),
    startAcceptSendRequestTimeStamp: 0
  }
}

function dailyTotals({ stats }: AdminContext): Part {
  return {
    msgPutTotalYesterdayMorning: stats.putTotalYesterdayMorning,
    msgPutTotalTodayMorning: stats.putTotalTodayMorning,
    msgPutTotalTodayNow: stats.putTotal,
    msgGetTotalYesterdayMorning: stats.getTotalYesterdayMorning,
    msgGetTotalTodayMorning: stats.getTotalTodayMorning,
    msgGetTotalTodayNow: stats.getTotal
  }
}

function puts({ store, stats }: AdminContext): Part {
  const { counters } = store
  const { putLatencyBuckets: buckets, putLatencyMaxMs: longestMs } = counters
  const times = Math.max(1, counters.putMessages)
  return {
    putMessageEntireTimeMax: Math.round(longestMs),
    putMessageTimesTotal: times,
    putMessageFailedTimes: counters.putFailed + counters.putRejected,
    putMessageSizeTotal: counters.putBytes,
    putMessageAverageSize: javaDouble(counters.putBytes / times),
    putMessageDistributeTime: distributionText(buckets),
    putLatency99: latencyAt(0.99, buckets, longestMs).toFixed(2),
    putLatency999: latencyAt(0.999, buckets, longestMs).toFixed(2),
    deliveryLatency99: stats.deliveryLatency99Ms,
    getMessageEntireTimeMax: Math.round(stats.getTookMaxMs)
  }
}

/** Returns rates, each over the last 10, 60 and 600 s. */
function rates({ rates }: AdminContext): Part {
  const text = (...names: Parameters<typeof rates.perSecond>): string =>
    rates
      .perSecond(...names)
      .map(javaDouble)
      .join(' ')
  const transferred = text('getMessages')
  return {
    eventLoopUtilization: rates.utilization().map(javaDouble).join(' '),
    putTps: text('putMessages'),
    getFoundTps: text('getFound'),
    getMissTps: text('getMissed'),
    getTotalTps: text('getFound', 'getMissed'),
    // Spelled with one r in 4.9, with two in 5.3.
    getTransferedTps: transferred,
    getTransferredTps: transferred
  }
}

function memory({ platform, memoryReports }: AdminContext): Part {
  const part: Part = {}
  for (const [name, { usedBytes, limitBytes }] of memoryUsages(platform.memory)) {
    part[`memoryUsedBytes_${name}`] = Math.round(usedBytes)
    part[`memoryLimitBytes_${name}`] = limitBytes
  }
  for (const { server, shares } of memoryReports.all)
    for (const { share, usedBytes, limitBytes } of shares) {
      part[`memoryUsedBytes_${server}/${share}`] = usedBytes
      part[`memoryLimitBytes_${server}/${share}`] = limitBytes
    }
  return part
}

function log(broker: AdminContext): Part {
  const runtime = broker.store.runtime()
  const ratio = javaDouble(broker.store.diskUsage.usedPercent / 100)
  return {
    commitLogDiskRatio: ratio,
    [`commitLogDiskRatio_${broker.config.settings.logDirectory}`]: ratio,
    consumeQueueDiskRatio: ratio,
    commitLogMinOffset: runtime.logStartPosition,
    commitLogMaxOffset: runtime.logEndPosition,
    // A message enters its queue when it is committed, so uncommitted ones count as dispatch lag.
    dispatchBehindBytes: broker.store.pendingBytes,
    dispatchMaxBuffer: 0,
    pageCacheLockTimeMills: 0,
    remainTransientStoreBufferNumbs: NO_BUFFER_POOL,
    remainHowManyDataToFlush: bytesText(broker.store.pendingBytes),
    scrubPhase: runtime.scrub.phase,
    scrubPercent: runtime.scrub.percent,
    scrubBytes: runtime.scrub.bytes,
    scrubDamaged: runtime.scrub.damaged,
    scrubLastRoundTime: runtime.scrub.lastRoundMs,
    damagedQueueBlocks: runtime.damage.queueBlocks,
    damagedIndexRuns: runtime.damage.indexRuns,
    rebuiltQueueBlocks: runtime.damage.rebuiltBlocks,
    rebuiltIndexRuns: runtime.damage.rebuiltRuns
  }
}

function queues(broker: AdminContext): Part {
  const { values } = broker.config
  const part: Part = {
    sendThreadPoolQueueSize: broker.store.pendingSends,
    sendThreadPoolQueueCapacity: PENDING_SENDS_MAX,
    sendThreadPoolQueueHeadWaitTimeMills: 0,
    EndTransactionQueueSize: 0,
    EndTransactionThreadPoolQueueCapacity: values.endTransactionPoolQueueCapacity
  }
  const capacities = {
    pull: values.pullThreadPoolQueueCapacity,
    query: values.queryThreadPoolQueueCapacity,
    litePull: values.litePullThreadPoolQueueCapacity,
    ack: values.ackThreadPoolQueueCapacity
  }
  for (const [name, queueCapacity] of Object.entries(capacities)) {
    part[`${name}ThreadPoolQueueSize`] = 0
    part[`${name}ThreadPoolQueueCapacity`] = queueCapacity
    part[`${name}ThreadPoolQueueHeadWaitTimeMills`] = 0
  }
  return part
}

/** Returns `delivered,stored` for each delay level in use. */
function delays(broker: AdminContext): Part {
  const { store, config } = broker
  const part: Part = {}
  for (let level = 1; level <= config.settings.delayLevelsMs.length; level++) {
    const stored = store.queues.maxOffset(SystemTopic.SCHEDULE, level - 1)
    const delivered = store.tables.delayProgress(level)
    if (stored > 0 || delivered > 0)
      part[`scheduleMessageOffset_${level}`] = `${delivered},${stored}`
  }
  return part
}

/**
 * Returns the statistics of 5.3's timer wheel. No wheel can lag behind its queue here, so only the
 * number of pending timer messages is set.
 */
function timers(broker: AdminContext): Part {
  return {
    timerReadBehind: 0,
    timerOffsetBehind: 0,
    timerCongestNum: broker.store.tables.timers.count,
    timerEnqueueTps: '0.0',
    timerDequeueTps: '0.0'
  }
}

/** Returns when the certificate for other members expires, ms since 1970. */
async function memberTls({ config, platform }: AdminContext): Promise<Part> {
  const { memberTls: files } = config.settings
  if (files === null) return {}
  return { raftTlsExpires: await expiryOf(platform.disk, files.certPath).catch(() => 0) }
}

/**
 * Returns the active conditions as `warning.<name>` or `critical.<name>`. The code is part of the
 * text, so tools of any version can show the findings of members of any version. Faults that may be
 * over are `recent.<name>`.
 */
async function conditionsOf(broker: AdminContext): Promise<Part> {
  const part: Part = {}
  for (const { condition, details } of await findings(broker)) {
    const { code, name, severity, says, ofGroup } = condition
    const { leaderId, selfId } = broker.store.raft.status()
    if (ofGroup === true && leaderId !== null && leaderId !== selfId) continue
    part[`${severity}.${name}`] = `${code}: ${says}${details === '' ? '' : `: ${details}`}`
  }
  for (const [code, text] of broker.store.warnings.lines()) part[`recent.${code}`] = text
  const lag = uploadLag(broker.store, 1_000)
  if (lag !== null) part['recent.uploads'] = `LMQ4006: uploads to tiered storage are behind: ${lag}`
  const stallsMs = broker.member.stalls.recentMs(0).map(Math.round)
  if (stallsMs.length > 0)
    part['recent.stalls'] = `LMQ4041: stalls in the last minute: ${stallsMs.join(', ')} ms`
  return part
}

async function capacity(broker: AdminContext): Promise<string> {
  const { rootDirectory } = broker.config.settings
  const { totalBytes, freeBytes } = await broker.platform.disk.space(rootDirectory)
  return `Total : ${bytesText(totalBytes)}, Free : ${bytesText(freeBytes)}.`
}

/** Upper bounds of the buckets, ms; the last bucket has none. */
const BUCKET_ENDS_MS = [1, 10, 50, 100, 200, 500, 1_000, 2_000, 3_000, 4_000, 5_000, 10_000]

/** Returns `[<=0ms]:12 [0~10ms]:3 … [10s~]:0 ` with all 13 buckets. */
export function distributionText(buckets: Float64Array): string {
  return PUT_LATENCY_BUCKETS.map((label, i) => `[${label}]:${buckets[i] ?? 0} `).join('')
}

/**
 * Returns the latency in ms at `quantile` (0 to 1), interpolated within a bucket; 0 without sends.
 */
export function latencyAt(quantile: number, buckets: Float64Array, longestMs: number): number {
  const total = buckets.reduce((sum, count) => sum + count, 0)
  if (total === 0) return 0
  const rank = total * quantile
  let before = 0
  for (const [i, count] of buckets.entries()) {
    if (count > 0 && before + count >= rank) {
      const startMs = i === 0 ? 0 : BUCKET_ENDS_MS[i - 1]!
      const endMs = Math.max(startMs, Math.min(BUCKET_ENDS_MS[i] ?? longestMs, longestMs))
      return startMs + ((endMs - startMs) * (rank - before)) / count
    }
    before += count
  }
  return longestMs
}

const MS_PER_SECOND = 1_000
const SECONDS_PER_DAY = 86_400

/** Formats as `[ 0 days, 0 hours, 5 minutes, 20 seconds ]`. */
export function runtimeText(elapsedMs: number): string {
  const seconds = Math.max(0, Math.floor(elapsedMs / MS_PER_SECOND))
  const days = Math.floor(seconds / SECONDS_PER_DAY)
  const hours = Math.floor((seconds % SECONDS_PER_DAY) / 3_600)
  const minutes = Math.floor((seconds % 3_600) / 60)
  return `[ ${days} days, ${hours} hours, ${minutes} minutes, ${seconds % 60} seconds ]`
}
