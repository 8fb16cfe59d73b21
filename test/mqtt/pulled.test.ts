// tier: default
import { deflateSync } from 'node:zlib'
import t from 'tap'
import { readReceived } from '../../src/client/parts.ts'
import { Outbox } from '../../src/mqtt/delivery/outbox.ts'
import { readPulled } from '../../src/mqtt/delivery/pulled.ts'
import { DecodedMessage, type MqttMessage } from '../../src/mqtt/packets/message.ts'
import { encodeHost, encodeProperties, MessageSysFlag } from '../../src/protocol/index.ts'
import { storedMessageSize, writeStoredMessage } from '../../src/protocol/storedMessage.ts'

const QUEUE = { topic: 'Plant', brokerName: 'b', queueId: 0 }
const PROPERTIES: Record<string, string>[] = [
  {},
  { originMqttTopic: 'Plant/ä', qosLevel: '0', clientId: 'c', mqttRetain: 'true', mqttAfter: 'A' },
  { originMqttTopic: 'Plants/a', TAGS: 'a/b', qosLevel: '1', mqttExpirySeconds: '60' },
  { INNER_MULTI_DISPATCH: '%LMQ%Plant%a%', mqttContentType: 'text', own: 'value' },
  { RETRY_TOPIC: 'Other', TAGS: 'x' }
]

/** Every other one is compressed, and has an IPv6 host. */
function stored(properties: Record<string, string>, n: number): Buffer {
  const body = Buffer.from(`body ${n}`)
  const isOdd = n % 2 === 1
  const fields = {
    topicBytes: Buffer.from(QUEUE.topic),
    queueId: 0,
    flag: 0,
    queueOffset: n,
    sysFlag: isOdd ? MessageSysFlag.compressed : 0,
    bornTimestamp: 1_800_000_000_000 + n,
    bornHost: encodeHost(isOdd ? '::1' : '10.0.0.1', 1),
    storeTimestamp: 1,
    storeHost: encodeHost('10.0.0.2', 2),
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: isOdd ? deflateSync(body) : body,
    properties: encodeProperties(Object.entries(properties))
  }
  const bytes = Buffer.alloc(storedMessageSize(fields))
  writeStoredMessage(bytes, 0, fields)
  return bytes
}

function fieldsOf(message: MqttMessage): unknown[] {
  const { topic, payload, qos, retain, publisher, bornMs, expiresMs, properties } = message
  return [topic, String(payload), qos, retain, publisher, bornMs, expiresMs, properties]
}

t.test('messages that are read in place equal those that are decoded', async t => {
  const body = Buffer.concat(PROPERTIES.map(stored))
  const pulled = readPulled(body, QUEUE, 100)
  const decoded = readReceived(body, QUEUE, 100)
  t.strictSame(pulled.map(fieldsOf), decoded.map(each => new DecodedMessage(each)).map(fieldsOf))
  t.strictSame(
    pulled.map(({ queueOffset, topic, after }) => [queueOffset, topic, after]),
    [
      [100, 'Plant', undefined],
      [101, 'Plant/ä', 'A'],
      [102, 'Plant/a/b', undefined],
      [103, 'Plant/a', undefined],
      [104, 'Other/x', undefined]
    ]
  )
  t.throws(() => readPulled(body.subarray(0, -1), QUEUE, null), { code: 'LMQ_BAD_BODY' })
})

t.test('a message that waits for a client keeps only its own bytes', async t => {
  const body = Buffer.concat(PROPERTIES.map(stored))
  const pulled = readPulled(body, QUEUE, null)
  const before = readPulled(body, QUEUE, null).map(fieldsOf)
  const outbox = new Outbox<object>({} as never)
  outbox.attach({ receiveMaximum: 1, isBackpressured: true } as never)
  const grant = { qos: 1, retainAsPublished: false, identifiers: [] } as const
  for (const at of [0, 2, 3, 4]) outbox.offer({} as never, at, pulled[at]!, grant)
  body.fill(0)
  t.strictSame(pulled.slice(2).map(fieldsOf), before.slice(2))
})

t.test('only one message keeps its decoded properties', async t => {
  const [a, b] = readPulled(
    Buffer.concat([stored({ a: '1' }, 0), stored({ b: '2' }, 1)]),
    QUEUE,
    null
  )
  const { properties } = a!
  t.equal(a!.properties, properties, 'its subscribers share them')
  t.match(b!.properties, { userProperties: { b: '2' } })
  t.not(a!.properties, properties)
  t.strictSame(a!.properties, properties)
})
