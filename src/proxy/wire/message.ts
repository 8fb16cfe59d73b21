/**
 * Builds proto3 message types from tables of fields with protobufjs' reflection, so there are no
 * generated files.
 */
import protobuf from 'protobufjs/light.js'

// 64-bit fields become numbers (exact to 2^53) instead of Long objects; must precede the first use.
protobuf.util.Long = null as never
protobuf.configure()

/**
 * Maximum number of fields in a message, including nested ones: each takes memory and time, however
 * short it is. It suffices for a batch of 10 000 messages.
 */
const FIELDS_MAX = 200_000

class BoundedReader extends protobuf.BufferReader {
  #fields = 0

  /** Begins each field. */
  override tag(): number {
    if (++this.#fields > FIELDS_MAX) throw new RangeError(`more than ${FIELDS_MAX} fields`)
    return super.tag()
  }
}

type Scalar = 'string' | 'int32' | 'int64' | 'bool' | 'float' | 'bytes'
type FieldType = Scalar | MessageType<FieldTable>
/** `optional` distinguishes a missing value from its default; `map` maps strings to strings. */
type Field = readonly [number, FieldType, ('optional' | 'repeated')?] | readonly [number, 'map']
/** Field name → number, type and rule. Enumerations are int32. */
export type FieldTable = Readonly<Record<string, Field>>

type ScalarOf<S> = S extends 'string'
  ? string
  : S extends 'bool'
    ? boolean
    : S extends 'bytes'
      ? Uint8Array
      : number
type TypeOf<F> = F extends MessageType<infer T> ? MessageOf<T> : ScalarOf<F>
type ValueOf<F> = F extends readonly [number, 'map']
  ? Readonly<Record<string, string>>
  : F extends readonly [number, infer T, 'repeated']
    ? readonly TypeOf<T>[]
    : F extends readonly [number, infer T, 'optional']
      ? TypeOf<T> | undefined
      : F extends readonly [number, infer T]
        ? T extends Scalar
          ? ScalarOf<T>
          : TypeOf<T> | undefined
        : never

/** A decoded message: every field is set. */
export type MessageOf<T extends FieldTable> = { readonly [K in keyof T]: ValueOf<T[K]> }

type DraftValueOf<F> = F extends readonly [number, MessageType<infer T>, 'repeated']
  ? readonly DraftOf<T>[]
  : F extends readonly [number, MessageType<infer T>, ...unknown[]]
    ? DraftOf<T>
    : ValueOf<F>
/** A message to encode: missing fields have their defaults. */
export type DraftOf<T extends FieldTable> = {
  readonly [K in keyof T]?: DraftValueOf<T[K]> | undefined
}

export interface MessageType<T extends FieldTable> {
  readonly table: T
  readonly type: protobuf.Type
  encode(message: DraftOf<T>): Buffer
  /** Skips unknown fields. Throws for invalid bytes, and for too many fields. */
  decode(bytes: Buffer): MessageOf<T>
}

/** Type of a decoded message, for declarations of functions. */
export type Read<M> = M extends MessageType<infer T> ? MessageOf<T> : never
export type Draft<M> = M extends MessageType<infer T> ? DraftOf<T> : never

const root = new protobuf.Root()

export function message<const T extends FieldTable>(name: string, table: T): MessageType<T> {
  const type = new protobuf.Type(name)
  for (const [field, [number, kind, rule]] of Object.entries(table)) {
    if (kind === 'map') type.add(new protobuf.MapField(field, number, 'string', 'string'))
    else type.add(new protobuf.Field(field, number, nameOf(kind), rule))
  }
  root.add(type)
  type.setup()
  // Fields that were not sent get their defaults from the prototype; protobufjs uses null for
  // messages, and the type's default for optional ones.
  const defaults = type.ctor.prototype as unknown as Record<string, unknown>
  for (const [field, [, kind, rule]] of Object.entries(table)) {
    const isMissing = rule === 'optional' || (typeof kind !== 'string' && rule !== 'repeated')
    if (isMissing) defaults[field] = undefined
  }
  return {
    table,
    type,
    encode: value => encoded(type, value as protobuf.Message),
    decode: bytes => type.decode(new BoundedReader(bytes)) as unknown as MessageOf<T>
  }
}

/** Bytes of memory that are kept for the next message. */
const WRITER_BYTES_MAX = 1024 * 1024
let spare: protobuf.Writer | null = null

/** Always writes to the same memory first: a new writer would grow in several steps. */
function encoded(type: protobuf.Type, value: protobuf.Message): Buffer {
  const writer = spare ?? protobuf.Writer.create()
  // Not used again after an exception.
  spare = null
  const bytes = type.encode(value, writer).finish() as Buffer
  if (bytes.length <= WRITER_BYTES_MAX) spare = writer.reset()
  return bytes
}

function nameOf(kind: FieldType): string {
  return typeof kind === 'string' ? kind : kind.type.name
}
