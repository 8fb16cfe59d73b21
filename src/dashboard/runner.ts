import { z } from 'zod'
import { type Command, runCommand, type ToolCredentials } from '../admin/index.ts'
import { type Platform, reasonOf } from '../platform/index.ts'
import {
  type Action,
  type CommandLine,
  type ResultOf,
  type Scope,
  Secret,
  StandardInput,
  type Word
} from './action.ts'
import { Confirmations } from './confirmations.ts'
import type { RenderedPage } from './page.ts'
import { type Translate, translator } from './texts/texts.ts'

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

export interface Outcome extends z.output<typeof commandResponse> {
  /** The text of the results, without the Java objects that some commands print at their end. */
  readonly summary: string
  /** The notes of commands that have succeeded, such as on a setting without its full effect. */
  readonly warnings: readonly string[]
  readonly resultOf: ResultOf
}

/** What the commands of an action have produced so far. */
interface Transcript {
  output: string
  summary: string
  readonly warnings: string[]
  readonly firstResults: Map<Command, unknown>
}

/** An `mqadmin` command failed; the message is its error. */
export class CommandFailedError extends Error {
  override readonly name = 'CommandFailedError'
}

/** Runs actions, and writes them to the audit log. */
export class Runner {
  readonly confirmations: Confirmations<RenderedPage>
  readonly #platform: Platform
  readonly #credentials: ToolCredentials

  constructor(platform: Platform, credentials: ToolCredentials) {
    this.confirmations = new Confirmations(platform.random)
    this.#platform = platform
    this.#credentials = credentials
  }

  async preview(action: Action, input: z.output<Action['fields']>, scope: Scope): Promise<Preview> {
    const effect = [...(await action.effect(input, scope))]
    const commands = (await action.commands?.(input, scope.source)) ?? []
    return { effect, commands: commands.map(line => this.#line(scope, line)) }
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
    const { effect, chinese } = await effectInBothLanguages(action, input, scope)
    const lines = (await action.commands?.(input, scope.source)) ?? []
    const commands = lines.map(line => this.#line(scope, line))
    const record = (outcome: string): Promise<void> =>
      scope.source.audit.write({
        atMs: this.#platform.clock.wallMs(),
        user,
        action: action.name,
        effect,
        chinese,
        commands,
        outcome
      })
    await record('started')
    const transcript: Transcript = {
      output: '',
      summary: '',
      warnings: [],
      firstResults: new Map()
    }
    try {
      for (const line of lines) await this.#run(line, scope, user, transcript)
      await action.change?.(input, scope.source)
    } catch (error) {
      await record(reasonOf(error))
      throw error
    } finally {
      scope.source.clearCache()
    }
    await record('done')
    const { output, summary, warnings, firstResults } = transcript
    const resultOf = <R>(command: Command<R>): R => firstResults.get(command) as R
    return { commands, output, summary, warnings, resultOf }
  }

  async #run(
    { command, words }: CommandLine,
    scope: Scope,
    user: string,
    transcript: Transcript
  ): Promise<void> {
    const argv = [...words, ...nameServers(scope)].map(argumentOf)
    const onlyCluster = (await scope.source.admin.requester.nameServers.cluster()) ?? undefined
    const problems: string[] = []
    const io = {
      stdout(text: string): void {
        transcript.output += text
      },
      stderr: (text: string) => void problems.push(text),
      stdin: inputOf(words),
      env: {},
      platform: this.#platform,
      credentials: { ...this.#credentials, onBehalfOf: user, onlyCluster }
    }
    const onResult = (result: unknown, text: string): void => {
      if (!transcript.firstResults.has(command)) transcript.firstResults.set(command, result)
      transcript.summary += text
    }
    let cause: unknown
    const status = await runCommand(command, argv, io, { onResult }).catch((error: unknown) => {
      cause = error
      problems.push(reasonOf(error))
    })
    if (status !== 0) throw new CommandFailedError(problems.join('').trim(), { cause })
    transcript.warnings.push(...problems.map(text => text.trim()))
    transcript.output += problems.join('')
  }

  /** Formats a command line for a POSIX shell. */
  #line(scope: Scope, { command, words }: CommandLine): string {
    return ['mqadmin', command.name, ...words, ...nameServers(scope)]
      .map(word => quoted(word instanceof StandardInput ? '-' : word))
      .join(' ')
  }
}

/** Describes an action's effect for the audit log. It is computed once, since it may be costly. */
async function effectInBothLanguages(
  action: Action,
  input: z.output<Action['fields']>,
  scope: Scope
): Promise<{ effect: string[]; chinese: string[] }> {
  const translations = new Map<string | number, string>()
  const translate: Translate = (text, ...values) => {
    const english = translator('en')(text, ...values)
    const parts = values.map(value => translations.get(value) ?? value)
    translations.set(english, translator('zh')(text, ...parts))
    return english
  }
  const effect = [...(await action.effect(input, { ...scope, translate }))]
  return { effect, chinese: effect.map(sentence => translations.get(sentence) ?? sentence) }
}

/** Returns what the command receives. */
function argumentOf(word: Word): string {
  if (word instanceof StandardInput) return '-'
  return word instanceof Secret ? word.value : word
}

async function* inputOf(words: readonly Word[]): AsyncGenerator<Buffer> {
  for (const word of words) if (word instanceof StandardInput) yield Buffer.from(word.text)
}

function nameServers({ source }: Scope): string[] {
  return ['-n', source.admin.nameServers.addresses.join(';')]
}

function quoted(word: string | Secret): string {
  if (word instanceof Secret) return "'***'"
  if (word.length > ARG_LENGTH_MAX) return quoted(`${word.slice(0, ARG_LENGTH_MAX - 1)}…`)
  return /^[\w./:@%,+=-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`
}
