import { bean } from '../../json/bean.ts'
import { boolean, integer, list, mapOf, type Of, text } from '../../json/schema.ts'

/** The point in the log at which a slave continued without its group. @internal */
const Fork = bean('Fork', {
  /** Id of the log from which the failover forked. */
  logId: text(),
  /** The slave's last entry of that log, and the last one that it knew to be committed. */
  lastIndex: integer(),
  lastTerm: integer(),
  commitIndex: integer(),
  /** Proves that the slave had the key of that log's members. */
  proof: text()
})
export type Fork = Of<typeof Fork>

/** A store that a member quarantined after a failover to another site. @internal */
const QuarantinedStore = bean('SetAside', {
  directory: text(),
  /** Messages that only this store has, by topic. */
  messages: mapOf(integer()),
  /** Store times of the first and the last of them, ms since 1970; 0 if there are none. */
  firstMs: integer(),
  lastMs: integer(),
  /** Whether there were more, which retention has deleted or which cannot be read. */
  isPartial: boolean()
})
export type QuarantinedStore = Of<typeof QuarantinedStore>

/** Response to SITE_STATUS (710011). @internal */
export const SiteStatusBody = bean('SiteStatusBody', {
  logId: text(),
  /** Ids of the members in this broker's site: its dLegerPeers, or itself. */
  ids: list(text()),
  /** `siteWitness`; empty if there is none. */
  witness: text(),
  /** Store time of the newest message here, ms since 1970; 0 if unknown. */
  newestMs: integer(),
  isTakingOver: boolean(),
  /** This broker's failovers, newest last. */
  forks: list(Fork),
  /** Quarantined stores that are still on this broker's disk, newest last. */
  setAside: list(QuarantinedStore)
})
/** A broker's role in failovers between sites. @internal */
export type SiteStatusBody = Of<typeof SiteStatusBody>

/** @internal */
export const SiteFileBody = bean('SiteFileBody', {
  forks: list(Fork),
  setAside: list(QuarantinedStore),
  /**
   * The step that the next start performs for the last entry of a list: `takeOver`, `setAside`, or
   * none.
   */
  step: text(),
  /** Whether the broker must join the other site as a slave. It bootstraps no group meanwhile. */
  follows: boolean(),
  /**
   * Last entry from the backup while a store of `restore --ifNeeded` is provisional; otherwise 0.
   */
  restoredIndex: integer(),
  /**
   * Expected number of members of the restored group; 0 if unknown, 1 if no others are expected.
   */
  restoredMembers: integer(),
  /** Whether the store is from a backup, and has not asked the other groups for changes yet. */
  isOutdated: boolean()
})
/** Content of a broker's file `sites.json`. @internal */
export type SiteFileBody = Of<typeof SiteFileBody>

/** Describes the messages of a quarantined store, such as `3 messages (Orders 2, …)`. */
export function quarantinedText(store: Pick<QuarantinedStore, 'messages' | 'isPartial'>): string {
  const { messages, isPartial } = store
  const topics = [...messages].sort(([, a], [, b]) => b - a)
  const count = topics.reduce((sum, [, some]) => sum + some, 0)
  const each = topics.map(([topic, some]) => `${topic} ${some}`).join(', ')
  return `${isPartial ? 'at least ' : ''}${count} messages${count === 0 ? '' : ` (${each})`}`
}
