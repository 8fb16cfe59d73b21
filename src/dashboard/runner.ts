import { z } from 'zod'
import { runMqadmin, type ToolCredentials } from '../admin/index.ts'
import { type Platform, reasonOf } from '../platform/index.ts'
import { type Action, type CommandArgs, FileArg, type Scope, Secret } from './action.ts'
import type { Audit } from './audit.ts'
import { translator } from './texts/texts.ts'

/** Length at which arguments, such as message bodies, are truncated for display, characters. */
const ARG_LENGTH_MAX = 1_000

const commandLines = z.array(z.string()).describe('command lines that do the same')

export const previewResponse = z.object({ effect: z.array(z.string()), commands: commandLines })
/** Effect of an action that was not confirmed yet. */
export type Preview = z.output<typeof previewResponse>

export const commandResponse = z.object({
  commands: commandLines,
  output: z.string().describe('output of the commands')
})
export type Outcome = z.output<typeof commandResponse>

/** An `mqadmin` command failed; the message is its error. */
export class CommandFailedError extends Error {
  override readonly name = 'CommandFailedError'
}

/** Runs actions, and writes them to the audit log. */
export class Runner {
  readonly #platform: Platform
  readonly #credentials: ToolCredentials
  readonly #audit: Audit
  /** Directory for files of commands. */
  readonly #directory: string

  constructor(platform: Platform, credentials: ToolCredentials, audit: Audit, directory: string) {
    this.#directory = directory
    this.#platform = platform
    this.#credentials = credentials
    this.#audit = audit
  }

  async preview(action: Action, input: z.output<Action['fields']>, scope: Scope): Promise<Preview> {
    const effect = [...(await action.effect(input, scope))]
    const commands = (await action.commands?.(input, scope.source)) ?? []
    return { effect, commands: commands.map(words => this.#line(scope, words)) }
  }

  /**
   * Rejects if the action no longer applies, or with CommandFailedError at the first command that
   * fails.
   */
  async run(
    action: Action,
    input: z.output<Action['fields']>,
    scope: Scope,
    user: string
  ): Promise<Outcome> {
    const effect = [...(await action.effect(input, { ...scope, translate: translator('en') }))]
    const lines = (await action.commands?.(input, scope.source)) ?? []
    const commands = lines.map(words => this.#line(scope, words))
    const record = (outcome: string): Promise<void> =>
      this.#audit.write({
        atMs: this.#platform.clock.wallMs(),
        user,
        action: action.name,
        effect,
        commands,
        outcome
      })
    await record('started')
    let output = ''
    try {
      for (const words of lines) output += await this.#run([...words, ...nameServers(scope)], user)
      await action.change?.(input, scope.source)
    } catch (error) {
      await record(reasonOf(error))
      throw error
    } finally {
      scope.source.clearCache()
    }
    await record('done')
    return { commands, output }
  }

  async #run(words: CommandArgs, user: string): Promise<string> {
    let output = ''
    let problem = ''
    const argv: string[] = []
    for (const word of words) argv.push(await this.#argument(word))
    const status = await runMqadmin(argv, {
      stdout: text => {
        output += text
      },
      stderr: text => {
        problem += text
      },
      env: {},
      platform: this.#platform,
      credentials: { ...this.#credentials, onBehalfOf: user }
    })
    if (status === 0) return output
    throw new CommandFailedError(problem.trim().replace(/^mqadmin \w+: /, ''))
  }

  /** Returns what the command receives. */
  async #argument(word: CommandArgs[number]): Promise<string> {
    if (word instanceof Secret) return word.value
    if (typeof word === 'string') return word
    const { disk } = this.#platform
    await disk.makeDirectory(this.#directory)
    await disk.writeFileAtomic(this.#pathOf(word), Buffer.from(word.text))
    return this.#pathOf(word)
  }

  #pathOf({ name }: FileArg): string {
    return `${this.#directory}/${name}`
  }

  /** Formats a command line for a POSIX shell. */
  #line(scope: Scope, words: CommandArgs): string {
    return ['mqadmin', ...words, ...nameServers(scope)]
      .map(word => quoted(word instanceof FileArg ? this.#pathOf(word) : word))
      .join(' ')
  }
}

function nameServers({ source }: Scope): CommandArgs {
  return ['-n', source.admin.nameServers.addresses.join(';')]
}

function quoted(word: string | Secret): string {
  if (word instanceof Secret) return "'***'"
  if (word.length > ARG_LENGTH_MAX) return quoted(`${word.slice(0, ARG_LENGTH_MAX - 1)}…`)
  return /^[\w./:@%,+=-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}
