import { RATE_LIMITED, SystemTopic } from '../../../protocol/index.ts'
import { isCancelled, type Store } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { Yielder } from '../../core/largeResponses.ts'
import { type Copy, CopyReader } from './copies.ts'

/** Maximum number of messages that one scan reads. The next scan continues. */
const READS_MAX = 5_000
/** Maximum number of messages that one scan inspects, and that the index remembers. */
const MESSAGES_MAX = 200_000

interface Due {
  readonly position: number
  /** ms since 1970. */
  readonly dueMs: number
}

/** A delayed message or a retry that is neither delivered nor cancelled. */
export interface Pending extends Due, Pick<Copy, 'id' | 'group' | 'target' | 'origin'> {
  readonly isRateLimited: boolean
}

export interface PendingScan {
  /** Earliest due first. */
  readonly pending: readonly Pending[]
  /** Number of messages that were found but not read. */
  readonly unread: number
  /** Whether there are more messages than were inspected. */
  readonly isCut: boolean
}

/**
 * The delayed messages and retries of all topics are stored together. This index classifies them on
 * demand, so that sends and the log's tables pay nothing for it. It reads each message once.
 */
export class PendingIndex {
  /** By log position. */
  #known = new Map<number, Pending>()

  /** Inspects the first `perSource` timer messages, and as many of each delay level. */
  async scan(
    broker: Pick<CoreContext, 'store' | 'platform'>,
    perSource: number
  ): Promise<PendingScan> {
    const { store, platform } = broker
    const yielder = new Yielder(platform.clock)
    const reader = new CopyReader(broker)
    const sources = await dueOf(store, perSource, yielder)
    const all = sources.flat().sort((a, b) => a.dueMs - b.dueMs)
    const isCut = all.length > MESSAGES_MAX || sources.some(({ length }) => length >= perSource)
    // A short scan keeps what a longer one has read.
    const known =
      isCut && this.#known.size < MESSAGES_MAX ? this.#known : new Map<number, Pending>()
    const pending: Pending[] = []
    let unread = 0
    for (const due of all.slice(0, MESSAGES_MAX)) {
      await yielder.step()
      const { position, dueMs } = due
      const each =
        this.#known.get(position) ??
        pendingOf(due, reader.count < READS_MAX ? await reader.at(position) : null)
      if (each === null) {
        unread += 1
        continue
      }
      known.set(position, each)
      const isCancelledOrDeleted =
        isCancelled(store.tables, each.target, position) ||
        store.tables.topicEpochs.isDeleted(each.origin, position)
      if (!isCancelledOrDeleted) pending.push(each.dueMs === dueMs ? each : { ...each, dueMs })
    }
    this.#known = known
    return { pending, unread, isCut }
  }
}

function pendingOf(due: Due, copy: Copy | null): Pending | null {
  if (copy === null) return null
  const { id, group, target, origin, properties } = copy
  const isRateLimited = group !== '' && properties.has(RATE_LIMITED)
  return { position: due.position, dueMs: due.dueMs, id, group, target, origin, isRateLimited }
}

/** Returns the first timer messages, and the first messages of each delay level. */
async function dueOf(
  { lookups, queues, tables, dates }: Store,
  max: number,
  yielder: Yielder
): Promise<Due[][]> {
  const { SCHEDULE } = SystemTopic
  const start = { dueMs: 0, position: 0 }
  const sources: Due[][] = [await lookups.timers(start, Number.MAX_SAFE_INTEGER - 1, max)]
  // Delay levels use the store clock.
  const aheadMs = Math.round(dates.storeMs() - dates.wallMs())
  for (const queueId of queues.queueIds(SCHEDULE)) {
    const first = Math.max(tables.delayProgress(queueId + 1), queues.minOffset(SCHEDULE, queueId))
    const level: Due[] = []
    while (level.length < max) {
      const units = await lookups.units(SCHEDULE, queueId, first + level.length, max - level.length)
      if (units.length === 0) break
      for (const { physicalOffset, tagsCode } of units)
        level.push({ position: physicalOffset, dueMs: tagsCode - aheadMs })
      await yielder.step(units.length)
    }
    sources.push(level)
  }
  return sources
}
