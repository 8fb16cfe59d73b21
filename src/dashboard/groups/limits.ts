/** Why a group's waiting jobs do not start. */
import { z } from 'zod'
import type { JobCounts } from '../../client/index.ts'
import type { Text, Translate } from '../texts/texts.ts'

const KINDS = [
  'forbidden',
  'noConsumer',
  'paused',
  'globalConcurrency',
  'concurrency',
  'ratePerSecond',
  'rateByKey',
  'order'
] as const

export const limitRow = z.object({
  kind: z.enum(KINDS),
  value: z.number().describe('the limit, for `concurrency` that of all members together; else 0')
})
export type Limit = z.output<typeof limitRow>

export interface Workers {
  /** Whether the group's settings allow it to consume. */
  readonly mayConsume: boolean
  readonly isConnected: boolean
  /** Whether later messages of a key, queue or lite topic wait for earlier ones. */
  readonly isOrdered: boolean
  /** The properties of each member's running info; null if it has reported none. */
  readonly members: readonly (ReadonlyMap<string, string> | null)[]
}

/** Returns the limit that holds the waiting jobs; null if there are none, or no limit is known. */
export function limitOf(counts: JobCounts, workers: Workers): Limit | null {
  const { waiting, running, retrying, dead } = counts
  if (waiting === 0) return null
  if (!workers.mayConsume) return { kind: 'forbidden', value: 0 }
  if (!workers.isConnected) return { kind: 'noConsumer', value: 0 }
  const active = workers.members.filter(member => member?.get('isPaused') !== 'true')
  if (active.length === 0 && workers.members.length > 0) return { kind: 'paused', value: 0 }
  const valuesOf = (name: string): number[] => active.map(member => Number(member?.get(name)))
  const shared = (kind: Limit['kind']): Limit | null => {
    const value = valuesOf(kind).find(each => each > 0)
    return value === undefined ? null : { kind, value }
  }
  const global = shared('globalConcurrency')
  if (global !== null && running >= global.value) return global
  // NaN if a member's is unknown.
  const handlers = valuesOf('PROP_THREADPOOL_CORE_SIZE').reduce((sum, each) => sum + each, 0)
  if (handlers > 0 && running >= handlers) return { kind: 'concurrency', value: handlers }
  const isBlocked = workers.isOrdered && running + retrying + dead > 0
  return (
    shared('ratePerSecond') ??
    shared('rateByKey') ??
    (isBlocked ? { kind: 'order', value: 0 } : null)
  )
}

const TEXTS: Readonly<Record<Limit['kind'], Text>> = {
  forbidden: 'The group is paused.',
  noConsumer: 'No members connected.',
  paused: 'All members are paused.',
  globalConcurrency: 'All {0} slots of globalConcurrency are taken.',
  concurrency: 'All {0} handlers of its members are busy (concurrency).',
  ratePerSecond: 'The group starts at most {0} per second (ratePerSecond).',
  rateByKey: 'Each key starts at most {0} per second (rateByKey).',
  order: 'They wait for earlier messages of their key or queue.'
}

export function limitText({ kind, value }: Limit, translate: Translate): string {
  // Numbers are shown with one decimal, and a rate may be far lower.
  return translate(TEXTS[kind], value < 1 ? String(Number(value.toPrecision(2))) : value)
}
