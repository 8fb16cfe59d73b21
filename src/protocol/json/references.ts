import { ProtocolError } from '../errors.ts'
import { type JsonObject, type JsonValue, ObjectKeyed } from './value.ts'

/**
 * Resolves fastjson's back references: `{"$ref":"$"}` is the root, `$.a.b` a path, `$[0]` a list
 * index, `..` the parent, `@` the object itself. Special characters of a key are escaped with a
 * backslash. A reference that leads nowhere becomes null.
 *
 * References may be nested, so a small body could expand to millions of values. Throws
 * ProtocolError LMQ_BAD_BODY if the expanded body has more than VALUES_MAX values, or needs as many
 * look-ups.
 */
export function resolveReferences(root: JsonValue): JsonValue {
  const resolved = new Resolver(root).resolve(root, [])
  count(resolved, 0, { left: VALUES_MAX }, [])
  return resolved
}

const VALUES_MAX = 1_000_000
/** Deeper values are not resolved, which ends a cycle. */
const DEPTH_MAX = 64

/** A path names a few keys, such as a topic, a group or a queue. */
const PATH_LENGTH_MAX = 4096

/**
 * Spends a step for each value within `value`. References lead to the same object again and again,
 * so `counted` keeps each result, by the depth at which it applies.
 */
function count(
  value: JsonValue,
  depth: number,
  budget: { left: number },
  counted: Map<object, number>[]
): void {
  if (typeof value !== 'object' || value === null || depth > DEPTH_MAX) return
  counted[depth] ??= new Map()
  const known = counted[depth].get(value)
  const before = budget.left
  const items = known !== undefined ? [] : Array.isArray(value) ? value : valuesOf(value)
  spend(budget, known ?? items.length)
  for (const item of items) count(item, depth + 1, budget, counted)
  if (items.length > 0) counted[depth].set(value, before - budget.left)
}

function valuesOf(value: JsonObject | ObjectKeyed): JsonValue[] {
  if (value instanceof ObjectKeyed) return value.entries.flat()
  return Object.keys(value).map(key => value[key]!)
}

/** Returns a function that computes the result for each argument only once. */
function memoized<Key, T>(compute: (key: Key) => T): (key: Key) => T {
  const results = new Map<Key, T>()
  return key => {
    if (!results.has(key)) results.set(key, compute(key))
    return results.get(key)!
  }
}

function spend(budget: { left: number }, steps: number): void {
  budget.left -= steps
  if (budget.left < 0)
    throw new ProtocolError('LMQ_BAD_BODY', `references to more than ${VALUES_MAX} values`)
}

/** A longer chain of references is a cycle. */
const HOPS_MAX = 16

class Resolver {
  readonly #root: JsonValue
  readonly #budget = { left: VALUES_MAX }
  /** Many references may lead through the same further reference, or the same map. */
  readonly #segmentsOf = memoized(segmentsOf)
  readonly #textOfKey = memoized(textOfKey)
  readonly #referencePath = memoized(referencePath)

  constructor(root: JsonValue) {
    this.#root = root
  }

  resolve(value: JsonValue, parents: JsonValue[]): JsonValue {
    if (typeof value !== 'object' || value === null) return value
    const path = referencePath(value)
    if (path !== null) return this.#follow(path, parents, 0)
    const here = [...parents, value]
    if (Array.isArray(value)) {
      for (let i = 0; i < value.length; i++) value[i] = this.resolve(value[i]!, here)
    } else if (value instanceof ObjectKeyed) {
      for (const entry of value.entries) {
        entry[0] = this.#key(entry[0], here)
        entry[1] = this.resolve(entry[1], here)
      }
    } else {
      for (const key of Object.keys(value)) value[key] = this.resolve(value[key]!, here)
    }
    return value
  }

  /** Resolves a key that refers to an entry of another map; the path then names the key. */
  #key(key: JsonValue, parents: JsonValue[]): JsonValue {
    const path = referencePath(key)
    if (path === null) return this.resolve(key, parents)
    return messageQueueOfText(segmentsOf(path).at(-1) ?? '') ?? this.#follow(path, parents, 0)
  }

  #follow(path: string, parents: JsonValue[], hops: number): JsonValue {
    if (path === '..') return parents.at(-2) ?? null
    if (path === '@') return parents.at(-1) ?? null
    let value: JsonValue = this.#root
    for (const segment of this.#segmentsOf(path)) {
      spend(this.#budget, value instanceof ObjectKeyed ? value.entries.length : 1)
      if (typeof value !== 'object' || value === null) return null
      if (Array.isArray(value)) value = value[Number(segment)] ?? null
      else if (value instanceof ObjectKeyed)
        value = value.entries.find(([key]) => this.#textOfKey(key) === segment)?.[1] ?? null
      else value = value[segment] ?? null
    }
    const next = this.#referencePath(value)
    if (next === null) return value
    return hops === HOPS_MAX ? null : this.#follow(next, parents, hops + 1)
  }
}

function referencePath(value: JsonValue): string | null {
  if (!isJsonObject(value)) return null
  const path = value['$ref']
  return typeof path === 'string' && Object.keys(value).length === 1 ? path : null
}

function segmentsOf(path: string): string[] {
  if (path.length > PATH_LENGTH_MAX)
    throw new ProtocolError('LMQ_BAD_BODY', `a reference of over ${PATH_LENGTH_MAX} characters`)
  const segments = path.slice(path.startsWith('$') ? 1 : 0).match(/(?:[^\\.[\]]+|\\.?)+/gs) ?? []
  return segments.map(segment => segment.replace(/\\(.)/gs, '$1'))
}

/**
 * Formats a map key as Java does: text unchanged, a queue as `MessageQueue [topic=T, brokerName=b,
 * queueId=0]`.
 */
function textOfKey(key: JsonValue): string {
  if (!isJsonObject(key)) return String(key)
  const fields = ['topic', 'brokerName', 'queueId'].map(name => {
    const value = key[name]
    // A parsed object has no prototype, so converting it to text would throw.
    return `${name}=${typeof value === 'object' ? null : value}`
  })
  return `MessageQueue [${fields.join(', ')}]`
}

function messageQueueOfText(text: string): JsonObject | null {
  // A topic has no comma. Without that condition, the time would grow with the square of the text.
  const parts = /^MessageQueue \[topic=([^,]*), brokerName=(.*), queueId=(-?\d+)\]$/.exec(text)
  return parts === null
    ? null
    : { topic: parts[1]!, brokerName: parts[2]!, queueId: Number(parts[3]) }
}

function isJsonObject(value: JsonValue): value is JsonObject {
  if (typeof value !== 'object' || value === null) return false
  return !Array.isArray(value) && !(value instanceof ObjectKeyed)
}
