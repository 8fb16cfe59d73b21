/** Turns the text of a cluster file, or of one of RocketMQ's files, into a valid `ClusterFile`. */
import type { z } from 'zod'
import {
  fileEncodingProblem,
  jsonSyntaxProblem,
  loadYaml,
  nearestName,
  ProtocolError,
  visibleText,
  YamlError
} from '../../protocol/index.ts'
import { type ClusterFile, fileSchema, isOwned, jsonSchema } from './format.ts'
import { assertNoProblems, ClusterFileError } from './problems.ts'
import { fromRocketMq, isRocketMqText } from './rocketmqFiles.ts'

type Path = readonly PropertyKey[]
type Schema = z.core.JSONSchema.BaseSchema

const SECTIONS = ['topics', 'consumerGroups', 'users', 'quotas'] as const
/** Two edits turn most shorter keys into another one. */
const SUGGESTED_LENGTH_MIN = 4
const TYPE_TEXTS: Readonly<Record<string, string>> = {
  int: 'a whole number',
  number: 'a number, without quotes or a unit',
  boolean: 'true or false',
  string: 'a text (put it in quotes)',
  array: 'a list, such as [a, b]',
  object: 'a map of keys and values',
  record: 'a map by name, without a - before the names'
}

/** @throws ClusterFileError with all problems of the file, each with its line if it is known. */
export async function parseClusterFile(text: string): Promise<ClusterFile> {
  try {
    if (!isRocketMqText(text)) {
      const { value, lineOf } = (await loadYaml()).strict(text)
      return { ...validated(value, lineOf), origin: 'native' }
    }
    const problem = fileEncodingProblem(text) ?? jsonSyntaxProblem(text)
    if (problem !== null) throw new ClusterFileError([problem])
    const { origin, content } = fromRocketMq(text)
    return { ...validated(content, () => null), origin }
  } catch (error) {
    if (error instanceof YamlError || error instanceof ProtocolError)
      throw new ClusterFileError([error.message], { cause: error })
    throw error
  }
}

function validated(value: unknown, lineOf: (path: Path) => number | null) {
  const located = (path: Path, problem: string): string => {
    const line = lineOf(path)
    const where = visibleText(path.map(String).join('.')) || 'the file'
    return `${line === null ? '' : `line ${line}: `}${where}: ${problem}`
  }
  const { data: file, error } = fileSchema.safeParse(value ?? {})
  if (error !== undefined) {
    const schema = jsonSchema()
    const problems = error.issues.flatMap(issue => problemsOf(issue, [], schema))
    throw new ClusterFileError(problems.map(([path, problem]) => located(path, problem)))
  }
  if ([...SECTIONS, 'defaultQuotas' as const].every(section => file[section] === undefined))
    throw new ClusterFileError([`the file has none of ${SECTIONS.join(', ')} and defaultQuotas`])
  const { owns = ['*'] } = file
  assertNoProblems(
    SECTIONS.flatMap(section =>
      Object.keys(file[section] ?? {})
        .filter(name => !isOwned(owns, name))
        .map(name => located([section, name], 'the name is outside of owns: rename it, or add it'))
    )
  )
  return file
}

/** Describes an issue. The texts quote no value, which may be a password. */
function problemsOf(issue: z.core.$ZodIssue, parent: Path, schema: Schema): [Path, string][] {
  const path = [...parent, ...issue.path]
  switch (issue.code) {
    case 'unrecognized_keys':
      return issue.keys.map(key => [[...path, key], unknownKeyText(key, keysAt(schema, path))])
    // The first alternative is the usual one; the others are words such as `default`.
    case 'invalid_union':
      return (issue.errors[0] ?? []).flatMap(inner => problemsOf(inner, path, schema))
    case 'invalid_key':
      return issue.issues.map(({ message }) => [path, message])
    case 'invalid_type':
      return [[path, `needs ${TYPE_TEXTS[issue.expected] ?? issue.expected}`]]
    case 'invalid_value':
      return [[path, `needs one of ${issue.values.join(', ')}`]]
    case 'too_small':
      return [[path, issue.origin === 'number' ? `needs ${issue.minimum} or more` : 'is empty']]
    case 'too_big':
      return [[path, `allows at most ${issue.maximum}`]]
    default:
      return [[path, issue.message]]
  }
}

function unknownKeyText(key: string, keys: readonly string[]): string {
  const meant =
    nearestName(key, keys, SUGGESTED_LENGTH_MIN) ??
    keys.find(each => key.length >= SUGGESTED_LENGTH_MIN && each.startsWith(key))
  return `unknown key. ${meant ? `Did you mean ${meant}?` : `The keys are ${keys.join(', ')}`}`
}

/** Returns the keys that the map at this path may have. */
function keysAt(root: Schema, path: Path): string[] {
  const usual = (schema: Schema): Schema => (schema.anyOf ? usual(schema.anyOf[0]!) : schema)
  let schema = root
  for (const key of path) {
    const { properties = {}, items, additionalProperties } = usual(schema)
    const isKnown = Object.hasOwn(properties, key)
    schema = (isKnown ? properties[String(key)] : (items ?? additionalProperties)) as Schema
  }
  return Object.keys(usual(schema).properties ?? {})
}
