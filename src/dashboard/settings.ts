import { z } from 'zod'
import {
  type Action,
  type CommandLine,
  differenceText,
  isIn,
  type Location,
  locationOptions,
  type Scope
} from './action.ts'
import { InputError, NotFoundError } from './errors.ts'
import type { PageQuery } from './page.ts'
import type { ClusterSource, Located } from './source.ts'
import type { Text, Translate } from './texts/texts.ts'
import { labelOf } from './views/form.ts'

/** The settings that a change names. */
export type Named<S> = { readonly [K in keyof S]?: S[K] | undefined }

/**
 * Describes objects that have settings on each broker group: topics or consumer groups. `S` is the
 * settings, and `Config` a broker group's form of them.
 */
export interface Kind<S extends object, Config> {
  /** Field with the name of an object. */
  readonly field: 'topic' | 'group'
  /** Fields of the form: the name, `place`, and the settings with the defaults of a new object. */
  readonly fields: z.ZodObject
  /** The stricter field for the name of a new object. */
  readonly newName: z.ZodString
  readonly create: { readonly name: string; readonly title: Text }
  readonly change: { readonly name: string; readonly title: Text }
  readonly texts: { readonly known: Text; readonly unknown: Text }
  /** Returns the broker groups that have the object. */
  readonly find: (source: ClusterSource, name: string) => Promise<readonly Located<Config>[]>
  readonly settingsOf: (located: Located<Config>) => S
  /** Returns a sentence with the effect of a creation. */
  readonly created: (name: string, place: string, settings: S, translate: Translate) => string
  /** Returns the named settings with those that have to change with them. */
  readonly withImplied?: (named: Named<S>, before: S) => Named<S>
  /** Returns the side effects of a change. */
  readonly warnings?: (before: Located<Config>, named: Named<S>, translate: Translate) => string[]
  /** Whether a change must not create the object in the broker groups of a cluster that lack it. */
  readonly isPerBrokerGroup?: boolean
  /** Returns the `mqadmin` command that sets the named settings. */
  readonly command: (
    at: Location,
    name: string,
    named: Named<S>,
    before: Located<Config> | undefined
  ) => CommandLine
  readonly pathOf: (name: string) => string
}

/** Creates the actions that create and change objects of a kind. */
export function settingsActions<S extends object, Config>(
  kind: Kind<S, Config>
): readonly [create: Action, change: Action] {
  type Input = S & { readonly place: string }
  const { field, fields, texts } = kind
  const nameIn = (input: object): string => String((input as Record<string, unknown>)[field])
  const located = async (source: ClusterSource, name: string, place: string) =>
    (await kind.find(source, name)).filter(
      ({ cluster, broker }) => place === '' || isIn(place, cluster, broker)
    )
  const shared = {
    commands: async (input: Input, source: ClusterSource): Promise<CommandLine[]> => {
      const name = nameIn(input)
      const present = await located(source, name, input.place)
      const all = (await source.locations()).filter(at => isIn(input.place, at.cluster, at.broker))
      if (!kind.isPerBrokerGroup || present.length === 0 || present.length === all.length)
        return [kind.command(await locationOptions(source, input.place), name, input, present[0])]
      const each = present.map(async before =>
        kind.command({ brokerAddr: await source.leaderOf(before.broker) }, name, input, before)
      )
      return await Promise.all(each)
    },
    next: (input: Input) => kind.pathOf(nameIn(input))
  }
  const create = {
    ...shared,
    ...kind.create,
    fields: fields.extend({ [field]: kind.newName }),
    effect: async (input: Input, { source, translate }: Scope) => {
      const name = nameIn(input)
      if ((await located(source, name, input.place)).length > 0)
        throw new InputError(texts.known, [name])
      return [kind.created(name, input.place, input, translate)]
    }
  }
  const change = {
    ...shared,
    ...kind.change,
    fields: withoutDefaults(fields),
    isPartial: true,
    present: async (source: ClusterSource, query: PageQuery) => {
      const name = query.of(field)
      const [first] = await located(source, name, query.of('place'))
      if (first === undefined) throw new NotFoundError(texts.unknown, [name])
      return { [field]: name, ...kind.settingsOf(first) }
    },
    effect: async (input: Input, { source, translate }: Scope) => {
      const present = await located(source, nameIn(input), input.place)
      if (present.length === 0) throw new NotFoundError(texts.unknown, [nameIn(input)])
      const changes = present.flatMap(each => differences(each, input, translate))
      return changes.length === 0 ? [translate('Changes nothing.')] : changes
    }
  }
  // The fields are parsed before any function is called.
  return [create as unknown as Action, change as unknown as Action]

  function differences(located: Located<Config>, named: Named<S>, translate: Translate): string[] {
    const before = kind.settingsOf(located)
    const after = kind.withImplied?.(named, before) ?? named
    const changed = (Object.keys(fields.shape) as (keyof S & string)[])
      .filter(name => name in before && after[name] !== undefined && before[name] !== after[name])
      .map(name =>
        differenceText(translate, located.broker, labelOf(fields, translate, name), [
          before[name],
          after[name]
        ])
      )
    return [...changed, ...(kind.warnings?.(located, after, translate) ?? [])]
  }
}

/** Makes the fields with a default optional, so that a missing one keeps its present value. */
function withoutDefaults(fields: z.ZodObject): z.ZodObject {
  const entries = Object.entries(fields.shape).map(([name, field]) => [
    name,
    field instanceof z.ZodDefault ? z.optional(field.unwrap()) : field
  ])
  return z.object(Object.fromEntries(entries))
}
