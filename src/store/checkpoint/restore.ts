/**
 * Restores tables and queues from the state database, and determines the entry from which the log
 * must be applied.
 */

import { join } from 'node:path'
import type { Disk, Logger } from '../../platform/index.ts'
import { compareText, getInt64 } from '../../protocol/index.ts'
import { deleteRange, type KeyValueStore } from '../database/keyValueStore.ts'
import { decodeQueue, kindRange, RecordKind, type ScrubRecord } from '../database/tablesCodec.ts'
import type { RunRecord } from '../keys/indexRun.ts'
import type { QueueEnd, RestoredIndexes } from '../machine.ts'
import type { QueueTable } from '../queues/queueTable.ts'
import type { RecordType } from '../state/table.ts'
import { MESSAGE_FEATURES, RECORD_TYPES, type Tables } from '../tables/tables.ts'
import { decodeMeta, type MetaRecord } from './metaRecord.ts'

/** Directories of the files that are derived from the log. */
export const DERIVED_NAMES: ReadonlySet<string> = new Set(['consumequeue', 'index', 'pages'])
export const FIRST_KEY = Buffer.from([0])
export const LAST_KEY = Buffer.from([255])
/**
 * Record kinds that must be deleted before the log is replayed, because entries would not overwrite
 * them.
 */
const CUMULATIVE_KINDS = kindsWith(({ isCumulative }) => isCumulative === true)
/** Record kinds of which there may be millions, in key order. Startup skips them. */
const UNLOADED_KINDS = [RecordKind.queueBlock, ...kindsWith(({ load }) => load === undefined)].sort(
  compareText
)

function kindsWith(matches: (type: RecordType<Tables>) => boolean): string[] {
  return [...RECORD_TYPES].flatMap(([kind, type]) => (matches(type) ? kind : [])).sort()
}

export interface Restored {
  readonly indexes: RestoredIndexes
  /**
   * Last entry whose queue units are fdatasynced. Later ones may be in the page cache of an earlier
   * process only.
   */
  readonly syncedIndex: number
  /** The log is applied from the next entry on. */
  readonly appliedIndex: number
  readonly appliedPosition: number
  readonly runs: readonly RunRecord[]
  /** File size of the existing queues, in units; null if there are none, or it is unknown. */
  readonly queueFileUnits: number | null
  readonly delayLevelsMs: readonly number[] | null
  /** null if the scrubber never ran. */
  readonly scrub: ScrubRecord | null
  /** See `WholeLogHost.unindexed`. */
  readonly unindexedBefore: number
  /** The state database was empty. */
  readonly isNew: boolean
}

export async function restore(...parts: Parameters<typeof loadRecords>): Promise<Restored> {
  try {
    return await loadRecords(...parts)
  } catch (error) {
    // Some records precede the meta record. If a newer version has written them, they may not be
    // decodable, and the error must name that version instead of a damaged record.
    const [state] = parts
    const [meta] = await state.getMany([Buffer.from(RecordKind.meta)])
    if (meta !== undefined) decodeMeta(meta)
    throw error
  }
}

