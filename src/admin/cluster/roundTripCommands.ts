/** Commands that measure sends: to a topic's queues, to one broker group, or to all repeatedly. */
import type { Producer } from '../../client/index.ts'
import { pause } from '../../platform/index.ts'
import { type Command, type CommandContext, CommandError, required, value } from '../cli/command.ts'
import { sendResultText } from '../messages/messageQueries.ts'
import { timeText } from '../text/format.ts'
import { brokersNamed } from './brokerNames.ts'

export const checkMsgSendRT: Command = {
  name: 'checkMsgSendRT',
  description: "Measure the send latency of a topic's queues",
  options: [
    required('t', 'topic', 'topic to send to'),
    value('a', 'amount', 'number of messages (default 100)'),
    value('s', 'size', 'bytes of each message (default 128)')
  ],
  async run(context) {
    const { args } = context
    const amount = args.integer('a', 100)
    const body = Buffer.alloc(args.integer('s', 128), 'a')
    const { clock } = context.platform
    const producer = await context.producer('PID_CHECKMSGSENDRT')
    try {
      const line = '%-32s  %-4s  %-20s    %s%n'
      context.head(line, '#Broker Name', '#QID', '#Send Result', '#RT')
      const queues = await producer.queues(args.required('t'))
      let totalMs = 0
      for (let at = 0; at < amount; at++) {
        const queue = queues[at % queues.length]!
        const startedMs = clock.monotonicMs()
        await producer.send({ topic: queue.topic, body }, { queue })
        const tookMs = Math.round(clock.monotonicMs() - startedMs)
        // The first send includes the time to connect.
        if (at > 0) totalMs += tookMs
        context.print(line, queue.brokerName, queue.queueId, true, tookMs)
      }
      context.print('Avg RT: %.2f%n', amount > 1 ? totalMs / (amount - 1) : totalMs)
    } finally {
      await producer.close()
    }
  }
}

export const sendMsgStatus: Command = {
  name: 'sendMsgStatus',
  description: 'Send messages to a broker group, and show the result and latency of each',
  options: [
    required('b', 'brokerName', 'name of the broker group, which is a topic too'),
    value('s', 'messageSize', 'bytes of each message (default 128)'),
    value('c', 'count', 'number of messages (default 50)')
  ],
  async run(context) {
    const { args, platform } = context
    const topic = args.required('b')
    // A send would create a topic with this name.
    await brokersNamed(context, topic)
    const body = Buffer.alloc(args.integer('s', 128), 'hello jodie')
    const producer = await context.producer('PID_SMSC')
    try {
      // Opens the connection before the measurement.
      await producer.send({ topic, body: Buffer.alloc(16, 'hello jodie') })
      for (let left = args.integer('c', 50); left > 0; left--) {
        const startedMs = platform.clock.monotonicMs()
        const result = await producer.send({ topic, body })
        const tookMs = Math.round(platform.clock.monotonicMs() - startedMs)
        context.print('rt=%sms, SendResult=%s%n', tookMs, sendResultText(result))
      }
    } finally {
      await producer.close()
    }
  }
}

export const clusterRT: Command = {
  name: 'clusterRT',
  description: 'Measure the send latency of all clusters repeatedly',
  options: [
    value('a', 'amount', 'messages to each broker group (default 100)'),
    value('s', 'size', 'bytes of each message (default 128)'),
    value('c', 'cluster', 'one cluster (default all)'),
    value('p', 'printLog', 'as lines of a log, true or false (default false)'),
    value('m', 'machineRoom', 'name in those lines (default noname)'),
    value('i', 'interval', 'interval, seconds (default 10)'),
    value('r', 'rounds', 'number of rounds (default: unlimited)')
  ],
  async run(context) {
    const { args, admin, platform } = context
    const asLog = args.boolean('p', false)
    const requested = args.get('c')
    const rounds = args.integer('r', Number.POSITIVE_INFINITY)
    if (!Number.isFinite(rounds)) context.markStreaming()
    const producer = await context.producer('PID_CLUSTERRT')
    try {
      const { clusters } = await admin.nameServers.clusters()
      if (requested !== null && !clusters.has(requested))
        throw new CommandError(`cluster [${requested}] not exist`)
      if (!asLog)
        context.head(
          '%-24s  %-24s  %-4s  %-8s  %-8s%n',
          '#Cluster Name',
          '#Broker Name',
          '#RT',
          '#successCount',
          '#failCount'
        )
      for (let round = 1; ; round++) {
        for (const [cluster, brokerNames] of clusters) {
          if (requested !== null && cluster !== requested) continue
          for (const name of brokerNames) await measure(context, producer, cluster, name, asLog)
        }
        if (round >= rounds) return
        await pause(platform.clock, args.integer('i', 10) * 1_000)
      }
    } finally {
      await producer.close()
    }
  }
}

async function measure(
  context: CommandContext,
  producer: Producer,
  cluster: string,
  brokerName: string,
  asLog: boolean
): Promise<void> {
  const { args, platform } = context
  const { clock } = platform
  const amount = args.integer('a', 100)
  const body = Buffer.alloc(args.integer('s', 128), 'a')
  let failed = 0
  let totalMs = 0
  for (let i = 0; i < amount; i++) {
    const startedMs = clock.monotonicMs()
    try {
      await producer.send({ topic: brokerName, body })
    } catch {
      failed += 1
    }
    // The first send includes the time to connect.
    if (i > 0) totalMs += clock.monotonicMs() - startedMs
  }
  const meanMs = totalMs / Math.max(amount - 1, 1)
  if (asLog) {
    const machineRoom = args.get('m') ?? 'noname'
    const line = [timeText(clock.wallMs()), machineRoom, cluster, brokerName, Math.round(meanMs)]
    context.write(`${line.join('|')}\n`)
    return
  }
  context.print(
    '%-24s  %-24s  %-8s  %-16s  %-16s%n',
    cluster,
    brokerName,
    meanMs.toFixed(2),
    amount - failed,
    failed
  )
}
