import { MigrationValue } from '../../broker/index.ts'
import { type Command, jsonValues, type Store, ValueMap } from '../../store/index.ts'

const { NAMESPACE, NUMBERS, POSITION, ADDRESSES, TAKEN } = MigrationValue
const SETTINGS = new ValueMap(NAMESPACE, jsonValues<ChangedSettings>())
const TERM = 'term'
const ANNOUNCED = 'announced'

/** Returns the next byte of the master's log to copy; null before the first. */
export function copiedTo({ tables }: Store): number | null {
  return NUMBERS.get(tables, POSITION) ?? null
}

export function recordCopied(position: number): Command {
  return NUMBERS.put(POSITION, position)
}

/** Returns the highest DLedger term in the log that is copied; 0 if it has none. */
export function copiedTerm({ tables }: Store): number {
  return NUMBERS.get(tables, TERM) ?? 0
}

export function recordTerm(term: number): Command {
  return NUMBERS.put(TERM, term)
}

/** Whether the group has replaced the master. */
export function isCutOver({ tables }: Store): boolean {
  return ADDRESSES.has(tables, TAKEN)
}

/** Returns the command that records that the group has replaced the master at this address. */
export function recordCutover(master: string): Command {
  return ADDRESSES.put(TAKEN, master)
}

/** The original settings of the replicated brokers, from before the cutover changed them. */
export interface ChangedSettings {
  /** Address of the master. */
  readonly master: string
  readonly settings: Readonly<Record<string, string>>
  /** Names of the other members of its DLedger group, by address. */
  readonly names: Readonly<Record<string, string>>
}

/** Settings that a broker needs in order to start at its own address. */
const STARTED_WITH = ['brokerIP1', 'listenPort', 'brokerRole'] as const

/**
 * Returns instructions for starting a master that died while its settings were changed. RocketMQ
 * writes them to its configuration file, where the last line for a key wins. Returns '' if no
 * setting is changed.
 */
export function restoreText(store: Store): string {
  const changed = changedSettings(store)
  if (changed === null) return ''
  const lines = STARTED_WITH.map(key => `${key}=${changed.settings[key]}\\n`).join('')
  return `. If ${changed.master} was killed, run this on its machine before you start it: printf '\\n${lines}' >> broker.conf`
}

/** Returns null if no setting is changed. */
export function changedSettings({ tables }: Store): ChangedSettings | null {
  return SETTINGS.get(tables, ANNOUNCED) ?? null
}

export function recordChanged(changed: ChangedSettings | null): Command {
  return SETTINGS.put(ANNOUNCED, changed)
}
