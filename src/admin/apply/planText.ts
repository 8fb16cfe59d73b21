/** The part of a plan that users see, and its text. */

/** A value as a file has it. The word `default` stands for an attribute that is not set. */
export type Value = string | number | boolean | object

/** A setting whose value changes. */
export interface FieldChange {
  readonly setting: string
  /** Null if the object or the list entry is new. */
  readonly before: Value | null
  /** Null if the list entry is removed. */
  readonly after: Value | null
  /** The broker groups in which it changes; empty for all. */
  readonly brokerGroups: readonly string[]
}

/** An effect that needs the user's consent. */
export interface Risk {
  /** The option of `mqadmin apply` that gives it. */
  readonly option: 'allowDataLoss' | 'moveKeys'
  readonly text: string
}

export interface PlannedChange {
  readonly kind: 'topic' | 'consumer group' | 'user' | 'quotas'
  /** Empty for the default quotas. */
  readonly name: string
  readonly action: 'create' | 'change' | 'delete'
  readonly fields: FieldChange[]
  readonly risks: Risk[]
}

export type ActionCounts = Record<PlannedChange['action'], number>

const SIGNS = { create: '+', change: '~', delete: '-' } as const

/** Formats a number with a noun whose plural ends in s. */
export function countText(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}

/** Formats a value as a file would have it, in one line. */
export function valueText(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(valueText).join(', ')}]`
  if (typeof value !== 'object' || value === null) return String(value)
  const pairs = Object.entries(value).map(([key, each]) => `${key}: ${valueText(each)}`)
  return `{${pairs.join(', ')}}`
}

export function subjectText({ kind, name }: Pick<PlannedChange, 'kind' | 'name'>): string {
  if (kind !== 'quotas') return `${kind} ${name}`
  return name === '' ? 'default quotas' : `quotas of ${name}`
}

export function fieldText({ setting, before, after, brokerGroups }: FieldChange): string {
  const where = brokerGroups.length === 0 ? '' : ` (in ${brokerGroups.join(', ')})`
  if (before === null) return `+ ${setting}: ${valueText(after)}${where}`
  if (after === null) return `- ${setting}: ${valueText(before)}${where}`
  return `~ ${setting}: ${valueText(before)} -> ${valueText(after)}${where}`
}

export function changeText(change: PlannedChange): string {
  const details = [
    ...change.fields.map(fieldText),
    ...change.risks.map(({ option, text }) => `! ${text} (needs --${option})`)
  ]
  const lines = details.map(line => `    ${line}\n`).join('')
  return `${SIGNS[change.action]} ${subjectText(change)}\n${lines}`
}

export function countActions(changes: readonly PlannedChange[]): ActionCounts {
  const counts = { create: 0, change: 0, delete: 0 }
  for (const { action } of changes) counts[action] += 1
  return counts
}
