import process from 'node:process'
import type { Command } from 'commander'
import { withLongNames } from '../../protocol/index.ts'

const HELP = { short: '-h', long: '--help', required: false }

/** Parses this program's arguments as RocketMQ's parser would. Prints help or errors and exits. */
export function programOptions<T extends object>(command: Command): T {
  const words = withLongNames(process.argv.slice(2), [...command.options, HELP])
  // Only for the help: bin/runserver.sh responds to it.
  command.option('--version', 'Print the version')
  return command.helpOption('-h, --help', 'Print help').parse(words, { from: 'user' }).opts<T>()
}
