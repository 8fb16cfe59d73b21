import { bufferLimit } from '../../../platform/index.ts'
import { MessageProperty, RATE_LIMITED, SystemTopic } from '../../../protocol/index.ts'
import {
  compareTimers,
  EVERY_MESSAGE_KEY,
  hiddenReason,
  type Store,
  type Subject,
  subjectOf,
  type TimerRef
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { Yielder } from '../../core/largeResponses.ts'
import { type Copy, CopyReader } from './copies.ts'

/** Maximum number of messages that one scan reads. The next scan continues. */
const READS_MAX = 5_000
/** Memory of a remembered message. A scan inspects no more than the index can remember. */
const MESSAGE_BYTES = 300
const CLOCK_NOISE_MS = 50

const START: TimerRef = { dueMs: 0, position: 0 }

/** A delayed message or a retry that is neither delivered nor hidden. */
export interface Pending extends TimerRef, Subject {
  readonly id: string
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
  readonly #bytes = (): number => this.#known.size * MESSAGE_BYTES

  /**
   * Inspects the first `perSource` timer messages from `from` on, and as many of each delay level.
   * Reads at most `readsMax` of them.
   */
  async scan(
    broker: Pick<CoreContext, 'store' | 'platform'>,
    perSource: number,
    { from = START, readsMax = READS_MAX }: { from?: TimerRef; readsMax?: number | undefined } = {}
  ): Promise<PendingScan> {
    const { store, platform } = broker
    const max = Math.floor(bufferLimit(platform.memory, 'pendingIndex') / MESSAGE_BYTES)
    platform.memory.shares.caches.track(this.#bytes)
    const yielder = new Yielder(platform.clock)
    const reader = new CopyReader(broker)
    const sources = await dueOf(store, perSource, from, yielder)
    const all = sources.flat().sort(compareTimers)
    const isCut = all.length > max || sources.some(({ length }) => length >= perSource)
    // A short scan keeps what a longer one has read.
    const known =
      (isCut || from.dueMs > 0) && this.#known.size < max ? this.#known : new Map<number, Pending>()
    const pending: Pending[] = []
    let unread = 0
    for (const due of all.slice(0, max)) {
      await yielder.step()
      const { position, dueMs } = due
      const each =
        this.#known.get(position) ??
        pendingOf(
          due,
          reader.count < Math.min(readsMax, READS_MAX) ? await reader.at(position) : null
        )
      if (each === null) {
        unread += 1
        continue
      }
      known.set(position, each)
      if (hiddenReason(store.tables, each) === null)
        pending.push(each.dueMs === dueMs ? each : { ...each, dueMs })
    }
    this.#known = known
    return { pending, unread, isCut }
  }

  /**
   * Like `scan`, for the messages that were sent to one topic. However many other topics have, it
   * includes the topic's newest READS_MAX timer messages, and as many in delay levels.
   */
  async scanTopic(
    broker: Pick<CoreContext, 'store' | 'platform'>,
    origin: string,
    perSource: number,
    from = START
  ): Promise<PendingScan> {
    const all = await this.scan(broker, perSource, { from })
    const pending = all.pending.filter(each => each.origin === origin)
    if (!all.isCut) return { ...all, pending }
    const { store } = broker
    const seen = new Set(pending.map(({ position }) => position))
    const reader = new CopyReader(broker)
    let isCut = false
    for (const topic of [SystemTopic.TIMER, SystemTopic.SCHEDULE]) {
      const positions = await store.lookups.positionsOfKey(
        topic,
        EVERY_MESSAGE_KEY,
        READS_MAX,
        origin
      )
      isCut ||= positions.length >= READS_MAX
      for (const position of positions) {
        // Pending messages are relocated before their segment is trimmed.
        if (seen.has(position) || position < store.raft.log.startPosition) continue
        const copy = await reader.at(position)
        const dueMs =
          copy?.topic === topic && copy.origin === origin ? await dueMsOf(store, copy) : null
        const each = dueMs === null ? null : pendingOf({ position, dueMs }, copy)
        if (each !== null && hiddenReason(store.tables, each) === null) pending.push(each)
      }
    }
    isCut ||= !reader.isComplete
    return {
      pending: pending.sort(compareTimers),
      unread: isCut ? all.unread : 0,
      isCut
    }
  }
}

/** Resolves to the delivery time of a timer or delayed message; null if it no longer waits. */
async function dueMsOf({ lookups, tables, storeClock }: Store, copy: Copy): Promise<number | null> {
  const { topic, queueId, queueOffset, physicalOffset: position, properties } = copy
  if (topic === SystemTopic.TIMER) {
    const dueMs = Number(properties.get(MessageProperty.TIMER_DELIVER_MS))
    const [timer] = await lookups.timers({ dueMs, position }, dueMs, 1)
    return timer?.position === position ? dueMs : null
  }
  if (queueOffset < tables.delayProgress(queueId + 1)) return null
  const unit = await lookups.unit(topic, queueId, queueOffset)
  return unit === null ? null : unit.tagsCode - aheadMsOf(storeClock)
}

/**
 * Returns how far the store clock, which delay levels use, is ahead. Rounding errors count as 0, or
 * due times would differ from one page of a list to the next.
 */
function aheadMsOf(storeClock: Store['storeClock']): number {
  const aheadMs = Math.round(storeClock.storeMs() - storeClock.wallMs())
  return aheadMs > CLOCK_NOISE_MS ? aheadMs : 0
}

function pendingOf(due: TimerRef, copy: Copy | null): Pending | null {
  if (copy === null) return null
  const { id, group, origin, properties } = copy
  const isRateLimited = group !== '' && properties.has(RATE_LIMITED)
  return { ...subjectOf(copy, group), ...due, id, origin, isRateLimited }
}

/** Returns the first timer messages, and the first messages of each delay level. */
async function dueOf(
  { lookups, queues, tables, storeClock }: Store,
  max: number,
  from: TimerRef,
  yielder: Yielder
): Promise<TimerRef[][]> {
  const { SCHEDULE } = SystemTopic
  const sources: TimerRef[][] = [await lookups.timers(from, Number.MAX_SAFE_INTEGER - 1, max)]
  const aheadMs = aheadMsOf(storeClock)
  for (const queueId of queues.queueIds(SCHEDULE)) {
    const first = Math.max(tables.delayProgress(queueId + 1), queues.minOffset(SCHEDULE, queueId))
    const level: TimerRef[] = []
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
