import type { GroupSettings } from '../../../store/index.ts'

/** Lite topics of one client unless `lite.sub.client.quota` says otherwise. */
const QUOTA = 2_000

/** A consumer group for the lite topics of one parent, by its attributes (5.5). */
export interface LiteGroup {
  readonly parent: string
  /** A lite topic has one client of the group at a time: the last that subscribed. */
  readonly isExclusive: boolean
  /** Clients get the messages of all lite topics of the parent. */
  readonly isWildcard: boolean
  readonly quota: number
  /** A lite topic that another client takes over begins anew. */
  readonly restartsTakenOver: boolean
  /** A lite topic that a client gives up begins anew. */
  readonly restartsGivenUp: boolean
}

/** Returns null for an ordinary group. */
export function liteGroupOf(group: GroupSettings | undefined): LiteGroup | null {
  const attributes = (group?.['attributes'] ?? {}) as Readonly<Record<string, string>>
  const parent = attributes['lite.bind.topic'] ?? ''
  if (parent === '') return null
  const isOn = (name: string): boolean => attributes[name]?.toLowerCase() === 'true'
  return {
    parent,
    isExclusive: attributes['lite.sub.model'] === 'Exclusive',
    isWildcard: attributes['lite.sub.wildcard'] !== undefined,
    quota: Number(attributes['lite.sub.client.quota'] ?? QUOTA),
    restartsTakenOver: isOn('lite.sub.reset.offset.exclusive'),
    restartsGivenUp: isOn('lite.sub.reset.offset.unsubscribe')
  }
}
