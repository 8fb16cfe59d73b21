import {
  ConsumerRunningInfo,
  GetConsumerStatusBody,
  OWN_VERSION,
  type ProcessQueueInfo,
  versionName
} from '../../protocol/index.ts'
import type { ClientInstance } from '../cluster/instance.ts'
import type { MessageQueue } from '../cluster/queue.ts'
import { type Subscription, subscriptionBody } from '../message/subscription.ts'
import type { ConsumeFrom } from '../read/startOffset.ts'
import { consumeFromName } from './consumerOptions.ts'
import type { TopicStats } from './consumeStats.ts'
import type { ConsumerGroup } from './group.ts'
import type { ProcessQueue } from './processQueue.ts'

const MIB = 1_048_576

/** Status that a consumer reports. Offsets are keyed by the queue's full name. */
export interface RunningInfo {
  readonly instance: ClientInstance
  readonly group: string
  readonly consumeType: 'CONSUME_ACTIVELY' | 'CONSUME_PASSIVELY'
  readonly orderly: boolean
  readonly clustering: boolean
  readonly concurrency: number
  readonly consumeFrom: ConsumeFrom
  /** Start time, ms since 1970. */
  readonly startedMs: number
  readonly queues: readonly (readonly [MessageQueue, ProcessQueueInfo])[]
  readonly stats: ReadonlyMap<string, TopicStats>
  readonly subscriptions: readonly Subscription[]
  /** Retries of a push consumer; -1 if they depend on the topic. */
  readonly retries?: number
  /** What holds a push consumer back, for the console. A limit that it lacks is null. */
  readonly limits?: Readonly<Record<string, number | boolean | null>>
  /** Stacks of all threads, if requested. */
  readonly jstack?: string | undefined
}

/** Encodes the response to GET_CONSUMER_RUNNING_INFO (307). */
export function runningInfoBody(info: RunningInfo): Buffer {
  return ConsumerRunningInfo.encode({
    ...(info.jstack === undefined ? {} : { jstack: info.jstack }),
    mqPopTable: [],
    mqTable: info.queues.map(([queue, each]) => [queue, each]),
    properties: new Map([
      ['PROP_CLIENT_VERSION', versionName(OWN_VERSION)],
      ['PROP_CONSUMEORDERLY', String(info.orderly)],
      ['PROP_CONSUMER_START_TIMESTAMP', String(info.startedMs)],
      ['PROP_CONSUME_TYPE', info.consumeType],
      ['PROP_NAMESERVER_ADDR', info.instance.nameServers.addresses.join(';')],
      ['PROP_THREADPOOL_CORE_SIZE', String(info.concurrency)],
      ['consumeFromWhere', consumeFromName(info.consumeFrom)],
      ['consumerGroup', info.group],
      ...(info.retries === undefined ? [] : [['maxReconsumeTimes', String(info.retries)] as const]),
      ...Object.entries(info.limits ?? {})
        .filter(([, value]) => value !== null)
        .map(([name, value]) => [name, String(value)] as const),
      ['messageModel', info.clustering ? 'CLUSTERING' : 'BROADCASTING']
    ]),
    statusTable: new Map([...info.stats].map(([topic, each]) => [topic, each.body()])),
    subscriptionSet: info.subscriptions.map(subscriptionBody),
    userConsumerInfo: new Map()
  })
}

/** Returns the status of a push consumer. */
export function pushRunningInfo(
  group: ConsumerGroup,
  startedMs: number,
  isPaused: boolean
): RunningInfo {
  const { instance, options, offsets, queues, stats, subscriptions } = group
  const { clock } = instance.platform
  const { globalConcurrency, ratePerSecond, rateByKey } = options
  const shiftMs = clock.wallMs() - clock.monotonicMs()
  return {
    ...options,
    instance,
    consumeType: 'CONSUME_PASSIVELY',
    retries: options.maxReconsumeTimes === options.keyRetries ? options.keyRetries : -1,
    limits: { globalConcurrency, ratePerSecond, rateByKey, isPaused },
    startedMs,
    queues: [...queues.values()].map(process => [
      process.queue,
      queueInfo(process, offsets.current(process.queue), shiftMs)
    ]),
    stats,
    subscriptions: [...subscriptions.values()]
  }
}

/** Encodes the response to GET_CONSUMER_STATUS_FROM_CLIENT (221): the offsets of one topic. */
export function consumerStatusBody({ queues, offsets }: ConsumerGroup, topic: string): Buffer {
  const table: [MessageQueue, number][] = []
  for (const { queue } of queues.values()) {
    const offset = offsets.current(queue)
    if (queue.topic === topic && offset !== null) table.push([queue, offset])
  }
  return GetConsumerStatusBody.encode({ consumerTable: new Map(), messageQueueTable: table })
}

function queueInfo(
  process: ProcessQueue,
  commitOffset: number | null,
  shiftMs: number
): ProcessQueueInfo {
  const wall = (monotonicMs: number): number =>
    Number.isFinite(monotonicMs) && monotonicMs > 0 ? Math.round(monotonicMs + shiftMs) : 0
  return {
    cachedMsgCount: process.count,
    cachedMsgMaxOffset: process.lastOffset ?? 0,
    cachedMsgMinOffset: process.firstOffset ?? 0,
    cachedMsgSizeInMiB: Math.floor(process.bytes / MIB),
    commitOffset: commitOffset ?? 0,
    droped: process.dropped,
    lastConsumeTimestamp: wall(process.lastConsumeMs),
    lastLockTimestamp: wall(process.lockedAtMs),
    lastPullTimestamp: wall(process.lastPullMs),
    locked: Number.isFinite(process.lockedAtMs),
    transactionMsgCount: 0,
    transactionMsgMaxOffset: 0,
    transactionMsgMinOffset: 0,
    tryUnlockTimes: 0
  }
}