async function loadRecords(
  state: KeyValueStore,
  tables: Tables,
  queues: QueueTable,
  bootId: string,
  logger: Logger
): Promise<Restored> {
  let meta: MetaRecord | null = null
  const runs: RunRecord[] = []
  let scrub: ScrubRecord | null = null
  let keysSaved = 0
  let unindexedBefore = 0
  const queueRecords: ReturnType<typeof decodeQueue>[] = []
  for await (const block of startRecords(state)) {
    for (const [key, value] of block) {
      const kind = String.fromCharCode(key[0]!)
      // The meta record comes before these kinds. Without it they are leftovers, deleted below.
      if (meta === null && CUMULATIVE_KINDS.includes(kind)) continue
      if (kind === RecordKind.meta) meta = decodeMeta(value)
      else if (kind === RecordKind.queue) queueRecords.push(decodeQueue(key, value))
      else if (kind === RecordKind.run) runs.push(JSON.parse(value.toString('utf8')) as RunRecord)
      else if (kind === RecordKind.scrub) scrub = JSON.parse(value.toString('utf8')) as ScrubRecord
      else if (kind === RecordKind.keysSaved) keysSaved = getInt64(value, 0)
      else if (kind === RecordKind.unindexed) unindexedBefore = getInt64(value, 0)
      else tables.load(key, value)
    }
  }
  if (meta === null) {
    // An interrupted removal left these. Applying the log overwrites the other kinds.
    const own = [RecordKind.keysSaved, RecordKind.unindexed]
    for (const kind of [...CUMULATIVE_KINDS, ...UNLOADED_KINDS, ...own])
      await deleteRange(state, kindRange(kind), { sync: false })
    return {
      indexes: { tables: 0, queues: 0, keys: 0, isRebuilding: false, ends: [] },
      syncedIndex: 0,
      appliedIndex: 0,
      appliedPosition: 0,
      runs,
      queueFileUnits: null,
      delayLevelsMs: null,
      scrub: null,
      unindexedBefore: 0,
      isNew: true
    }
  }
  Object.assign(tables.topicsVersion, meta.topicsVersion)
  Object.assign(tables.groupsVersion, meta.groupsVersion)
  tables.trim = meta.trim
  tables.notify('loaded')
  tables.light.isOn = meta.light
  tables.notify('trimmed')
  tables.timeMs = meta.timeMs
  tables.stored = meta.stored
  // After another boot, queue units that were only in the page cache may be lost.
  const filesIntact = meta.clean || (bootId !== '' && meta.bootId === bootId)
  if (!filesIntact) {
    logger.warn(
      'LMQ2012: Unclean machine shutdown; rebuilding consume queues from the last synced entry',
      {
        appliedIndex: meta.appliedIndex,
        syncedIndex: meta.syncedIndex
      }
    )
  }
  const isRebuilding = meta.queuesIndex !== undefined
  const ends: QueueEnd[] = []
  for (const record of queueRecords) {
    // A table need not have a record for each message that waits in its topic.
    for (const { name, topic } of MESSAGE_FEATURES) if (topic === record.topic) tables.use(name)
    const maxOffset = filesIntact ? record.maxOffset : record.syncedOffset
    const maxCrc = filesIntact ? record.maxCrc : record.syncedCrc
    const minOffset = Math.min(record.minOffset, maxOffset)
    const queue = queues.obtain(record.topic, record.queueId)
    if (!tables.compacted.has(record.topic)) queue.lacksFrom = record.lacksFrom ?? -1
    // The queue is not built yet. Meanwhile, it must not report to readers that its messages were
    // deleted.
    if (isRebuilding && minOffset === maxOffset) ends.push({ queue, maxOffset })
    else queue.restore({ ...record, minOffset, maxOffset, maxCrc })
    if (!isRebuilding && maxOffset < record.maxOffset)
      ends.push({ queue, maxOffset: record.maxOffset })
  }
  // Keys of trimmed messages are not needed, unless tiered storage keeps the messages.
  const keysDone = Math.max((tables.tiered.head?.firstIndex ?? meta.trim.index) - 1, keysSaved)
  const indexes = {
    tables: meta.appliedIndex,
    queues: filesIntact ? (meta.queuesIndex ?? meta.appliedIndex) : meta.syncedIndex,
    keys: Math.max(meta.indexedIndex, keysDone, ...runs.map(run => run.completeIndex)),
    isRebuilding,
    ends
  }
  const appliedIndex = Math.min(indexes.tables, indexes.queues, indexes.keys)
  const { syncedIndex, appliedPosition } = meta
  return {
    indexes,
    syncedIndex,
    appliedIndex,
    appliedPosition,
    runs,
    queueFileUnits: meta.queueFileUnits ?? null,
    delayLevelsMs: meta.delayLevelsMs ?? null,
    scrub,
    unindexedBefore,
    isNew: false
  }
}

async function* startRecords(
  state: KeyValueStore
): AsyncGenerator<readonly (readonly [Buffer, Buffer])[]> {
  let from: Buffer = FIRST_KEY
  for (const kind of UNLOADED_KINDS) {
    const skipped = kindRange(kind)
    yield* state.entries(from, skipped.from)
    from = skipped.to
  }
  yield* state.entries(from, LAST_KEY)
}

/** Deletes all derived state, to be rebuilt from the log. */
export async function discard(state: KeyValueStore, disk: Disk, directory: string): Promise<void> {
  // Delete the meta record first: an interrupted removal must not leave half of the state valid.
  await state.write([{ key: Buffer.from(RecordKind.meta), value: null }], { sync: true })
  await deleteRange(state, { from: FIRST_KEY, to: LAST_KEY }, { sync: true })
  for (const name of DERIVED_NAMES) await disk.remove(join(directory, name))
}
