/** Combines the responses of several broker groups to TRACK_MESSAGE. */
import type { MessageCopy, TrackedGroup, TrackedMessage } from './tracking.ts'

export interface LocatedCopy extends MessageCopy {
  readonly brokerName: string
  /** `host:port` of the leader that stores it. */
  readonly address: string
}

export interface ClusterTrack extends Omit<TrackedMessage, 'copies'> {
  /** Oldest first. */
  readonly copies: LocatedCopy[]
}

/** Combines what several broker groups store of one message. */
export function mergeTracks(parts: readonly ClusterTrack[]): ClusterTrack {
  const { topic = '', uniqueKey = '' } = parts[0] ?? {}
  const groups = new Map<string, TrackedGroup>()
  for (const group of parts.flatMap(part => part.groups)) {
    const known = groups.get(group.name)
    const isPopping = group.isPopping || known?.isPopping === true
    groups.set(group.name, { ...(known?.expression ? known : group), isPopping })
  }
  // A producer that retries a send may store the message on two broker groups.
  const original = parts.flatMap(part => part.copies).find(({ state }) => state === 'STORED')
  const isRepeated = ({ topic: copyTopic, brokerName }: LocatedCopy): boolean =>
    copyTopic === topic && brokerName !== original?.brokerName
  return {
    topic,
    uniqueKey,
    groups: [...groups.values()],
    moreGroups: Math.max(0, ...parts.map(part => part.moreGroups)),
    copies: parts
      .flatMap(part => part.copies.filter(copy => !isRepeated(copy)))
      .sort((a, b) => a.storeTimestamp - b.storeTimestamp),
    events: parts.flatMap(part => part.events),
    sent: parts.flatMap(part => part.sent),
    moreSent: parts.reduce((sum, part) => sum + part.moreSent, 0),
    isComplete: parts.every(part => part.isComplete)
  }
}

const FINISHED: readonly MessageCopy['state'][] = ['PASSED', 'ENDED', 'DEAD', 'SETTLED']
const OPEN: readonly MessageCopy['state'][] = ['IN_FLIGHT', 'PAUSED', 'HELD']

/**
 * Returns the copy that determines a group's state, or undefined if the group has none. An empty
 * group name refers to the message itself.
 */
export function currentCopy({ copies }: ClusterTrack, group: string): LocatedCopy | undefined {
  const own = copies.filter(copy => copy.group === group)
  const newest = own.at(-1)
  if (newest === undefined || !FINISHED.includes(newest.state)) return newest
  // After a rewind, an older copy is in flight again.
  return own.findLast(({ state }) => OPEN.includes(state)) ?? newest
}
