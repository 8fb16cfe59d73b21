import {
  CLUSTER,
  numberLists,
  type QueueRef,
  SPARK_QUERIES,
  ValueMap
} from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import { UNKNOWN_READERS_MS } from './forks.ts'

const SWEEP_EVERY_MS = 3_600_000
/** Prefix of the names of Spark's queries. No group has a colon in its name. */
export const SPARK_READER = 'spark:'

/** `backTo` is -1 unless the reader must return to that offset. */
type Mark = readonly [epoch: number, backTo: number, timeMs: number]

/** Keys are `<topic>@<queue id>@<reader>`. */
const MARKS = new ValueMap('passedForks', numberLists<Mark>())

/**
 * Records in the log which dense forks a Spark query has passed in a queue (R-F11). Otherwise every
 * new leader would move it back again. Marks of other readers are from 0.3.0, and are only swept.
 */
export class PassedForks {
  readonly #broker: Pick<CoreContext, 'store' | 'term'>
  /** Writes in progress, by key. */
  readonly #writing = new Map<string, Promise<void>>()
  #sweptMs = 0

  constructor(broker: Pick<CoreContext, 'store' | 'term'>) {
    this.#broker = broker
  }

  /** Returns the last epoch that the reader has reached, and an offset to which it must return. */
  find(queue: QueueRef, reader: string): { epoch: number; backTo: number | null } {
    const [epoch = 0, backTo = -1] =
      MARKS.get(this.#broker.store.tables, keyOf(queue, reader)) ?? []
    return { epoch, backTo: backTo < 0 ? null : backTo }
  }

  /** Records that the reader has passed all forks. Rejects as `LeaderTerm.execute`. */
  put(queue: QueueRef, reader: string, backTo: number | null = null): Promise<void> {
    const { store, term } = this.#broker
    const key = keyOf(queue, reader)
    const nowMs = Math.floor(store.storeClock.wallMs())
    if (term.isActive && Math.abs(nowMs - this.#sweptMs) > SWEEP_EVERY_MS) this.#sweep(nowMs)
    const writing =
      this.#writing.get(key) ??
      term
        .execute(MARKS.put(key, [store.tables.denseForks.lastEpoch, backTo ?? -1, nowMs]), {
          group: reader
        })
        .then(() => {})
        .finally(() => this.#writing.delete(key))
    this.#writing.set(key, writing)
    return writing
  }

  /** Removes the marks that nothing reads any more. The next sweep repeats a failed removal. */
  #sweep(nowMs: number): void {
    const { store, term } = this.#broker
    this.#sweptMs = nowMs
    for (const [key, [, , timeMs]] of [...MARKS.entries(store.tables)]) {
      const [topic, , reader = ''] = key.split('@')
      const isUsed = reader.startsWith(SPARK_READER)
        ? SPARK_QUERIES.has(store.tables, `${topic}@${reader.slice(SPARK_READER.length)}`)
        : nowMs - timeMs < UNKNOWN_READERS_MS
      if (!isUsed) term.execute(MARKS.put(key, null), CLUSTER).catch(() => {})
    }
  }
}

function keyOf({ topic, queueId }: QueueRef, reader: string): string {
  return `${topic}@${queueId}@${reader}`
}
