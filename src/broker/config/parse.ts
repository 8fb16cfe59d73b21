import { type KeySpec, type ParsedConfig, parseEntries } from '../../protocol/index.ts'
import { ELECTION_TIMEOUT_MS_MAX, ELECTION_TIMEOUT_MS_MIN } from './ownKeys.ts'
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
  return { ...parsed, values: withTimeouts({ ...defaultValues(), ...defaults }, specified) }
}

/** Applies the specified values, and derives the timeouts that are not among them. */
function withTimeouts(defaults: ConfigValues, specified: Partial<ConfigValues>): ConfigValues {
  const values = { ...defaults, ...specified }
  const hasDLedgerKey = 'heartBeatTimeIntervalMs' in specified || 'maxHeartBeatLeak' in specified
  if (hasDLedgerKey && specified.raftElectionTimeoutMillis === undefined)
    values.raftElectionTimeoutMillis = Math.min(
      Math.max(values.heartBeatTimeIntervalMs * values.maxHeartBeatLeak, ELECTION_TIMEOUT_MS_MIN),
      ELECTION_TIMEOUT_MS_MAX
    )
  values.forwardHoldMillis =
    specified.forwardHoldMillis ??
    Math.max(values.forwardHoldMillis, 2 * values.raftElectionTimeoutMillis)
  return values
}

/** Like `keySpec`. With tiered storage, a segment may be deleted from the disks immediately. */
export function specOf(name: string, hasBucket: boolean): KeySpec | undefined {
  const spec = keySpec(name)
  return hasBucket && name === 'fileReservedTime' ? { ...spec!, min: 0 } : spec
}
