import process from 'node:process'
import type { MessageQueue } from '../../../src/client/index.ts'
import { SECOND_GROUP } from '../production/definition.ts'
import { IS_PRODUCTION } from '../production/environment.ts'
import type { Rules } from './check.ts'

/** One synchronous sender per queue. */
export const ORDERED = 'Ordered'
/** One sender over all queues of all groups, with many sends in flight. */
export const LOOSE = 'Loose'
/** RocketMQ's clients, as far as they run: each with one sender for each queue and an orderly consumer. */
export const JAVA_CLIENTS = [
  { version: '4.9.8', topic: 'Java', group: 'java_orderly' },
  { version: '5.5.0', topic: 'Java5', group: 'java5_orderly' }
] as const
export type JavaClient = (typeof JAVA_CLIENTS)[number]
/** Topic of sends that only test whether one is accepted. */
export const PROBE = 'Probe'
/** Topic of the full load of `--healthy`. */
export const FULL = 'Full'
export const QUEUES = 4
export const SENDER = 'lane'
export const LOOSE_SENDER = 'loose'
const JAVA_SENDER = 'java'

export const ORDERLY_GROUP = 'orderly'
export const CONCURRENT_GROUP = 'concurrent'
export const REGISTER_GROUP = 'register'

/** Rules for the history of our load. */
export const RULES: Rules = {
  inOrder: sender => sender.startsWith(SENDER) || sender.startsWith(JAVA_SENDER),
  groups: new Map<string, string[]>([
    [ORDERLY_GROUP, [ORDERED]],
    [CONCURRENT_GROUP, [ORDERED, LOOSE]],
    ...JAVA_CLIENTS.map(({ group, topic }) => [group, [topic]] as [string, string[]])
  ]),
  orderlyGroups: new Set<string>([ORDERLY_GROUP, ...JAVA_CLIENTS.map(({ group }) => group)])
}

/** Factor for the pauses of all clients. At the plain rate, six brokers with TLS overload two cores. */
export const PAUSE_FACTOR = IS_PRODUCTION ? 8 : 1
/** Whether the group uses tiered storage, and keeps almost nothing on its disks. */
export const HAS_BUCKET = process.env['LEDGERMQ_CHAOS_BUCKET'] !== undefined
/** Duration of each fault of the bucket; 0 without a bucket. */
export const OUTAGE_MS = Number(process.env['LEDGERMQ_CHAOS_BUCKET'] ?? 0) * 1000

/** Returns a queue's number in a history. Those of the second group begin at `QUEUES`. */
export function queueNumber({ brokerName, queueId }: MessageQueue): number {
  return brokerName === SECOND_GROUP ? QUEUES + queueId : queueId
}

export function pause(ms: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, ms))
}
