// tier: fast
import t from 'tap'
import {
  ConsumerRunningInfo,
  decodeStoredMessages,
  LanguageCode,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  SubscriptionData
} from '../../../src/protocol/index.ts'
import { serving, startBroker, TestClient, until } from '../helpers.ts'

const SQL92 = 'SQL92'

const bodies = (response: RemotingCommand): string[] =>
  response.body === null ? [] : decodeStoredMessages(response.body).map(m => m.body.toString())

t.test('consumers whose heartbeat is missing', async t => {
  const broker = await startBroker(t, { enablePropertyFilter: 'true' })
  await serving(broker)
  const sender = new TestClient(t, broker.address)
  for (const n of ['0', '1', '2'])
    await sender.send('T', `m${n}`, { tags: n === '1' ? 'odd' : 'even', props: { n } })

  const javaPull = (client: TestClient, group: string, subVersion: number) => {
    const fields = client.pullFields('T', 0, 0, { group, subscription: null, subVersion })
    const command = client.command(RequestCode.PULL_MESSAGE, fields)
    command.language = LanguageCode.JAVA
    return client.remoting.invoke(broker.address, command, 10_000)
  }

  t.test('a Java client that filters by tags gets all messages, and filters itself', async t => {
    const client = new TestClient(t, broker.address, 'java')
    t.strictSame(bodies(await javaPull(client, 'J', 5)), ['m0', 'm1', 'm2'], 'no heartbeat yet')
    await client.heartbeat('J', { T: { expression: 'odd', version: 5 } })
    t.strictSame(bodies(await javaPull(client, 'J', 5)), ['m1'])
    t.strictSame(bodies(await javaPull(client, 'J', 6)), ['m0', 'm1', 'm2'], 'a newer version')
  })

  t.test('others are asked for their subscription, once for each version', async t => {
    const client = new TestClient(t, broker.address, 'sql')
    const own = SubscriptionData.of({ topic: 'T', expressionType: SQL92 })
    let asked = 0
    client.remoting.onRequest(RequestCode.GET_CONSUMER_RUNNING_INFO, ({ extFields }) => {
      asked += 1
      if (extFields?.['consumerGroup'] !== 'S') return response(ResponseCode.SYSTEM_ERROR)
      const info = ConsumerRunningInfo.of({ subscriptionSet: [own] })
      return response(ResponseCode.SUCCESS, null, null, ConsumerRunningInfo.encode(info))
    })
    const pull = (subVersion: number, group = 'S') =>
      client.pull('T', 0, 0, { group, subscription: null, subVersion, expressionType: SQL92 })
    Object.assign(own, { subString: 'n > 0', subVersion: 5 })
    const together = await Promise.all([pull(5), pull(5), pull(5)])
    for (const response of together) t.strictSame(bodies(response), ['m1', 'm2'])
    t.strictSame(bodies(await pull(5)), ['m1', 'm2'])
    t.equal(asked, 1)
    await client.heartbeat('S', { T: { expression: 'n > 1', type: SQL92, version: 6 } })
    t.strictSame(bodies(await pull(6)), ['m2'], 'a heartbeat counts more')
    Object.assign(own, { subString: 'n < 1', subVersion: 7 })
    t.strictSame(bodies(await pull(7)), ['m0'])
    t.equal(asked, 2)
    t.equal(
      (await pull(8)).code,
      ResponseCode.SUBSCRIPTION_NOT_LATEST,
      'not even the client has it'
    )
    t.equal((await pull(1, 'Other')).code, ResponseCode.SUBSCRIPTION_NOT_EXIST)
    t.equal(asked, 4)
  })

  t.test(
    'a group that may not broadcast is rejected until its heartbeat states its message model',
    async t => {
      const client = new TestClient(t, broker.address, 'java')
      await client.heartbeat('B', { T: { version: 5 } })
      const settings = { ...broker.groups.find('B')!, consumeBroadcastEnable: false }
      await broker.store.execute({ type: 'putGroup', group: settings })
      t.equal((await javaPull(client, 'B', 6)).code, ResponseCode.SUCCESS)
      await client.remoting.close()
      await until(() => broker.consumers.find('B') === undefined)
      const next = new TestClient(t, broker.address, 'next')
      t.equal((await javaPull(next, 'B', 6)).code, ResponseCode.SUBSCRIPTION_NOT_EXIST)
    }
  )
})
