// tier: fast
/** Compressed bodies, for readers that lack their codec. */
import { readFileSync } from 'node:fs'
import { deflateSync, gzipSync } from 'node:zlib'
import t, { type Test } from 'tap'
import { findings } from '../../../src/broker/admin/conditions/index.ts'
import {
  bodyCrcOf,
  type ClientVersion,
  decodeStoredMessages,
  LanguageCode,
  OWN_LANGUAGE,
  OWN_VERSION,
  type StoredMessage
} from '../../../src/protocol/index.ts'
import { serving, startBroker } from '../helpers.ts'
import { PopClient } from '../popClient.ts'

const JAVA = { language: LanguageCode.JAVA, version: 513 }
const OLD_JAVA = { language: LanguageCode.JAVA, version: 399 }
const ONS = { language: LanguageCode.JAVA, version: 121 }
const GO = { language: LanguageCode.GO, version: 317 }
const RUST = { language: LanguageCode.RUST, version: 474 }
const UNKNOWN = { language: LanguageCode.PHP, version: 513 }
const OWN = { language: OWN_LANGUAGE, version: OWN_VERSION }

const [ZLIB, LZ4, ZSTD] = [0x301, 0x101, 0x201]
const recorded = JSON.parse(readFileSync('test/vectors/client/encodings.json', 'utf8'))
const bytesOf = (name: string): Buffer => Buffer.from(recorded[name], 'base64')

/** Returns `bytes` times "a" as `rocketmq-client-rust` compresses it: size, literal, match, literals. */
function lz4Block(bytes: number): Buffer {
  const size = Buffer.alloc(4)
  size.writeUInt32LE(bytes)
  const more = bytes - 6 - 19
  const length = [Buffer.alloc(Math.floor(more / 255), 255), Buffer.of(more % 255)]
  return Buffer.concat([size, Buffer.of(0x1f, 0x61, 1, 0), ...length, Buffer.from('\x50aaaaa')])
}

const broker = await startBroker(t)
await serving(broker)

function clientOf(t: Test, version: ClientVersion): PopClient {
  return Object.assign(new PopClient(t, broker.address), version)
}

/** Sends the bodies with their flags between two plain ones. */
async function fill(t: Test, topic: string, ...bodies: [Buffer, number][]): Promise<void> {
  const producer = clientOf(t, JAVA)
  await producer.send(topic, 'first')
  for (const [body, sysFlag] of bodies) await producer.send(topic, body, { sysFlag })
  await producer.send(topic, 'last')
}

/** Resolves to the messages of each pull that it takes to read the queue. */
async function pulls(t: Test, version: ClientVersion, topic: string): Promise<StoredMessage[][]> {
  const client = clientOf(t, version)
  const responses: StoredMessage[][] = []
  for (let offset = 0; offset < broker.store.queues.maxOffset(topic, 0); ) {
    const { body, extFields } = await client.pull(topic, 0, offset, { group: `Of${topic}` })
    responses.push(decodeStoredMessages(body!))
    offset = Number(extFields!['nextBeginOffset'])
  }
  return responses
}

const unreadable = async (): Promise<string> =>
  (await findings(broker)).find(({ condition }) => condition.name === 'unreadableBodies')
    ?.details ?? ''

t.test('a reader gets a body as stored if it has the codec, and otherwise plain', async t => {
  const plain = bytesOf('plain')
  const kinds = [
    ['Zlib', deflateSync(plain), ZLIB, plain, [JAVA, OLD_JAVA, ONS, GO, RUST, UNKNOWN, OWN]],
    ['Frame', bytesOf('packedLZ4'), LZ4, plain, [JAVA, OWN]],
    ['Block', lz4Block(5000), LZ4, Buffer.alloc(5000, 'a'), [RUST, OWN]],
    ['Zstd', bytesOf('packedZSTD'), ZSTD, plain, [JAVA, RUST, OWN]],
    // A Go application may set the flag on its own format, and gets that back.
    ['Gzip', gzipSync(plain), 0x1, plain, [GO, OWN]]
  ] as const
  for (const [topic, packed, sysFlag, unpacked, readers] of kinds) {
    await fill(t, topic, [packed, sysFlag])
    for (const reader of [JAVA, OLD_JAVA, ONS, GO, RUST, UNKNOWN, OWN]) {
      const [[, message, last] = []] = await pulls(t, reader, topic)
      const [body, flag] = readers.includes(reader as never) ? [packed, sysFlag] : [unpacked, 0]
      t.strictSame(
        [message?.body.equals(body), message?.sysFlag, message?.bodyCrc, String(last?.body)],
        [true, flag, bodyCrcOf(body), 'last'],
        `${topic} for ${JSON.stringify(reader)}`
      )
    }
  }
  t.equal(await unreadable(), '')
})

t.test('large bodies are decompressed in several pulls, and none is left out', async t => {
  const large: [Buffer, number] = [lz4Block(3_000_000), LZ4]
  await fill(t, 'Large', large, large, large)
  const sizes = (await pulls(t, JAVA, 'Large')).map(each => each.map(({ body }) => body.length))
  t.strictSame(sizes, [[5, 3_000_000], [3_000_000], [3_000_000], [4]])
})

t.test('a body that cannot be decompressed comes alone, and a condition names it', async t => {
  for (const [topic, body, sysFlag] of [
    ['Huge', lz4Block(16_000_000), LZ4],
    ['NoLz4', Buffer.from('not compressed'), LZ4],
    ['NoZlib', Buffer.from('not compressed'), ZLIB],
    ['Cut', bytesOf('packedZSTD').subarray(0, 20), ZSTD]
  ] as const) {
    await fill(t, topic, [body, sysFlag])
    const bodies = (await pulls(t, topic === 'NoLz4' ? RUST : ONS, topic)).map(each =>
      each.map(({ body }) => body)
    )
    t.strictSame(bodies, [[Buffer.from('first')], [body], [Buffer.from('last')]])
    t.match(await unreadable(), `Of${topic} in ${topic} (queue 0, offset 1)`)
  }
})

t.test('a pop has only bodies that its reader can decode', async t => {
  await fill(t, 'Popped', [lz4Block(5000), LZ4], [Buffer.from('not compressed'), ZLIB])
  const { body } = await clientOf(t, JAVA).pop('Popped', { group: 'Popping' })
  t.strictSame(
    decodeStoredMessages(body!).map(({ body, sysFlag }) => [String(body), sysFlag]),
    ['first', 'a'.repeat(5000), 'not compressed', 'last'].map(text => [text, 0])
  )
  t.match(await unreadable(), 'Popping in Popped (queue 0, offset 2)')
  await fill(t, 'Popped')
  const next = await clientOf(t, JAVA).pop('Popped', { group: 'Popping' })
  t.equal(decodeStoredMessages(next.body!).length, 2, 'a damaged body does not shorten later pops')
})

t.test('bodies that overfill a pop come singly afterwards', async t => {
  const large: [Buffer, number] = [lz4Block(6_000_000), LZ4]
  await fill(t, 'Full', large, large, large)
  const client = clientOf(t, JAVA)
  const readable: number[] = []
  while (!readable.includes(4)) {
    const { body } = await client.pop('Full', { group: 'Full', invisibleMs: 500, pollMs: 5_000 })
    // Like Java, which drops the rest at a body that it cannot decode.
    for (const message of decodeStoredMessages(body ?? Buffer.alloc(0))) {
      if (message.sysFlag !== 0) break
      readable.push(message.body.length)
    }
  }
  t.strictSame(readable.slice(0, 3), [5, 6_000_000, 6_000_000])
  t.match(await unreadable(), 'Full in Full')
})
