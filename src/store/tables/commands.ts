/**
 * Commands: changes of the replicated tables in the log. A command is a plain value. Its table
 * declares and applies it, commandCodec.ts encodes it.
 */
import type { CommandType } from '../state/table.ts'
import { type Merged, TABLES } from './tableList.ts'

type Types = Merged<'commands'>

export type Command = {
  [Name in keyof Types]: Types[Name] extends CommandType<infer _, infer Body>
    ? { type: Name } & Body
    : never
}[keyof Types]

/** By the command's `type`. */
export const COMMAND_TYPES: ReadonlyMap<
  string,
  Omit<CommandType<never, object>, 'apply'>
> = new Map(
  TABLES.flatMap(table =>
    'commands' in table ? Object.entries<CommandType<never, object>>(table.commands) : []
  )
)
