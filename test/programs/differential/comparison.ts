/** Compares two responses field by field, and looks up each mismatch in the list of differences. */

export const RELEASES = ['5.5.1', '4.9.7'] as const
export type Release = (typeof RELEASES)[number]

export type Side = 'theirs' | 'ours'
export type Both<T> = Readonly<Record<Side, T>>

export function both<T>(of: (side: Side) => T): Both<T> {
  return { theirs: of('theirs'), ours: of('ours') }
}

/** A decoded response, or a part of one. */
// biome-ignore lint/suspicious/noExplicitAny: the shape depends on the request
export type View = any

/** One request, and what both systems responded. */
export interface Exchange extends Both<View> {
  readonly release: Release
  /** The name of a request code or of a gRPC call. */
  readonly request: string
  /** Set by steps that provoke a known difference, so that its rule applies nowhere else. */
  readonly situation: string | undefined
  /** The header fields that RocketMQ received, or the gRPC request. */
  readonly sent: View
}

/** A field with two values. */
export interface Mismatch extends Both<View> {
  readonly exchange: Exchange
  /** Such as `messages.*.properties.KEYS`: `*` stands for an index, or a name from the scenario. */
  readonly field: string
  /** The objects that have the field. */
  readonly parent: Both<View>
}

type Expected = undefined | null | boolean | number | string | RegExp | ((value: View) => boolean)

/** Describes mismatches. Both values must be stated; `undefined` is a missing field. */
export interface Rule extends Both<Expected> {
  readonly release?: Release
  /** By default all. */
  readonly requests?: readonly string[]
  readonly situation?: string
  readonly field: string | readonly string[]
  readonly when?: (mismatch: Mismatch) => boolean
}

/** A row of the table in docs/reference/compatibility.md, and the mismatches that it explains. */
export interface Difference {
  readonly subject: string
  readonly rocketmq: string
  readonly ledgermq: string
  readonly reason: string
  /** Empty for a difference that was seen by hand, and that no step provokes. */
  readonly rules: readonly Rule[]
}

/** Whether two different values of a field mean the same, such as each system's own address. */
export type Equivalence = (key: string, values: Both<View>) => boolean

/** Topics, groups, queues and clients of scenarios, and indexes. */
const VARIABLE_KEY = /^\d+$|dt\d/

function isNested(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !(value instanceof Uint8Array)
}

export function mismatchesOf(exchange: Exchange, isEquivalent: Equivalence): Mismatch[] {
  const found: Mismatch[] = []
  const path: string[] = []
  const compare = (parent: Both<View>, key: string): void => {
    const theirs = parent.theirs[key]
    const ours = parent.ours[key]
    if (theirs === ours) return
    if (theirs instanceof Uint8Array && ours instanceof Uint8Array)
      if (Buffer.compare(theirs, ours) === 0) return
    path.push(key)
    if (isNested(theirs) && isNested(ours)) descend({ theirs, ours })
    else if (!isEquivalent(key, { theirs, ours })) {
      const field = path.map(part => (VARIABLE_KEY.test(part) ? '*' : part)).join('.')
      found.push({ exchange, field, theirs, ours, parent })
    }
    path.pop()
  }
  const descend = (parent: Both<View>): void => {
    if (Array.isArray(parent.theirs) && parent.theirs.length !== parent.ours.length) {
      compare(parent, 'length')
      return
    }
    for (const key in parent.theirs) compare(parent, key)
    for (const key in parent.ours) if (!(key in parent.theirs)) compare(parent, key)
  }
  const { theirs, ours } = exchange
  // Responses with different codes have nothing else in common.
  if (theirs.code !== ours.code) compare({ theirs, ours }, 'code')
  else descend({ theirs, ours })
  return found
}

function isAsExpected(expected: Expected, value: unknown): boolean {
  if (expected instanceof RegExp) return value !== undefined && expected.test(String(value))
  return typeof expected === 'function' ? expected(value) : expected === value
}

function applies(rule: Rule, mismatch: Mismatch): boolean {
  const { release, request, situation } = mismatch.exchange
  return (
    (rule.requests?.includes(request) ?? true) &&
    (rule.release ?? release) === release &&
    (rule.situation ?? situation) === situation &&
    isAsExpected(rule.theirs, mismatch.theirs) &&
    isAsExpected(rule.ours, mismatch.ours) &&
    (rule.when?.(mismatch) ?? true)
  )
}

/** Returns a function that finds the listed difference for a mismatch. */
export function explainer(
  differences: readonly Difference[]
): (mismatch: Mismatch) => Difference | undefined {
  const byField = new Map<string, [Rule, Difference][]>()
  for (const difference of differences) {
    for (const rule of difference.rules) {
      for (const field of [rule.field].flat())
        byField.set(field, [...(byField.get(field) ?? []), [rule, difference]])
    }
  }
  return mismatch => byField.get(mismatch.field)?.find(([rule]) => applies(rule, mismatch))?.[1]
}
