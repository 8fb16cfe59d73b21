import { CommanderError, Command as Parser } from 'commander'
import { withLongNames } from '../../protocol/index.ts'
import { Arguments, type Command, UsageError } from './command.ts'
import { acceptedOptions } from './usage.ts'

/** Parses the arguments of a command. Returns null if help was requested. Throws UsageError. */
export function parseArguments(command: Command, words: readonly string[]): Arguments | null {
  const options = acceptedOptions(command)
  const parser = new Parser(command.name)
    .helpOption(false)
    .exitOverride()
    .configureOutput({ writeOut() {}, writeErr() {} })
  for (const { short, long, takesValue } of options) {
    // The parser only supports one-letter short names, but RocketMQ has some with two letters.
    const dashes = short.length > 1 ? '--' : '-'
    const names = short === '' ? `--${long}` : `${dashes}${short}, --${long}`
    const argument = takesValue === 'optional' ? ' [arg]' : takesValue ? ' <arg>' : ''
    parser.option(`${names}${argument}`)
  }
  if (command.argument !== undefined) parser.argument(`[${command.argument}]`)
  const named = withLongNames(words, parser.options)
  rejectMissingValues(named, parser.options)
  try {
    parser.parse(named, { from: 'user' })
  } catch (error) {
    if (error instanceof CommanderError)
      throw new UsageError(sentence(error.message), { cause: error })
    throw error
  }
  const values = new Map<string, string | true>()
  if (parser.args[0] !== undefined) values.set('', parser.args[0])
  for (const [at, option] of parser.options.entries()) {
    const provided: unknown = parser.getOptionValue(option.attributeName())
    const { short, long } = options[at]!
    if (typeof provided === 'string' || provided === true) values.set(short || long, provided)
  }
  if (values.has('h')) return null
  for (const { short, long, required } of options) {
    if (required && !values.has(short))
      throw new UsageError(`the option -${short} (--${long}) is missing`)
  }
  const group = command.oneOf
  if (group !== undefined) {
    const provided = group.filter(short => values.has(short)).length
    if (provided !== 1) throw new UsageError(`specify one of -${group[0]} and -${group[1]}`)
  }
  return new Arguments(values)
}

/**
 * Rejects an option used as the value of the previous one, as `commons-cli` does: `-t $EMPTY -n
 * a:1`.
 */
function rejectMissingValues(words: readonly string[], options: Parser['options']): void {
  for (let at = 0; at < words.length; at++) {
    const option = options.find(({ long }) => long === words[at])
    if (option?.required !== true) continue
    at += 1
    if (options.some(({ short, long }) => words[at] === short || words[at] === long))
      throw new UsageError(`the option ${option.short ?? option.long} needs a value`)
  }
}

function sentence(message: string): string {
  return message.replace(/^error: /, '')
}
