/**
 * A replicated Bloom filter of the pairs `topic@group` whose offsets were removed after their
 * messages had expired, or were rejected for lack of memory. Such a group resumes at the oldest
 * message. A false positive makes a new group start there too: 1 % after 400 000 pairs.
 */
import { createHash } from 'node:crypto'
import { Mutex } from '../../../platform/index.ts'
import { CLUSTER, type StoreTables, ValueMap } from '../../../store/index.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'

const BLOCKS = 1_024
const BLOCK_BITS = 4_096
const HASHES = 6
const FILTER = new ValueMap<bigint>('expiredOffsets', {
  encode: bits => bits.toString(16),
  decode: text => BigInt(`0x${text}`)
})

export function hadExpiredOffsets(tables: StoreTables, pair: string): boolean {
  if (FILTER.size(tables) === 0) return false
  const { block, bits } = bitsOf(pair)
  return ((FILTER.get(tables, block) ?? 0n) & bits) === bits
}

/** Adds pairs to the filter. Any number of them can wait for the log in the filter's size. */
export class OffsetMarks {
  readonly #store: { readonly tables: StoreTables }
  /** Unwritten bits by block. */
  readonly #pending = new Map<string, bigint>()
  readonly #mutex = new Mutex()

  constructor(store: { readonly tables: StoreTables }) {
    this.#store = store
  }

  get hasPending(): boolean {
    return this.#pending.size > 0
  }

  isPending(pair: string): boolean {
    if (!this.hasPending) return false
    const { block, bits } = bitsOf(pair)
    return ((this.#pending.get(block) ?? 0n) & bits) === bits
  }

  add(pair: string): void {
    if (hadExpiredOffsets(this.#store.tables, pair)) return
    const { block, bits } = bitsOf(pair)
    this.#pending.set(block, (this.#pending.get(block) ?? 0n) | bits)
  }

  /** Writes the pairs that were added. Rejects like `execute`, and keeps them for the next call. */
  flush(term: LeaderTerm): Promise<void> {
    return this.#mutex.run(async () => {
      // A mark that timed out must not be overwritten.
      await term.barrier(CLUSTER)
      const writes = Array.from(this.#pending, async ([block, bits]) => {
        await term.execute(
          FILTER.put(block, (FILTER.get(this.#store.tables, block) ?? 0n) | bits),
          CLUSTER
        )
        if (this.#pending.get(block) === bits) this.#pending.delete(block)
      })
      await Promise.all(writes)
    })
  }
}

function bitsOf(pair: string): { block: string; bits: bigint } {
  const hash = createHash('sha256').update(pair).digest()
  let bits = 0n
  for (let i = 1; i <= HASHES; i++) bits |= 1n << BigInt(hash.readUInt16BE(2 * i) % BLOCK_BITS)
  return { block: String(hash.readUInt16BE(0) % BLOCKS), bits }
}
