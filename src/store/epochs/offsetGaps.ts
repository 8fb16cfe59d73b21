/**
 * The offsets that queues have skipped (R-F2). Queue files have no holes, so reads translate
 * offsets.
 */
import { type Gap, NO_GAPS, QueueGaps } from '../../protocol/index.ts'
import type { EpochsView } from './epochs.ts'

export const GAPS_NAMESPACE = 'offsetGaps'

/** Read-only view of `GapTable`. */
export type GapsView = Pick<GapTable, 'isEmpty' | 'of'>

/** Stored as values, so checkpoints, snapshots and backups include it. */
export class GapTable {
  readonly #topics = new Map<string, Map<number, QueueGaps>>()
  readonly #put: (key: string, value: string | null) => void

  /** `put` stores a value in `GAPS_NAMESPACE`, which is passed back through `load`. */
  constructor(put: (key: string, value: string | null) => void) {
    this.#put = put
  }

  get isEmpty(): boolean {
    return this.#topics.size === 0
  }

  /** Returns `NO_GAPS` for a queue without any. */
  of(topic: string, queueId: number): QueueGaps {
    return this.isEmpty ? NO_GAPS : (this.#topics.get(topic)?.get(queueId) ?? NO_GAPS)
  }

  /** Lists the queues that have gaps. */
  *queues(): Generator<readonly [topic: string, queueId: number]> {
    for (const [topic, queues] of this.#topics) for (const id of queues.keys()) yield [topic, id]
  }

  /** Records a gap if `to` is the first offset of an epoch. `unit` is the queue's next one. */
  record(topic: string, queueId: number, unit: number, to: number, epochs: EpochsView): void {
    const from = this.of(topic, queueId).offsetOf(unit)
    if (to <= from || to !== epochs.current?.firstOffset) return
    const list = [...this.of(topic, queueId).list, [from, to]]
    this.#put(`${queueId}@${topic}`, JSON.stringify(list))
  }

  /** Removes the gaps of a deleted topic or light message queue. */
  remove(topic: string): void {
    for (const id of this.#topics.get(topic)?.keys() ?? []) this.#put(`${id}@${topic}`, null)
  }

  load(key: string, value: string | null): void {
    const at = key.indexOf('@')
    const [queueId, topic] = [Number(key.slice(0, at)), key.slice(at + 1)]
    const queues = this.#topics.get(topic) ?? new Map<number, QueueGaps>()
    if (value === null) queues.delete(queueId)
    else queues.set(queueId, new QueueGaps(JSON.parse(value) as Gap[]))
    if (queues.size === 0) this.#topics.delete(topic)
    else this.#topics.set(topic, queues)
  }
}
