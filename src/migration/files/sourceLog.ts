/**
 * Reads the messages of a RocketMQ store in order: the CommitLog of a master or slave, then the log
 * of a DLedger node that continued it. DLedger has a header of 48 bytes before each message.
 */
import { join } from 'node:path'
import type { Disk, DiskFile } from '../../platform/index.ts'
import { getInt32 } from '../../protocol/index.ts'
import { QUEUE_FILE_NAME } from '../../store/parts.ts'
import { isLedgerMagic, ledgerRecordAt, type RecordStep, recordAt } from './records.ts'

const WINDOW_BYTES = 8 * 1024 * 1024
const LEDGER_NAME = /^dledger-/

interface SourceFile {
  readonly path: string
  /** Log position of its first byte. */
  readonly firstPosition: number
  readonly isLedger: boolean
  readonly bytes: number
}

/** Messages that share one buffer, valid until the next block is requested. */
export interface SourceBlock {
  readonly bytes: Buffer
  /** Start of each message in `bytes`. */
  readonly starts: readonly number[]
  /**
   * Position of the block's first byte across all files. Unlike log positions, it never decreases.
   */
  readonly firstByte: number
}

export type LogEndPosition = Awaited<ReturnType<SourceLog['end']>>

export class SourceError extends Error {
  override readonly name = 'SourceError'
}

export class SourceLog {
  readonly #disk: Disk
  readonly #files: readonly SourceFile[]
  /** Size of all files, including the unused rest of the last. */
  readonly bytes: number

