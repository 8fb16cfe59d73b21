/**
 * Tracks a message across all broker groups, because a client may store its retries on any of them.
 */

import { type Admin, ClientError, leaderAddress } from '../../client/index.ts'
import { type ClusterTrack, type MessageCopy, mergeTracks } from '../../protocol/index.ts'

/** Identifies a message by one of its copies, or by its producer-assigned id. */
export type TrackQuery =
  | { readonly brokerName: string; readonly offset: number }
  | { readonly topic: string; readonly uniqueKey: string; readonly group: string }

/**
 * Rejects if the broker group that stores the message does not respond or does not support the
 * request. Failures of other broker groups only make the result incomplete.
 */
export async function trackMessage(admin: Admin, query: TrackQuery): Promise<ClusterTrack> {
  const { brokers } = await admin.nameServers.clusters()
  type MessageRef = { offset: number } | { topic: string; uniqueKey: string }
  const trackAt = async (
    brokerName: string,
    named: MessageRef,
    groups: string[]
  ): Promise<ClusterTrack> => {
    const address = leaderAddress(brokers.get(brokerName))
    if (address === null) throw new ClientError('NO_LEADER', `${brokerName} has no leader`)
    const tracked = await admin.tracking.track(address, { ...named, groups })
    return { ...tracked, copies: tracked.copies.map(copy => ({ ...copy, brokerName, address })) }
  }
  if ('topic' in query) {
    const { group, ...named } = query
    const requests = [...brokers.keys()].map(name => trackAt(name, named, [group]))
    const responses = await Promise.allSettled(requests)
    const parts = responses.flatMap(each => (each.status === 'fulfilled' ? [each.value] : []))
    // If no copy was found, a failed request may be the reason.
    if (parts.every(({ copies }) => copies.length === 0)) await Promise.all(requests)
    const all = mergeTracks(parts)
    return { ...all, isComplete: all.isComplete && parts.length === requests.length }
  }
  const others = [...brokers.keys()].filter(name => name !== query.brokerName)
  const round = async (groups: string[]): Promise<{ all: ClusterTrack; known: number }> => {
    const first = await trackAt(query.brokerName, { offset: query.offset }, groups)
    const { topic, uniqueKey } = first
    const names = first.groups.map(({ name }) => name)
    const failed = { ...first, copies: [], events: [], sent: [], moreSent: 0, isComplete: false }
    const rest = (uniqueKey === '' ? [] : others).map(name =>
      trackAt(name, { topic, uniqueKey }, names).catch(() => failed)
    )
    return { all: mergeTracks([first, ...(await Promise.all(rest))]), known: names.length }
  }
  const { all, known } = await round([])
  // A broker group without the topic knows its groups only while they are connected.
  return all.groups.length === known ? all : (await round(all.groups.map(({ name }) => name))).all
}

/** Returns the actions that an operator can take on a group's current copy. */
export function availableActions(copy: MessageCopy): ('retry' | 'skip' | 'resend')[] {
  switch (copy.state) {
    case 'DELAYED':
      return copy.group === '' ? [] : ['retry', 'skip', 'resend']
    case 'PAUSED':
    case 'HELD':
      return ['retry', 'skip']
    case 'IN_FLIGHT':
      return copy.isBlocking ? ['skip'] : ['retry', 'skip']
    case 'FETCHED':
      return copy.isBlocking ? ['skip'] : []
    case 'ENDED':
      return copy.group === '' ? [] : ['resend']
    case 'DEAD':
    case 'SETTLED':
      return ['resend']
    default:
      return []
  }
}
