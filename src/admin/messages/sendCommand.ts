import type { MessageQueue, Producer } from '../../client/index.ts'
import { reasonOf } from '../../platform/index.ts'
import {
  type Command,
  type CommandContext,
  CommandError,
  flag,
  required,
  value
} from '../cli/command.ts'
import { readLines, readWhole } from '../cli/input.ts'

/** Maximum number of sends in flight. Each queue receives them in input order. */
const IN_FLIGHT_MAX = 256
const RANDOM_BYTES = 16

export const sendMessage: Command = {
  name: 'sendMessage',
  description: 'Send messages',
  options: [
    required('t', 'topic', 'topic to send to'),
    value('p', 'body', 'text of the message, sent as UTF-8'),
    value('f', 'file', 'a message for each line of this file, or of standard input (-)'),
    flag('', 'whole', 'with -f: the whole file is one message'),
    value(
      '',
      'count',
      'send everything so many times; {{count}}, {{time}} and {{random}} are replaced in body, key and tag'
    ),
    value('k', 'key', 'key of the message'),
    value('c', 'tags', 'tag of the message'),
    value('b', 'broker', 'broker group to send to'),
    value('i', 'qid', 'queue to send to, needs -b'),
    value('m', 'msgTraceEnable', 'trace the message, true or false (default false)')
  ],
  oneOf: ['p', 'f'],
  async run(context) {
    const { args } = context
    const broker = args.get('b')
    if (broker === null && args.has('i')) {
      throw new CommandError('Broker name must be set if the queue is chosen!')
    }
    const count = args.integer('count', 1)
    if (count < 1) throw new CommandError('--count needs at least 1')
    if (count > 1 && args.get('f') === '-')
      throw new CommandError('standard input can be sent only once: leave out --count')
    const isOne = !args.has('f') && !args.has('count')
    const producer = await context.producer('PID_SENDMESSAGE', {
      trace: args.boolean('m', false)
    })
    try {
      const send = sender(context, producer, broker)
      if (isOne) {
        const result = await send(args.required('p'), 1)
        const line = '%-32<32s  %-4s  %-20s    %s%n'
        context.print(line, '#Broker Name', '#QID', '#Send Result', '#MsgId')
        const { brokerName, queueId } = result.queue
        context.print(line, brokerName, queueId, result.status, result.messageId)
      } else {
        context.print('Messages sent: %d%n', await sendEach(roundsOf(context, count), send))
      }
    } finally {
      await producer.close()
    }
  }
}

type Send = (body: string | Buffer, number: number) => ReturnType<Producer['send']>

function sender(
  { args, platform }: CommandContext,
  producer: Producer,
  broker: string | null
): Send {
  const expandsPlaceholders = args.has('count')
  const fill = (text: string, number: number): string => {
    if (!expandsPlaceholders) return text
    const values: Readonly<Record<string, () => string>> = {
      count: () => String(number),
      time: () => new Date(platform.clock.wallMs()).toISOString(),
      random: () => platform.random.bytes(RANDOM_BYTES).toString('hex')
    }
    return text.replace(/\{\{(count|time|random)\}\}/g, (_, name: string) => values[name]!())
  }
  const tag = args.get('c')
  const key = args.get('k')
  const options =
    broker === null
      ? {}
      : {
          selectQueue: (queues: readonly MessageQueue[]) =>
            chosen(queues, broker, args.integer('i', -1))
        }
  return (body, number) =>
    producer.send(
      {
        topic: args.required('t'),
        body: typeof body === 'string' ? fill(body, number) : body,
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
async function* roundsOf(context: CommandContext, count: number): AsyncGenerator<string | Buffer> {
  for (let round = 1; round <= count; round++) {
    yield* bodiesOf(context)
    if (count > 1) context.progress('sending', round, count)
  }
}

/** Returns the bodies of one round. Standard input can be read only once. */
async function* bodiesOf(context: CommandContext): AsyncGenerator<string | Buffer> {
  const { args } = context
  const file = args.get('f')
  if (file === null) yield args.required('p')
  else if (args.has('whole')) yield await readWhole(context.io, file)
  else yield* readLines(context.io, file)
}

/** Returns the chosen queue; -1 means the broker group's first. */
function chosen(
  queues: readonly MessageQueue[],
  brokerName: string,
  queueId: number
): MessageQueue {
  const queue = queues.find(
    each => each.brokerName === brokerName && (queueId < 0 || each.queueId === queueId)
  )
  if (queue !== undefined) return queue
  const which = queueId < 0 ? 'no queue' : `no queue ${queueId}`
  throw new CommandError(`the topic has ${which} on ${brokerName} that can be written to`)
}
