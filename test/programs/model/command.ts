import fc from 'fast-check'
import type { Environment } from './environment.ts'
import type { Group, Topic } from './model.ts'

/** A kind of step. Its arguments are plain data, so that a failing run can be printed and replayed. */
export interface Command<Args> {
  /** Its frequency, relative to the other commands. */
  readonly weight: number
  readonly args: fc.Arbitrary<Args>
  /** Changes the cluster and the model alike. Rejects if a result contradicts the model. */
  run(environment: Environment, args: Args): Promise<void>
}

export function command<Args>(
  weight: number,
  args: { [Name in keyof Args]: fc.Arbitrary<Args[Name]> },
  run: (environment: Environment, args: Args) => Promise<void>
): Command<Args> {
  return { weight, args: fc.record(args, { noNullPrototype: true }) as fc.Arbitrary<Args>, run }
}

/** Selects an element with `pick`, so that it stays valid when earlier steps are shrunk away. */
export const index = fc.nat(11)

export function pick<T>(list: readonly T[], at: number): T {
  return list[at % list.length]!
}

export function topicAt(environment: Environment, at: number): Topic {
  return pick(environment.topics, at)
}

export function groupAt(environment: Environment, at: number): Group {
  return pick(environment.groups, at)
}

export function check(holds: boolean, violation: string): void {
  if (!holds) throw new Error(violation)
}
