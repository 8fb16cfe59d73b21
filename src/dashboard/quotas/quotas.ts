import { z } from 'zod'
import { compareText, type QuotaKind, type QuotaLimits } from '../../client/index.ts'
import { matchesSearch, type PageQuery } from '../page.ts'
import type { ClusterSource } from '../source.ts'
import type { Text } from '../texts/texts.ts'

export const QUOTA_TITLES = {
  sendBytesPerSecond: 'Sent bytes per second',
  sendMessagesPerSecond: 'Sent messages per second',
  readBytesPerSecond: 'Read bytes per second',
  storedBytes: 'Stored bytes',
  connections: 'Connections',
  topics: 'Topics',
  groups: 'Consumer groups'
} as const satisfies Record<QuotaKind, Text>
export const KINDS = Object.keys(QUOTA_TITLES) as QuotaKind[]

const byKind = z.partialRecord(z.enum(KINDS), z.number())

const row = z.object({
  cluster: z.string(),
  broker: z.string().describe('broker group, which counts for itself'),
  account: z.string().describe('empty for the default quotas'),
  own: byKind.describe('limits that are set for it; -1 is unlimited'),
  limits: byKind.describe('limits in effect; a missing one is unlimited'),
  usage: byKind.describe('as the leader sees it; rates are those of the last second'),
  rejections: z.number().describe('requests that the leader has rejected since its start')
})
export type QuotaRow = z.output<typeof row>

export const quotasResponse = z.object({
  isEnforced: z.boolean().describe('whether all brokers have access control'),
  rows: z.array(row)
})
export type Quotas = z.output<typeof quotasResponse>

/** Returns each broker group's default quotas, and the accounts whose name contains `q`. */
export async function loadQuotas(source: ClusterSource, query: PageQuery): Promise<Quotas> {
  const rows: QuotaRow[] = []
  let isEnforced = true
  for (const { cluster, broker, address } of await source.locations()) {
    const { defaults, accounts, ...list } = await source.admin.quotas.list(address)
    isEnforced &&= list.isEnforced
    const ofAll = { account: '', own: defaults, limits: defaults, usage: {}, rejections: 0 }
    const found = accounts.filter(({ account }) => matchesSearch(account, query))
    for (const { own, limits, usage, ...rest } of [ofAll, ...found])
      rows.push({
        cluster,
        broker,
        ...rest,
        own: definedLimits(own),
        limits: definedLimits(limits, 0),
        usage: definedLimits(usage)
      })
  }
  return { isEnforced, rows: rows.sort((a, b) => compareText(a.account, b.account)) }
}

function definedLimits(limits: QuotaLimits, min = -1): QuotaRow['own'] {
  return Object.fromEntries(
    Object.entries(limits).filter(([, limit]) => limit !== undefined && limit >= min)
  )
}
