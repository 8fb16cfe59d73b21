/** Topics that keep the last value of each key (docs/guides/compaction.md). */

/** Attribute of topics: `DELETE`, the default, or `COMPACTION`. */
export const CLEANUP_POLICY = 'cleanup.policy'

/**
 * Property with the value `true` in a message that deletes its key. Brokers add it to messages with
 * an empty body. Producers whose clients reject empty bodies set it themselves.
 */
export const TOMBSTONE = 'TOMBSTONE'

/** Returns whether a topic with these attributes keeps the last value of each key. */
export function isCompacted(attributes: Readonly<Record<string, string>> | undefined): boolean {
  return attributes?.[CLEANUP_POLICY] === 'COMPACTION'
}
