/**
 * The replicated state: the tables of tableList.ts as one object. Only the log changes it,
 * identically on every replica.
 */

import { type Dispatcher, invariant, type Table, type TableHooks } from '../state/table.ts'
import type { CommandResult } from '../state/types.ts'
import { Visibility, type VisibilityView } from '../state/visibility.ts'
import type { StoredAt } from '../storeClock.ts'
import type { Command } from './commands.ts'
import { type Merged, TABLES } from './tableList.ts'

const UNCHANGED: CommandResult = Object.freeze({ changed: false, granted: Object.freeze([]) })
const CHANGED: CommandResult = Object.freeze({ changed: true, granted: Object.freeze([]) })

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

export const RECORD_TYPES = new Map(ALL.flatMap(({ records = {} }) => Object.entries(records)))
export const MESSAGE_HOOKS = ALL.flatMap(({ messageApplied }) => messageApplied ?? [])
const UNSAVED_HOOKS = ALL.flatMap(({ unsaved }) => unsaved ?? [])
const HIDING_HOOKS = ALL.flatMap(({ hides }) => hides ?? [])
export const CHANGE_LISTS = ALL.flatMap(({ changes = {} }) =>
  Object.entries(changes).map(([name, take]) => ({ name, take }))
)
const COMMANDS = new Map(
  ALL.flatMap(({ commands = {}, invariants = {} }) =>
    Object.entries(commands).map(
      ([name, type]) => [name, { type, invariants: Object.entries(invariants) }] as const
    )
  )
)

type AnyHook = (tables: Tables, ...args: unknown[]) => unknown
const HOOKS = new Map<keyof TableHooks, AnyHook[]>()

function hooksOf(name: keyof TableHooks): readonly AnyHook[] {
  let hooks = HOOKS.get(name)
  if (hooks === undefined) {
    hooks = ALL.flatMap(table => (table[name] as AnyHook | undefined) ?? [])
    HOOKS.set(name, hooks)
  }
  return hooks
}

/** Returns the number of records that the next checkpoint encodes, in one event loop tick. */
export function unsavedRecords(tables: Tables): number {
  let records = 0
  for (let i = 0; i < UNSAVED_HOOKS.length; i++) records += UNSAVED_HOOKS[i]!(tables)
  return records
}

/** Returns empty tables. `secret`: see `Table.create`. */
export function createTables(secret = ''): Tables {
  const core: Core = {
    timeMs: 0,
    stored: { storeMs: 0, logMs: 0 },
    apply(command, timeMs, position = 0, end = position) {
      const { type, invariants } = COMMANDS.get(command.type)!
      const result = type.apply(tables, command, { timeMs, position, end })
      for (const [description, holds] of invariants) invariant(holds(tables), description)
      if (typeof result !== 'boolean') return result
      return result ? CHANGED : UNCHANGED
    },
    load(key, value) {
      RECORD_TYPES.get(String.fromCharCode(key[0]!))?.load?.(tables, key, value)
    },
    visibility(topic, group = '', isPending = false) {
      let visibility = Visibility.OPEN
      for (const hides of HIDING_HOOKS) {
        const rule = hides(tables, topic, group, isPending)
        if (rule !== undefined) visibility = new Visibility([...visibility.rules, rule])
      }
      return visibility
    },
    notify(name, ...args) {
      let any = false
      for (const hook of hooksOf(name)) any = hook(tables, ...args) === true || any
      return any
    },
    collect(name, ...args) {
      const results = hooksOf(name).map(hook => hook(tables, ...args))
      return results.filter(result => result !== undefined) as never[]
    }
  }
  const tables = core as Tables
  // With Object.assign, V8 would turn this object, which every send reads, into a hash table.
  const add = (members: object): void => {
    Object.defineProperties(tables, Object.getOwnPropertyDescriptors(members))
  }
  for (const table of ALL) {
    add(table.create?.(tables, secret) ?? {})
    add(table.view?.(tables) ?? {})
  }
  return tables
}
