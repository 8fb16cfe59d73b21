/** An invalid change of attributes. Its message is RocketMQ's and is sent to the client. */
export class AttributeError extends Error {
  override readonly name = 'AttributeError'
}

/**
 * Rule for an attribute: whether it can change after creation, and the problem with a value (null
 * if valid).
 */
export interface AttributeRule {
  readonly isChangeable: boolean
  problem(value: string): string | null
}

/** Rules by key. Other keys are unknown. */
export type AttributeRules<Key extends string = string> = Readonly<Record<Key, AttributeRule>>

/** Accepts one of these values. */
export function oneOf(values: readonly string[], isChangeable: boolean): AttributeRule {
  return {
    isChangeable,
    problem: value =>
      values.includes(value) ? null : `value is not in set: [${values.join(', ')}]`
  }
}

/** Accepts any text. */
export const text: AttributeRule = { isChangeable: true, problem: () => null }

export const trueOrFalse: AttributeRule = {
  isChangeable: true,
  problem: value => (/^(true|false)$/i.test(value) ? null : 'boolean attribute format is wrong.')
}

/** Accepts a whole number in this range, inclusive. */
export function wholeNumber(min: number, max: number): AttributeRule {
  return {
    isChangeable: true,
    problem(value) {
      const number = /^[+-]?\d{1,19}$/.test(value) ? Number(value) : Number.NaN
      if (Number.isNaN(number)) return `For input string: "${value}"`
      return number < min || number > max ? `value is not in range(${min}, ${max})` : null
    }
  }
}

/**
 * Returns the `present` settings with those of `requested` that `only` lists, and its attribute
 * changes. The leader merges them, because the tool may have read settings that are now outdated.
 */
export function withOnlyNamed<C extends { attributes: Map<string, string> }>(
  requested: C,
  present: C | undefined,
  only: string | null | undefined
): C {
  if (present === undefined || typeof only !== 'string') return requested
  const named = new Set(only.split(',')).add('attributes')
  const merged = { ...requested }
  for (const name of Object.keys(requested) as (keyof C & string)[])
    if (!named.has(name)) merged[name] = present[name]
  return merged
}

/** Maximum changes in one request, far more than there are attributes. */
const CHANGES_MAX = 1_024

/** Parses `+key=value,-key`, the form of UPDATE_AND_CREATE_TOPIC (17). Throws AttributeError. */
export function parseAttributeChanges(text: string): Map<string, string> {
  const changes = new Map<string, string>()
  const parts = text.split(',', CHANGES_MAX + 1)
  if (parts.length > CHANGES_MAX) throw new AttributeError(`more than ${CHANGES_MAX} attributes`)
  for (const part of parts) {
    const change = part.trim()
    if (change === '') continue
    const equals = change.indexOf('=')
    const key = equals < 0 ? change : change.slice(0, equals)
    if (equals >= 0 && !key.includes('+'))
      throw new AttributeError(`add/alter attribute format is wrong: ${key}`)
    if (equals < 0 && !key.includes('-'))
      throw new AttributeError(`delete attribute format is wrong: ${key}`)
    if (changes.has(key)) throw new AttributeError(`key duplication: ${key}`)
    changes.set(key, equals < 0 ? '' : change.slice(equals + 1))
  }
  return changes
}

/**
 * Returns the attributes after the changes: `+key` sets, `-key` removes (5.3). `present` is
 * undefined for a new topic or group. Throws AttributeError.
 */
export function alterAttributes(
  present: Readonly<Record<string, string>> | undefined,
  changes: Iterable<readonly [string, string]>,
  rules: AttributeRules
): Record<string, string> {
  const altered: Record<string, string> = { ...present }
  const seen = new Set<string>()
  for (const [signed, value] of changes) {
    const key = signed.slice(1)
    if (key === '' || key.includes('+') || key.includes('-'))
      throw new AttributeError('kv string format wrong.')
    if (seen.has(key)) throw new AttributeError(`alter duplication key. key: ${key}`)
    seen.add(key)
    const sets = signed.startsWith('+')
    if (present === undefined && !sets)
      throw new AttributeError(`only add attribute is supported while creating topic. key: ${key}`)
    if (!sets && !signed.startsWith('-')) throw new AttributeError(`wrong format key: ${key}`)
    if (!sets && !Object.hasOwn(altered, key))
      throw new AttributeError(`attempt to delete a nonexistent key: ${key}`)
    const rule = Object.hasOwn(rules, key) ? rules[key] : undefined
    if (rule === undefined) throw new AttributeError(`unsupported key: ${key}`)
    // Tools create a topic on the master and on each slave, and here all of those reach the leader.
    const isRepeated = sets && present?.[key] === value
    if (present !== undefined && !rule.isChangeable && !isRepeated)
      throw new AttributeError(`attempt to update an unchangeable attribute. key: ${key}`)
    if (!sets) {
      delete altered[key]
      continue
    }
    const problem = rule.problem(value)
    if (problem !== null) throw new AttributeError(problem)
    altered[key] = value
  }
  return altered
}
