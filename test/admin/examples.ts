/** The examples in the help of mqadmin's commands. json.test.ts fails if no test runs one. */
import { completion } from '../../src/admin/cli/completion.ts'
import { COMMANDS, type Command } from '../../src/admin/index.ts'
import { STORE_COMMANDS } from '../../src/launch/commands/storeCommands.ts'

export const ALL_COMMANDS: readonly Command[] = [...COMMANDS, ...STORE_COMMANDS, completion]

/** Returns the words of an example. `values` replace addresses, paths and ids by option. */
export function exampleOf(name: string, values: Record<string, string> = {}): string[] {
  const words = ALL_COMMANDS.find(command => command.name === name)!.example.split(' ')
  for (const [letter, value] of Object.entries(values)) {
    const at = words.indexOf(`-${letter}`)
    if (at < 0) throw new Error(`the example of ${name} has no -${letter}`)
    words[at + 1] = value
  }
  return [name, ...words]
}
