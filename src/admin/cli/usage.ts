import { compareText } from '../../protocol/index.ts'
import { format } from '../text/format.ts'
import type { Command } from './command.ts'
import { flag, NAME_SERVERS, type OptionSpec, specsOf, value } from './options.ts'

const WIDTH = 110

/** Options of every command. */
const GLOBAL_OPTIONS = { help: flag('h', 'Print help'), ...NAME_SERVERS }

/** Global options that only the overview shows, because RocketMQ does not have them. */
export const LEDGERMQ_OPTIONS = {
  format: value('', 'json: print machine-readable output'),
  context: value('', 'use this named cluster, or file of contexts: see mqadmin context')
}

/** Returns the name of the positional argument. */
export function argumentOf({ options }: Command): string | undefined {
  return specsOf(options).find(({ role }) => role === 'argument')?.long
}

export function alternativesOf({ options }: Command): OptionSpec[] {
  return specsOf(options).filter(({ role }) => role === 'alternative')
}

/** Returns all options that a command accepts. */
export function acceptedOptions(command: Command): readonly OptionSpec[] {
  return [...allOptions(command), ...specsOf(LEDGERMQ_OPTIONS)]
}

/** Returns the options that the usage shows, sorted by letter, ignoring case. */
function allOptions(command: Command): readonly OptionSpec[] {
  const key = (option: OptionSpec): string => (option.short || option.long).toLowerCase()
  return specsOf({ ...command.options, ...GLOBAL_OPTIONS })
    .filter(({ role }) => role !== 'argument')
    .sort((a, b) => compareText(key(a), key(b)))
}

/**
 * Formats the usage of a command as RocketMQ does: a line with all options, then a paragraph for
 * each.
 */
export function usageText(command: Command): string {
  const options = allOptions(command)
  const words = ['usage: mqadmin', command.name]
  if (argumentOf(command) !== undefined) words.push(`[${argumentOf(command)}]`)
  const alternatives = alternativesOf(command)
  for (const option of options) {
    if (option.long === alternatives[0]?.long) words.push(alternatives.map(plainForm).join(' | '))
    else if (option.role !== 'alternative')
      words.push(option.required ? plainForm(option) : `[${plainForm(option)}]`)
  }
  const lines = wrap(words.join(' '), 'usage: '.length)
  const left = options.map(option => ` ${longForm(option)}`)
  const column = Math.max(...left.map(text => text.length)) + 3
  options.forEach((option, at) => {
    lines.push(...wrap(`${left[at]!.padEnd(column)}${option.description}`, column))
  })
  return `${lines.join('\n')}\n`
}

/** Formats the usage, followed by the description and the example, which RocketMQ lacks. */
export function helpText(command: Command): string {
  const about = wrap(command.description.replace(/\.?$/, '.'), 0).join('\n')
  return `${usageText(command)}\n${about}\n\nExample:\n  mqadmin ${command.name} ${command.example}\n`
}

/** The output of `mqadmin --help`. With the next prompt, it fits 24 lines of 80 columns. */
export const EVERYDAY_HELP = `Usage: mqadmin <command> [-n <name servers>] [--format json] [options]

Cluster    check               Is all well? Name each problem and its remedy
           clusterList         Show the clusters and their brokers
           raftStatus          Show the leader and the members of each group
Topics     topicList           List the topics
           updateTopic         Create a topic, or change it
           topicStatus         Show the offsets of a topic's queues
Messages   sendMessage         Send a text, or the lines of a file
           consumeMessage      Read or follow a topic, without affecting groups
           queryMsgByKey       Find messages by their key
Consumers  consumerProgress    Show the consumer groups and their lag
           resetOffsetByTime   Replay or skip the messages of a group
           resendDeadLetters   Deliver the failed messages of a group again

Start with:  export NAMESRV_ADDR=127.0.0.1:9876    (instead of -n each time)
             mqadmin check

mqadmin help init        Set up a secured cluster on three machines
mqadmin help <command>   Show the options of a command, and an example
mqadmin help             List all commands by subject: users, backups, scaling
mqadmin --version        Print the version
`

/** Commands by their heading. */
export type Sections = Readonly<Record<string, readonly Command[]>>

/** Formats a list of commands. Their lines and the last line are RocketMQ's. */
export function overviewText(sections: Sections): string {
  const lines = Object.entries(sections).flatMap(([heading, commands]) => [
    `${heading}:\n`,
    ...commands.map(({ name, description }) => format('   %-20s %s%n', name, description)),
    '\n'
  ])
  const own = specsOf(LEDGERMQ_OPTIONS).map(({ long, description }) =>
    format('   --%-18s %s%n', long, description)
  )
  return (
    `${lines.join('')}Every command also takes:\n${own.join('')}\n` +
    "See 'mqadmin --help' for the everyday commands, and 'mqadmin help' for all by subject.\n" +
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
