import { type LeaderTerm, MigrationValue, type RollbackState } from '../../broker/index.ts'
import type { RecordCounts, VerifyReport } from '../../protocol/index.ts'
import { CLUSTER, type Command, jsonValues, type Store, ValueMap } from '../../store/index.ts'

const { NAMESPACE, NUMBERS, POSITION, ADDRESSES, TAKEN, ROLLBACKS, ROLLBACK } = MigrationValue
const SETTINGS = new ValueMap(NAMESPACE, jsonValues<ChangedSettings>())
const CUTOVERS = new ValueMap(NAMESPACE, jsonValues<CutoverRecord>())
const TALLIES = new ValueMap(NAMESPACE, jsonValues<Tallied>())
const TALLIED = 'tallied'
const CUTOVER = 'cutover'
const RATE_LIMIT = 'rateLimit'
const TERM = 'term'
const POPS_FROM = 'popsFrom'
const POLICIES = 'policies'
const EXPOSED = 'exposed'
const ANNOUNCED = 'announced'
/** Id of a master that was replaced, so that no client finds it. */
export const REPLACED_ID = '99'

/** Returns the next byte of the master's log to copy; null before the first. */
export function copiedTo({ tables }: Store): number | null {
  return NUMBERS.get(tables, POSITION) ?? null
}

export function recordCopied(position: number): Command {
  return NUMBERS.put(POSITION, position)
}

/** Returns the highest term or epoch of the log that is copied; 0 if it has none. */
export function copiedTerm({ tables }: Store): number {
  return NUMBERS.get(tables, TERM) ?? 0
}

export function recordTerm(term: number): Command {
  return NUMBERS.put(TERM, term)
}

/**
 * Returns a position in the master's log before which no POP checkpoint is in flight; null if none
 * was recorded.
 */
export function popsFrom({ tables }: Store): number | null {
  return NUMBERS.get(tables, POPS_FROM) ?? null
}

export function recordPopsFrom(position: number): Command {
  return NUMBERS.put(POPS_FROM, position)
}

/** The counts of the master's log before `position`, whose outcomes are applied to the store. */
export interface Tallied {
  readonly position: number
  /** No transaction before this position is open. The next copy reads the log from there. */
  readonly halvesFrom: number
  readonly records: RecordCounts
  /** `rolled`: records that a later one has superseded. */
  readonly timers: Readonly<Record<'stored' | 'rolled' | 'done', number>>
  readonly transactionsDone: number
}

/** Returns null if nothing was counted yet. */
export function talliedOf({ tables }: Store): Tallied | null {
  return TALLIES.get(tables, TALLIED) ?? null
}

export function recordTallied(tallied: Tallied): Command {
  return TALLIES.put(TALLIED, tallied)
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
  /** Set before the master is made to reject writes, when it discards what falls due. */
  readonly mayBeFenced?: true
}

/** Settings that a broker needs in order to serve at its own address. */
const STARTED_WITH = ['brokerIP1', 'listenPort', 'brokerRole', 'transactionTimeOut']

/**
 * Returns instructions for starting a master that died while its settings were changed. RocketMQ
 * writes them to its configuration file, where the last line for a key wins. Returns '' if no
 * setting is changed.
 */
export function restoreText(store: Store): string {
  const changed = changedSettings(store)
  if (changed === null) return ''
  const lines = STARTED_WITH.filter(key => key in changed.settings)
    .map(key => `${key}=${changed.settings[key]}\\n`)
    .join('')
  return `. If ${changed.master} was killed, run this on its machine before you start it: printf '\\n${lines}' >> broker.conf`
}

/** Returns null if no setting is changed. */
export function changedSettings({ tables }: Store): ChangedSettings | null {
  return SETTINGS.get(tables, ANNOUNCED) ?? null
}

export function recordChanged(changed: ChangedSettings | null): Command {
  return SETTINGS.put(ANNOUNCED, changed)
}

/** Whether RocketMQ has the policies of 5.3, which may depend on a client's address. */
export function hasPolicies({ tables }: Store): boolean {
  return NUMBERS.has(tables, POLICIES)
}

/** Records that for all members, from RocketMQ's settings. Rejects like `LeaderTerm.execute`. */
export async function updateHasPolicies(
  term: LeaderTerm,
  store: Store,
  settings: ReadonlyMap<string, string>
): Promise<void> {
  const isEnabled = settings.get('authorizationEnabled')?.trim() === 'true'
  if (isEnabled !== hasPolicies(store))
    await term.execute(NUMBERS.put(POLICIES, isEnabled ? 1 : null), CLUSTER)
}

/** Returns the operator's limit of the copy, MiB per second; null if none was set. */
export function rateLimitOf({ tables }: Store): number | null {
  return NUMBERS.get(tables, RATE_LIMIT) ?? null
}

export function recordRateLimit(rateLimit: number): Command {
  return NUMBERS.put(RATE_LIMIT, rateLimit)
}

/** The state at the cutover, kept for a rollback. */
export interface CutoverRecord {
  readonly original: ChangedSettings
  /** The ends of this group's log and of the master's. */
  readonly position: number
  readonly masterPosition: number
  /** See `Tallied`. Version 0.3.0 did not record it. */
  readonly halvesFrom?: number
  /** See `RemoteBroker.bootTime`. */
  readonly bootTime: string
  readonly hasController: boolean
  readonly verification: VerifyReport
}

/** Returns null before the cutover, and if a version before 0.3.0 has made it. */
export function cutoverOf(store: Store): CutoverRecord | null {
  return isCutOver(store) ? (CUTOVERS.get(store.tables, CUTOVER) ?? null) : null
}

export function recordCutoverDetails(record: CutoverRecord): Command {
  return CUTOVERS.put(CUTOVER, record)
}

export function recordRollback(state: RollbackState | null): Command {
  return ROLLBACKS.put(ROLLBACK, state)
}

/** Whether RocketMQ's brokers may have the settings with which a rollback sends them data. */
export function isExposed({ tables }: Store): boolean {
  return NUMBERS.has(tables, EXPOSED)
}

export function recordExposed(exposed: boolean): Command {
  return NUMBERS.put(EXPOSED, exposed ? 1 : null)
}
