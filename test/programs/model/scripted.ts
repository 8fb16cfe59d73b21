/** Helpers for tests that script single faults on the model's cluster. */
import t from 'tap'
import { type Client, connect } from '../../../src/client/index.ts'
import type { Machine } from '../sim/machine.ts'
import { type Layout, NAME_SERVER } from './cluster.ts'
import { check } from './command.ts'
import type { Environment } from './environment.ts'
import { run } from './run.ts'

export const EMPTY = {
  timing: 1,
  members: 1,
  hasTwoGroups: false,
  hasQuota: false,
  kinds: [],
  steps: []
}

/** Resolves to the first failed check of a script, or to null. */
export async function violationOf(
  script: (environment: Environment) => Promise<void>,
  layout: Partial<Layout> = {}
): Promise<string | null> {
  return (await run({ ...EMPTY, ...layout }, script)).violation
}

/** Resolves to a client on a machine of its own. */
export async function workerOf({ cluster }: Environment, host = 33): Promise<[Client, Machine]> {
  const machine = cluster.addMachine(`worker${host}`, host)
  const logger = cluster.log.of('worker', () => false)
  return [await connect(NAME_SERVER, { platform: cluster.respawn(machine), logger }), machine]
}

/** Resolves to the value and the reason of each dead letter. */
export async function deadLettersOf({ mq }: Environment, group: string): Promise<string[]> {
  const found: string[] = []
  for await (const { message, reason } of mq.deadLetters(group))
    found.push(`${message.json()}: ${reason}`)
  return found
}

/** Adds a test that passes if all checks of the script hold. */
export function scripted(title: string, script: (environment: Environment) => Promise<void>): void {
  t.test(title, async t => t.equal(await violationOf(script), null))
}

/** Checks that a value, or a list joined by commas, has this text. */
export function expect(found: unknown, text: string): void {
  check(String(found) === text, `found "${found}" instead of "${text}"`)
}

export const hang = (): Promise<void> => new Promise(() => {})

export function fail(): never {
  throw new Error('no bank')
}
