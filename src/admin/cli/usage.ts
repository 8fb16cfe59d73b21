import { compareText } from '../../protocol/index.ts'
import { format } from '../text/format.ts'
import { type Command, flag, type OptionSpec, value } from './command.ts'

const WIDTH = 110

/** Options of every command. */
const GLOBAL_OPTIONS: readonly OptionSpec[] = [
  flag('h', 'help', 'Print help'),
  value('n', 'namesrvAddr', "Name server address list, eg: '192.168.0.1:9876;192.168.0.2:9876'")
]

/** Global options that only the overview shows, because RocketMQ does not have them. */
const LEDGERMQ_OPTIONS: readonly OptionSpec[] = [
  value('', 'format', 'json: print machine-readable output'),
  value('', 'context', 'use this named cluster: see mqadmin context')
]

/** Returns all options that a command accepts. */
export function acceptedOptions(command: Command): readonly OptionSpec[] {
  return [...allOptions(command), ...LEDGERMQ_OPTIONS]
}

/** Returns the options that the usage shows, sorted by letter, ignoring case. */
export function allOptions(command: Command): readonly OptionSpec[] {
  const key = (option: OptionSpec): string => (option.short || option.long).toLowerCase()
  return [...command.options, ...GLOBAL_OPTIONS].sort((a, b) => compareText(key(a), key(b)))
}

/**
 * Formats the usage of a command as RocketMQ does: a line with all options, then a paragraph for
 * each.
 */
export function usageText(command: Command): string {
  const options = allOptions(command)
  const words = ['usage: mqadmin', command.name]
  if (command.argument !== undefined) words.push(`[${command.argument}]`)
  const alternatives: readonly string[] = command.oneOf ?? []
  for (const option of options) {
    if (option.short !== '' && alternatives.includes(option.short)) {
      if (option.short !== alternatives[0]) continue
      const both = alternatives.map(short => options.find(o => o.short === short)!)
      words.push(both.map(plainForm).join(' | '))
    } else {
      words.push(option.required ? plainForm(option) : `[${plainForm(option)}]`)
    }
  }
  const lines = wrap(words.join(' '), 'usage: '.length)
  const left = options.map(option => ` ${longForm(option)}`)
  const column = Math.max(...left.map(text => text.length)) + 3
  options.forEach((option, at) => {
    lines.push(...wrap(`${left[at]!.padEnd(column)}${option.description}`, column))
  })
  return `${lines.join('\n')}\n`
}

/** Formats the overview that `mqadmin` prints without a command. */
export function overviewText(commands: readonly Command[]): string {
  const lines = commands.map(command => format('   %-20s %s%n', command.name, command.description))
  const own = LEDGERMQ_OPTIONS.map(({ long, description }) =>
    format('   --%-18s %s%n', long, description)
  )
  return (
    `The most commonly used mqadmin commands are:\n${lines.join('')}\n` +
    `Every command also takes:\n${own.join('')}\n` +
    "See 'mqadmin help <command>' for more information on a specific command.\n"
  )
}

function plainForm(option: OptionSpec): string {
  const name = option.short === '' ? `--${option.long}` : `-${option.short}`
  return option.takesValue ? `${name} <arg>` : name
}

function longForm(option: OptionSpec): string {
  const names = option.short === '' ? `   --${option.long}` : `-${option.short},--${option.long}`
  return option.takesValue ? `${names} <arg>` : names
}

/** Wraps text at WIDTH columns and indents the following lines. */
function wrap(text: string, indent: number): string[] {
  const lines: string[] = []
  let rest = text
  while (rest.length > WIDTH) {
    const at = rest.lastIndexOf(' ', WIDTH)
    if (at <= indent) break
    lines.push(rest.slice(0, at).trimEnd())
    rest = `${' '.repeat(indent)}${rest.slice(at + 1).trimStart()}`
  }
  lines.push(rest)
  return lines
}
