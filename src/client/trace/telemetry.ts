import diagnostics, { type TracingChannel } from 'node:diagnostics_channel'
import type { Message } from '../message/outgoing.ts'
import type { ReceivedMessage } from '../message/received.ts'
import { inSpan, openTelemetry, type SpanDescription, SpanKind } from './openTelemetry.ts'

/** Published with each event of the channel `ledgermq:send`, together with `result` or `error`. */
export interface SendTrace {
  readonly group: string
  readonly topic: string
  /** Number of messages. */
  readonly count: number
  /** Properties that are sent with each message; subscribers of `start` may add some. */
  readonly headers: Record<string, string>
}

/** Published with each event of the channel `ledgermq:receive`: one pull, which may wait. */
export interface ReceiveTrace {
  readonly group: string
  readonly topic: string
}

/** Published with each event of the channel `ledgermq:handle`: one call of a listener. */
export interface HandleTrace {
  readonly group: string
  readonly topic: string
  readonly messages: readonly ReceivedMessage[]
}

/** Tracing channels of `node:diagnostics_channel`. Without subscribers they cost nothing. */
const channels = {
  send: diagnostics.tracingChannel<unknown, object>('ledgermq:send'),
  receive: diagnostics.tracingChannel<unknown, object>('ledgermq:receive'),
  handle: diagnostics.tracingChannel<unknown, object>('ledgermq:handle')
}

/** Whether sends have a subscriber or an OpenTelemetry tracer. */
export function sendsAreTraced(): boolean {
  return channels.send.hasSubscribers || openTelemetry() !== null
}

/** Runs a send of messages of one topic, with the headers that its observers add to each. */
export function traceSend<T>(
  group: string,
  messages: readonly Message[],
  run: (traced: readonly Message[]) => Promise<T>
): Promise<T> {
  const topic = messages[0]?.topic ?? ''
  const trace = (injected: Record<string, string>): Promise<T> => {
    const headers = { ...injected }
    const traced = (): Promise<T> => run(messages.map(message => withHeaders(message, headers)))
    return published(channels.send, { group, topic, count: messages.length, headers }, traced)
  }
  const api = openTelemetry()
  if (api === null) return trace({})
  const span = describe('send', SpanKind.producer, group, topic, messages.length)
  return inSpan(api, { ...span, messages: [] }, trace)
}

export function traceReceive<T>(trace: ReceiveTrace, run: () => Promise<T>): Promise<T> {
  return published(channels.receive, trace, run)
}

/** Runs a listener in the trace of the messages' senders. */
export function traceHandle<T>(trace: HandleTrace, run: () => Promise<T>): Promise<T> {
  const api = openTelemetry()
  if (api === null) return published(channels.handle, trace, run)
  const { group, topic, messages } = trace
  const span = describe('process', SpanKind.consumer, group, topic, messages.length)
  const carriers = messages.map(message => message.properties)
  return inSpan(api, { ...span, messages: carriers }, () => published(channels.handle, trace, run))
}

function published<T>(
  channel: TracingChannel<unknown, object>,
  trace: object,
  run: () => Promise<T>
): Promise<T> {
  return channel.hasSubscribers ? (channel.tracePromise(run, trace) as Promise<T>) : run()
}

/**
 * Adds headers. Properties that the producer passed as an object take precedence over them; those
 * of a received message, which come as a Map, do not.
 */
function withHeaders(message: Message, headers: Readonly<Record<string, string>>): Message {
  const { properties = {} } = message
  return properties instanceof Map
    ? { ...message, properties: new Map([...properties, ...Object.entries(headers)]) }
    : { ...message, properties: { ...headers, ...properties } }
}

function describe(
  operation: 'send' | 'process',
  kind: number,
  group: string,
  topic: string,
  count: number
): Omit<SpanDescription, 'messages'> {
  return {
    name: `${operation} ${topic}`,
    kind,
    attributes: {
      'messaging.system': 'rocketmq',
      'messaging.operation.name': operation,
      'messaging.operation.type': operation,
      'messaging.destination.name': topic,
      'messaging.consumer.group.name': group,
      'messaging.batch.message_count': count
    }
  }
}
