import { invariant } from '../state/table.ts'
import type { CommandBatch, MessageBatch } from './batch.ts'

type Batch = MessageBatch | CommandBatch

/** Number of freed slots at the head of the array before it is compacted. */
const FREED_MAX = 256

/** Batches that are closed but not yet applied, in log order. */
export class PendingBatches {
  /** Closed, and not taken by the Raft node yet. */
  readonly #closed: Batch[] = []
  #taken: Batch[] = []
  #takenHead = 0

  get hasClosed(): boolean {
    return this.#closed.length > 0
  }

  /** Number of batches that the Raft node has taken. */
  get inFlight(): number {
    return this.#taken.length - this.#takenHead
  }

  close(batch: Batch): void {
    this.#closed.push(batch)
  }

  /** Returns the next batch for the Raft node, or null. */
  take(): Batch | null {
    const batch = this.#closed.shift()
    if (batch === undefined) return null
    this.#taken.push(batch)
    return batch
  }

  /** Removes and returns the batch of an applied entry; null if it is not the oldest one here. */
  applied(index: number, term: number): Batch | null {
    const head = this.#taken[this.#takenHead]
    if (head === undefined || head.term !== term) return null
    // A skipped batch would stay the oldest, and no later send would get its response.
    invariant(head.index >= index, 'a leader applies each of its batches')
    if (head.index !== index) return null
    this.#takenHead += 1
    if (this.#takenHead === this.#taken.length) {
      this.#taken.length = 0
      this.#takenHead = 0
    } else if (this.#takenHead > FREED_MAX) {
      this.#taken = this.#taken.slice(this.#takenHead)
      this.#takenHead = 0
    }
    return head
  }

  /** Returns all batches, oldest first. */
  all(): Batch[] {
    return [...this.#taken.slice(this.#takenHead), ...this.#closed]
  }

  /** Removes and returns all batches: those that were taken, and those that were not. */
  clear(): { taken: Batch[]; closed: Batch[] } {
    const taken = this.#taken.slice(this.#takenHead)
    this.#taken = []
    this.#takenHead = 0
    return { taken, closed: this.#closed.splice(0) }
  }
}
