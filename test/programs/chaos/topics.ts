import process from 'node:process'
import { createRealPlatform, TLS_DEFAULTS } from '../../../src/platform/index.ts'
import type { Rules } from './check.ts'

/** One synchronous sender per queue. */
export const ORDERED = 'Ordered'
/** One sender over all queues with many sends in flight. */
export const LOOSE = 'Loose'
/** RocketMQ's clients, as far as they run: each with one sender for each queue and an orderly consumer. */
export const JAVA_CLIENTS = [
  { version: '4.9.8', topic: 'Java', group: 'java_orderly' },
  { version: '5.5.0', topic: 'Java5', group: 'java5_orderly' }
] as const
export type JavaClient = (typeof JAVA_CLIENTS)[number]
/** Topic of sends that only test whether one is accepted. */
export const PROBE = 'Probe'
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

/** Whether the cluster has TLS and accounts, as in docs/operating/production.md. */
export const IS_SECURE = process.env['LEDGERMQ_CHAOS_SECURE'] === '1'
/** Whether the group uses tiered storage, and keeps almost nothing on its disks. */
export const HAS_BUCKET = process.env['LEDGERMQ_CHAOS_BUCKET'] !== undefined
/** Duration of each fault of the bucket; 0 without a bucket. */
export const OUTAGE_MS = Number(process.env['LEDGERMQ_CHAOS_BUCKET'] ?? 0) * 1000
export const platform = createRealPlatform({ ...TLS_DEFAULTS, connects: IS_SECURE })
export const OPERATOR = { accessKey: 'admin', secretKey: 'password of the operator' }
export const APPLICATION = { accessKey: 'load', secretKey: 'password of the load' }
/** Options of the operator's clients, and of those that work with the load's topics and groups. */
export const asOperator = { platform, ...(IS_SECURE ? OPERATOR : {}) }
export const asApplication = { platform, ...(IS_SECURE ? APPLICATION : {}) }

export function pause(ms: number): Promise<void> {
  return new Promise(resolve => setTimeout(resolve, ms))
}
