/** Valid inputs that several targets start from. */
import { crc32 } from 'node:zlib'
import {
  encodeHost,
  encodeProperties,
  type MessageFields,
  MessageProperty,
  storedMessageSize,
  tryParseJson,
  writeStoredMessage
} from '../../../../src/protocol/index.ts'
import type { SeededRandom } from '../../../helpers/seededRandom.ts'
import { HOSTILE_NUMBERS, mutateJson } from '../hostile.ts'
import { runOf, spliced } from './parser.ts'

export const JSON_WORDS: readonly string[] = [
  ...'[]{}",:\'\\ 1',
  '{"a":',
  '{},',
  '[],',
  '0,',
  '"§",',
  '"§":0,',
  '§:{},',
  '{}:0,',
  '\\n',
  '\\u0041',
  '/**/',
  '{"$ref":"$"},',
  '"§":{"$ref":"$.a[0].b"},',
  '{"$ref":"$.MessageQueue [topic='
]
export const PROPERTY_WORDS: readonly string[] = [
  '\x01',
  '\x02',
  '§\x01v\x02',
  '§ ',
  '%LMQ%§,',
  ...Object.values(MessageProperty).map(name => `\x02${name}\x01`)
]

/** Returns JSON in which one value has another type, or one list or object fills `bytes`. */
export function variedJson(random: SeededRandom, json: Buffer, bytes: number): Buffer {
  const value = bytes < json.length ? tryParseJson(json.toString()) : undefined
  if (value !== undefined) return Buffer.from(JSON.stringify(mutateJson(random, value)) ?? '')
  const [opening, closing, key] = random.pick(['[]', '{}']).split('').concat('"§":')
  const at = 1 + Math.max(json.indexOf(opening!, random.below(json.length)), json.indexOf(opening!))
  if (at === 0) return json
  const item = random.pick(['{}', '0', '"a"', '[]'])
  const items = runOf(`${opening === '{' ? key : ''}${item},`, bytes - json.length)
  return spliced(json, at, at, json[at] === closing!.charCodeAt(0) ? items.subarray(0, -1) : items)
}

export function sampleProperties(random: SeededRandom): Buffer {
  const names = Object.values(MessageProperty)
  const values = ['true', 'a b', '%LMQ%a,%LMQ%b', 'größe', random.pick(HOSTILE_NUMBERS)]
  return encodeProperties(random.list(0, 5, () => [random.pick(names), random.pick(values)]))
}

export function sampleHost(random: SeededRandom): Buffer {
  return encodeHost(random.pick(['192.0.2.1', '2001:db8::1']), 10_911)
}

export function sampleMessage(random: SeededRandom, more: Partial<MessageFields> = {}): Buffer {
  const fields: MessageFields = {
    topicBytes: Buffer.from(random.pick(['T', 'Orders', 't'.repeat(200)])),
    queueId: random.below(4),
    flag: 0,
    queueOffset: random.below(1_000),
    sysFlag: 0,
    bornTimestamp: 1_700_000_000_000,
    bornHost: sampleHost(random),
    storeTimestamp: 1_700_000_000_001,
    storeHost: sampleHost(random),
    reconsumeTimes: 0,
    preparedTransactionOffset: 0,
    body: random.bytes(random.below(40)),
    properties: sampleProperties(random),
    ...more
  }
  const bytes = Buffer.alloc(storedMessageSize(fields))
  writeStoredMessage(bytes, 0, fields)
  return bytes
}

/** Returns the seal of a format that begins with the CRC of the rest, continued from `first`. */
export function leadingCrc(first = 0): (bytes: Buffer) => Buffer {
  return bytes => withUint32(bytes, 0, crc32(bytes.subarray(4), first))
}

/** Returns a copy with another big-endian number at `at`, or `bytes` if they end before it. */
export function withUint32(bytes: Buffer, at: number, value: number): Buffer {
  if (bytes.length < at + 4) return bytes
  const copy = Buffer.from(bytes)
  copy.writeUInt32BE(value >>> 0, at)
  return copy
}
