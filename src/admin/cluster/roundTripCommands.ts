/** Commands that measure sends: to a topic's queues, to one broker group, or to all repeatedly. */
import type { Producer } from '../../client/index.ts'
import { pause, reasonOf } from '../../platform/index.ts'
import { type CommandContext, command } from '../cli/command.ts'
import { diagnose } from '../cli/diagnosis.ts'
import { CommandError } from '../cli/errors.ts'
import { booleanOr, integer, integerOr, required, value } from '../cli/options.ts'
import { format, table, timeText } from '../text/format.ts'
import { sendResultText, sendValue } from '../text/messageText.ts'
import { brokersNamed } from './brokerNames.ts'

const SENDS = table('%-32s  %-4s  %-20s    %s%n', '#Broker Name|#QID|#Send Result|#RT')
const ROUNDS = table(
  '%-24s  %-24s  %-4s  %-8s  %-8s%n',
  '#Cluster Name|#Broker Name|#RT|#successCount|#failCount',
  '%-24s  %-24s  %-8.2f  %-16s  %-16s%n'
)

export const checkMsgSendRT = command({
  name: 'checkMsgSendRT',
  description: "Measure the send latency of a topic's queues",
  example: '-t TopicTest -a 10',
  options: {
    topic: required('t', 'topic to send to'),
    amount: integerOr('a', 'number of messages', 100),
    size: integerOr('s', 'bytes of each message', 128)
  },
  async *run(context, { topic, amount, size }) {
    const body = Buffer.alloc(size, 'a')
    const { clock } = context.platform
    const producer = await context.producer('PID_CHECKMSGSENDRT')
    const queues = await producer.queues(topic)
    let totalMs = 0
    for (let at = 0; at < amount; at++) {
      const queue = queues[at % queues.length]!
      const startedMs = clock.monotonicMs()
      await producer.send({ topic: queue.topic, body }, { queue })
      const tookMs = Math.round(clock.monotonicMs() - startedMs)
      // The first send includes the time to connect.
      if (at > 0) totalMs += tookMs
      yield {
        type: 'send' as const,
        brokerName: queue.brokerName,
        queueId: queue.queueId,
        tookMs
      }
    }
    yield { type: 'total' as const, meanMs: totalMs / Math.max(amount - 1, 1) }
  },
  head: SENDS.head,
  text: row =>
    row.type === 'total'
      ? format('Avg RT: %.2f%n', row.meanMs)
      : SENDS.row(row.brokerName, row.queueId, true, row.tookMs)
})

export const sendMsgStatus = command({
  name: 'sendMsgStatus',
  description: 'Send messages to a broker group, and show the result and latency of each',
  example: '-b RaftNode00 -c 5',
  options: {
    brokerName: required('b', 'name of the broker group, which is a topic too'),
    messageSize: integerOr('s', 'bytes of each message', 128),
    count: integerOr('c', 'number of messages', 50)
  },
  async *run(context, { brokerName: topic, messageSize, count }) {
    const { platform } = context
    // A send would create a topic with this name.
    await brokersNamed(context, topic)
    const body = Buffer.alloc(messageSize, 'hello jodie')
    const producer = await context.producer('PID_SMSC')
    // Opens the connection before the measurement.
    await producer.send({ topic, body: Buffer.alloc(16, 'hello jodie') })
    for (let left = count; left > 0; left--) {
      const startedMs = platform.clock.monotonicMs()
      const result = await producer.send({ topic, body })
      const tookMs = Math.round(platform.clock.monotonicMs() - startedMs)
      yield { tookMs, ...sendValue(result) }
    }
  },
  text: sent => `rt=${sent.tookMs}ms, SendResult=${sendResultText(sent)}\n`
})

export const clusterRT = command({
  name: 'clusterRT',
  description: 'Measure the send latency of all clusters repeatedly',
  example: '-a 10 -r 1',
  options: {
    amount: integerOr('a', 'messages to each broker group', 100),
    size: integerOr('s', 'bytes of each message', 128),
    cluster: value('c', 'one cluster (default all)'),
    printLog: booleanOr('p', 'as lines of a log, true or false', false),
    machineRoom: value('m', 'name in those lines (default noname)'),
    interval: integerOr('i', 'interval, seconds', 10),
    rounds: value('r', 'number of rounds (default: unlimited)', integer)
  },
  async *run(context, options) {
    const { cluster: requested, rounds } = options
    const producer = await context.producer('PID_CLUSTERRT')
    const { clusters } = await context.admin.nameServers.clusters()
    if (requested !== null && !clusters.has(requested))
      throw new CommandError(`cluster [${requested}] not exist`)
    await context.groups(requested)
    for (let round = 1; ; round++) {
      for (const [clusterName, brokerNames] of clusters) {
        if (requested !== null && clusterName !== requested) continue
        for (const name of brokerNames)
          yield { clusterName, ...(await measure(context, producer, name, options)) }
      }
      if (rounds !== null && round >= rounds) return
      await pause(context.platform.clock, options.interval * 1_000)
    }
  },
  isEndless: ({ rounds }) => rounds === null,
  head: ({ printLog }) => (printLog ? '' : ROUNDS.head()),
  text: ({ timestamp, clusterName, brokerName, meanMs, successCount, failCount }, options) =>
    options.printLog
      ? `${timeText(timestamp)}|${options.machineRoom ?? 'noname'}|${clusterName}|${brokerName}|${Math.round(meanMs)}\n`
      : ROUNDS.row(clusterName, brokerName, meanMs, successCount, failCount)
})

async function measure(
  { platform }: CommandContext,
  producer: Producer,
  brokerName: string,
  { amount, size }: { amount: number; size: number }
) {
  const { clock } = platform
  const body = Buffer.alloc(size, 'a')
  let failed = 0
  let totalMs = 0
  for (let i = 0; i < amount; i++) {
    const startedMs = clock.monotonicMs()
    try {
      await producer.send({ topic: brokerName, body })
    } catch (error) {
      failed += 1
      // The row would show a healthy broker as one that fails.
      const { kind } = i === 0 ? await diagnose(platform, reasonOf(error)) : { kind: null }
      if (kind === 'untrusted' || kind === 'denied') throw error
    }
    // The first send includes the time to connect.
    if (i > 0) totalMs += clock.monotonicMs() - startedMs
  }
  const meanMs = totalMs / Math.max(amount - 1, 1)
  const timestamp = Math.floor(clock.wallMs())
  return { brokerName, timestamp, meanMs, successCount: amount - failed, failCount: failed }
}
