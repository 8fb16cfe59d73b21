// tier: default
import t from 'tap'
import { consume, producerOf, startCluster, TIMEOUT_MS, until } from './cluster.ts'

t.test('with one broker', async t => {
  const cluster = await startCluster(t, 1)
  await cluster.settled()

  t.test('a request gets the reply of its consumer', async t => {
    await cluster.topic('Asked', 2)
    const requester = await producerOf(t, cluster, { producerGroup: 'Askers' })
    const responder = await producerOf(t, cluster, { producerGroup: 'Answerers' })
    const { got } = await consume(t, cluster, 'Asked', {
      listener: async ([message]) => {
        got.add(message!)
        if (message!.tag === 'silence') return
        await responder.reply(message!, `${message!.body.toString()}!`.repeat(message!.body.length))
      }
    })
    const replies = await Promise.all(
      ['a', 'b', 'c'.repeat(100)].map(body =>
        requester.request({ topic: 'Asked', body }, { timeoutMs: TIMEOUT_MS })
      )
    )
    const [, , long] = replies
    t.strictSame(
      replies.slice(0, 2).map(reply => reply.body.toString()),
      ['a!', 'b!']
    )
    t.equal(long!.body.toString(), `${'c'.repeat(100)}!`.repeat(100), 'compressed on its way')
    t.match(long!.topic, /_REPLY_TOPIC$/)
    const silent = { topic: 'Asked', body: 'x', tag: 'silence' }
    const invoke = (): Promise<Error> =>
      requester.request(silent, { timeoutMs: 200 }).then(
        () => new Error('it was answered'),
        (thrown: Error) => thrown
      )
    let error = await invoke()
    // A busy broker may not even store the request in time.
    while (error.message.includes('did not respond')) error = await invoke()
    t.match(error, {
      code: 'TIMEOUT',
      message: /no reply to the request to Asked within 200 ms/
    })
    const noRequest = { ...long!, properties: new Map() }
    await t.rejects(responder.reply(noRequest, 'x'), { code: 'BAD_ARGUMENT' })
    const waiting = requester.request({ ...silent, body: 'last' }, { timeoutMs: TIMEOUT_MS })
    const closed = t.rejects(waiting, { code: 'CLOSED' })
    // Not by their number: the question before may have been stored never, or several times.
    await until(() => got.items.some(({ body }) => String(body) === 'last'))
    await requester.close()
    await closed
  })
})