  private constructor(disk: Disk, files: readonly SourceFile[]) {
    this.#disk = disk
    this.#files = files
    this.bytes = files.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /**
   * Opens the log of the broker with its storePathRootDir in `root`. `paths`: [storePathCommitLog],
   * or [storePathDLedgerCommitLog], or both, separated by commas; undefined for RocketMQ's
   * defaults. Rejects with SourceError if there is no log, or a part of it is missing.
   */
  static async open(disk: Disk, root: string, paths?: string): Promise<SourceLog> {
    const directories = paths?.split(',').map(path => path.trim()) ?? [
      join(root, 'commitlog'),
      root
    ]
    const ledgers: string[] = []
    for (const directory of directories)
      for (const { name } of await disk.list(directory))
        if (LEDGER_NAME.test(name)) ledgers.push(join(directory, name, 'data'))
    if (ledgers.length > 1)
      throw new SourceError(
        `there are logs of several DLedger nodes: specify that of the last leader with -l: ${ledgers.join(', ')}`
      )
    const files: SourceFile[] = []
    for (const directory of new Set([...directories, ...ledgers])) {
      const found = (await disk.list(directory)).filter(({ name }) => QUEUE_FILE_NAME.test(name))
      const [first] = found
      const isLedger =
        ledgers.includes(directory) ||
        (first !== undefined && (await beginsWithEntry(disk, join(directory, first.name))))
      for (const { name, bytes } of found)
        files.push({ path: join(directory, name), firstPosition: Number(name), isLedger, bytes })
    }
    if (files.length === 0)
      throw new SourceError(
        `${directories.join(' and ')} contain no CommitLog: specify its storePathCommitLog with -l`
      )
    files.sort(
      (a, b) => Number(a.isLedger) - Number(b.isLedger) || a.firstPosition - b.firstPosition
    )
    for (const [at, next] of files.entries()) {
      const file = files[at - 1]
      if (file?.isLedger !== next.isLedger) continue
      const end = file.firstPosition + file.bytes
      if (end !== next.firstPosition)
        throw new SourceError(
          `the log has no file for byte ${end}, between ${file.path} and ${next.path}: if it is on several disks, specify all directories with -l, separated by commas`
        )
    }
    return new SourceLog(disk, files)
  }

  /** Whether a DLedger node has written the end of the log. */
  get isLedger(): boolean {
    return this.#files.at(-1)!.isLedger
  }

  /** Position of the first file. */
  get firstPosition(): number {
    return this.#files[0]!.firstPosition
  }

  /** Returns the file that contains a position, null if there is none. */
  fileAt(position: number): SourceFile | null {
    const contains = ({ firstPosition, bytes }: SourceFile): boolean =>
      position >= firstPosition && position < firstPosition + bytes
    return this.#files.findLast(contains) ?? null
  }

  /** Position of the last file. */
  get lastPosition(): number {
    return this.#files.at(-1)!.firstPosition
  }

  /** Returns the path of the file that begins at this position, null if there is none. */
  pathOf(position: number): string | null {
    return this.#files.find(({ firstPosition }) => firstPosition === position)?.path ?? null
  }

  /** Returns the last file with a message, and the end of its messages in bytes. */
  async end(): Promise<{ path: string; filePosition: number; at: number; fileBytes: number }> {
    for (const file of [...this.#files].reverse()) {
      const open = await this.#disk.open(file.path)
      try {
        const reader = new FileReader(open, file, 0)
        if (file !== this.#files[0] && !(await reader.begins())) continue
        for await (const _ of reader.blocks());
        const fileBytes = await open.size()
        const { path, firstPosition: filePosition } = file
        return { path, filePosition, at: reader.endedAt ?? fileBytes, fileBytes }
      } finally {
        await open.close()
      }
    }
    throw new SourceError('the log has no file')
  }

  /**
   * Returns all messages up to the first incomplete one, where the log also ends for RocketMQ.
   * Rejects with SourceError if complete messages follow in a later file, which means that the log
   * is damaged in the middle.
   */
  async *blocks(): AsyncGenerator<SourceBlock> {
    let firstByte = 0
    let end: { file: SourceFile; at: number } | null = null
    for (const file of this.#files) {
      const open = await this.#disk.open(file.path)
      try {
        const reader = new FileReader(open, file, firstByte)
        if (end?.file.isLedger === file.isLedger) {
          if (!(await reader.begins())) continue
          throw new SourceError(
            `${end.file.path} is damaged at byte ${end.at}, and more messages follow in ${file.path}: use the store of another replica`
          )
        }
        yield* reader.blocks()
        if (reader.endedAt !== null) end = { file, at: reader.endedAt }
        firstByte += await open.size()
      } finally {
        await open.close()
      }
    }
  }
}

class FileReader {
  /** First byte that starts no complete message; null if the file is full. */
  endedAt: number | null = null
  readonly #file: DiskFile
  readonly #source: SourceFile
  readonly #firstByte: number

  constructor(file: DiskFile, source: SourceFile, firstByte: number) {
    this.#file = file
    this.#source = source
    this.#firstByte = firstByte
  }

  /** Whether the file starts with a complete message. */
  async begins(): Promise<boolean> {
    for await (const _ of this.blocks()) return true
    return false
  }

  async *blocks(): AsyncGenerator<SourceBlock> {
    const read = this.#source.isLedger ? ledgerRecordAt : recordAt
    const size = await this.#file.size()
    let window = Buffer.allocUnsafeSlow(Math.min(WINDOW_BYTES, size))
    let start = 0
    while (start < size) {
      const requested = Math.min(window.length, size - start)
      const bytesRead = await this.#file.read(window, 0, requested, start)
      const bytes = window.subarray(0, bytesRead)
      const isLast = start + bytesRead >= size || bytesRead < requested
      const starts: number[] = []
      let at = 0
      let step: RecordStep = null
      for (;;) {
        step = read(bytes, at, this.#source.firstPosition + start + at)
        if (step === null || step === 'end' || 'blankEnd' in step) break
        if (step.messageAt !== null) starts.push(step.messageAt)
        at = step.next
      }
      if (starts.length > 0) yield { bytes, starts, firstByte: this.#firstByte + start }
      const isFull = step === null ? isLast && at === bytesRead : step !== 'end'
      if (isFull) return
      if (step === 'end' || isLast) {
        this.endedAt = start + at
        return
      }
      // The message is larger than the window.
      if (at === 0) window = Buffer.allocUnsafeSlow(Math.min(window.length * 2, size))
      start += at
    }
  }
}

/**
 * Whether the file begins with an entry of DLedger. A CommitLog has the size of a message there.
 */
async function beginsWithEntry(disk: Disk, path: string): Promise<boolean> {
  const file = await disk.open(path)
  try {
    const head = Buffer.alloc(4)
    await file.read(head, 0, head.length, 0)
    return isLedgerMagic(getInt32(head, 0))
  } finally {
    await file.close()
  }
}
