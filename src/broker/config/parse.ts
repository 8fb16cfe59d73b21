import { type KeySpec, type ParsedConfig, parseEntries } from '../../protocol/index.ts'
import { type ConfigValues, defaultValues, keySpec } from './table.ts'
import { namesBucket } from './tieredKeys.ts'

/** Older names of keys, as many published files still have them. */
const OLD_SPELLINGS = new Map([
  ['mapedFileSizeCommitLog', 'mappedFileSizeCommitLog'],
  ['mapedFileSizeConsumeQueue', 'mappedFileSizeConsumeQueue'],
  ['autoTraceBrokerEnable', 'traceTopicEnable']
])

/**
 * Parses a properties file. Missing keys come from `defaults` (the launcher's: host name,
 * environment), then from the tables. Throws ConfigError with all invalid values.
 */
export function parseConfig(
  entries: Iterable<readonly [string, string]>,
  defaults: Partial<ConfigValues> = {}
): ParsedConfig<ConfigValues> {
  const named = Array.from(
    entries,
    ([name, text]) => [OLD_SPELLINGS.get(name) ?? name, text] as const
  )
  const hasBucket = namesBucket(new Map(named).get('objectStoreBucket')?.trim() ?? '')
  const parsed = parseEntries(named, name => specOf(name, hasBucket))
  const specified = Object.fromEntries(parsed.values) as Partial<ConfigValues>
  return { ...parsed, values: { ...defaultValues(), ...defaults, ...specified } }
}

/** Like `keySpec`. With tiered storage, a segment may be deleted from the disks immediately. */
export function specOf(name: string, hasBucket: boolean): KeySpec | undefined {
  const spec = keySpec(name)
  return hasBucket && name === 'fileReservedTime' ? { ...spec!, min: 0 } : spec
}
