/** Prints the results of a command as they come, as text or as JSON. */

import { printableBlock, printableLines } from '../../platform/index.ts'
import { printableResult } from '../text/printableResult.ts'
import type { Command, CommandContext } from './command.ts'
import { omitUnrouted } from './reach.ts'

/** Receives each result with its text. */
export type ResultListener = (result: unknown, text: string) => void

/** Runs a command, and fails after its last result if it has left out a group or a server. */
async function* resultsOf(context: CommandContext, command: Command, options: unknown) {
  const topic = command.routedBy?.(options)
  if (topic !== undefined) await omitUnrouted(context, topic)
  yield* command.run(context, options)
  context.omissions.assertNone()
}

export async function printText(
  context: CommandContext,
  command: Command,
  options: unknown,
  onResult?: ResultListener
): Promise<void> {
  // Scripts get the lines of a body as RocketMQ prints them. A person must be able to tell them
  // from the next message.
  const multiline = context.io.isStdoutTerminal === true ? printableBlock : printableLines
  let head = command.head?.(options) ?? ''
  let first: unknown
  let index = 0
  for await (const result of resultsOf(context, command, options)) {
    const shown = command.isTextCode === true ? result : printableResult(result, multiline)
    const text = command.text(shown, options, index++)
    context.write(head + text)
    onResult?.(result, text)
    head = ''
    first ??= shown
  }
  context.write(head + (command.foot?.(options, first) ?? ''))
}

/** Prints one array, which is complete also after a failure, unless that precedes all results. */
export async function printJson(
  context: CommandContext,
  command: Command,
  options: unknown
): Promise<void> {
  const isEndless = command.isEndless?.(options) ?? false
  let count = 0
  try {
    for await (const result of resultsOf(context, command, options))
      for (const each of Array.isArray(result) ? result : [result]) {
        const json = JSON.stringify(each, jsonValue)
        context.write(isEndless ? `${json}\n` : `${count++ === 0 ? '[' : ','}\n${json}`)
      }
    if (count === 0 && !isEndless) context.write('[]\n')
  } finally {
    if (count > 0) context.write('\n]\n')
  }
}

function jsonValue(_: string, value: unknown): unknown {
  return value instanceof Map ? Object.fromEntries(value) : (value ?? null)
}
