import { dirname, join } from 'node:path'
import { Level } from 'level'
import {
  chownAdvice,
  type Disk,
  endOfTick,
  type Logger,
  Mutex,
  type Platform
} from '../../platform/index.ts'
import {
  type KeyValueChange,
  type KeyValueStore,
  StateDamagedError,
  StateOpenError
} from './keyValueStore.ts'
import { checkLevel, checkOpenLevel, type LevelTruncation, LOG_NAME } from './levelCheck.ts'
import { TableWatch } from './tableWatch.ts'

const BLOCK_PAIRS_MAX = 1000
/** Changes added to a batch before yielding to the event loop. Each takes a few microseconds. */
const CHANGES_PER_TICK = 256
/** A batch keeps the memory of its largest write, so a batch above this size is not reused. */
const REUSED_BYTES_MAX = 16 * 1024 * 1024
/**
 * LevelDB maps its open tables into memory: by default up to 2 GiB. These are its lowest settings,
 * which allow 64 tables, most of them of 1 MiB.
 */
const FEW_TABLES = { maxOpenFiles: 74, maxFileSize: 1024 * 1024 }
/** The share of the process's descriptors for `TableWatch`. */
const WATCHED_TABLES_SHARE = 1 / 32

/** Free space that a reopening may need: a table for one memory buffer, a manifest, and a log. */
const REOPEN_BYTES = 16 * 1024 * 1024

/**
 * Opens a LevelDB, created if missing. Rejects with StateOpenError, or with StateDamagedError if
 * its files are damaged.
 */
export async function openLevelStore(
  directory: string,
  platform: Pick<Platform, 'disk' | 'clock' | 'host'>,
  logger: Logger
): Promise<KeyValueStore> {
  const { disk, host } = platform
  const level = await openLevel(directory, disk, logger, true)
  const watch = new TableWatch(disk, directory, host.openFilesMax() * WATCHED_TABLES_SHARE)
  await watch.update()
  return new LevelStore(level, directory, platform, logger, await inodeOf(disk, directory), watch)
}

/** Identifies a database by the only file that LevelDB never replaces, and always keeps open. */
async function inodeOf(disk: Disk, directory: string): Promise<string> {
  return (await disk.identity(join(directory, 'LOCK'))).split('.')[0]!
}

async function openLevel(
  directory: string,
  disk: Disk,
  logger: Logger,
  createIfMissing: boolean
): Promise<Level<Buffer, Buffer>> {
  const { faults, cut } = await checkLevel(disk, directory)
  if (faults.length > 0) {
    throw new StateDamagedError(`the state database ${directory} is damaged: ${faults.join('; ')}`)
  }
  if (cut !== null) await truncateLevel(disk, directory, cut, logger)
  const level = new Level<Buffer, Buffer>(directory, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    createIfMissing,
    ...FEW_TABLES
  })
  try {
    await level.open()
  } catch (error) {
    const cause = (error as { cause?: { code?: string; message?: string } }).cause
    if (cause?.code === 'LEVEL_CORRUPTION') {
      throw new StateDamagedError(`the state database ${directory} is damaged: ${cause.message}`, {
        cause: error
      })
    }
    if (/Permission denied/i.test(cause?.message ?? ''))
      throw new StateOpenError(
        `No permission for ${directory}: ${chownAdvice(dirname(directory))}`,
        {
          cause: error
        }
      )
    throw new StateOpenError(
      cause?.code === 'LEVEL_LOCKED'
        ? `the state database ${directory} is held by another process: check whether this broker is already running`
        : `the state database ${directory} cannot be opened: ${cause?.message ?? String(error)}${spaceAdvice(cause?.message)}`,
      { cause: error }
    )
  }
  return level
}

function spaceAdvice(cause = ''): string {
  return cause.includes('No space left on device') ? ': free up disk space, then start again' : ''
}

/**
 * Truncates the logs. The state up to that point once existed, and the Raft log contains everything
 * after it.
 */
async function truncateLevel(
  disk: Disk,
  directory: string,
  { name, atBytes, behind }: LevelTruncation,
  logger: Logger
): Promise<void> {
  logger.warn('LMQ2013: The log of the state database is damaged and was truncated', {
    directory,
    name,
    atBytes,
    behind: behind.join(' ')
  })
  for (const later of [...behind].reverse()) await disk.remove(join(directory, later))
  const file = await disk.open(join(directory, name))
  try {
    await file.truncate(atBytes)
    await file.datasync()
  } finally {
    await file.close()
  }
  await disk.syncDirectory(directory)
}

/** `level`'s types omit the methods that it has in Node.js only. */
interface Compacting {
  compactRange(start: Buffer, end: Buffer, options: { keyEncoding: string }): Promise<void>
}

/**
 * A chained batch as `abstract-level` defines it for implementations. Its public methods allow one
 * write, and its native memory, of which V8 knows nothing, then stays until a full collection.
 */
interface ReusedBatch {
  _put(key: Buffer, value: Buffer): void
  _del(key: Buffer): void
  _write(options: { sync: boolean }): Promise<void>
  _clear(): void
  close(): Promise<void>
}

class LevelStore implements KeyValueStore {
  #level: Level<Buffer, Buffer>
  #batch: ReusedBatch | null = null
  readonly #directory: string
  readonly #platform: Pick<Platform, 'disk' | 'clock'>
  readonly #logger: Logger
  /** LevelDB runs one write at a time. */
  readonly #writes = new Mutex()
  readonly #inode: string
  readonly #watch: TableWatch
  #failed = false
  #closed = false

