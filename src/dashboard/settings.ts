import type { z } from 'zod'
import {
  type Action,
  type CommandLine,
  isIn,
  type Location,
  locationOptions,
  type Scope
} from './action.ts'
import { NotFoundError, TextError } from './errors.ts'
import type { PageQuery } from './page.ts'
import type { ClusterSource, Located } from './source.ts'
import type { Text, Translate } from './texts/texts.ts'
import { labelOf } from './views/form.ts'

/**
 * Describes objects that have settings on each broker group: topics or consumer groups. `S` is the
 * settings, and `Config` a broker group's form of them.
 */
export interface Kind<S extends object, Config> {
  /** Field with the name of an object. */
  readonly field: 'topic' | 'group'
  /** Fields of the form: the name, `place`, and the settings. */
  readonly fields: z.ZodObject
  readonly create: { readonly name: string; readonly title: Text }
  readonly change: { readonly name: string; readonly title: Text }
  readonly texts: { readonly known: Text; readonly unknown: Text }
  /** Returns the broker groups that have the object. */
  readonly find: (source: ClusterSource, name: string) => Promise<readonly Located<Config>[]>
  readonly settingsOf: (located: Located<Config>) => S
  /** Returns a sentence with the effect of a creation. */
  readonly created: (name: string, place: string, settings: S, translate: Translate) => string
  /** Returns the side effects of a change. */
  readonly warnings?: (before: S, after: S, translate: Translate) => readonly string[]
  /** Returns the `mqadmin` command that creates or changes. */
  readonly command: (
    at: Location,
    name: string,
    settings: S,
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
    fields,
    commands: async (input: Input, source: ClusterSource): Promise<CommandLine[]> => {
      const name = nameIn(input)
      const [before] = await located(source, name, input.place)
      const at = await locationOptions(source, input.place)
      return [kind.command(at, name, input, before)]
    },
    next: (input: Input) => kind.pathOf(nameIn(input))
  }
  const create = {
    ...shared,
    ...kind.create,
    effect: async (input: Input, { source, translate }: Scope) => {
      const name = nameIn(input)
      if ((await located(source, name, input.place)).length > 0)
        throw new TextError(texts.known, [name])
      return [kind.created(name, input.place, input, translate)]
    }
  }
  const change = {
    ...shared,
    ...kind.change,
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

  function differences(located: Located<Config>, after: S, translate: Translate): string[] {
    const before = kind.settingsOf(located)
    const changed = (Object.keys(fields.shape) as (keyof S & string)[])
      .filter(name => name in before && after[name] !== undefined && before[name] !== after[name])
      .map(
        name =>
          `${located.broker}: ${labelOf(fields, translate, name)} ${before[name]} → ${after[name]}`
      )
    return [...changed, ...(kind.warnings?.(before, after, translate) ?? [])]
  }
}
