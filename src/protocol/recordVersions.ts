/** The rule by which broker groups merge their records (docs/internals/cluster-metadata.md). */

/** More than any clock is wrong, and far less than the 15 digits of a version: 1000 years, ms. */
const AHEAD_MS_MAX = 1_000 * 365 * 86_400_000

/**
 * Returns whether a received version is valid. The limit grows over time, because nothing could
 * replace a record that had reached a fixed one.
 */
export function isValidVersion(version: number, wallMs: number): boolean {
  return Number.isInteger(version) && version >= 0 && version <= wallMs + AHEAD_MS_MAX
}

/**
 * Returns a version above `seen`. It is at least the time, so that it also replaces earlier changes
 * that its author has not seen.
 */
export function nextVersion(seen: number, wallMs: number): number {
  return Math.max(seen + 1, Math.floor(wallMs))
}

/** Returns whether `record` replaces `known`. The text breaks ties, so that all copies agree. */
export function isNewerRecord<R extends { readonly version: number }>(
  record: R,
  known: R | undefined,
  textOf: (record: R) => string
): boolean {
  if (known === undefined) return true
  if (record.version !== known.version) return record.version > known.version
  return textOf(record) > textOf(known)
}
