// tier: default
import t from 'tap'
import { TransactionProducer } from '../../src/client/index.ts'
import { consume, producerOf, startCluster, until } from './cluster.ts'

t.test('with one broker', async t => {
  const cluster = await startCluster(t, 1, { traceTopicEnable: 'true' })
  await cluster.settled()

  t.test('message events are published to the trace topic', async t => {
    await cluster.topic('Traced', 1)
    const reader = await consume(t, cluster, 'RMQ_SYS_TRACE_TOPIC', { group: 'TraceReaders' })
    const producer = await producerOf(t, cluster, { producerGroup: 'Tracers', trace: true })
    const sent = await producer.send({ topic: 'Traced', body: 'x', tag: 'A', keys: ['k1', 'k2'] })
    let fail = true
    const { consumer } = await consume(t, cluster, 'Traced', {
      trace: true,
      orderly: true,
      listener: (_, context) => {
        context.suspendMs = 10
        if (fail) {
          fail = false
          throw new Error('not yet')
        }
      }
    })
    const transactions = new TransactionProducer({
      producerGroup: 'TxTracers',
      nameServers: cluster.nameServer,
      trace: true,
      listener: { executeLocal: () => 'rollback', checkLocal: () => 'rollback' }
    })
    t.teardown(() => transactions.close())
    await transactions.start()
    const half = await transactions.sendInTransaction({ topic: 'Traced', body: 'half', keys: 'k3' })

    const records = (): string[][] =>
      reader.got.items
        .flatMap(message => message.body.toString().split('\u0002'))
        .filter(record => record !== '')
        .map(record => record.split('\u0001'))
    const of = (kind: string, id: string): string[][] =>
      records().filter(fields => fields[0] === kind && fields.includes(id))
    await until(
      () =>
        of('SubAfter', sent.messageId).length === 2 &&
        of('EndTransaction', half.messageId).length === 1
    )
    const [publish] = of('Pub', sent.messageId)
    t.strictSame(publish!.slice(2, 9), [
      'DefaultRegion',
      'Tracers',
      'Traced',
      sent.messageId,
      'A',
      'k1 k2',
      cluster.leader().address
    ])
    t.strictSame(publish!.slice(11), ['0', sent.offsetMessageId, 'true'])
    t.equal(of('Pub', half.messageId)[0]![11], '1', 'a half message')
    t.strictSame(
      of('SubAfter', sent.messageId).map(fields => [fields[4], fields[6], fields[8]]),
      [
        ['false', '2', 'G_Traced'],
        ['true', '0', 'G_Traced']
      ]
    )
    const pairs = new Set(of('SubBefore', sent.messageId).map(fields => fields[4]))
    t.strictSame(new Set(of('SubAfter', sent.messageId).map(fields => fields[1])), pairs)
    t.strictSame(of('EndTransaction', half.messageId)[0]!.slice(10), [
      half.messageId,
      'ROLLBACK_MESSAGE',
      'false'
    ])
    const found = await cluster.admin.messages.byKey({
      topic: 'RMQ_SYS_TRACE_TOPIC',
      key: 'k2',
      maxMessages: 32
    })
    t.ok(found.length > 0, 'found by the key of what was traced')
    await consumer.close()
  })

  t.test('a trace goes to a topic of its own when asked to', async t => {
    await cluster.topic('Traced2', 1)
    await cluster.topic('OwnTrace', 1)
    const producer = await producerOf(t, cluster, { trace: { topic: 'OwnTrace' } })
    const { messageId } = await producer.send({ topic: 'Traced2', body: 'x' })
    await producer.close()
    const { got } = await consume(t, cluster, 'OwnTrace')
    const [message] = await got.reach(1)
    t.match(message!.body.toString(), new RegExp(`^Pub\u0001.*${messageId}`))
    t.strictSame(message!.keys, [messageId])
    const batches = await producerOf(t, cluster, { trace: { topic: 'OwnTrace' } })
    const batch = ['y', 'z'].map(body => ({ topic: 'Traced2', body }))
    const { messageId: ids } = await batches.sendBatch(batch)
    await batches.close()
    const [, ofBatch] = await got.reach(2)
    t.equal(ofBatch!.keys.length, 2, 'found by the id of each message of a batch')
    t.strictSame(ofBatch!.keys, ids.split(','))
  })
})
