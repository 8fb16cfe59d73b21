/**
 * Epochs of the log (R-F1, R-F2). A log forks when it continues without entries that may have been
 * acknowledged. Clients keep the queue offsets of that lost tail, so the next epoch assigns offsets
 * that no other branch of the log has used.
 */
import { SystemTopic } from '../../protocol/index.ts'

export const EPOCHS_NAMESPACE = 'epochs'
const DUE_KEY = 'due'
const LIST_KEY = 'list'
const EPOCHS_KEPT = 64

/** 2020-01-01. Counting from here keeps offsets at 15 digits until 2051. */
const ORIGIN_MS = 1_577_836_800_000
/** No queue sustains more messages than this, so an epoch's offsets never overtake the clock. */
const OFFSETS_PER_MS = 1_000
/** Range of the offsets that epochs take from the clock. The upper half is left for growth. */
const EPOCH_OFFSET_MIN = 1e14
const EPOCH_OFFSET_MAX = 2 ** 52
/**
 * The jump if the clock lags behind the offsets: at least the first value, plus up to the second.
 */
const RANDOM_JUMP_MIN = 2 ** 36
const RANDOM_JUMP_SPREAD = 2 ** 40

export interface Epoch {
  /** Offset of each queue's first message in the epoch. */
  readonly firstOffset: number
  /** Start of the epoch, ms since 1970. */
  readonly timeMs: number
}

/** Read-only view of `EpochTable`. */
export interface EpochsView {
  /** null if the log never forked. */
  readonly current: Epoch | null
  /** Whether the log has forked and no leader has begun the next epoch yet. */
  readonly isDue: boolean
  /** Returns the lowest offset that a new message of the topic may get. */
  epochBaseOffset(topic: string): number
  /** Returns the first offset of the epoch that the offset belongs to; 0 before the first fork. */
  startOf(offset: number): number
}

/** Stored as values, so checkpoints, snapshots and backups include it. */
export class EpochTable implements EpochsView {
  current: Epoch | null = null
  isDue = false
  #epochs: readonly Epoch[] = []
  readonly #put: (key: string, value: string | null) => void

  /** `put` stores a value in `EPOCHS_NAMESPACE`, which is passed back through `load`. */
  constructor(put: (key: string, value: string | null) => void) {
    this.#put = put
  }

  load(key: string, value: string | null): void {
    if (key === DUE_KEY) this.isDue = value !== null
    if (key !== LIST_KEY) return
    this.#epochs = JSON.parse(value ?? '[]') as Epoch[]
    this.current = this.#epochs.at(-1) ?? null
  }

  /** Applies the entry that marks a fork. */
  forked(): void {
    this.#put(DUE_KEY, '')
  }

  begin({ firstOffset, timeMs }: Epoch): void {
    const epochs = [...this.#epochs, { firstOffset, timeMs }]
    this.#put(LIST_KEY, JSON.stringify(epochs.slice(-EPOCHS_KEPT)))
    this.#put(DUE_KEY, null)
  }

  epochBaseOffset(topic: string): number {
    return this.current !== null && followsEpochs(topic) ? this.current.firstOffset : 0
  }

  startOf(offset: number): number {
    return this.#epochs.findLast(({ firstOffset }) => firstOffset <= offset)?.firstOffset ?? 0
  }
}

/** Returns false for queues whose only reader is the broker: its position is in the same log. */
export function followsEpochs(topic: string): boolean {
  return topic !== SystemTopic.SCHEDULE && topic !== SystemTopic.TIMER
}

/**
 * Returns the epoch that begins now. Its offsets come from the clock, because the log knows neither
 * the lost tail nor other branches, such as an earlier restore of the same backup. `highest` is the
 * highest offset that this log has assigned.
 */
export function nextEpoch(timeMs: number, highest: number): Epoch {
  const byClock = Math.floor(timeMs - ORIGIN_MS) * OFFSETS_PER_MS
  const isPlausible = byClock > Math.max(highest, EPOCH_OFFSET_MIN) && byClock < EPOCH_OFFSET_MAX
  if (isPlausible) return { firstOffset: byClock, timeMs }
  const spread = (Math.floor(timeMs) * OFFSETS_PER_MS) % RANDOM_JUMP_SPREAD
  return { firstOffset: Math.max(highest, EPOCH_OFFSET_MIN) + RANDOM_JUMP_MIN + spread, timeMs }
}

/** Returns whether only a log that has forked can have assigned this offset. */
export function isEpochOffset(offset: number): boolean {
  return offset >= EPOCH_OFFSET_MIN && offset < EPOCH_OFFSET_MAX
}
