// tier: fast
import t from 'tap'
import { SendResponses } from '../../../src/broker/produce/send/responses.ts'
import {
  decodeStoredMessages,
  encodeBatch,
  encodeProperties,
  parseOffsetMessageId,
  RequestCode,
  ResponseCode
} from '../../../src/protocol/index.ts'
import type { Store } from '../../../src/store/index.ts'
import { ofBroker, serving, startBroker, TestClient, until } from '../helpers.ts'

t.test('sends', async t => {
  const broker = await startBroker(t)
  await serving(broker)
  const client = new TestClient(t, broker.address)

  t.test('a first send that wants no queue leaves a topic that others can use', async t => {
    for (const expected of [0, -1]) {
      const topic = `Wants${expected}`
      t.equal((await client.send(topic, 'x', { defaultTopicQueueNums: expected })).code, 0)
      t.equal((await client.send(topic, 'y')).code, 0)
      t.equal(broker.topics.find(topic)?.writeQueueNums, 1)
    }
  })

  t.test(
    'a send to an unknown topic creates it with four queues, and the message is read back intact',
    async t => {
      const sent = await client.send('Fresh', 'hello', {
        queueId: 2,
        flag: 77,
        tags: 'a',
        props: { KEYS: 'k', WAIT: 'true' }
      })
      t.equal(sent.code, ResponseCode.SUCCESS)
      t.match(sent.extFields, {
        queueId: '2',
        queueOffset: '0',
        MSG_REGION: 'DefaultRegion',
        TRACE_ON: 'true'
      })
      t.equal(broker.topics.find('Fresh')?.writeQueueNums, 4)
      t.equal(broker.topics.find('Fresh')?.perm, 6)
      const [message] = await client.read('Fresh', 2)
      t.equal(message?.body.toString(), 'hello')
      t.equal(message?.flag, 77)
      t.equal(message?.bornTimestamp, 1_700_000_000_000)
      t.equal(message?.bornHost.address, '127.0.0.1')
      t.strictSame(Object.fromEntries(message!.properties), {
        TAGS: 'a',
        KEYS: 'k',
        ...ofBroker
      })
      const id = parseOffsetMessageId(sent.extFields!['msgId']!)
      t.equal(id?.physicalOffset, message?.physicalOffset)
      t.equal(`${id?.host.address}:${id?.host.port}`, broker.address)
    }
  )

  t.test('binary headers get binary responses', async t => {
    const binary = new TestClient(t, broker.address)
    binary.serializeType = 1
    const sent = await binary.send('Binary', 'x')
    t.equal(sent.serializeType, 1)
    t.equal(sent.extFields?.['queueOffset'], '0')
    const again = await binary.send('Binary', 'y')
    t.equal(again.extFields?.['queueOffset'], '1')
    const pulled = await binary.pull('Binary', 0, 0)
    t.equal(pulled.serializeType, 1)
    t.equal(pulled.remark, 'FOUND')
    t.strictSame(
      decodeStoredMessages(pulled.body!).map(m => m.body.toString()),
      ['x', 'y']
    )
  })

  t.test('long header names of code 10 are understood', async t => {
    const sent = await client.invoke(
      RequestCode.SEND_MESSAGE,
      {
        producerGroup: 'PG',
        topic: 'Fresh',
        defaultTopic: 'TBW102',
        defaultTopicQueueNums: 4,
        queueId: 1,
        sysFlag: 0,
        bornTimestamp: 5,
        flag: 0,
        properties: '',
        reconsumeTimes: 0,
        unitMode: false,
        batch: false
      },
      Buffer.from('long')
    )
    t.equal(sent.code, 0, sent.remark ?? '')
    t.equal((await client.read('Fresh', 1))[0]?.body.toString(), 'long')
  })

  t.test('the messages of a batch keep their own keys and properties', async t => {
    const own: Record<string, string>[] = [{ KEYS: 'a', TAGS: 'own' }, { KEYS: 'b' }, {}]
    const body = encodeBatch(
      own.map(each => ({
        flag: 0,
        body: Buffer.from('m'),
        properties: encodeProperties(Object.entries(each))
      }))
    )
    const fields = { batch: true, props: { KEYS: 'a b', TAGS: 'all' } }
    await client.invoke(RequestCode.SEND_BATCH_MESSAGE, client.sendFields('Auto', fields), body)
    t.strictSame(
      (await client.read('Auto', 0)).map(({ properties }) => [
        properties.get('KEYS'),
        properties.get('TAGS')
      ]),
      [
        ['a', 'own'],
        ['b', 'all'],
        [undefined, 'all']
      ]
    )
  })

  t.test(
    "a batch is stored whole, with its header's properties after each message's own",
    async t => {
      const body = encodeBatch(
        ['one', 'two', 'three'].map((text, i) => ({
          flag: i,
          body: Buffer.from(text),
          properties: encodeProperties([
            ['UNIQ_KEY', `K${i}`],
            ['WAIT', 'false']
          ])
        }))
      )
      await client.send('Batched', 'makes the topic')
      const sent = await client.invoke(
        RequestCode.SEND_BATCH_MESSAGE,
        client.sendFields('Batched', {
          queueId: 3,
          batch: true,
          props: { TRACE: 'x', UNIQ_KEY: 'BATCH' }
        }),
        body
      )
      t.equal(sent.code, 0, sent.remark ?? '')
      t.equal(sent.extFields?.['msgId']?.split(',').length, 3)
      const messages = await client.read('Batched', 3)
      t.strictSame(
        messages.map(m => [m.queueOffset, m.flag, m.body.toString()]),
        [
          [0, 0, 'one'],
          [1, 1, 'two'],
          [2, 2, 'three']
        ]
      )
      t.strictSame(Object.fromEntries(messages[1]!.properties), {
        UNIQ_KEY: 'K1',
        WAIT: 'false',
        TRACE: 'x',
        ...ofBroker
      })
      const broken = await client.invoke(
        RequestCode.SEND_BATCH_MESSAGE,
        client.sendFields('Batched', { queueId: 3, batch: true }),
        body.subarray(0, body.length - 1)
      )
      t.equal(broken.code, ResponseCode.MESSAGE_ILLEGAL)
      t.equal((await client.read('Batched', 3)).length, 3, 'nothing of it is stored')
    }
  )

  t.test('the handle of a received message is not stored with one that is sent on', async t => {
    const props = { A: '1', POP_CK: '0 1 2 0 0 b 0 0', POP_CKS: 'kept', PGROUP: 'PG' }
    await client.send('SentOn', 'x', { props })
    const [message] = await client.read('SentOn', 0)
    const { POP_CK, ...kept } = props
    t.strictSame(Object.fromEntries(message!.properties), { ...kept, ...ofBroker })
  })

  t.test(
    'a body compressed by the client is stored unchanged, and flagged as compressed',
    async t => {
      // Bits of zlib, LZ4 and zstd.
      for (const [i, sysFlag] of [0x301, 0x101, 0x201].entries()) {
        const body = Buffer.from(`packed ${i}`)
        await client.send('Packed', body, { sysFlag })
        const [message] = await client.read('Packed', 0, i)
        t.equal(message?.sysFlag, sysFlag)
        t.strictSame(message?.body, body)
      }
    }
  )

  t.test('a one-way send is stored and gets no response', async t => {
    await client.send('OneWay', 'first')
    const fields = client.sendFields('OneWay')
    const command = client.command(RequestCode.SEND_MESSAGE_V2, fields, Buffer.from('second'))
    await client.remoting.oneway(broker.address, command)
    await until(() => broker.store.queues.maxOffset('OneWay', 0) === 2)
    t.equal((await client.read('OneWay', 0))[1]?.body.toString(), 'second')
  })

  t.test('rejections have the codes and remarks of the original', async t => {
    await client.send('Known', 'x')
    const code = async (
      topic: string,
      body: string | Buffer,
      given: Parameters<TestClient['send']>[2] = {}
    ): Promise<[number, string]> => {
      const response = await client.send(topic, body, given)
      t.equal(response.extFields?.['MSG_REGION'], 'DefaultRegion', 'also with errors')
      return [response.code, response.remark ?? '']
    }
    t.match(await code('Known', 'x', { queueId: 99 }), [1, /queueId\[99\] is illegal/])
    t.match(await code('bad topic', 'x'), [1, /illegal characters/])
    t.match(await code('x'.repeat(128), 'x'), [1, /longer than topic max length/])
    t.match(await code('SELF_TEST_TOPIC', 'x'), [16, /topic\[SELF_TEST_TOPIC\] is forbidden/])
    t.match(await code('SCHEDULE_TOPIC_XXXX', 'x'), [16, /forbidden/])
    t.match(await code('Unknown', 'x', { defaultTopic: 'NoTemplate' }), [17, /not exist/])
    t.match(await code('Known', Buffer.alloc(4_194_305)), [13, /4194304B/])
    t.match(await code('Known', Buffer.alloc(0)), [13, /illegal/])
    t.match(await code('Known', 'x', { props: { K: 'v'.repeat(32_767) } }), [13, /32KB/])
    broker.config.update([['rejectTransactionMessage', 'true']])
    t.match(await code('Known', 'x', { props: { TRAN_MSG: 'true' } }), [
      16,
      /^the broker\[127\.0\.0\.1\] sending transaction message is forbidden$/
    ])
    broker.config.update([['rejectTransactionMessage', 'false']])
    t.match(await code('%RETRY%no group!', 'x'), [1, /illegal characters/])
    const newer = new TestClient(t, broker.address)
    newer.version = 479
    t.equal((await newer.send('Known', 'x', { queueId: 99 })).code, ResponseCode.INVALID_PARAMETER)
    t.equal(broker.store.queues.maxOffset('Known', 0), 1, 'none of them is stored')
  })

  t.test('a busy broker names what it waits for', async t => {
    const remarkOf = (state: Partial<Store>): string | null =>
      new SendResponses({
        config: broker.config,
        store: state as Store,
        storeHost: broker.storeHost
      }).rejected('busy', 0).remark
    t.match(remarkOf({ isBehind: false, pendingBytes: 7 }), /broker busy.*: 7 bytes await/)
    t.match(remarkOf({ isBehind: true, pendingBytes: 7 }), /broker busy.*: the disk has not kept/)
  })

  t.test('a request without a handler gets code 3', async t => {
    for (const code of [RequestCode.NOTIFY_CONSUMER_IDS_CHANGED, 31_999]) {
      const response = await client.invoke(code, {})
      t.equal(response.code, ResponseCode.REQUEST_CODE_NOT_SUPPORTED)
      t.equal(response.remark, ` request type ${code} not supported`)
    }
  })

  t.test('changed limits and permissions hold for the next send', async t => {
    broker.config.update([['maxMessageSize', '10']])
    t.equal((await client.send('Known', 'x'.repeat(11))).code, ResponseCode.MESSAGE_ILLEGAL)
    broker.config.update([
      ['maxMessageSize', '4194304'],
      ['regionId', 'R2'],
      ['autoCreateTopicEnable', 'false']
    ])
    t.equal((await client.send('Known', 'x')).extFields?.['MSG_REGION'], 'R2')
    t.equal((await client.send('Unknown', 'x')).code, ResponseCode.TOPIC_NOT_EXIST)
    broker.config.update([['autoCreateTopicEnable', 'true']])
  })
})
