// tier: fast
import t from 'tap'
import {
  encodeGatewayStore,
  encodeProperties,
  GatewayStored,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import { serving, startBroker, TestClient, until } from '../helpers.ts'

const REPLY_TO = { REPLY_TO_CLIENT: 'nobody' }

/** Sends a message through each path that clients have, and returns the responses by path. */
async function inAllWays(
  client: TestClient,
  topic: string,
  properties: Record<string, string> = {}
): Promise<Record<string, { code: number; text: string }>> {
  const body = Buffer.from('x')
  const sent = await client.send(topic, body, { props: properties })
  const reply = await client.invoke(
    RequestCode.SEND_REPLY_MESSAGE_V2,
    client.sendFields(topic, { props: { ...REPLY_TO, ...properties } }),
    body
  )
  const message = {
    topic,
    spread: 0,
    bornTimestamp: 1,
    bornHost: Buffer.alloc(8),
    properties: encodeProperties(new Map(Object.entries(properties))),
    body
  }
  const head = {
    changes: [],
    acks: [],
    repeated: [],
    accounts: [],
    isTransaction: false,
    isStopping: false
  }
  const stored = await client.invoke(
    RequestCode.GATEWAY_STORE,
    null,
    encodeGatewayStore({ ...head, gateway: topic, sequence: 1 }, [{ ...message, account: '' }])
  )
  const [rejected] = GatewayStored.decode(stored.body).refused
  return {
    send: { code: sent.code, text: sent.remark ?? '' },
    reply: { code: reply.code, text: reply.remark ?? '' },
    gateway: { code: rejected?.code ?? stored.code, text: rejected?.reason ?? '' }
  }
}

t.test('every way into the log rejects a topic for the same reason', async t => {
  const broker = await startBroker(t, { autoCreateTopicEnable: 'false' })
  await until(() => broker.topics.find('BenchmarkTest') !== undefined)
  const client = new TestClient(t, broker.address)
  client.version = 500
  for (const [topic, code, text] of [
    ['Unknown', ResponseCode.TOPIC_NOT_EXIST, 'topic[Unknown] not exist, apply first please!'],
    ['SCHEDULE_TOPIC_XXXX', ResponseCode.NO_PERMISSION, /forbidden/],
    ['no spaces', ResponseCode.INVALID_PARAMETER, /illegal/],
    ['%LMQ%light', ResponseCode.MESSAGE_ILLEGAL, /is a light message queue/]
  ] as const) {
    const responses = await inAllWays(client, topic)
    for (const response of Object.values(responses)) t.match(response, { code, text })
  }
})

t.test('a broker that accepts no sends yet takes no gateway messages either', async t => {
  const from = String(Date.now() + 3_600_000)
  const broker = await startBroker(t, { startAcceptSendRequestTimeStamp: from })
  await serving(broker)
  const client = new TestClient(t, broker.address)
  const responses = await inAllWays(client, 'Later')
  for (const response of Object.values(responses))
    t.match(response, { code: ResponseCode.SYSTEM_ERROR, text: /unable to service, until/ })
})

t.test('a gateway message needs the type that its topic asks for', async t => {
  const broker = await startBroker(t, { enableTopicMessageTypeCheck: 'true' })
  await serving(broker)
  const client = new TestClient(t, broker.address)
  const make = async (topic: string, type: string): Promise<void> => {
    const response = await client.invoke(RequestCode.UPDATE_AND_CREATE_TOPIC, {
      topic,
      defaultTopic: 'TBW102',
      readQueueNums: 4,
      writeQueueNums: 4,
      perm: 6,
      topicFilterType: 'SINGLE_TAG',
      topicSysFlag: 0,
      order: false,
      attributes: `+message.type=${type}`
    })
    t.equal(response.code, 0, response.remark ?? '')
  }
  await make('Ordered', 'FIFO')
  const { send, gateway } = await inAllWays(client, 'Ordered')
  t.match(send, { code: ResponseCode.MESSAGE_ILLEGAL, text: /expected type is FIFO/ })
  t.strictSame(gateway, send)
  await make('Plain', 'NORMAL')
  const withPriority = await inAllWays(client, 'Plain', { _SYS_MSG_PRIORITY_: '4' })
  t.equal(withPriority['gateway']?.code, 0, 'as every message of JMS has')
})
