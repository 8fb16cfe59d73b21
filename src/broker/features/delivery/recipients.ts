/** Decides which members of a group may lease a message, while their filters differ. */
import { getOrInsert } from '../../../platform/index.ts'
import {
  boundedFailure,
  MessageProperty,
  storedPropertyOf,
  UNSELECTED
} from '../../../protocol/index.ts'
import type { Subscription } from '../../metadata/clients/index.ts'
import { selects } from '../sqlFilter/index.ts'

/** Interval at which a request that waits behind another member's message is checked, ms. */
export const RECHECK_MS = 1_000
/** The end of a begun message that no member selects. */
export const DEAD_LETTER = {
  destination: 'deadLetter',
  failure: boundedFailure(UNSELECTED)
} as const
const ORIGINAL_TOPIC = Buffer.from(MessageProperty.RETRY_TOPIC)

/** A filter that some live members of a group have. */
export interface GroupFilter extends Subscription {
  /** Identifies the expression. */
  readonly name: string
  /** The account that pays for its record. */
  readonly account: string | undefined
}

/** The members of a group that pop one topic. */
export interface PoppingGroup {
  readonly topic: string
  /** The filters of all live members. A change of these or of `former` replaces the array. */
  readonly filters: readonly GroupFilter[]
  /** By name, the filters of members that have just left, and may be restarting. */
  readonly former: ReadonlyMap<string, { readonly filter: GroupFilter }>
}

/** The sender of a pop. */
export interface PopMember {
  readonly filter: GroupFilter
  readonly group: PoppingGroup
}

/** Returns whether a live member of the group has another filter. */
export function hasOtherFilters(member: PopMember | null): boolean {
  const filters = member?.group.filters ?? []
  return filters.length > 1 || (filters.length === 1 && filters[0]!.name !== member!.filter.name)
}

/**
 * Returns null if the member may lease a stored message. Otherwise returns the names of the filters
 * for which it waits. If there are none, a `new` message is skipped. A `begun` one also waits for
 * former members, and then becomes a dead letter. One in %RETRY%group goes to any member instead,
 * because it has passed the filter of its first delivery.
 */
export function otherRecipients(
  member: PopMember | null,
  bytes: Uint8Array,
  at: number,
  kind: 'new' | 'begun' | 'groupRetry'
): readonly string[] | null {
  if (member === null || selects(member.filter, bytes, at)) return null
  const { topic, filters, former } = member.group
  const all =
    kind === 'begun' ? [...filters, ...Array.from(former.values(), each => each.filter)] : filters
  const names = all.filter(each => selects(each, bytes, at)).map(({ name }) => name)
  if (kind !== 'groupRetry') return names
  return names.length > 0 && storedPropertyOf(bytes, ORIGINAL_TOPIC, at) === topic ? names : null
}

/** Jobs or keys that wait for members with certain filters, so that others read them only once. */
export class Reserved<T> {
  readonly #lists = new Map<string, { names: readonly string[]; items: Set<T> }>()
  /** The group, and its filters when the first item was added. */
  #basis: { group: PoppingGroup; filters: readonly GroupFilter[] } | null = null

  get size(): number {
    let size = 0
    for (const { items } of this.#lists.values()) size += items.size
    return size
  }

  /** Whether the group's filters have changed since an item was added. */
  get isStale(): boolean {
    return this.#basis !== null && this.#basis.group.filters !== this.#basis.filters
  }

  /** Adds an item with the result of `otherRecipients`. Returns whether it is their first. */
  add(item: T, { group }: PopMember, names: readonly string[]): boolean {
    this.#basis ??= { group, filters: group.filters }
    const create = () => ({ names, items: new Set<T>() })
    return getOrInsert(this.#lists, JSON.stringify(names), create).items.add(item).size === 1
  }

  /** Returns the lists from which a member may remove items; all for null. None is empty. */
  listsOf(member: PopMember | null): Set<T>[] {
    const lists: Set<T>[] = []
    for (const [key, { names, items }] of this.#lists)
      if (items.size === 0) this.#lists.delete(key)
      else if (member === null || names.includes(member.filter.name)) lists.push(items)
    return lists
  }

  /** Removes and returns all items if they are stale. */
  takeStale(): T[] {
    if (!this.isStale) return []
    this.#basis = null
    return this.listsOf(null).flatMap(list => [...list].filter(item => list.delete(item)))
  }
}
