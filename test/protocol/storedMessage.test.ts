// tier: fast
import t from 'tap'
import {
  ByteRange,
  bodyCrcOf,
  decodeCommand,
  decodeHost,
  decodeStoredMessage,
  decodeStoredMessages,
  encodeHost,
  findProperty,
  getBodyCrc,
  getBodyRange,
  getBornTimestamp,
  getFlag,
  getMagic,
  getPhysicalOffset,
  getPreparedTransactionOffset,
  getPropertiesRange,
  getQueueId,
  getQueueOffset,
  getReconsumeTimes,
  getStoreTimestamp,
  getSysFlag,
  getTopicRange,
  getTotalSize,
  inflateLimited,
  isStoredMessage,
  MAGIC_BLANK,
  MAGIC_V1,
  MAGIC_V2,
  type MessageFields,
  MessageSysFlag,
  offsetMessageId,
  putPhysicalOffset,
  putQueueOffset,
  storedMessageSize,
  writeStoredMessage
} from '../../src/protocol/index.ts'
import { frameOf, recordedFrames, recordedSegment } from './recorded.ts'

const segments = ['00000000000000000000', '00000000000000196608']

/**
 * Returns the positions of all messages in a RocketMQ segment file, up to the blank record or the
 * trailing zeros.
 */
function positionsIn(segment: Buffer): number[] {
  const positions: number[] = []
  let at = 0
  while (at + 8 <= segment.length && getMagic(segment, at) === MAGIC_V1) {
    positions.push(at)
    at += getTotalSize(segment, at)
  }
  if (
    at + 8 <= segment.length &&
    getTotalSize(segment, at) !== 0 &&
    getMagic(segment, at) !== MAGIC_BLANK
  )
    throw new Error(`neither message nor blank at ${at}`)
  return positions
}

/** The raw parts of a stored message, as a broker that writes it has them. */
function fieldsAt(bytes: Buffer, at: number): MessageFields {
  const message = decodeStoredMessage(bytes, at)
  const topic = new ByteRange()
  const properties = new ByteRange()
  getTopicRange(bytes, at, topic)
  getPropertiesRange(bytes, at, properties)
  return {
    ...message,
    topicBytes: bytes.subarray(topic.start, topic.end),
    bornHost: encodeHost(message.bornHost.address, message.bornHost.port),
    storeHost: encodeHost(message.storeHost.address, message.storeHost.port),
    properties: bytes.subarray(properties.start, properties.end)
  }
}

const sample = Buffer.from(
  '00000065daa320a758932aac000000010000000000000000000000020000000000000003000000000000000000000004' +
    '0a0000010000000100000000000000050a00000200002a9f00000000000000000000000000000002686901540007544147530141' +
    '02',
  'hex'
)

t.test('every message of a 4.9.7 store decodes and is written again byte for byte', async t => {
  let messages = 0
  for (const name of segments) {
    const segment = recordedSegment(name)
    for (const at of positionsIn(segment)) {
      const fields = fieldsAt(segment, at)
      const size = getTotalSize(segment, at)
      t.equal(storedMessageSize(fields), size)
      const target = Buffer.alloc(size + 2, 0xee)
      t.equal(writeStoredMessage(target, 1, fields), size)
      t.equal(getPhysicalOffset(target, 1), 0)
      putPhysicalOffset(target, 1, Number(name) + at)
      t.equal(target.subarray(1, size + 1).compare(segment, at, at + size), 0, `${name} at ${at}`)
      t.equal(target[0], 0xee)
      t.equal(target[size + 1], 0xee)
      messages++
    }
  }
  t.ok(messages > 150, `${messages} messages`)
})

t.test('raw accessors read what decoding reads', async t => {
  for (const name of segments) {
    const segment = recordedSegment(name)
    for (const at of positionsIn(segment)) {
      const message = decodeStoredMessage(segment, at)
      const body = new ByteRange()
      getBodyRange(segment, at, body)
      t.strictSame(
        {
          totalSize: getTotalSize(segment, at),
          magic: getMagic(segment, at),
          bodyCrc: getBodyCrc(segment, at),
          queueId: getQueueId(segment, at),
          flag: getFlag(segment, at),
          queueOffset: getQueueOffset(segment, at),
          physicalOffset: getPhysicalOffset(segment, at),
          sysFlag: getSysFlag(segment, at),
          bornTimestamp: getBornTimestamp(segment, at),
          storeTimestamp: getStoreTimestamp(segment, at),
          reconsumeTimes: getReconsumeTimes(segment, at),
          preparedTransactionOffset: getPreparedTransactionOffset(segment, at),
          body: segment.subarray(body.start, body.end).toString('hex'),
          crc: bodyCrcOf(message.body)
        },
        {
          totalSize: message.totalSize,
          magic: message.magic,
          bodyCrc: message.bodyCrc,
          queueId: message.queueId,
          flag: message.flag,
          queueOffset: message.queueOffset,
          physicalOffset: Number(name) + at,
          sysFlag: message.sysFlag,
          bornTimestamp: message.bornTimestamp,
          storeTimestamp: message.storeTimestamp,
          reconsumeTimes: message.reconsumeTimes,
          preparedTransactionOffset: message.preparedTransactionOffset,
          body: message.body.toString('hex'),
          crc: message.bodyCrc
        }
      )
      const range = new ByteRange()
      getPropertiesRange(segment, at, range)
      for (const [name, value] of message.properties) {
        const found = new ByteRange()
        t.ok(findProperty(segment, range.start, range.end, Buffer.from(name), found), name)
        t.equal(segment.toString('utf8', found.start, found.end), value)
      }
      t.notOk(
        findProperty(segment, range.start, range.end, Buffer.from('UNIQ_KE'), new ByteRange())
      )
    }
  }
})

