/** What arrives at the gRPC port, and the header that a load balancer puts before it. */
import { gzipSync } from 'node:zlib'
import { parseProxyHeader, proxyHeader } from '../../../../../src/platform/sockets/proxyProtocol.ts'
import { framed, MessageReader } from '../../../../../src/proxy/grpc/messageReader.ts'
import {
  pushedAttemptOf,
  readReceipt,
  receiptText
} from '../../../../../src/proxy/receive/receipts.ts'
import {
  decodeTransactionId,
  encodeTransactionId
} from '../../../../../src/proxy/send/transactionId.ts'
import { dateProblem } from '../../../../../src/proxy/signedDate.ts'
import { CallRejection } from '../../../../../src/proxy/status.ts'
import { REQUEST_BYTES_MAX } from '../../../../../src/proxy/telemetryStream.ts'
import * as wire from '../../../../../src/proxy/wire/index.ts'
import type { SeededRandom } from '../../../../helpers/seededRandom.ts'
import { inChunks, KIB, type Parser, repeated, type Turn, textParser } from '../parser.ts'

const NOW_MS = 1_700_000_000_000
const HANDLE = `7 ${NOW_MS} 60000 1 0 broker-a 0 8`
const V2_SIGNATURE = '0d0a0d0a000d0a515549540a'
const PROXY_HEADERS = [
  Buffer.from(proxyHeader({ address: '192.0.2.1', port: 5_000 }, 8_081)),
  Buffer.from(proxyHeader({ address: '2001:db8::1', port: 5_000 }, 8_081)),
  Buffer.from('PROXY UNKNOWN\r\n'),
  Buffer.from(`${V2_SIGNATURE}2111000cc0000201c000020213881f91`, 'hex'),
  Buffer.from(`${V2_SIGNATURE}21210024${'20010db8'.repeat(8)}13881f91`, 'hex')
]
const SCALARS = {
  string: 'a',
  int32: 1,
  int64: 2 ** 40,
  bool: true,
  float: 0.5,
  bytes: Buffer.from('b')
}

type Type = wire.Codec<wire.FieldTable>
const requests = Object.entries(wire).flatMap(([name, type]) =>
  /Request$|^TelemetryCommand$/.test(name) ? [type as unknown as Type] : []
)

/** Returns a message with about half of its fields. */
function draftOf(random: SeededRandom, { table }: Type): wire.Draft<Type> {
  const fields = Object.entries(table).filter(() => random.chance(1 / 2))
  const entries = fields.map(([name, [, kind, rule]]) => {
    if (kind === 'map') return [name, { key: 'value' }]
    const value = typeof kind === 'string' ? SCALARS[kind] : draftOf(random, kind)
    return [name, rule === 'repeated' ? [value] : value]
  })
  return Object.fromEntries(entries)
}

/** Resolves to whether the stream of a call was read to its end. */
function readCall(bytes: Buffer, turn: Turn): Promise<boolean> {
  return new Promise(resolve => {
    let hasFailed = false
    const reader = new MessageReader('gzip', REQUEST_BYTES_MAX, {
      admits: () => true,
      message: () => {},
      failed() {
        hasFailed = true
        resolve(false)
      },
      ended: () => resolve(true)
    })
    inChunks(bytes, turn, chunk => {
      if (!hasFailed) reader.received(chunk)
    })
    reader.ended()
  })
}

export const parsers: readonly Parser[] = [
  {
    name: 'proxy-protocol',
    bytesMax: 128 * KIB,
    words: [...' :.%1f', '::', '\r\n', '%eth0', '::ffff:'],
    sample: random => random.pick(PROXY_HEADERS),
    parse: bytes => typeof parseProxyHeader(bytes) === 'object',
    handled: []
  },
  {
    name: 'grpc-framing',
    bytesMax: 2 * REQUEST_BYTES_MAX,
    sample(random, bytes) {
      const message = Buffer.alloc(random.pick([0, 10, bytes >> 1]))
      const plain = repeated(framed([message]), bytes)
      if (random.chance(9 / 10)) return plain
      return Buffer.concat([framed([gzipSync(message)]).fill(1, 0, 1), plain])
    },
    parse: readCall,
    handled: []
  },
  {
    // The first byte selects the type. Protobuf merges repeated messages, which extends their lists.
    name: 'grpc-requests',
    bytesMax: REQUEST_BYTES_MAX,
    words: ['\x0a\x00', '\x12\x00', '\x1a\x00', '\x7b', '\x7c', '\x80'],
    sample(random, bytes) {
      const number = random.below(requests.length)
      const type = requests[number]!
      return Buffer.concat([Buffer.of(number), repeated(type.encode(draftOf(random, type)), bytes)])
    },
    parse: bytes => requests[(bytes[0] ?? 0) % requests.length]!.decode(bytes.subarray(1)),
    // The call ends with the reason.
    handled: [Error]
  },
  textParser({
    name: 'receipt',
    bytesMax: REQUEST_BYTES_MAX,
    texts: [receiptText(HANDLE, 100), receiptText(HANDLE, null, 2, 'lite')],
    words: [...' -1\n', ' 1'],
    parse: text => [pushedAttemptOf(text), readReceipt(text, NOW_MS)],
    handled: [CallRejection]
  }),
  textParser({
    name: 'transaction-id',
    bytesMax: REQUEST_BYTES_MAX,
    texts: [encodeTransactionId({ brokerName: 'b', halfQueueOffset: '7', commitLogOffset: '100' })],
    words: ['MTEx', 'ICAg', '='],
    parse: decodeTransactionId,
    handled: [CallRejection]
  }),
  textParser({
    name: 'signed-date',
    bytesMax: 64 * KIB,
    texts: ['20231114T221320Z', '2023-11-14T23:13:20.5+01:00'],
    words: [...'1.:-TZ'],
    parse: text => dateProblem(text, true, NOW_MS) === null,
    handled: []
  })
]
