/** Derives the JSON of each mqadmin command from the type that the compiler infers for it. */
import { readdirSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import {
  API,
  type Checker,
  SymbolFlags,
  type Type,
  type TypeReference,
  type UnionType
} from 'typescript/sync'

const PROJECT = resolve('test/docs/tsconfig.commands.json')
const WIDTH = 110
/** An exported command, and its name. */
const DECLARATION = /^export const \w+ = (?:command\(\{\s*name: |cleanup\(\s*)'(\w+)'/gm

/** A type in TypeScript's notation. Its alternatives and fields are laid out by `textOf`. */
type Shape = string | { union: Shape[] } | { list: Shape } | { fields: [string, Shape][] }

/** Returns the shape of the JSON that `printJson` makes of a value of this type. */
function shapeOf(checker: Checker, type: Type): Shape {
  const of = (inner: Type | undefined): Shape => shapeOf(checker, inner!)
  const argumentsOf = () => checker.getTypeArguments(type as TypeReference)
  if (type.isUnionType()) return unionOf((type as UnionType).getTypes().map(of))
  if (!type.isObjectType() && !type.isIntersectionType())
    return checker.typeToString(type).replace(/^undefined$/, 'null')
  if (checker.isArrayType(type) || checker.isTupleType(type))
    return { list: unionOf(argumentsOf().map(of)) }
  const name = type.getSymbol()?.name ?? ''
  if (/^(Readonly)?Map$/.test(name)) return { fields: [['[key: string]', of(argumentsOf()[1])]] }
  if (/Set$|^Buffer$|\dArray$|^Date$/.test(name)) throw new Error(`JSON has no ${name}`)
  const fields = checker
    .getPropertiesOfType(type)
    // Symbols are not printed.
    .filter(({ escapedName }) => !/^__@|^\W+@/.test(String(escapedName)))
    .map((field): [string, Shape] => [
      field.name + (field.flags & SymbolFlags.Optional ? '?' : ''),
      of(checker.getTypeOfSymbol(field))
    ])
    // The compiler adds the fields of the other alternatives to an object literal.
    .filter(([key, shape]) => !(key.endsWith('?') && (shape === 'null' || shape === 'never')))
  for (const { valueType } of checker.getIndexInfosOfType(type))
    fields.push(['[key: string]', of(valueType)])
  return { fields: fields.sort(([a], [b]) => Number(b === 'type') - Number(a === 'type')) }
}

function unionOf(shapes: readonly Shape[]): Shape {
  const flat = shapes.flatMap(shape =>
    typeof shape === 'object' && 'union' in shape ? shape.union : [shape]
  )
  const isBoolean = flat.includes('true') && flat.includes('false')
  const all = flat.map(shape =>
    isBoolean && (shape === 'true' || shape === 'false') ? 'boolean' : shape
  )
  const union = [...new Map(all.map(shape => [JSON.stringify(shape), shape])).values()]
  union.sort((a, b) => Number(a === 'null') - Number(b === 'null'))
  return union.length === 1 ? union[0]! : { union }
}

/** Formats a shape in one line if that fits, else with as many fields in a line as fit. */
function textOf(shape: Shape, indent = ''): string {
  if (typeof shape === 'string') return shape
  if ('union' in shape) return shape.union.map(each => textOf(each, indent)).join(' | ')
  if ('list' in shape) {
    const text = textOf(shape.list, indent)
    return typeof shape.list === 'object' && 'union' in shape.list ? `(${text})[]` : `${text}[]`
  }
  const fields = shape.fields.map(([name, field]) => `${name}: ${textOf(field, `${indent}  `)}`)
  const line = `{ ${fields.join(', ')} }`
  if (indent.length + line.length < WIDTH - 20 && !line.includes('\n')) return line
  const lines: string[] = []
  for (const field of fields) {
    const joined = `${lines.at(-1)}, ${field}`
    if (lines.length > 0 && joined.length < WIDTH && !joined.includes('\n'))
      lines[lines.length - 1] = joined
    else lines.push(`${indent}  ${field}`)
  }
  return `{\n${lines.join(',\n')}\n${indent}}`
}

/** Returns the shape of one result, by the name of the command. Commands must be exported. */
export function resultShapes(): Map<string, string> {
  const api = new API({ cwd: process.cwd() })
  try {
    const { checker } = api
      .createSnapshot({ openProjects: [PROJECT] })
      .getConfiguredProject(PROJECT)!
    const shapes = new Map<string, string>()
    for (const folder of ['src/admin', 'src/launch/commands'])
      for (const file of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
        const path = resolve(folder, file)
        const source = file.endsWith('.ts') ? readFileSync(path, 'utf8') : ''
        for (const match of source.matchAll(DECLARATION)) {
          const position = match.index + 'export const '.length
          const symbol = checker.getSymbolAtPosition(path, position)!
          const [result] = checker.getTypeArguments(
            checker.getTypeOfSymbol(symbol) as TypeReference
          )
          const shape = unionOf([shapeOf(checker, result!)])
          const kinds = typeof shape === 'object' && 'union' in shape ? shape.union : [shape]
          const elements = kinds.map(kind =>
            typeof kind === 'object' && 'list' in kind ? kind.list : kind
          )
          shapes.set(match[1]!, alternativesText(unionOf(elements)))
        }
      }
    return shapes
  } finally {
    api.close()
  }
}

function alternativesText(shape: Shape): string {
  const kinds = typeof shape === 'object' && 'union' in shape ? shape.union : [shape]
  return kinds.map(kind => textOf(kind)).join('\n| ')
}
