import type { MessageTrace } from '../../client/index.ts'
import { SystemTopic } from '../../protocol/index.ts'
import { type Command, CommandError, required, value } from '../cli/command.ts'
import { TIME_FORMATS, timeText } from '../text/format.ts'
import { timeOption } from './printCommands.ts'

const MESSAGES_MAX = 64
const LINE = '%-10s %-20s %-20s %-20s %-10s %-10s%n'
export const queryMsgTraceById: Command = {
  name: 'queryMsgTraceById',
  description: 'Show the trace of a message: its producer and its consumers',
  options: [
    required('i', 'msgId', 'id that the producer assigned to the message'),
    value('t', 'traceTopic', 'topic of the traces (default RMQ_SYS_TRACE_TOPIC)'),
    value('b', 'beginTimestamp', `traces from this time: ${TIME_FORMATS}`),
    value('e', 'endTimestamp', 'up to this time, likewise'),
    value('c', 'maxNum', 'maximum number of trace messages (default 64)')
  ],
  async run(context) {
    const { args, admin } = context
    const id = args.required('i')
    const beginMs = timeOption(context, 'b')
    const endMs = timeOption(context, 'e')
    const traces = await admin.messages.traces({
      topic: args.get('t') ?? SystemTopic.TRACE,
      key: id,
      maxMessages: args.integer('c', MESSAGES_MAX),
      ...(beginMs === null ? {} : { beginMs }),
      ...(endMs === null ? {} : { endMs })
    })
    if (traces.length === 0)
      throw new CommandError(`no trace of the message ${id}: is tracing enabled in its clients?`)
    const table = (
      who: string,
      when: string,
      type: string,
      rows: readonly MessageTrace[]
    ): void => {
      context.print(LINE, '#Type', who, '#ClientHost', when, '#CostTimes', '#Status')
      for (const { group, clientAddress, timeMs, costMs, success } of rows) {
        const status = success ? 'success' : 'failed'
        context.print(LINE, type, group, clientAddress, timeText(timeMs), `${costMs}ms`, status)
      }
      context.print('%n')
    }
    const consumed = new Map<string, MessageTrace[]>()
    for (const trace of traces) {
      if (trace.kind === 'sent') table('#ProducerGroup', '#SendTime', 'Pub', [trace])
      else consumed.set(trace.group, [...(consumed.get(trace.group) ?? []), trace])
    }
    for (const rows of consumed.values()) table('#ConsumerGroup', '#ConsumerTime', 'Sub', rows)
  }
}
