import zlib from 'node:zlib'

/**
 * Computes the CRC-32 (IEEE) of the log's entries and pages, continued from `seed`. The result is
 * the same before and after `loadNativeCrc32`.
 */
export let crc32: (bytes: Uint8Array, seed?: number) => number = zlib.crc32

/**
 * Makes `crc32` use the processor's instructions in this thread, if the optional addon is
 * installed. For 4 KiB, the zlib of Node.js 20 takes about three times as long.
 */
export async function loadNativeCrc32(): Promise<void> {
  crc32 = await import('@node-rs/crc32').then(
    addon => addon.crc32,
    () => crc32
  )
}
