/**
 * The replicated state: the tables of tableList.ts as one object. Only the log changes it,
 * identically on every replica.
 */

import { type Dispatcher, invariant, type Table, type TableHooks } from '../state/table.ts'
import type { CommandResult, TopicSettings } from '../state/types.ts'
import { type HidingRule, Visibility, type VisibilityView } from '../state/visibility.ts'
import type { StoredAt } from '../storeClock.ts'
import type { Command } from './commands.ts'
import { type Merged, STAND_INS, TABLES, tablesOf } from './tableList.ts'

const UNCHANGED: CommandResult = Object.freeze({ changed: false, granted: Object.freeze([]) })
const CHANGED: CommandResult = Object.freeze({ changed: true, granted: Object.freeze([]) })

/** The store lacks a feature that it needs. It must stop, or it would lose messages. */
export class MissingFeatureError extends Error {
  override readonly name = 'MissingFeatureError'

  constructor(feature: string) {
    super(`this store uses ${feature}, which this broker lacks: start a broker with all features`)
  }
}

interface Progress {
  /** Log time of the last applied entry, ms. */
  timeMs: number
  stored: StoredAt
}

interface Core extends Dispatcher, Progress, VisibilityView {
  /**
   * Applies a command. `timeMs`, `position` and `end` are those of its entry. Throws if that breaks
   * an invariant. The caller removes the queues of a deleted topic and the files below a trim.
   */
  apply(command: Command, timeMs: number, position?: number, end?: number): CommandResult
  /** Loads a record of the state database. Ignores one that belongs to no table. */
  load(key: Buffer, value: Buffer): void
  /** Whether the tables of optional features are missing. Their members are undefined then. */
  readonly isCoreOnly: boolean
  /** The features that are in use, by their names. None ever leaves the set. */
  readonly used: ReadonlySet<string>
  /** Puts a feature in use. Throws MissingFeatureError if this store lacks it. */
  use(feature: string): void
  /** The `Table.changes` of the core, and of the features in use. */
  changeLists: typeof CHANGE_LISTS
  /** Returns the `Pressure`s of all tables. */
  pressure(): number
}

/** Read-only view of the tables. Do not keep its maps beyond one event loop tick. */
export interface StoreTables extends Merged<'view'>, VisibilityView, Readonly<Progress> {}

export interface Tables
  extends Core,
    Merged<'create'>,
    Omit<Merged<'view'>, keyof Merged<'create'>> {}

/** The members that the tables add to `Applied`. */
export type TableChanges = {
  readonly [Name in keyof Merged<'changes'>]: ReturnType<Merged<'changes'>[Name]>
}

/** The assignment checks that every table finds the members that it uses. */
const ALL: readonly Table<Tables, never>[] = TABLES

export const RECORD_TYPES = new Map(
  ALL.flatMap(({ records = {}, feature }) =>
    Object.entries(records).map(([kind, type]) => [kind, { ...type, feature }] as const)
  )
)
/** The features that messages concern, in the order of their tables. */
export const MESSAGE_FEATURES = ALL.flatMap(({ feature, messageApplied: hook }) =>
  feature !== undefined && (hook ?? feature.topic) !== undefined
    ? { name: feature.name, topic: feature.topic, field: feature.field, hook }
    : []
)
export const CHANGE_LISTS = changeListsOf(ALL)
const COMMANDS = new Map(
  ALL.flatMap(({ commands = {}, invariants = {}, feature }) =>
    Object.entries(commands).map(
      ([name, type]) => [name, { type, feature, invariants: Object.entries(invariants) }] as const
    )
  )
)
/** The hooks that plain messages cause. A feature that was never used has nothing to do in them. */
const FREQUENT_HOOKS: ReadonlySet<keyof TableHooks> = new Set([
  ...(['hides', 'copyOf', 'progressReplaced', 'offsetReset', 'pressure'] as const),
  ...(['unsaved', 'save', 'capture', 'saved', 'tombstones'] as const)
])

type AnyHook = (tables: Tables, ...args: unknown[]) => unknown

function changeListsOf(list: typeof ALL) {
  return list.flatMap(({ changes = {} }) =>
    Object.entries(changes).map(([name, take]) => ({ name, take }))
  )
}

