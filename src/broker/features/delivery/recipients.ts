/** Decides which members of a group may lease a message, while their filters differ. */
import { getOrInsert } from '../../../platform/index.ts'
import { MessageProperty } from '../../../protocol/index.ts'
import type { Subscription } from '../../metadata/clients/index.ts'
import { selects, storedProperty } from '../sqlFilter/index.ts'

/** Interval at which a request that waits behind another member's message is checked, ms. */
export const RECHECK_MS = 1_000
const ORIGINAL_TOPIC = Buffer.from(MessageProperty.RETRY_TOPIC)
const NOBODY: readonly string[] = []

/** A filter that some live members of a group have. */
export interface GroupFilter extends Subscription {
  /** Identifies the expression. */
  readonly name: string
  /** The account that pays for its record. */
  readonly account: string | undefined
}

/** The sender of a pop. */
export interface PopMember {
  readonly filter: GroupFilter
  /** The current filters of all members for the topic. A change replaces the array. */
  readonly group: { readonly topic: string; readonly filters: readonly GroupFilter[] }
}

/** Returns whether a live member of the group has another filter. */
export function hasOtherFilters(member: PopMember | null): boolean {
  const filters = member?.group.filters ?? []
  return filters.length > 1 || (filters.length === 1 && filters[0]!.name !== member!.filter.name)
}

/**
 * Returns null if the member may lease a stored message. Otherwise returns the names of the filters
 * that select it; it may be skipped only if there are none. A message in %RETRY%group is never
 * skipped, because it has passed the filter of its first delivery.
 */
export function otherRecipients(
  member: PopMember | null,
  bytes: Uint8Array,
  at = 0,
  isGroupRetry = false
): readonly string[] | null {
  if (member === null || selects(member.filter, bytes, at)) return null
  const { topic, filters } = member.group
  const names = hasOtherFilters(member)
    ? filters.filter(each => selects(each, bytes, at)).map(({ name }) => name)
    : NOBODY
  if (!isGroupRetry) return names
  return names.length > 0 && storedProperty(bytes, at, ORIGINAL_TOPIC) === topic ? names : null
}

/** Jobs or keys that wait for members with certain filters, so that others read them only once. */
export class Reserved<T> {
  readonly #lists = new Map<string, { names: readonly string[]; items: Set<T> }>()
  /** The group, and its filters when the first item was added. */
  #basis: { group: PopMember['group']; filters: readonly GroupFilter[] } | null = null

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
