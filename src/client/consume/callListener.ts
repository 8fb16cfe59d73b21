import { RETRY_PREFIX } from '../../protocol/index.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { traceHandle } from '../trace/telemetry.ts'
import { TraceOutcome } from '../trace/traceRecords.ts'
import { isPermanentFailure, RetryLater } from './failures.ts'
import { type ConsumerGroup, statsOf } from './group.ts'
import { causeOf, ListenerCall, type Verdict } from './listenerCall.ts'
import type { ProcessQueue } from './processQueue.ts'

/**
 * Calls the user's listener. Never rejects; an exception becomes `later`. `process` is null for a
 * message that an operator chose. `isOrdered` is whether later messages wait for these.
 */
export async function callListener(
  group: ConsumerGroup,
  process: Pick<ProcessQueue, 'queue' | 'calls'> | null,
  messages: readonly ReceivedMessage[],
  isOrdered: boolean,
  lease: ListenerCall['lease'] = null
): Promise<ListenerCall> {
  const { clock } = group.instance.platform
  const { namespace } = group.instance
  const plain = namespace.plainMessages(messages)
  const queue = process?.queue ?? messages[0]!.queue
  const call = new ListenerCall(namespace.plainQueue(queue), messages, group.reporter)
  call.lease = lease
  const traced = group.tracer?.consuming(plain) ?? null
  const startedMs = clock.monotonicMs()
  const { consumeTimeoutMs, orderedTimeoutMs, clustering } = group.options
  const timeoutMs = isOrdered || !clustering ? orderedTimeoutMs : consumeTimeoutMs
  process?.calls.add(call)
  group.calls.add(call, startedMs + timeoutMs)
  try {
    const trace = {
      group: namespace.plain(group.options.group),
      topic: plain[0]!.topic,
      messages: plain
    }
    const returned = await traceHandle(trace, () => call.until(group.listener.call(plain, call)))
    call.verdict = verdictOf(returned, group.options.orderly)
  } catch (error) {
    call.failed(error)
    const cause = causeOf(error)
    if (!(cause instanceof RetryLater) && (cause !== error || !isPermanentFailure(cause))) {
      group.instance.report('LMQ5009: The message listener failed', cause, {
        group: group.options.group,
        topic: messages[0]?.topic,
        messageId: messages[0]?.messageId
      })
    }
  }
  process?.calls.delete(call)
  group.calls.delete(call)
  call.hasEnded = true
  group.reporter.ended(call)
  const durationMs = clock.monotonicMs() - startedMs
  call.durationMs = durationMs
  const consumed = call.isConsumed
  if (traced !== null) {
    const late = durationMs >= consumeTimeoutMs
    const failed = call.failure === null ? TraceOutcome.failed : TraceOutcome.exception
    const outcome = late ? TraceOutcome.timeout : failed
    group.tracer?.consumed(traced, consumed, consumed ? TraceOutcome.success : outcome)
  }
  const ok = consumed ? Math.min(call.consumedCount, messages.length) : 0
  const topic = messages[0]?.topic ?? queue.topic
  statsOf(group, topic.startsWith(RETRY_PREFIX) ? queue.topic : topic).consumed(
    ok,
    messages.length - ok,
    durationMs
  )
  return call
}

/**
 * Throws for a string that is not a verdict, because treating it as `done` might lose a message.
 */
function verdictOf(returned: unknown, orderly: boolean): Verdict {
  if (returned === 'later' || returned === 'hold' || returned === 'rollback')
    return orderly ? returned : 'later'
  if (typeof returned !== 'string' || returned === 'done') return 'done'
  throw new TypeError(
    `the listener returned "${returned}": return nothing, or 'done', 'later', 'hold' or 'rollback'`
  )
}