/** Returns the number of records that the next checkpoint encodes, in one event loop tick. */
export function unsavedRecords(tables: Tables): number {
  let records = 0
  for (const unsaved of tables.collect('unsaved')) records += unsaved
  return records
}

/** Puts the features in use that a topic needs. */
function useFeaturesOf(tables: Tables, settings: TopicSettings): void {
  for (const { feature } of ALL) if (feature?.isNeededBy?.(settings)) tables.use(feature.name)
}

/** Precedes the other tables, so that a feature is in use before it gets its first topic. */
const FEATURE_USE: Table<Tables, never> = {
  topicPut: useFeaturesOf,
  loaded(tables) {
    for (const settings of tables.topics.values()) useFeaturesOf(tables, settings)
  }
}

/** Returns empty tables. `secret`: see `Table.create`. */
export function createTables(secret = '', isCoreOnly = false): Tables {
  const present: typeof ALL = [isCoreOnly ? STAND_INS : {}, FEATURE_USE, ...tablesOf(isCoreOnly)]
  const used = new Set<string>()
  const inUse = () => present.filter(({ feature }) => !feature || used.has(feature.name))
  const hooks = new Map<keyof TableHooks, AnyHook[]>()
  const findHooks = (name: keyof TableHooks): readonly AnyHook[] => {
    const list = FREQUENT_HOOKS.has(name) ? inUse() : present
    const found = list.flatMap(table => (table[name] as AnyHook | undefined) ?? [])
    hooks.set(name, found)
    return found
  }
  const core: Core = {
    timeMs: 0,
    stored: { storeMs: 0, logMs: 0 },
    isCoreOnly,
    used,
    changeLists: changeListsOf(inUse()),
    use(feature) {
      if (used.has(feature)) return
      if (isCoreOnly) throw new MissingFeatureError(feature)
      used.add(feature)
      hooks.clear()
      core.changeLists = changeListsOf(inUse())
    },
    apply(command, timeMs, position = 0, end = position) {
      const { type, feature, invariants } = COMMANDS.get(command.type)!
      if (feature !== undefined && !used.has(feature.name)) core.use(feature.name)
      const result = type.apply(tables, command, { timeMs, position, end })
      for (const [description, holds] of invariants) invariant(holds(tables), description)
      if (typeof result !== 'boolean') return result
      return result ? CHANGED : UNCHANGED
    },
    load(key, value) {
      const type = RECORD_TYPES.get(String.fromCharCode(key[0]!))
      if (type?.feature !== undefined) core.use(type.feature.name)
      type?.load?.(tables, key, value)
    },
    pressure() {
      let all = 0
      for (const hook of hooks.get('pressure') ?? findHooks('pressure'))
        all |= hook(tables) as number
      return all
    },
    visibility(topic, group = '', isPending = false) {
      let visibility = Visibility.OPEN
      for (const hides of hooks.get('hides') ?? findHooks('hides')) {
        const rule = hides(tables, topic, group, isPending) as HidingRule | undefined
        if (rule !== undefined) visibility = new Visibility([...visibility.rules, rule])
      }
      return visibility
    },
    notify(name, ...args) {
      let any = false
      for (const hook of hooks.get(name) ?? findHooks(name))
        any = hook(tables, ...args) === true || any
      return any
    },
    collect(name, ...args) {
      const results: never[] = []
      for (const hook of hooks.get(name) ?? findHooks(name)) {
        const result = hook(tables, ...args)
        if (result !== undefined) results.push(result as never)
      }
      return results
    }
  }
  const tables = core as Tables
  // With Object.assign, V8 would turn this object, which every send reads, into a hash table.
  const add = (members: object): void => {
    Object.defineProperties(tables, Object.getOwnPropertyDescriptors(members))
  }
  for (const table of present) {
    add(table.create?.(tables, secret) ?? {})
    add(table.view?.(tables) ?? {})
  }
  for (const { feature } of ALL)
    if (feature?.namespace !== undefined)
      tables.valueTable.watch(feature.namespace, () => core.use(feature.name))
  return tables
}
