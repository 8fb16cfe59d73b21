import { groupBy } from '../../platform/index.ts'
import { SystemTopic } from '../../protocol/index.ts'
import { command } from '../cli/command.ts'
import { CommandError } from '../cli/errors.ts'
import { integerOr, required, timestamp, value } from '../cli/options.ts'
import { TIME_FORMATS, table, timeText } from '../text/format.ts'

const MESSAGES_MAX = 64
const LINE = '%-10s %-20s %-20s %-20s %-10s %-10s%n'
const SENT = table(LINE, '#Type|#ProducerGroup|#ClientHost|#SendTime|#CostTimes|#Status')
const CONSUMED = table(LINE, '#Type|#ConsumerGroup|#ClientHost|#ConsumerTime|#CostTimes|#Status')

export const queryMsgTraceById = command({
  name: 'queryMsgTraceById',
  description: 'Show the trace of a message: its producer and its consumers',
  example: '-i 0A000015126718B4AAC27A3F5E010000',
  options: {
    msgId: required('i', 'id that the producer assigned to the message'),
    traceTopic: value('t', 'topic of the traces (default RMQ_SYS_TRACE_TOPIC)'),
    beginTimestamp: value('b', `traces from this time: ${TIME_FORMATS}`, timestamp),
    endTimestamp: value('e', 'up to this time, likewise', timestamp),
    maxNum: integerOr('c', 'maximum number of trace messages', MESSAGES_MAX)
  },
  routedBy: () => null,
  async *run(
    { admin },
    { msgId, traceTopic, beginTimestamp: beginMs, endTimestamp: endMs, maxNum }
  ) {
    const traces = await admin.messages.traces({
      topic: traceTopic ?? SystemTopic.TRACE,
      key: msgId,
      maxMessages: maxNum,
      ...(beginMs === null ? {} : { beginMs }),
      ...(endMs === null ? {} : { endMs })
    })
    if (traces.length === 0)
      throw new CommandError(`no trace of the message ${msgId}: is tracing enabled in its clients?`)
    for (const trace of traces) if (trace.kind === 'sent') yield [trace]
    const consumed = traces.filter(({ kind }) => kind !== 'sent')
    yield* groupBy(consumed, ({ group }) => group).values()
  },
  text(traces) {
    const [{ of }, type] = traces[0]!.kind === 'sent' ? [SENT, 'Pub'] : [CONSUMED, 'Sub']
    const rows = of(traces, ({ group, clientAddress, timeMs, costMs, success }) => {
      const status = success ? 'success' : 'failed'
      return [type, group, clientAddress, timeText(timeMs), `${costMs}ms`, status]
    })
    return `${rows}\n`
  }
})
