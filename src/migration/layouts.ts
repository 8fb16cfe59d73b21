/**
 * The settings that change where RocketMQ keeps its data, and the methods of migration that each
 * rules out (docs/start/migration.md). The list covers all settings up to 5.5.1.
 */
import { join } from 'node:path'
import { keySpec } from '../broker/index.ts'
import type { Disk } from '../platform/index.ts'
import { SourceError } from './files/sourceLog.ts'

type Settings = ReadonlyMap<string, string>

export type Method = 'live' | 'rollback' | 'import' | 'export'

interface Layout {
  /** It applies if each of these settings has its value; `*` is any value. */
  readonly when: Readonly<Record<string, string>>
  readonly effect: string
  readonly prevents: readonly Method[]
}

const FILES: readonly Method[] = ['import', 'export']
const ALL: readonly Method[] = ['live', 'rollback', ...FILES]
const ROCKSDB_STORE = { storeType: 'defaultrocksdb' }

const LAYOUTS: readonly Layout[] = [
  { when: ROCKSDB_STORE, effect: 'keeps queues, topics and offsets in RocksDB', prevents: FILES },
  {
    when: { rocksdbCQDoubleWriteEnable: 'true' },
    effect: 'keeps queues both in files and in RocksDB, which was not tested: choose one storeType',
    prevents: ALL
  },
  {
    when: { configManagerVersion: 'v2' },
    effect: 'keeps topics and offsets in RocksDB',
    prevents: FILES
  },
  {
    when: { configManagerVersion: 'v2', enableLmq: 'true' },
    effect: 'keeps the offsets of light message queues in RocksDB, where no request lists them',
    prevents: ALL
  },
  {
    when: { popConsumerKVServiceInit: 'true' },
    effect: 'keeps POP messages in flight in RocksDB',
    prevents: ['import']
  },
  {
    when: { popConsumerKVServiceInit: 'true', popConsumerFSServiceInit: 'false' },
    effect:
      'cannot move POP messages in flight from RocksDB to the log: restart RocketMQ with popConsumerFSServiceInit=true',
    prevents: ['live']
  },
  {
    when: { enabledAppendPropCRC: 'true' },
    effect: 'adds a checksum to each message, which exported ones lack',
    prevents: ['export']
  },
  {
    when: { enableSlaveActingMaster: 'true', enableRemoteEscape: 'true' },
    effect:
      'would make the replaced master deliver its delayed messages to other brokers: set enableRemoteEscape to false',
    prevents: ['live']
  },
  {
    when: { messageStorePlugIn: '*' },
    effect: 'may keep messages outside the log, such as in tiered storage',
    prevents: ALL
  },
  {
    when: { duplicationEnable: 'true' },
    effect: 'leaves it to another program which part of the log is valid',
    prevents: ALL
  },
  {
    when: { enableDLegerCommitLog: 'true' },
    effect: "keeps the log in DLedger's format",
    prevents: ['export']
  }
]

/** Settings that select an implementation, with the values that were tested. */
const TESTED_VALUES = new Map([
  ['storeType', ['default', 'defaultrocksdb']],
  ['configManagerVersion', ['v1', 'v2']]
])
/** Versions as 100 × major + minor. */
const [OLDEST_LIVE_VERSION, NEWEST_VERSION] = [409, 505]

function applies(when: Layout['when'], settings: Settings): boolean {
  return Object.entries(when).every(([key, expected]) => {
    const value = settings.get(key)?.trim().toLowerCase() ?? ''
    return expected === '*' ? value !== '' : value === expected
  })
}

/**
 * Returns the reasons why a method does not work with a broker; none if it does. `version` is its
 * `brokerVersionDesc`, such as V5_5_1.
 */
export function layoutProblems(method: Method, settings: Settings, version = ''): string[] {
  const problems = LAYOUTS.filter(
    ({ when, prevents }) => prevents.includes(method) && applies(when, settings)
  ).map(({ when, effect }) => {
    const lines = Object.keys(when).map(key => `${key}=${settings.get(key)}`)
    return `${lines.join(' with ')} ${effect}`
  })
  for (const [key, raw] of settings) {
    const value = raw.trim().toLowerCase()
    const isUnknownSwitch = value === 'true' && /rocksdb/i.test(key) && keySpec(key) === undefined
    if (isUnknownSwitch || TESTED_VALUES.get(key)?.includes(value) === false)
      problems.push(`${key}=${raw} selects a storage layout that was not tested`)
  }
  const [, major, minor] = /^V(\d+)_(\d+)/.exec(version) ?? []
  const number = 100 * Number(major) + Number(minor)
  if (number > NEWEST_VERSION || version === 'HIGHER_VERSION')
    problems.push(`${version} is newer than 5.5, and may keep its data elsewhere`)
  if (number < OLDEST_LIVE_VERSION && method !== 'import')
    problems.push(`${version} is older than 4.9`)
  return problems
}

/** Returns the reasons why a broker cannot be copied live, each with a method that works. */
export function liveProblems(settings: Settings, version = ''): string[] {
  const isImportable = layoutProblems('import', settings, version).length === 0
  const other = isImportable ? 'import the store' : 'drain the old brokers'
  return layoutProblems('live', settings, version).map(
    problem => `${problem}. As it is, you can ${other} instead (docs/start/migration.md)`
  )
}

/** Throws if a broker cannot be copied live. */
export function assertLiveLayout(settings: Settings): void {
  const [problem] = liveProblems(settings)
  if (problem !== undefined) throw new Error(problem)
}

/**
 * Whether a message may reach its queue after `dispatchBehindBytes` has stopped counting it
 * (`RocksGroupCommitService`, `ConcurrentReputMessageService`).
 */
export function hasLaggingQueues(settings: Settings): boolean {
  const concurrent = { enableBuildConsumeQueueConcurrently: 'true' }
  return [ROCKSDB_STORE, concurrent].some(when => applies(when, settings))
}

/** Databases that need not be read: the check saves the users, and the log has the rest. */
const UNNEEDED_DATABASES = ['rocksdbstore', 'config/users', 'config/acls']
/** POP messages in flight. After an export, RocketMQ at worst delivers them again. */
const POP_DATABASE = 'kvStore'

/**
 * Rejects with SourceError if a stopped broker has data where a method cannot read or write it.
 * The files beside such a database prove nothing: RocketMQ leaves them in place when it switches.
 */
export async function assertFileLayout(
  disk: Disk,
  root: string,
  method: 'import' | 'export'
): Promise<void> {
  const tiered = join(root, 'config', 'tieredStoreMetadata.json')
  if (await disk.exists(tiered))
    throw new SourceError(
      `${tiered} shows that messages are in tiered storage (messageStorePlugIn), outside the log: drain the old brokers instead`
    )
  const unneeded = [...UNNEEDED_DATABASES, ...(method === 'export' ? [POP_DATABASE] : [])]
  const databases: string[] = []
  for (const parent of ['', 'config'])
    for (const { name, isDirectory } of await disk.list(join(root, parent))) {
      const path = join(parent, name)
      // Only root may read lost+found.
      if (!isDirectory || name === 'lost+found' || unneeded.includes(path)) continue
      const files = await disk.list(join(root, path))
      if (files.some(file => file.name === 'CURRENT' && !file.isDirectory)) databases.push(path)
    }
  if (databases.length === 0) return
  const other = method === 'import' ? 'migrate it live (mqadmin migrate)' : 'run migrate rollback'
  throw new SourceError(
    `${root} keeps data in RocksDB (${databases.join(', ')}), which an ${method} cannot open. Nothing was changed: start RocketMQ, and ${other}`
  )
}
