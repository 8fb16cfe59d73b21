import type { Resource } from '../protocol/index.ts'
import { type AclInfo, type Action, type PolicyEntryInfo, SystemTopic } from '../protocol/index.ts'
import {
  type AddressRange,
  isInRange,
  parseRange,
  parseResource,
  type ResourcePattern
} from './model.ts'

interface Entry {
  readonly resource: ResourcePattern
  readonly actions: readonly string[]
  readonly from: readonly AddressRange[]
  readonly allows: boolean
}

/** Compiled policies of one subject. */
export interface Policies {
  readonly custom: readonly Entry[]
  /** Checked if no custom entry matches. */
  readonly byDefault: readonly Entry[]
}

/** Compiles policies that were validated when they were created. */
export function compilePolicies({ policies }: AclInfo): Policies {
  const ofType = (type: string): Entry[] =>
    policies
      .filter(({ policyType }) => policyType === type)
      .flatMap(({ entries }) => entries.map(compile))
  return { custom: ofType('Custom'), byDefault: ofType('Default') }
}

function compile({ resource, actions, sourceIps, decision }: PolicyEntryInfo): Entry {
  return {
    resource: parseResource(resource),
    actions,
    from: sourceIps.map(parseRange),
    allows: decision === 'Allow'
  }
}

/**
 * Returns the decision of the most specific entry; among equally specific entries, deny wins. Any
 * one of `actions` suffices. Returns null if no entry matches. An empty `host` is `ANY_HOST`.
 */
export function decide(
  policies: Policies | undefined,
  resource: Resource,
  actions: readonly Action[],
  host: Buffer
): 'allow' | 'deny' | null {
  const fits = (entry: Entry): boolean =>
    matchesResource(entry.resource, resource) &&
    (entry.actions.includes('All') || actions.some(action => entry.actions.includes(action))) &&
    (entry.from.length === 0 ||
      (host.length === 0 ? entry.allows : entry.from.some(range => isInRange(host, range))))
  let found = policies?.custom.filter(fits) ?? []
  if (found.length === 0) found = policies?.byDefault.filter(fits) ?? []
  const [first] = found.sort(
    (a, b) =>
      specificity(b.resource) - specificity(a.resource) || Number(a.allows) - Number(b.allows)
  )
  return first === undefined ? null : first.allows ? 'allow' : 'deny'
}

/**
 * Returns whether an entry allows publishing or subscribing to a topic. The trace topic does not
 * count.
 */
export function isForClients({ custom, byDefault }: Policies): boolean {
  return [...custom, ...byDefault].some(
    entry =>
      entry.allows &&
      entry.resource.name !== SystemTopic.TRACE &&
      isForTopics(entry, ['Pub', 'Sub'])
  )
}

/** Returns whether an entry allows backups, which contain all messages and secrets. */
export function allowsBackups({ custom, byDefault }: Policies): boolean {
  return [...custom, ...byDefault].some(
    ({ allows, resource: { type }, actions }) =>
      allows &&
      (type ?? 'Cluster') === 'Cluster' &&
      (actions.includes('All') || actions.includes('Backup'))
  )
}

/**
 * Returns the entries that apply to reading a topic that stores the delayed messages of all topics:
 * those that name it, and those for all topics unless some topic is denied.
 */
export function forDelayedMessages({ custom, byDefault }: Policies): Policies {
  const hasDenial = [...custom, ...byDefault].some(
    entry => !entry.allows && isForTopics(entry, ['Sub', 'Get'])
  )
  const counts = ({ allows, resource: { kind } }: Entry): boolean =>
    !allows || kind === 'literal' || (kind === 'any' && !hasDenial)
  return { custom: custom.filter(counts), byDefault: byDefault.filter(counts) }
}

function isForTopics({ resource: { type }, actions }: Entry, required: readonly Action[]): boolean {
  return (type ?? 'Topic') === 'Topic' && ['All', ...required].some(one => actions.includes(one))
}

function matchesResource({ type, kind, name }: ResourcePattern, resource: Resource): boolean {
  if (type === null) return true
  if (type !== resource.type) return false
  if (kind === 'any') return true
  return kind === 'literal' ? resource.name === name : resource.name.startsWith(name)
}

/** Ranks a pattern by how specific it is. Names have up to 255 characters. */
function specificity({ type, kind, name }: ResourcePattern): number {
  if (type === null) return -1
  return kind === 'literal' ? 1_000 : kind === 'prefix' ? 1 + name.length : 0
}