  constructor(
    level: Level<Buffer, Buffer>,
    directory: string,
    platform: Pick<Platform, 'disk' | 'clock'>,
    logger: Logger,
    inode: string,
    watch: TableWatch
  ) {
    this.#watch = watch
    this.#inode = inode
    this.#level = level
    this.#directory = directory
    this.#platform = platform
    this.#logger = logger
  }

  async *entries(
    from: Buffer,
    to: Buffer,
    blockPairs = BLOCK_PAIRS_MAX
  ): AsyncGenerator<[Buffer, Buffer][]> {
    const iterator = this.#level.iterator({ gte: from, lt: to })
    try {
      for (;;) {
        const block = await iterator.nextv(Math.min(blockPairs, BLOCK_PAIRS_MAX))
        if (block.length === 0) return
        yield block
      }
    } finally {
      await iterator.close()
    }
  }

  async getMany(keys: Buffer[]): Promise<(Buffer | undefined)[]> {
    // Only a write reopens the database, and a checkpoint reads before it writes.
    if (this.#failed && this.#level.status !== 'open') await this.write([], { sync: false })
    return await this.#level.getMany(keys)
  }

  write(changes: Iterable<KeyValueChange>, options: { sync: boolean }): Promise<void> {
    return this.#writes.run(() => this.#write(changes, options.sync))
  }

  /** Writes one chained batch, which is five times as fast as a batch from an array. */
  async #write(changes: Iterable<KeyValueChange>, sync: boolean): Promise<void> {
    if (this.#failed) await this.#reopen()
    this.#batch ??= this.#level.batch() as unknown as ReusedBatch
    const batch = this.#batch
    let count = 0
    let bytes = 0
    try {
      for (const { key, value } of changes) {
        if (++count % CHANGES_PER_TICK === 0) await endOfTick(this.#platform.clock)
        if (value === null) batch._del(key)
        else batch._put(key, value)
        bytes += key.length + (value?.length ?? 0)
      }
      // The native code does not check this.
      if (this.#level.status !== 'open')
        throw new Error(`the state database ${this.#directory} is closed`)
      await batch._write({ sync }).catch((error: unknown) => {
        this.#failed = true
        throw error
      })
      if (sync) await this.#syncEarlierWrites()
    } finally {
      batch._clear()
      if (this.#failed || bytes > REUSED_BYTES_MAX) {
        this.#batch = null
        await batch.close()
      }
    }
  }

  /**
   * Completes a write with `sync`, after which the Raft log may be trimmed. LevelDB syncs only its
   * current log: neither the previous one, without which the write is dropped at the next start,
   * nor the directory that names them. On macOS its fsync also ends in the drive's cache, which the
   * sync of the directory empties (F_FULLFSYNC in fcntl(2)).
   */
  async #syncEarlierWrites(): Promise<void> {
    const { disk } = this.#platform
    for (const { name } of await disk.list(this.#directory)) {
      if (!LOG_NAME.test(name)) continue
      const file = await disk.open(join(this.#directory, name)).catch(error => {
        // A log is deleted once a synced table has its changes.
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      })
      try {
        await file?.datasync()
      } catch (error) {
        // A second sync would succeed without writing anything. A reopening writes a table.
        this.#failed = true
        throw error
      } finally {
        await file?.close()
      }
    }
    await disk.syncDirectory(this.#directory)
  }

  async verify(onRead: (bytes: number) => Promise<void>): Promise<void> {
    const level = this.#level
    const verified = new Set<number>()
    const fault = await checkOpenLevel(this.#platform.disk, this.#directory, (bytes, table) => {
      verified.add(table)
      return onRead(bytes)
    })
    if (fault === null) return await this.verifyCompacted(verified)
    // A reopening replaces the manifest, and verifies the files itself.
    if (level.status !== 'open') throw new Error(`the state database ${this.#directory} is closed`)
    throw new StateDamagedError(`the state database ${this.#directory} is damaged: ${fault}`)
  }

  async verifyCompacted(verified?: ReadonlySet<number>): Promise<void> {
    await this.#watch.update(verified)
    if (this.#watch.fault !== null) throw new StateDamagedError(this.#watch.fault)
  }

  async hasName(): Promise<boolean> {
    return (await inodeOf(this.#platform.disk, this.#directory)) === this.#inode
  }

  compact(from: Buffer, to: Buffer): Promise<void> {
    const level = this.#level as Level<Buffer, Buffer> & Compacting
    return level.compactRange(from, to, { keyEncoding: 'buffer' })
  }

  /**
   * Reopens the database. A failed write, for example on a full disk, may leave half a record in
   * LevelDB's log, and a restart would lose everything after it. LevelDB also rejects all writes
   * after a failed sync or compaction. A reopened database turns its log into a table and starts a
   * new log.
   */
  async #reopen(): Promise<void> {
    if (this.#closed) throw new Error(`the state database ${this.#directory} is closed`)
    const { totalBytes, freeBytes } = await this.#platform.disk.space(this.#directory)
    if (totalBytes > 0 && freeBytes < REOPEN_BYTES) {
      throw new Error(
        `the state database ${this.#directory} needs disk space: ${freeBytes} bytes are free, ${REOPEN_BYTES} are needed`
      )
    }
    await this.#level.close()
    // Creating an empty database to replace a missing one would lose the state at the next start.
    this.#level = await openLevel(this.#directory, this.#platform.disk, this.#logger, false)
    this.#failed = false
    this.#logger.info('The state database was reopened after a failed write', {
      directory: this.#directory
    })
  }

  /** Waits for pending writes and closes. */
  async close(): Promise<void> {
    this.#closed = true
    await this.#writes.settled()
    await this.#level.close()
    await this.#watch.close()
  }
}