t.test('the sample of the original classes reads as documented', async t => {
  const message = decodeStoredMessage(sample)
  t.match(message, {
    totalSize: 101,
    magic: MAGIC_V1,
    queueId: 1,
    queueOffset: 2,
    physicalOffset: 3,
    bornTimestamp: 4,
    bornHost: { address: '10.0.0.1', port: 1 },
    storeTimestamp: 5,
    storeHost: { address: '10.0.0.2', port: 10_911 },
    topic: 'T'
  })
  t.equal(message.body.toString(), 'hi')
  t.strictSame([...message.properties], [['TAGS', 'A']])
  t.equal(offsetMessageId(encodeHost('10.0.0.2', 10_911), 3), '0A00000200002A9F0000000000000003')
})

t.test('messages from and to IPv6 hosts, and topics over 127 bytes, keep all fields', async t => {
  const hosts = [encodeHost('10.0.0.1', 1), encodeHost('2001:db8::1', 65_535)]
  for (const bornHost of hosts) {
    for (const storeHost of hosts) {
      for (const topic of ['T', 'x'.repeat(127), `%RETRY%${'g'.repeat(200)}`]) {
        const fields = {
          ...fieldsAt(sample, 0),
          topicBytes: Buffer.from(topic),
          bornHost,
          storeHost,
          sysFlag: MessageSysFlag.transactionCommit | MessageSysFlag.storeHostV6,
          queueId: 9,
          queueOffset: 2 ** 52 + 1,
          storeTimestamp: 1_795_216_995_599,
          preparedTransactionOffset: 2 ** 40
        }
        const bytes = Buffer.alloc(storedMessageSize(fields))
        writeStoredMessage(bytes, 0, fields)
        putQueueOffset(bytes, 0, 2 ** 53 - 1)
        t.ok(isStoredMessage(bytes, 0, bytes.length))
        const message = decodeStoredMessage(bytes)
        t.equal(message.magic, topic.length > 127 ? MAGIC_V2 : MAGIC_V1)
        t.match(message, {
          topic,
          queueId: 9,
          queueOffset: 2 ** 53 - 1,
          storeTimestamp: 1_795_216_995_599,
          preparedTransactionOffset: 2 ** 40,
          bornHost: decodeHost(bornHost),
          storeHost: decodeHost(storeHost)
        })
        t.equal(message.sysFlag & MessageSysFlag.transactionMask, MessageSysFlag.transactionCommit)
        t.strictSame([...message.properties], [['TAGS', 'A']])
      }
    }
  }
})

t.test(
  'bodies of recorded pull, query and view responses and of checks are stored messages',
  async t => {
    let messages = 0
    for (const { file, requestCode, kind, bytes } of recordedFrames()) {
      const holds =
        kind === 'response' ? [11, 12, 33, 361].includes(requestCode) : requestCode === 39
      const command = decodeCommand(frameOf(bytes))
      if (!holds || command.body === null || (kind === 'response' && command.code !== 0)) continue
      for (const message of decodeStoredMessages(command.body)) {
        t.equal(bodyCrcOf(message.body), message.bodyCrc, file)
        if ((message.sysFlag & MessageSysFlag.compressed) !== 0)
          inflateLimited(message.body, 4 * 1024 * 1024)
        messages++
      }
    }
    t.ok(messages > 20, `${messages} messages`)
  }
)

t.test('bytes that are no stored message are a bad body, whatever was flipped or cut', async t => {
  const fields: [what: string, at: number, value: number][] = [
    ['total size too small', 0, 90],
    ['total size beyond the end', 0, 102],
    ['blank magic', 4, MAGIC_BLANK | 0],
    ['body length negative', 84, -1],
    ['body length beyond the end', 84, 60],
    ['both hosts IPv6 that are not', 36, 0x30]
  ]
  for (const [what, at, value] of fields) {
    const broken = Buffer.from(sample)
    broken.writeInt32BE(value, at)
    t.throws(() => decodeStoredMessage(broken), { code: 'LMQ_BAD_BODY' }, what)
  }
  for (let end = 0; end < sample.length; end++) t.notOk(isStoredMessage(sample, 0, end))
  t.throws(() => decodeStoredMessages(Buffer.concat([sample, Buffer.from('x')])), {
    code: 'LMQ_BAD_BODY'
  })
  t.throws(
    () =>
      writeStoredMessage(Buffer.alloc(40_000), 0, {
        ...fieldsAt(sample, 0),
        properties: Buffer.alloc(32_768)
      }),
    {
      name: 'RangeError'
    }
  )
})
