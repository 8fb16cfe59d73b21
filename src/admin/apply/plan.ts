/** A plan: the changes that make a cluster match a file, and the reasons why it cannot. */
import { isDeepStrictEqual } from 'node:util'
import { type Admin, ClientError } from '../../client/index.ts'
import { type AccessRequirement, compareText, RequestCode } from '../../protocol/index.ts'
import type { CommandContext } from '../cli/command.ts'
import { callLeader } from '../cluster/leaders.ts'
import { type ClusterFile, isOwned } from './format.ts'
import { type FieldChange, type PlannedChange, type Value, valueText } from './planText.ts'
import { DEFAULT, type SettingsTable } from './settings.ts'
import type { ClusterState, GroupState, NamespaceResource } from './state.ts'

/** A transfer waits until the former owner has stopped, and for the other broker groups, ms. */
const NAMESPACES_TIMEOUT_MS = 15_000

/** The permission to change users, policies, quotas and namespaces. */
export const OPERATING: AccessRequirement = {
  resource: { type: 'Cluster', name: '' },
  actions: ['Update']
}

export type Step = (context: CommandContext) => Promise<unknown>

/** The change of one topic, consumer group, user or set of quotas, with the means to make it. */
export interface Change extends PlannedChange {
  readonly steps: Step[]
  readonly needs: AccessRequirement[]
  /** The part of the change that only a super user may make, as a verb phrase. */
  superOnly?: string
  /** Whether it may end a permission or a password, which all servers must then confirm. */
  revokes?: boolean
}

export interface PlanOptions {
  /** Whether the objects that the file owns and omits are deleted. */
  readonly prune: boolean
  /** The passwords of the file's users, by name. */
  readonly passwords: ReadonlyMap<string, string>
  /**
   * How to treat a new user whose password is not in `passwords`. `assume` plans the user if it has
   * a `passwordFile`, for a plan that is only shown.
   */
  readonly missingPassword: 'reject' | 'skip' | 'assume'
  /** The account that makes the changes; null if it is unknown. */
  readonly account: string | null
  readonly nowMs: number
}

/** The input of planning, and its results so far. */
export class Planning {
  readonly state: ClusterState
  readonly admin: Admin
  readonly file: ClusterFile
  readonly options: PlanOptions
  readonly changes: Change[] = []
  readonly problems: string[] = []
  /** Differences that the plan leaves as they are. */
  readonly notes: string[] = []
  /** The broker groups that the file's topics have afterwards; none for a deleted topic. */
  readonly plannedHosts = new Map<string, readonly GroupState[]>()

  constructor(state: ClusterState, file: ClusterFile, options: PlanOptions) {
    this.state = state
    this.admin = state.admin
    this.file = file
    this.options = options
  }

  /** Whether omitted settings return to their defaults. */
  get resets(): boolean {
    return this.options.prune || this.file.exact === true
  }

  /** Returns whether `--prune` deletes this name. It leaves alone a section that the file lacks. */
  prunes(section: 'topics' | 'consumerGroups' | 'users' | 'quotas', name: string): boolean {
    const { owns = [], [section]: declared } = this.file
    if (!this.options.prune || declared === undefined) return false
    return isOwned(owns, name) && !Object.hasOwn(declared ?? {}, name)
  }

  /** Adds a change, unless it has nothing to do. */
  add(change: Change): void {
    if (change.steps.length > 0) this.changes.push(change)
  }

  /** Notes the settings that keep a value which the file does not state. */
  noteKept(subject: string, kept: readonly FieldChange[]): void {
    if (kept.length === 0 || this.file.origin !== 'native') return
    const texts = new Set(kept.map(({ setting, before }) => `${setting}: ${valueText(before)}`))
    this.notes.push(`${subject} keeps what the file omits: ${[...texts].join(', ')}`)
  }
}

export function newChange(kind: Change['kind'], name: string, action: Change['action']): Change {
  return { kind, name, action, fields: [], risks: [], steps: [], needs: [] }
}

/** Returns the settings in which two configurations differ. */
export function differences<C>({ settings }: SettingsTable<C>, before: C, after: C): FieldChange[] {
  return Object.entries(settings)
    .filter(([, { read }]) => !isDeepStrictEqual(read(before), read(after)))
    .map(([setting, { read }]) => fieldChange(setting, read(before), read(after)))
}

export function fieldChange(setting: string, before: unknown, after: unknown): FieldChange {
  const shown = (value: unknown): Value => (value ?? DEFAULT) as Value
  return { setting, before: shown(before), after: shown(after), brokerGroups: [] }
}

/**
 * Adds the differences of several broker groups to a change. One that not all of them have names
 * its groups. A new object has no values before.
 */
export function addFields(
  change: Change,
  byGroup: ReadonlyMap<GroupState, readonly FieldChange[]>
): void {
  const merged = new Map<string, FieldChange>()
  for (const [{ name }, fields] of byGroup)
    for (const field of fields) {
      const key = JSON.stringify([field.setting, field.before, field.after])
      merged.set(key, { ...field, brokerGroups: [...(merged.get(key)?.brokerGroups ?? []), name] })
    }
  for (const field of merged.values())
    change.fields.push({
      ...field,
      before: change.action === 'create' ? null : field.before,
      brokerGroups: field.brokerGroups.length === byGroup.size ? [] : field.brokerGroups
    })
}

/**
 * Returns a step that sends a repeatable request to a broker group, and again to its new leader
 * after a failover. `isFirst` is false then, because the first attempt may have had its effect.
 */
export function stepAt(
  group: GroupState,
  request: (admin: Admin, address: string, isFirst: boolean) => Promise<unknown>
): Step {
  return async context => {
    try {
      return await request(context.admin, group.address, true)
    } catch (error) {
      // A group that `-b` selects may be known by its address only.
      const isNamed = group.name !== group.address
      if (!(error instanceof ClientError && error.retryable && isNamed)) throw error
      return await callLeader(context, group.name, address => {
        group.address = address
        return request(context.admin, address, false)
      })
    }
  }
}

/** Plans the assignment of a topic or consumer group to namespaces, if the file names them. */
export async function planNamespaces(
  change: Change,
  group: GroupState,
  resource: NamespaceResource,
  desired: readonly string[] | undefined
): Promise<void> {
  if (desired === undefined) return
  const [before, after] = [
    await group.namespaces(resource),
    [...new Set(desired)].sort(compareText)
  ]
  if (isDeepStrictEqual(before, after)) return
  addFields(change, new Map([[group, [fieldChange('namespaces', before, after)]]]))
  change.needs.push(OPERATING)
  const fields = { ...resource, namespaces: after.join(',') }
  const options = { timeoutMs: NAMESPACES_TIMEOUT_MS }
  change.steps.push(
    stepAt(group, ({ caller }, at) =>
      caller.request(at, RequestCode.SET_NAMESPACES, fields, options)
    )
  )
}
