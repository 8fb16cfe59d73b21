import { command } from '../cli/command.ts'
import { CommandError, UsageError } from '../cli/errors.ts'
import { argument } from '../cli/options.ts'
import { logCodes } from './index.ts'

/** Prints the meaning and the remedy of a log code. Needs no cluster. */
export const explainCode = command({
  name: 'explainCode',
  description: 'Explain the code of a WARN or ERROR log line, and its remedy',
  example: 'LMQ4039',
  options: { code: argument() },
  async *run(_, { code: requested }) {
    if (requested === null)
      throw new UsageError('specify the code that begins the log line: LMQnnnn')
    // A code that was copied from a log line may end with its colon.
    const code = requested.toUpperCase().replace(/^(?:LMQ)?(\d+):?$/, 'LMQ$1')
    const entry = logCodes[code as keyof typeof logCodes]
    if (entry === undefined)
      throw new CommandError(
        `${requested} is not a log code of this version; docs/reference/codes.md lists all codes`
      )
    yield { code, level: entry.level, summary: entry.summary, remedy: entry.remedy }
  },
  text: ({ code, level, summary, remedy }) =>
    `${code} (${level.toUpperCase()}): ${summary}\nRemedy: ${remedy}\n`
})
