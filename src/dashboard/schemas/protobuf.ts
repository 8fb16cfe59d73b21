import protobuf from 'protobufjs'
import descriptor from 'protobufjs/ext/descriptor.js'
import protojson from 'protobufjs/ext/protojson.js'
import type { Compile, WorkBudget } from './decode.ts'

/** Declared fields that cost as much as one value, even if a message lacks them. */
const FIELDS_PER_STEP = 8

// Schemas import it for options of their fields. The library has it, but not among the common
// files.
const { nested } = (descriptor as unknown as protobuf.Namespace).toJSON()
if (nested !== undefined) protobuf.common('descriptor', nested as protobuf.INamespace)

/** Compiles `.proto` files that follow each other in one text, as `cat *.proto` prints them. */
export const compile: Compile = (text, name) => {
  const root = new protobuf.Root()
  const imported = new Set<string>()
  for (const file of text.split(/^(?=\s*(?:syntax|edition)\s*=)/m)) {
    if (file.trim() === '') continue
    for (const path of protobuf.parse(file, root).imports ?? []) imported.add(path)
  }
  // Google's own types come with the library; other files are part of the text.
  for (const path of imported) root.addJSON(protobuf.common.get(path)?.nested ?? {})
  root.resolveAll()
  const type = name === '' ? onlyType(root) : root.lookupType(name)
  let work: WorkBudget
  const unfinished = new Set<protobuf.Type>()
  countMessages(root, unfinished, steps => work.spend(steps))
  type.setup()
  return (body, budget) => {
    work = budget
    // `withCpuLimit` may have stopped a setup, and left a decoder that counts nothing.
    for (const each of unfinished) each.setup()
    const json: unknown = protojson.toJson(type, type.decode(exactReader(body)))
    return JSON.stringify(json, (key, value) => work.write(key, value))
  }
}

/**
 * Makes the decoders of all types report their work: the cost of a message depends on its declared
 * fields.
 */
function countMessages(
  space: protobuf.NamespaceBase,
  unfinished: Set<protobuf.Type>,
  spend: (steps: number) => void
): void {
  for (const type of space.nestedArray) {
    if (type instanceof protobuf.Namespace) countMessages(type, unfinished, spend)
    if (!(type instanceof protobuf.Type)) continue
    const setup = type.setup.bind(type)
    // The library generates a decoder when it is first needed.
    type.setup = () => {
      unfinished.add(type)
      const decode = setup().decode.bind(type)
      const steps = 1 + type.fieldsArray.length / FIELDS_PER_STEP
      type.decode = (...args) => {
        spend(steps)
        return decode(...args)
      }
      unfinished.delete(type)
      return type
    }
  }
}

/**
 * Creates a reader that returns 64-bit integers as `bigint`. By default they are numbers in this
 * process, because gRPC and the Raft transport need them that way.
 */
function exactReader(body: Buffer): protobuf.Reader {
  const reader = protobuf.Reader.create(body)
  const varint = (): bigint => {
    let value = 0n
    for (let shift = 0n; shift < 70n; shift += 7n) {
      const byte = reader.buf[reader.pos++]
      if (byte === undefined) throw new Error('the message is truncated')
      value |= BigInt(byte & 0x7f) << shift
      if (byte < 0x80) return BigInt.asUintN(64, value)
    }
    throw new Error('a number is too long')
  }
  const fixed = (): bigint => BigInt(reader.fixed32()) | (BigInt(reader.fixed32()) << 32n)
  const exact = {
    uint64: varint,
    int64: () => BigInt.asIntN(64, varint()),
    sint64: () => {
      const value = varint()
      return (value >> 1n) ^ -(value & 1n)
    },
    fixed64: fixed,
    sfixed64: () => BigInt.asIntN(64, fixed())
  }
  return Object.assign(reader, exact) as unknown as protobuf.Reader
}

function onlyType(root: protobuf.Root): protobuf.Type {
  const types = typesIn(root).filter(({ fullName }) => !fullName.startsWith('.google.protobuf.'))
  const [first, second] = types
  if (first === undefined) throw new Error('there is no message type')
  if (second === undefined) return first
  const names = types.slice(0, 10).map(({ fullName }) => fullName.slice(1))
  throw new Error(`choose a message type: ${names.join(', ')}`)
}

/** Returns the types of all packages, without those inside of other types. */
function typesIn({ nestedArray }: protobuf.NamespaceBase): protobuf.Type[] {
  return nestedArray.flatMap(each => {
    if (each instanceof protobuf.Type) return [each]
    return each instanceof protobuf.Namespace ? typesIn(each) : []
  })
}
