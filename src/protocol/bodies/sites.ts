import { type Bean, type BeanOf, bean } from '../json/bean.ts'
import { boolean, integer, list, mapOf, text } from '../json/schema.ts'

const forkFields = {
  /** Id of the log that was taken over. */
  logId: text(),
  /** The slave's last entry of that log, and the last one that it knew to be committed. */
  lastIndex: integer(),
  lastTerm: integer(),
  commitIndex: integer(),
  /** Shows that the slave had the key of that log's members. */
  proof: text()
}
/** The place at which a slave went on without its group. @internal */
export interface Fork extends BeanOf<typeof forkFields> {}
const Fork: Bean<Fork> = bean('Fork', forkFields)

const setAsideFields = {
  directory: text(),
  /** Messages that only this store has, by topic. */
  messages: mapOf(integer()),
  /** Store times of the first and the last of them, ms since 1970; 0 if there is none. */
  firstMs: integer(),
  lastMs: integer(),
  /** Whether there were more, which retention has deleted or which cannot be read. */
  isPartial: boolean()
}
/** A store that a member gave up because another site had taken over. @internal */
export interface SetAside extends BeanOf<typeof setAsideFields> {}
const SetAside: Bean<SetAside> = bean('SetAside', setAsideFields)

const siteStatusFields = {
  logId: text(),
  /** Ids of the members in this broker's site: its dLegerPeers, or itself. */
  ids: list(text()),
  /** `siteWitness`; empty if there is none. */
  witness: text(),
  /** Store time of the newest message here, ms since 1970; 0 if unknown. */
  newestMs: integer(),
  isTakingOver: boolean(),
  /** This broker's takeovers, the newest last. */
  forks: list(Fork),
  /** Stores that are still on this broker's disk, the newest last. */
  setAside: list(SetAside)
}
/** A broker's part in takeovers between sites. @internal */
export interface SiteStatusBody extends BeanOf<typeof siteStatusFields> {}
/** Answer to SITE_STATUS (710011). @internal */
export const SiteStatusBody: Bean<SiteStatusBody> = bean('SiteStatusBody', siteStatusFields)

const siteFileFields = {
  forks: list(Fork),
  setAside: list(SetAside),
  /** Step of the next start, for the last entry of a list: `takeOver`, `setAside`, or none. */
  step: text(),
  /** Whether the broker has to join the other site as a slave. It founds no group meanwhile. */
  follows: boolean(),
  /** Last entry from the backup while a store of `restore --ifNeeded` is provisional; else 0. */
  restoredIndex: integer(),
  /** Members that the restored group is to have; 0 if unknown, 1 if none are awaited. */
  restoredMembers: integer()
}
/** Content of a broker's file `sites.json`. @internal */
export interface SiteFileBody extends BeanOf<typeof siteFileFields> {}
/** @internal */
export const SiteFileBody: Bean<SiteFileBody> = bean('SiteFileBody', siteFileFields)

/** Describes the messages of a store that was set aside, such as `3 messages (Orders 2, …)`. */
export function setAsideText({ messages, isPartial }: SetAside): string {
  const topics = [...messages].sort(([, a], [, b]) => b - a)
  const count = topics.reduce((sum, [, some]) => sum + some, 0)
  const each = topics.map(([topic, some]) => `${topic} ${some}`).join(', ')
  return `${isPartial ? 'at least ' : ''}${count} messages${count === 0 ? '' : ` (${each})`}`
}
