/**
 * The attributes of a consumer group that decide whether retention may delete its backlog
 * (docs/operating/retention.md#release-or-protect-a-backlog).
 */

/** `true` or `false`. Without it, `protectUnconsumedMessages` decides. */
export const PROTECTED_ATTRIBUTE = 'backlog.protected'
/**
 * The topics whose backlog is not owed, separated by semicolons. The group's settings are the same
 * in all broker groups, but a release ends in each at its own time. So an entry stays, and a
 * further one, `topic@time`, distinguishes a new release from one that has ended.
 */
export const RELEASED_ATTRIBUTE = 'backlog.released.topics'

/** Returns whether a value of `PROTECTED_ATTRIBUTE` protects its group. */
export function isProtecting(value: string | undefined, byDefault = false): boolean {
  return value === undefined ? byDefault : value.toLowerCase() === 'true'
}

/** Returns the entries in a value of `RELEASED_ATTRIBUTE`. */
export function releasedTopics(value: string | undefined): string[] {
  return value ? value.split(';') : []
}

/** Returns the entry that identifies the release of a topic; undefined if there is none. */
export function releaseOf(entries: readonly string[], topic: string): string | undefined {
  if (!entries.includes(topic)) return undefined
  return entries.find(entry => entry.startsWith(`${topic}@`)) ?? topic
}

/** Returns a value of `RELEASED_ATTRIBUTE` that releases a topic anew. */
export function withRelease(entries: readonly string[], topic: string, wallMs: number): string {
  const others = entries.filter(entry => entry.split('@')[0] !== topic)
  return [...others, topic, `${topic}@${Math.floor(wallMs)}`].join(';')
}
