import type { MessageQueue, Producer } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { readLines, readWhole } from '../cli/input.ts'
import {
  booleanOr,
  flag,
  integer,
  oneOf,
  required,
  type Values,
  value,
  verbatim
} from '../cli/options.ts'
import { table } from '../text/format.ts'
import { sendValue } from '../text/messageText.ts'

/** Maximum number of sends in flight. Each queue receives them in input order. */
const IN_FLIGHT_MAX = 256
const RANDOM_BYTES = 16

const SENT = table('%-32<32s  %-4s  %-20s    %s%n', '#Broker Name|#QID|#Send Result|#MsgId')

const OPTIONS = {
  topic: required('t', 'topic to send to'),
  ...oneOf({
    body: verbatim('p', 'text of the message, sent as UTF-8'),
    file: value('f', 'a message for each line of this file, or of standard input (-)')
  }),
  whole: flag('', 'with -f: the whole file is one message'),
  count: value(
    '',
    'send everything so many times; {{count}}, {{time}} and {{random}} are replaced in body, key and tag',
    integer
  ),
  key: value('k', 'key of the message'),
  tags: value('c', 'tag of the message'),
  broker: value('b', 'broker group to send to'),
  qid: value('i', 'queue to send to, needs -b', integer),
  msgTraceEnable: booleanOr('m', 'trace the message, true or false', false)
}

export const sendMessage = command({
  name: 'sendMessage',
  description: 'Send messages',
  example: '-t Orders -k order-1001 -c paid -p hello',
  options: OPTIONS,
  async *run(context, options) {
    const { broker, body, count, file } = options
    if (broker === null && options.qid !== null)
      throw new CommandError('Broker name must be set if the queue is chosen!')
    if (count !== null && count < 1) throw new CommandError('--count needs at least 1')
    if (count !== null && count > 1 && file === '-')
      throw new CommandError('standard input can be sent only once: leave out --count')
    const producer = await context.producer('PID_SENDMESSAGE', { trace: options.msgTraceEnable })
    const send = sender(context, producer, options)
    yield body !== null && count === null
      ? { type: 'message' as const, ...sendValue(await send(body, 1)) }
      : { type: 'total' as const, sent: await sendEach(bodiesOf(context, options), send) }
  },
  text: result =>
    result.type === 'total'
      ? `Messages sent: ${result.sent}\n`
      : SENT.head() + SENT.row(result.brokerName, result.queueId, result.status, result.messageId)
})

type Send = (body: string | Buffer, number: number) => ReturnType<Producer['send']>

function sender(
  { platform }: CommandContext,
  producer: Producer,
  { topic, broker, qid, count, tags: tag, key, whole }: Values<typeof OPTIONS>
): Send {
  const fill = (text: string, number: number): string => {
    if (count === null) return text
    const values: Readonly<Record<string, () => string>> = {
      count: () => String(number),
      time: () => new Date(platform.clock.wallMs()).toISOString(),
      random: () => platform.random.bytes(RANDOM_BYTES).toString('hex')
    }
    return text.replace(/\{\{(count|time|random)\}\}/g, (_, name: string) => values[name]!())
  }
  // Latin-1 maps each byte to one character and back, so a line in any encoding keeps its bytes.
  const fillBytes = (bytes: Buffer, number: number): Buffer =>
    whole || count === null ? bytes : Buffer.from(fill(bytes.toString('latin1'), number), 'latin1')
  // -1 means the broker group's first queue.
  const queueId = qid ?? -1
  const selectQueue = (queues: readonly MessageQueue[]): MessageQueue => {
    const queue = queues.find(
      each => each.brokerName === broker && (queueId < 0 || each.queueId === queueId)
    )
    if (queue !== undefined) return queue
    const which = queueId < 0 ? 'no queue' : `no queue ${queueId}`
    throw new CommandError(`the topic has ${which} on ${broker} that can be written to`)
  }
  const options = broker === null ? {} : { selectQueue }
  return (body, number) =>
    producer.send(
      {
        topic,
        body: typeof body === 'string' ? fill(body, number) : fillBytes(body, number),
        ...(tag === null ? {} : { tag: fill(tag, number) }),
        ...(key === null ? {} : { keys: fill(key, number) })
      },
      options
    )
}

/**
 * Sends messages concurrently and returns their count. Stops at the first failure, after the sends
 * in flight have finished.
 */
export async function sendEach<M>(
  messages: Iterable<M> | AsyncIterable<M>,
  send: (message: M, number: number) => Promise<unknown>
): Promise<number> {
  const inFlight = new Set<Promise<void>>()
  const failures: unknown[] = []
  let begun = 0
  let sent = 0
  for await (const message of messages) {
    if (failures.length > 0) break
    begun += 1
    const sending: Promise<void> = send(message, begun)
      .then(
        () => void sent++,
        error => void failures.push(error)
      )
      .then(() => void inFlight.delete(sending))
    inFlight.add(sending)
    if (inFlight.size >= IN_FLIGHT_MAX) await Promise.race(inFlight)
  }
  await Promise.all(inFlight)
  if (failures.length === 0) return sent
  throw new CommandError(`ended after ${sent} messages: ${reasonOf(failures[0])}`)
}

/** Returns the bodies of all rounds. */
async function* bodiesOf(context: CommandContext, options: Values<typeof OPTIONS>) {
  const { body, file, whole } = options
  const count = options.count ?? 1
  for (let round = 1; round <= count; round++) {
    if (file === null) yield body!
    else if (whole) yield await readWhole(context.io, file)
    else yield* readLines(context.io, file)
    if (count > 1) context.progress('sending', round, count)
  }
}
