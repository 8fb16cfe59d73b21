/**
 * Hash of `topic#key` for the key index: FNV-1a with a finishing mix, 32 bits. Hits are verified in
 * the message, so a collision only costs a read. Each queue caches the state after the topic.
 */
const FNV_START = 0x811c9dc5
const FNV_PRIME = 0x01000193
const HASH_SIGN = 0x23

/** Returns the hash state after `topic#`, which follows the state `start`. */
export function topicSeed(topic: Uint8Array, start: number = FNV_START): number {
  let hash = start
  for (let i = 0; i < topic.length; i++) hash = Math.imul(hash ^ topic[i]!, FNV_PRIME)
  return Math.imul(hash ^ HASH_SIGN, FNV_PRIME)
}

export function keyHash(seed: number, bytes: Uint8Array, start: number, end: number): number {
  let hash = seed
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ bytes[at]!, FNV_PRIME)
  return mixed(hash)
}

/** Returns the `keyHash` of the text's UTF-8. */
export function textHash(seed: number, text: string): number {
  let hash = seed
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code > 0x7f) return keyHash(seed, Buffer.from(text), 0, Buffer.byteLength(text))
    hash = Math.imul(hash ^ code, FNV_PRIME)
  }
  return mixed(hash)
}

function mixed(state: number): number {
  let hash = state ^ (state >>> 16)
  hash = Math.imul(hash, 0x85ebca6b)
  hash ^= hash >>> 13
  hash = Math.imul(hash, 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
