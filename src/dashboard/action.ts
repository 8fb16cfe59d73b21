import { z } from 'zod'
import type { Command } from '../admin/index.ts'
import { compareText, type topicProblem } from '../protocol/index.ts'
import { type PageQuery, timeOf } from './page.ts'
import type { ClusterSource } from './source.ts'
import { type Text, type Translate, valueText } from './texts/texts.ts'

/** A command line argument that is neither shown nor written to the audit log. */
export class Secret {
  readonly value: string

  constructor(value: string) {
    this.value = value
  }
}

/**
 * A file argument that the command reads from standard input, as `-`. It may contain passwords, so
 * it is written neither to a disk nor to the audit log.
 */
export class StandardInput {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

export type Word = string | Secret | StandardInput

/** An `mqadmin` command with its arguments, without `-n`. */
export interface CommandLine {
  readonly command: Command
  readonly words: readonly Word[]
}

/** Options of a command by their long names. An option without a value is passed if it is true. */
type Arguments<V> = { readonly [Name in keyof V]?: Word | number | boolean | undefined }

/** Creates a command line. It shows `options` by their letters, and `spelledOut` by their names. */
export function commandLine<R, V>(
  command: Command<R, V>,
  options: NoInfer<Arguments<V>>,
  spelledOut: NoInfer<Arguments<V>> = {}
): CommandLine {
  const all = Object.entries({ ...options, ...spelledOut } as Arguments<Record<string, unknown>>)
  const words = all.flatMap(([long, value]): Word[] => {
    const { short, takesValue } = command.options[long]!
    const name = short === '' || long in spelledOut ? `--${long}` : `-${short}`
    if (takesValue === false) return value === true ? [name] : []
    if (value === undefined) return []
    // A separate word that begins with a dash could be taken for an option.
    if (typeof value === 'string' && /^-./s.test(value)) return [`--${long}=${value}`]
    if (value instanceof Secret && /^-./s.test(value.value))
      return [new Secret(`--${long}=${value.value}`)]
    return [name, typeof value === 'object' ? value : String(value)]
  })
  return { command, words }
}

/** Returns the first result that an action received from this command. */
export type ResultOf = <R>(command: Command<R>) => R

/** The cluster that an action changes, and the language in which it describes itself. */
export interface Scope {
  readonly source: ClusterSource
  readonly translate: Translate
}

/** Settings before a change; undefined if the form has no such value. */
type CurrentSettings<F> = { readonly [K in keyof F]?: F[K] | undefined }

/**
 * A change, as form and as `POST /api/actions/<name>`. Clusters are changed by `mqadmin`
 * commands, so that each click can be scripted.
 */
export interface Action<F extends z.ZodObject = z.ZodObject> {
  readonly name: string
  readonly title: Text
  /** Fields of the form and of the JSON body, created with `labelled` and related helpers. */
  readonly fields: F
  /** Whether the link to the action has all fields, so that no form is needed. */
  readonly isComplete?: boolean
  /**
   * Whether the action changes only the settings that it is given. Its form then omits the fields
   * of `present` that the viewer has not edited.
   */
  readonly isPartial?: boolean
  /** Whether the action destroys something permanently. */
  readonly isDangerous?: boolean
  /**
   * Returns the current settings that prefill the form, or nothing for a new object. If they change
   * before the viewer confirms, the action is rejected.
   */
  readonly present?: (
    source: ClusterSource,
    query: PageQuery
  ) => Promise<CurrentSettings<z.output<F>>>
  /**
   * Returns sentences that describe the effect: on which objects, and on how many messages, clients
   * or groups. Rejects, for example with NotFoundError, if the action does not apply.
   */
  readonly effect: (
    input: z.output<F>,
    scope: Scope
  ) => readonly string[] | Promise<readonly string[]>
  readonly commands?: (input: z.output<F>, source: ClusterSource) => Promise<readonly CommandLine[]>
  /** Changes the console's own state. */
  readonly change?: (input: z.output<F>, source: ClusterSource) => void | Promise<void>
  /** Returns a failure that the results report although the commands succeeded, or null. */
  readonly problem?: (resultOf: ResultOf) => Text | null
  /** Returns what the result page shows instead of the text of the results. */
  readonly summary?: (resultOf: ResultOf) => string
  /** Returns the path of the page that shows the result. */
  readonly next: (input: z.output<F>) => string
}

/** Declares an action; its functions receive the fields' types. */
export function action<F extends z.ZodObject>(input: Action<F>): Action {
  // The fields are parsed before any function is called.
  return input as unknown as Action
}

/** Adds a field's label and, below it, a hint. */
export function labelled<T extends z.ZodType>(schema: T, title: Text, hint?: Text): T {
  return schema.meta({ title, ...(hint === undefined ? {} : { description: hint }) }) as T
}

const NAME_MAX = 255

/** Creates a required field for a name or a line of text. */
export function nameField(title: Text, hint?: Text): z.ZodString {
  return labelled(z.string().trim().min(1).max(NAME_MAX), title, hint)
}

/** Creates the field for the name of a new topic or group, which `problemOf` checks. */
export function newNameField(title: Text, problemOf: typeof topicProblem): z.ZodString {
  const isTooLong: Text = 'The name is too long'
  const isIllegal: Text = 'Use only letters, digits, _, -, % and |'
  const name = nameField(title)
    .refine(text => problemOf(text) !== 'illegalCharacters', isIllegal)
    .refine(text => problemOf(text) !== 'tooLong', isTooLong)
  return labelled(name, title)
}

/** Returns the sentence for a setting that changes at a place. */
export function differenceText(
  translate: Translate,
  place: string,
  label: string,
  [before, after]: readonly [unknown, unknown]
): string {
  const texts = [valueText(before, translate), valueText(after, translate)]
  return translate('{0}: {1} {2} → {3}', place, label, ...texts)
}

export function countField(title: Text, min: number, max: number, hint?: Text): z.ZodInt {
  return labelled(z.int().min(min).max(max), title, hint)
}

export function timeField(hint: Text): z.ZodString {
  const text = z
    .string()
    .refine(text => timeOf(text) !== null, 'needs a time such as 2026-12-31T08:00')
  return labelled(text, 'Time', hint).meta({ input: 'datetime-local' })
}

/**
 * Field `place`, for a cluster, or for one of its broker groups as `cluster/broker`. A form offers
 * the `locations`.
 */
export const locationField = nameField(
  'Cluster or broker',
  'A cluster applies to all of its brokers'
)

/** Returns the values of `locationField`, with clusters first so that they are the default. */
export async function locations(source: ClusterSource): Promise<readonly string[]> {
  const { clusters } = await source.clusters()
  const names = [...clusters.keys()].sort(compareText)
  const single = names.flatMap(cluster =>
    (clusters.get(cluster) ?? []).map(broker => `${cluster}/${broker}`)
  )
  return [...names, ...(single.length > names.length ? single.sort() : [])]
}

/** The option that selects a cluster, or a broker group by one of its members. */
export type Location = { readonly clusterName: string } | { readonly brokerAddr: string }

export async function locationOptions(source: ClusterSource, location: string): Promise<Location> {
  const [clusterName = '', broker] = location.split('/')
  return broker === undefined ? { clusterName } : { brokerAddr: await source.leaderOf(broker) }
}

/** Returns whether a broker group belongs to a location. */
export function isIn(location: string, cluster: string, broker: string): boolean {
  return location === cluster || location === `${cluster}/${broker}`
}
