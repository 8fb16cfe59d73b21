import { ReusedBlocks } from '../../src/platform/index.ts'

const SPOILT = 0xdb
const TELLING = Buffer.alloc(64, SPOILT)

/** Small blocks that fill quickly and are poisoned on release, to detect use after free. */
export function spoiltBlocks(): ReusedBlocks {
  return new ReusedBlocks(20 * 1024, memory => memory.fill(SPOILT))
}

/** Whether part of it comes from a released block. */
export function isSpoilt(bytes: Buffer): boolean {
  return bytes.includes(TELLING)
}
