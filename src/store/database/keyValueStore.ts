/**
 * An ordered key-value store: LevelDB in production (levelStore.ts), memory in tests and
 * simulations.
 */
export interface KeyValueStore {
  /**
   * Returns all pairs with `from` <= key < `to` in ascending order, in blocks. `blockPairs` is a
   * hint for callers that may stop early: the maximum size of a block. An iteration does not see
   * writes that follow its start.
   */
  entries(
    from: Buffer,
    to: Buffer,
    blockPairs?: number
  ): AsyncIterable<readonly (readonly [Buffer, Buffer])[]>
  /** Returns the value of each key; undefined for a missing one. */
  getMany(keys: Buffer[]): Promise<(Buffer | undefined)[]>
  /**
   * Writes all changes or none. With `sync` they are on the disk when it resolves, and so are all
   * earlier ones.
   */
  write(changes: Iterable<KeyValueChange>, options: { sync: boolean }): Promise<void>
  /** Resolves when deleted keys in [`from`, `to`) no longer slow down reads. */
  compact(from: Buffer, to: Buffer): Promise<void>
  /**
   * Verifies the checksums of its files, which reads do not. Awaits `onRead` after each file.
   * Rejects with StateDamagedError, or with the disk's error. Absent if it has no files.
   */
  verify?(onRead: (bytes: number) => Promise<void>): Promise<void>
  /** As `verify`, for the files that compactions have replaced since the last call. */
  verifyCompacted?(): Promise<void>
  /** Resolves to false if its directory was emptied, moved or replaced since it was opened. */
  hasName?(): Promise<boolean>
  close(): Promise<void>
}

/**
 * Value of records whose key contains all the information. It is not empty, because classic-level
 * 3.0.0 leaks 32 bytes for each empty value that it writes.
 */
export const NO_VALUE: Buffer = Buffer.alloc(1)

/** A `value` of null deletes the key. */
export interface KeyValueChange {
  key: Buffer
  value: Buffer | null
}

/** Deletes the records from `from` to before `to`, with one write for each block. */
export async function deleteRange(
  state: KeyValueStore,
  { from, to }: { from: Buffer; to: Buffer },
  options: { sync: boolean }
): Promise<void> {
  for await (const block of state.entries(from, to)) {
    const changes = block.map(([key]) => ({ key, value: null }))
    await state.write(changes, options)
  }
}

/**
 * Another process has locked the directory, or it cannot be read. The message states which, and
 * what to do.
 */
export class StateOpenError extends Error {
  override readonly name = 'StateOpenError'
}

/** The database is damaged. All of it can be rebuilt from the log. */
export class StateDamagedError extends Error {
  override readonly name = 'StateDamagedError'
}
