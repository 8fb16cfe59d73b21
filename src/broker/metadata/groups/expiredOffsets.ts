/**
 * A replicated Bloom filter of the pairs `topic@group` whose offsets were removed after their
 * messages had expired, or were rejected for lack of memory. Such a group resumes at the oldest
 * message. A false positive makes a new group start there too: 1 % after 400 000 pairs.
 */
import { createHash } from 'node:crypto'
import { type Command, type StoreTables, ValueMap } from '../../../store/index.ts'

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

/** Returns the command that adds a pair. All earlier ones must be applied. */
export function markExpiredOffsets(tables: StoreTables, pair: string): Command {
  const { block, bits } = bitsOf(pair)
  return FILTER.put(block, (FILTER.get(tables, block) ?? 0n) | bits)
}

function bitsOf(pair: string): { block: string; bits: bigint } {
  const hash = createHash('sha256').update(pair).digest()
  let bits = 0n
  for (let i = 1; i <= HASHES; i++) bits |= 1n << BigInt(hash.readUInt16BE(2 * i) % BLOCK_BITS)
  return { block: String(hash.readUInt16BE(0) % BLOCKS), bits }
}
