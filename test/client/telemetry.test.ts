// tier: thorough (a long series of cases); needs: own-process
import diagnostics from 'node:diagnostics_channel'
import { context, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api'
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  SimpleSpanProcessor
} from '@opentelemetry/sdk-trace-node'
import t from 'tap'
import { connect, PushConsumer } from '../../src/client/index.ts'
import { Collector, startCluster, until } from './cluster.ts'

t.test('with one broker', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()
  const mq = await connect(cluster.nameServer, { onError: () => {} })
  t.teardown(() => mq.close())

  t.test('tracing channels report sends, receives and listener calls', async t => {
    const events: { name: string; event: string; message: Record<string, unknown> }[] = []
    const channels = ['send', 'receive', 'handle'].map(name => {
      const channel = diagnostics.tracingChannel<unknown, object>(`ledgermq:${name}`)
      const on =
        (event: string) =>
        (message: object): void =>
          void events.push({ name, event, message: message as Record<string, unknown> })
      const subscriber = {
        start(message: object): void {
          if (name === 'send') (message as { headers: Record<string, string> }).headers['x'] = 'y'
          on('start')(message)
        },
        end() {},
        asyncStart() {},
        asyncEnd: on('asyncEnd'),
        error: on('error')
      }
      channel.subscribe(subscriber)
      return (): void => void channel.unsubscribe(subscriber)
    })
    const of = (name: string, event: string): Record<string, unknown>[] =>
      events.filter(each => each.name === name && each.event === event).map(each => each.message)
    const seen = new Collector<unknown>()
    await using _ = await mq.consume('Heard', { group: 'hearing' }, (_value, { message }) => {
      seen.add(message.properties.get('x'))
      throw new Error('told')
    })
    const sent = await mq.send('Heard', 1)
    t.strictSame(await seen.reach(1), ['y'], 'a subscriber added a header')
    await until(() => of('handle', 'error').length === 1)
    for (const stop of channels) stop()
    t.match(of('send', 'asyncEnd'), [{ topic: 'Heard', count: 1, result: sent }])
    t.match(of('handle', 'error'), [
      { topic: 'Heard', group: 'hearing', error: { message: 'told' } }
    ])
    t.ok(of('receive', 'asyncEnd').some(({ topic }) => topic === 'Heard'))
  })

  t.test('a trace of OpenTelemetry goes on where the message is handled', async t => {
    const exporter = new InMemorySpanExporter()
    const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] })
    provider.register()
    t.teardown(async () => {
      trace.disable()
      context.disable()
      await provider.shutdown()
    })
    const seen = new Collector<{ traceId: string | undefined; header: string | undefined }>()
    await using _ = await mq.consume('Spans', { group: 'spanning' }, (_value, { message }) => {
      seen.add({
        traceId: trace.getActiveSpan()?.spanContext().traceId,
        header: message.properties.get('traceparent')
      })
    })
    const outer = trace.getTracer('test').startSpan('an order comes in')
    const { traceId } = outer.spanContext()
    await context.with(trace.setSpan(context.active(), outer), () => mq.send('Spans', 1))
    outer.end()
    const [handled] = await seen.reach(1)
    t.equal(handled!.traceId, traceId)
    await until(() => exporter.getFinishedSpans().some(span => span.name === 'process Spans'))
    const spans = new Map(exporter.getFinishedSpans().map(span => [span.name, span]))
    const send = spans.get('send Spans')!
    const process = spans.get('process Spans')!
    t.equal(handled!.header, `00-${traceId}-${send.spanContext().spanId}-01`)
    t.equal(send.kind, SpanKind.PRODUCER)
    t.equal(send.parentSpanContext?.spanId, outer.spanContext().spanId)
    t.equal(process.kind, SpanKind.CONSUMER)
    t.equal(process.parentSpanContext?.spanId, send.spanContext().spanId)
    t.match(process.attributes, {
      'messaging.system': 'rocketmq',
      'messaging.destination.name': 'Spans'
    })

    const consumer = new PushConsumer({
      nameServers: cluster.nameServer,
      group: 'batches',
      messagesPerCall: 2,
      onError: () => {},
      listener: () => {
        throw new Error('told')
      }
    })
    t.teardown(() => consumer.close())
    consumer.subscribe('Batched')
    await mq.send('Batched', 1)
    await consumer.start()
    await until(() => exporter.getFinishedSpans().some(span => span.name === 'process Batched'))
    const failed = exporter.getFinishedSpans().find(span => span.name === 'process Batched')!
    t.equal(failed.status.code, SpanStatusCode.ERROR)
  })
})
