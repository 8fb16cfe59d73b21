import avro from 'avsc'
import { measureJson } from '../../protocol/index.ts'
import { countAvro } from './avroCount.ts'
import type { Compile } from './decode.ts'

/** Reads `long` without losing digits. */
const LONG = avro.types.LongType.__with({
  fromBuffer: (bytes: Buffer) => bytes.readBigInt64LE(),
  toBuffer: (value: bigint) => {
    const bytes = Buffer.alloc(8)
    bytes.writeBigInt64LE(value)
    return bytes
  },
  fromJSON: BigInt,
  toJSON: String,
  isValid: (value: unknown) => typeof value === 'bigint',
  compare: (a: bigint, b: bigint) => (a === b ? 0 : a < b ? -1 : 1)
})

export const compile: Compile = text => {
  measureJson(text)
  // Only writers need defaults, and nested ones take exponential time to check.
  const schema = JSON.parse(text, (name, value) => (name === 'default' ? undefined : value))
  const type = avro.Type.forSchema(schema as avro.Schema, { registry: { long: LONG } })
  return (body, work) => {
    countAvro(type, body, work)
    return JSON.stringify(type.fromBuffer(body), function (name, value) {
      return work.write(name, plain.call(this, name, value))
    })
  }
}

/**
 * Encodes values that JSON cannot represent as Protobuf does: bytes as Base64, others as text.
 */
function plain(this: Readonly<Record<string, unknown>>, name: string, value: unknown): unknown {
  // Buffers have become objects already.
  const own = this[name]
  if (Buffer.isBuffer(own)) return own.toString('base64')
  if (typeof value === 'bigint') {
    const number = Number(value)
    return Number.isSafeInteger(number) ? number : String(value)
  }
  return typeof value === 'number' && !Number.isFinite(value) ? String(value) : value
}
