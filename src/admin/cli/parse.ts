import { CommanderError, Command as Parser } from 'commander'
import { withLongNames } from '../../protocol/index.ts'
import type { Command } from './command.ts'
import { UsageError } from './errors.ts'
import type { Words } from './options.ts'
import { acceptedOptions, alternativesOf, argumentOf } from './usage.ts'

/** Parses the arguments of a command. Returns null if help was requested. Throws UsageError. */
export function parseArguments(command: Command, words: readonly string[]): Words | null {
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
  const positional = argumentOf(command)
  if (positional !== undefined) parser.argument(`[${positional}]`)
  const named = withLongNames(words, parser.options)
  rejectMissingValues(named, parser.options)
  for (const { short, long, rejectsRepeats } of options)
    if (rejectsRepeats === true && named.filter(word => word === `--${long}`).length > 1)
      throw new UsageError(`-${short} can be specified only once: run the command for each`)
  try {
    parser.parse(named, { from: 'user' })
  } catch (error) {
    if (error instanceof CommanderError)
      throw new UsageError(error.message.replace(/^error: /, ''), { cause: error })
    throw error
  }
  const values = new Map<string, string | true>()
  if (parser.args[0] !== undefined) values.set(positional!, parser.args[0])
  for (const [at, option] of parser.options.entries()) {
    const provided: unknown = parser.getOptionValue(option.attributeName())
    if (typeof provided === 'string' || provided === true) values.set(options[at]!.long, provided)
  }
  if (values.has('help')) return null
  for (const { short, long, required } of options) {
    if (required && !values.has(long))
      throw new UsageError(`the option -${short} (--${long}) is missing`)
  }
  const group = alternativesOf(command)
  if (group.length > 0 && group.filter(({ long }) => values.has(long)).length !== 1)
    throw new UsageError(`specify one of -${group[0]!.short} and -${group[1]!.short}`)
  return values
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
