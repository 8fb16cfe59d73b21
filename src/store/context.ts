import type { Clock, Disk, Logger, MemoryBudget, Platform } from '../platform/index.ts'
import type { LogReader, RaftNode } from '../raft/index.ts'
import type { StoreCounters } from './counters.ts'
import type { KeyValueStore } from './database/keyValueStore.ts'
import type { KeyIndex } from './keys/keyIndex.ts'
import type { Machine } from './machine.ts'
import type { MovedFiles } from './moved/movedFiles.ts'
import type { QueueFiles } from './queues/queueFiles.ts'
import type { QueueTable } from './queues/queueTable.ts'
import type { WholeLog } from './read/wholeLog.ts'
import type { StoreClock } from './storeClock.ts'
import type { Tables } from './tables/tables.ts'

/** The parts that openStore.ts has opened or restored. */
export interface StoreResources {
  readonly platform: Platform
  readonly logger: Logger
  readonly directory: string
  readonly state: KeyValueStore
  readonly tables: Tables
  readonly queues: QueueTable
  readonly files: QueueFiles
  readonly index: KeyIndex
  readonly movedFiles: MovedFiles
  readonly counters: StoreCounters
  readonly bootId: string
  readonly delayLevelsMs: readonly number[]
  readonly segmentBytes: number
}

/** The shared state of one opening's background services: checkpoints, repairs and retention. */
export interface StoreContext extends StoreResources {
  readonly clock: Clock
  readonly disk: Disk
  readonly memory: MemoryBudget
  readonly machine: Machine
  readonly whole: WholeLog
  readonly storeClock: StoreClock
  node(): RaftNode
  log(): LogReader
}
