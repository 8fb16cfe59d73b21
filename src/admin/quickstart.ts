import { type MessageListener, Producer, PushConsumer, parseNameServers } from '../client/index.ts'
import { pause, reasonOf } from '../platform/index.ts'
import type { CommandIo } from './cli/io.ts'
import { format, listText } from './text/format.ts'
import { messageText, sendResultText, sendValue } from './text/messageText.ts'

const TOPIC = 'TopicTest'
const MESSAGES = 1_000
const PRODUCER_GROUP = 'please_rename_unique_group_name'
const CONSUMER_GROUP = 'please_rename_unique_group_name_4'

const PREFIX = 'org.apache.rocketmq.example.quickstart.'

/**
 * Runs RocketMQ's quick start programs, by the class names passed to `tools.sh`. Resolves to the
 * exit status. The consumer runs until the process ends.
 */
export async function runQuickstart(
  className: string,
  argv: readonly string[],
  io: CommandIo
): Promise<number> {
  const program = className.startsWith(PREFIX) ? className.slice(PREFIX.length) : className
  try {
    const run = program === 'Producer' ? produce : program === 'Consumer' ? consume : null
    if (run === null)
      throw new Error(`unknown program ${className}: use ${PREFIX}Producer or ${PREFIX}Consumer`)
    if (argv.length > 0) throw new Error(`${program} takes no arguments, not "${argv.join(' ')}"`)
    const addresses = io.env['NAMESRV_ADDR'] ?? ''
    if (addresses.trim() === '')
      throw new Error('set NAMESRV_ADDR to the host:port of a name server')
    const nameServers = [...parseNameServers(addresses)]
    return await run(io, nameServers)
  } catch (error) {
    io.stderr(`${program}: ${reasonOf(error)}\n`)
    return 1
  }
}

async function produce(io: CommandIo, nameServers: string[]): Promise<number> {
  const producer = new Producer({
    producerGroup: PRODUCER_GROUP,
    nameServers,
    platform: io.platform
  })
  let failed = 0
  try {
    await producer.start()
    for (let i = 0; i < MESSAGES; i++) {
      try {
        const result = await producer.send({
          topic: TOPIC,
          tag: 'TagA',
          body: `Hello RocketMQ ${i}`
        })
        io.stdout(format('%s%n', sendResultText(sendValue(result))))
      } catch (error) {
        failed++
        io.stderr(`message ${i} was not sent: ${reasonOf(error)}\n`)
        await pause(io.platform.clock, 1_000)
      }
    }
  } finally {
    await producer.close()
  }
  return failed === 0 ? 0 : 1
}

async function consume(io: CommandIo, nameServers: string[]): Promise<number> {
  let calls = 0
  const listener: MessageListener = messages => {
    // RocketMQ prints the name of one of its 20 threads.
    const thread = `ConsumeMessageThread_${CONSUMER_GROUP}_${(calls++ % 20) + 1}`
    const texts = messages.map(message => messageText(message, null))
    io.stdout(`${thread} Receive New Messages: ${listText(texts)} \n`)
  }
  const consumer = new PushConsumer({
    group: CONSUMER_GROUP,
    nameServers,
    platform: io.platform,
    consumeFrom: 'first',
    listener
  })
  try {
    consumer.subscribe(TOPIC)
    await consumer.start()
    io.stdout('Consumer Started.\n')
    return await new Promise<never>(() => {})
  } finally {
    await consumer.close()
  }
}
