/**
 * Rebuilds derived files from the log without the group, as far as this node knows its log to be
 * committed.
 */
import { join } from 'node:path'
import { inspectLog, openForReading, readHardState, UnusableLogError } from '../../raft/index.ts'
import type { OpenedStore } from '../openedStore.ts'
import { openOffline } from '../openStore.ts'
import type { StoreOptions } from '../options.ts'
import { lockStore } from '../storeLock.ts'
import { assertIsStore } from './checkStore.ts'
import { OfflineNode } from './offlineNode.ts'

/** Directories of the store with derived files. */
export const DERIVED_DIRECTORIES = ['state', 'consumequeue', 'index', 'pages'] as const

export interface RebuildOptions
  extends Pick<StoreOptions, 'platform' | 'logger' | 'directory' | 'openState'> {
  /** Discard all derived files first, including intact ones. */
  readonly everything: boolean
  /** Called after each applied entry. `lastIndex`: the last one to apply. */
  progress?(index: number, lastIndex: number): void
  /** Called with the rebuilt store before it is closed. */
  inspect?(store: Pick<OpenedStore, 'tables' | 'queues' | 'reader'>): Promise<void>
}

export interface RebuildReport {
  readonly appliedIndex: number
  readonly rebuiltBlocks: number
  readonly rebuiltRuns: number
  /** Not rebuilt, because their part of the log is damaged. */
  readonly leftBlocks: number
  readonly leftRuns: number
  /** Index of the damaged entry that ended the rebuild; null if there was none. */
  readonly stoppedAt: number | null
}

/** Rejects with an explanation if a rebuild is impossible; nothing is discarded then. */
export async function rebuildStore(options: RebuildOptions): Promise<RebuildReport> {
  const { platform, logger, directory, progress } = options
  const { disk, clock, random } = platform
  await assertIsStore(platform, directory)
  const bootId = await platform.host.bootId()
  const inspect = { disk, clock, random, directory: join(directory, 'raft'), bootId }
  const hardState = await readHardState(inspect)
  if (hardState === null) throw new UnusableLogError(`${inspect.directory} has no hard state`)
  if (options.everything) {
    if (hardState.start.index > 0) {
      throw new UnusableLogError(
        `the log begins with entry ${hardState.start.index + 1}: the topics, groups and offsets of earlier entries are only in the state database. Run it without --all to rebuild only damaged queues and key index files`
      )
    }
    const lock = await lockStore(disk, directory)
    try {
      const { segments } = await inspectLog(inspect)
      const lost = segments.find(({ faults, placeholders }) => faults.length + placeholders > 0)
      if (lost !== undefined)
        throw new UnusableLogError(
          `segment ${lost.name} has damaged or written-off entries, whose effects may be only in the state database. Run it without --all`
        )
      for (const name of DERIVED_DIRECTORIES) await disk.remove(join(directory, name))
      await disk.syncDirectory(directory)
    } finally {
      await lock.release()
    }
  }
  let node: OfflineNode | null = null
  const store = await openOffline({
    platform,
    logger,
    directory,
    openState: options.openState,
    raft: {
      group: '',
      selfId: '',
      peers: [],
      segmentBytes: hardState.segmentBytes,
      flushMode: 'sync',
      flushIntervalMs: 1000,
      preferredLeaderId: null,
      brokerAddress: '',
      tailCacheBytes: 1024 * 1024
    },
    scrubBytesPerSecond: 0,
    cleanFileForcibly: false,
    openNode: async (raft, _source, machine) => {
      const log = await openForReading(inspect, hardState.segmentBytes)
      log.listen({ written() {}, synced() {}, failed() {}, diskFull() {}, damaged() {} })
      try {
        node = new OfflineNode(log, raft, machine, progress ?? (() => {}))
        return node
      } catch (error) {
        await log.close({ orderly: false })
        throw error
      }
    }
  })
  try {
    await store.start()
    await store.repairDerived()
    await options.inspect?.(store)
    const { damage, appliedIndex } = store.runtime()
    return {
      appliedIndex,
      rebuiltBlocks: damage.rebuiltBlocks,
      rebuiltRuns: damage.rebuiltRuns,
      leftBlocks: damage.queueBlocks,
      leftRuns: damage.indexRuns,
      stoppedAt: (node as OfflineNode | null)?.stoppedAt ?? null
    }
  } finally {
    await store.stop({ transfer: false })
  }
}
