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

/** Texts that are neither a name, a path, an address nor a secret. */
const PLAIN_TEXTS: readonly string[] = ['deleteWhen', 'messageDelayLevel', 'preferredLeaderId']
/** Other keys that decide who may connect, and where. */
const EXPOSING =
  /Port$|^raft|^enableDLeger|^broker(Id|Role)$|^metricsExporterType$|tls|proxyProtocol/i
/** Keys that protect accounts from each other, and from clients without an account. */
const ISOLATING = /^(protectUnconsumedMessages|accountsLeaseMillis)$|anonymous/i

/** Returns whether only a super user may change a key. A new text key needs one by default. */
export function needsSuperUser(name: string): boolean {
  const spec = specs.get(name)
  if (spec === undefined) return false
  if (spec.type === 'string') return !PLAIN_TEXTS.includes(name)
  return name in authKeys || EXPOSING.test(name) || ISOLATING.test(name)
}

/** Returns whether a key can be set for a cluster: it is no name, path, address or secret. */
export function isClusterKey(name: string): boolean {
  if (!specs.has(name) || name === 'preferredLeaderId') return false
  return !needsSuperUser(name) || ISOLATING.test(name)
}

export function defaultValues(): ConfigValues {
  const values: Record<string, boolean | number | string> = {}
  for (const [name, spec] of specs) values[name] = spec.default
  return values as ConfigValues
}
