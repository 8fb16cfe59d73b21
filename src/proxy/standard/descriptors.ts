/**
 * Describes services in Protobuf's own format (descriptor.proto), from the tables that encode their
 * messages. So the description has exactly the fields that the proxy understands.
 */
import {
  type Codec,
  type Draft,
  Duration,
  type FieldTable,
  message,
  Timestamp
} from '../wire/index.ts'

/** The part of a message type that describes it. */
type Type = Pick<Codec<FieldTable>, 'table' | 'type'>
type Field = FieldTable[string]

/** An enumeration, which the tables declare as int32. */
export interface EnumSchema {
  readonly name: string
  /** If no value is 0, `<NAME>_UNSPECIFIED` is. */
  readonly values: Readonly<Record<string, number>>
  /** Its uses, as `Message.field`. */
  readonly fields: readonly string[]
}

export interface ServiceSchema {
  /** With its package. */
  readonly name: string
  /** Request, response, and which of them are streams. */
  readonly methods: Readonly<Record<string, readonly [Type, Type, ('responses' | 'both')?]>>
  readonly enums: readonly EnumSchema[]
}

export interface DescribedFile {
  readonly name: string
  /** The full names that it defines. */
  readonly symbols: readonly string[]
  /** Encoded `FileDescriptorProto`s: its own, then those of its imports. */
  readonly descriptors: readonly Buffer[]
}

const FieldProto = message('FieldDescriptorProto', {
  name: [1, 'string'],
  number: [3, 'int32'],
  label: [4, 'int32'],
  type: [5, 'int32'],
  typeName: [6, 'string'],
  oneofIndex: [9, 'int32', 'optional'],
  jsonName: [10, 'string'],
  proto3Optional: [17, 'bool']
})
const MapEntryProto = message('MapEntryDescriptorProto', {
  name: [1, 'string'],
  field: [2, FieldProto, 'repeated'],
  options: [7, message('MessageOptions', { mapEntry: [7, 'bool'] })]
})
const MessageProto = message('DescriptorProto', {
  name: [1, 'string'],
  field: [2, FieldProto, 'repeated'],
  nestedType: [3, MapEntryProto, 'repeated'],
  oneofDecl: [8, message('OneofDescriptorProto', { name: [1, 'string'] }), 'repeated']
})
const EnumValueProto = message('EnumValueDescriptorProto', {
  name: [1, 'string'],
  number: [2, 'int32', 'optional']
})
const EnumProto = message('EnumDescriptorProto', {
  name: [1, 'string'],
  value: [2, EnumValueProto, 'repeated']
})
const MethodProto = message('MethodDescriptorProto', {
  name: [1, 'string'],
  inputType: [2, 'string'],
  outputType: [3, 'string'],
  clientStreaming: [5, 'bool'],
  serverStreaming: [6, 'bool']
})
const ServiceProto = message('ServiceDescriptorProto', {
  name: [1, 'string'],
  method: [2, MethodProto, 'repeated']
})
const FileProto = message('FileDescriptorProto', {
  name: [1, 'string'],
  package: [2, 'string'],
  dependency: [3, 'string', 'repeated'],
  messageType: [4, MessageProto, 'repeated'],
  enumType: [5, EnumProto, 'repeated'],
  service: [6, ServiceProto, 'repeated'],
  syntax: [12, 'string']
})

const TypeNumber = {
  float: 2,
  int64: 3,
  int32: 5,
  bool: 8,
  string: 9,
  message: 11,
  bytes: 12,
  enum: 14
}
const Label = { single: 1, repeated: 3 }
/** Tools write these as text, such as "30s", if they come from Google's package. */
const WELL_KNOWN: readonly Type[] = [Duration, Timestamp]
const GOOGLE = 'google.protobuf'

/** Returns a file for each service, and the files that they import. */
export function describeServices(services: readonly ServiceSchema[]): DescribedFile[] {
  const imports = new Map(
    WELL_KNOWN.map(type => {
      const name = `google/protobuf/${type.type.name.toLowerCase()}.proto`
      const messageType = [new Package(GOOGLE, []).describe(type)]
      return [type, describedFile({ name, package: GOOGLE, messageType }, [])]
    })
  )
  return [...services.map(service => serviceFile(service, imports)), ...imports.values()]
}

