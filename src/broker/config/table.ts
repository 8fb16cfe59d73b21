import { type KeySpec, nettyKeys, type ValuesOf } from '../../protocol/index.ts'
import { authKeys } from './authKeys.ts'
import { brokerKeys } from './brokerKeys.ts'
import { ignoredKeys, unsupportedKeys } from './ignoredKeys.ts'
import { ownKeys } from './ownKeys.ts'
import { popKeys } from './popKeys.ts'
import { storeKeys } from './storeKeys.ts'
import { tieredKeys } from './tieredKeys.ts'

/**
 * All keys of a broker's properties file, with their documentation: `mqbroker -p` prints this
 * table.
 */
export const configKeys = {
  ...brokerKeys,
  ...popKeys,
  ...storeKeys,
  ...nettyKeys,
  ...authKeys,
  ...ownKeys,
  ...tieredKeys,
  ...unsupportedKeys,
  ...ignoredKeys
} as const

export type ConfigKey = keyof typeof configKeys

/** All values by RocketMQ's names, in RocketMQ's units. */
export type ConfigValues = ValuesOf<typeof configKeys>

const specs = new Map<string, KeySpec>(Object.entries(configKeys))

/**
 * Returns the table's entry for a key; undefined for an unknown one. Case matters, as in RocketMQ.
 */
export function keySpec(name: string): KeySpec | undefined {
  return specs.get(name)
}

export function defaultValues(): ConfigValues {
  const values: Record<string, boolean | number | string> = {}
  for (const [name, spec] of specs) values[name] = spec.default
  return values as ConfigValues
}