function serviceFile(schema: ServiceSchema, known: Map<Type, DescribedFile>): DescribedFile {
  const dot = schema.name.lastIndexOf('.')
  const scope = new Package(schema.name.slice(0, dot), schema.enums)
  const method = Object.entries(schema.methods).map(([name, [request, response, streams]]) => ({
    name,
    inputType: scope.use(request),
    outputType: scope.use(response),
    clientStreaming: streams === 'both',
    serverStreaming: streams !== undefined
  }))
  const messageType: Draft<typeof MessageProto>[] = []
  const imports: DescribedFile[] = []
  // The set grows meanwhile by the types of the fields.
  for (const type of scope.used) {
    const file = known.get(type)
    if (file === undefined) messageType.push(scope.describe(type))
    else imports.push(file)
  }
  const file = {
    name: `${scope.name.replaceAll('.', '/')}/service.proto`,
    package: scope.name,
    messageType,
    enumType: schema.enums.map(describeEnum),
    service: [{ name: schema.name.slice(dot + 1), method }]
  }
  return describedFile(file, imports)
}

function describedFile(
  file: Draft<typeof FileProto> & { readonly name: string },
  imports: readonly DescribedFile[]
): DescribedFile {
  const { messageType = [], enumType = [], service = [] } = file
  const names = [...messageType, ...enumType, ...service].map(({ name }) => name)
  for (const { name, method = [] } of service)
    names.push(...method.map(each => `${name}.${each.name}`))
  const dependency = imports.map(({ name }) => name)
  const own = FileProto.encode({ ...file, dependency, syntax: 'proto3' })
  return {
    name: file.name,
    symbols: names.map(name => `${file.package}.${name}`),
    descriptors: [own, ...imports.flatMap(({ descriptors }) => descriptors)]
  }
}

function describeEnum({ name, values }: EnumSchema): Draft<typeof EnumProto> {
  const value = Object.entries(values).map(([name, number]) => ({ name, number }))
  const unspecified = { name: `${snakeCase(name).slice(1).toUpperCase()}_UNSPECIFIED`, number: 0 }
  return { name, value: value[0]?.number === 0 ? value : [unspecified, ...value] }
}

/** Describes the messages of one Protobuf package, and collects the types that they refer to. */
class Package {
  readonly name: string
  readonly used = new Set<Type>()
  readonly #enums: readonly EnumSchema[]

  constructor(name: string, enums: readonly EnumSchema[]) {
    this.name = name
    this.#enums = enums
  }

  /** Returns the name by which descriptors refer to the type. */
  use(type: Type): string {
    this.used.add(type)
    return `.${WELL_KNOWN.includes(type) ? GOOGLE : this.name}.${type.type.name}`
  }

  describe({ table, type: { name } }: Type): Draft<typeof MessageProto> {
    const nestedType: Draft<typeof MapEntryProto>[] = []
    const oneofDecl: { name: string }[] = []
    const field = Object.entries(table).map(([key, declared]) => {
      const described = this.#field(name, key, declared)
      if (declared[1] === 'map') {
        const pair = [
          this.#field('', 'key', [1, 'string']),
          this.#field('', 'value', [2, 'string'])
        ]
        nestedType.push({ name: entryName(key), field: pair, options: { mapEntry: true } })
      }
      if (declared[2] !== 'optional') return described
      // proto3 describes an optional field as the only member of a oneof.
      const oneofIndex = oneofDecl.push({ name: `_${described.name}` }) - 1
      return { ...described, oneofIndex, proto3Optional: true }
    })
    return { name, field, nestedType, oneofDecl }
  }

  #field(owner: string, key: string, [number, kind, rule]: Field): Draft<typeof FieldProto> {
    const label = kind === 'map' || rule === 'repeated' ? Label.repeated : Label.single
    const field = { name: snakeCase(key), jsonName: key, number, label }
    if (typeof kind !== 'string')
      return { ...field, type: TypeNumber.message, typeName: this.use(kind) }
    if (kind === 'map') {
      const typeName = `.${this.name}.${owner}.${entryName(key)}`
      return { ...field, type: TypeNumber.message, typeName }
    }
    const enumeration = this.#enums.find(({ fields }) => fields.includes(`${owner}.${key}`))
    if (enumeration === undefined) return { ...field, type: TypeNumber[kind] }
    return { ...field, type: TypeNumber.enum, typeName: `.${this.name}.${enumeration.name}` }
  }
}

function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, letter => `_${letter.toLowerCase()}`)
}

/** Returns the name that Protobuf requires for the entries of a map. */
function entryName(key: string): string {
  return `${key[0]!.toUpperCase()}${key.slice(1)}Entry`
}
