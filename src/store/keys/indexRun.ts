/**
 * Runs of the key index on the disk: files of sorted records (indexChunk.ts), searched by page and
 * merged as streams. A CRC-32 for each page of 256 records follows the records. It includes the
 * numbers of run and page, so that a misplaced page is detected too.
 */
import { crc32 } from 'node:zlib'
import { type Disk, type DiskFile, partitionPointIn } from '../../platform/index.ts'
import { getUint32, putInt32 } from '../../protocol/index.ts'
import {
  type IndexChunk,
  type KeySearch,
  RECORD_BYTES,
  RecordRange,
  recordHash,
  recordPosition,
  recordTime,
  searchSorted
} from './indexChunk.ts'
import { PAGE_RECORDS, type RunSummary } from './runSummary.ts'

const PAGE_BYTES = PAGE_RECORDS * RECORD_BYTES
const CRC_BYTES = 4
/** A multiple of a page. */
const STREAM_BYTES = 16 * PAGE_BYTES

/** Record of a run in the state database. Its file is `index/<sequence, 20 digits>`. */
export interface RunRecord {
  sequence: number
  /**
   * 0 for a run written from memory. Merging several runs of a level produces one of the next
   * level.
   */
  level: number
  records: number
  completeIndex: number
  firstPosition: number
  lastPosition: number
  beginTime: number
  endTime: number
  /** Present in a run for moved messages: the files whose keys it has. It outlives trims. */
  moved?: readonly IndexedFile[]
}

/** The first position of a file of moved messages, and its size when it was indexed. */
export type IndexedFile = readonly [first: number, bytes: number]

/** The run's file is damaged and is being rebuilt from the log. The caller should retry. */
export class RunDamagedError extends Error {
  override readonly name = 'RunDamagedError'
  readonly sequence: number
  constructor(sequence: number, what: string) {
    super(`run ${sequence} of the key index ${what}; it is being rebuilt from the log`)
    this.sequence = sequence
  }
}

/** Returns the size of its file. */
export function runBytes({ records }: RunRecord): number {
  return records * RECORD_BYTES + Math.ceil(records / PAGE_RECORDS) * CRC_BYTES
}

function pageCrc(sequence: number, page: number, bytes: Buffer): number {
  return crc32(bytes, (Math.imul(sequence, 65_599) + page) >>> 0)
}

/**
 * Reads `count` pages from `first` on into `target` and verifies them. Returns the number of record
 * bytes.
 */
async function readPages(
  file: DiskFile,
  run: RunRecord,
  first: number,
  count: number,
  target: Buffer
): Promise<number> {
  const from = first * PAGE_RECORDS
  const bytes = Math.min(count * PAGE_RECORDS, run.records - from) * RECORD_BYTES
  await readExactly(file, run, target, bytes, from * RECORD_BYTES)
  const pages = Math.ceil(bytes / PAGE_BYTES)
  const crcs = Buffer.allocUnsafe(pages * CRC_BYTES)
  await readExactly(file, run, crcs, crcs.length, run.records * RECORD_BYTES + first * CRC_BYTES)
  for (let i = 0; i < pages; i++) {
    const page = target.subarray(i * PAGE_BYTES, Math.min((i + 1) * PAGE_BYTES, bytes))
    if (pageCrc(run.sequence, first + i, page) === getUint32(crcs, i * CRC_BYTES)) continue
    throw new RunDamagedError(run.sequence, `is damaged in page ${first + i}`)
  }
  return bytes
}

/**
 * Reads and verifies the whole run, and awaits `visit` for each block of `blockPages` pages.
 * Rejects with RunDamagedError.
 */
export async function scanRun(
  file: DiskFile,
  run: RunRecord,
  visit: (records: Buffer) => void | Promise<void>,
  blockPages = STREAM_BYTES / PAGE_BYTES
): Promise<void> {
  for await (const records of blocksOf(file, run, blockPages)) await visit(records)
}

/** Yields the verified records in blocks that are valid until the next one. */
async function* blocksOf(
  file: DiskFile,
  run: RunRecord,
  blockPages: number
): AsyncGenerator<Buffer, void> {
  const target = Buffer.allocUnsafe(blockPages * PAGE_BYTES)
  for (let page = 0; page * PAGE_RECORDS < run.records; page += blockPages)
    yield target.subarray(0, await readPages(file, run, page, blockPages, target))
}

export function runFileName(sequence: number): string {
  return String(sequence).padStart(20, '0')
}

/** Returns positions of the hash within the time range, newest in the log first, at most `max`. */
export async function searchRun(
  file: DiskFile,
  run: RunRecord,
  summary: RunSummary | undefined,
  search: KeySearch,
  max: number,
  into: number[]
): Promise<void> {
  const { hash } = search
  const page = Buffer.allocUnsafe(PAGE_BYTES)
  const low =
    summary?.pagesUpTo(hash) ??
    (await partitionPointIn(0, Math.ceil(run.records / PAGE_RECORDS), async at => {
      await readPages(file, run, at, 1, page)
      return recordHash(page, 0) <= hash
    }))
  // The hash's records end in the last page that starts at or below it, and may start several pages
  // earlier.
  const targetLength = into.length + max
  for (let at = low - 1; at >= 0 && into.length < targetLength; at--) {
    const records = (await readPages(file, run, at, 1, page)) / RECORD_BYTES
    const left = targetLength - into.length
    searchSorted(page, records, search, left, into)
    if (recordHash(page, 0) !== hash) return
  }
}

/** Sorted records from memory or from a file. */
export class RecordStream {
  /** Number of all its records. */
  readonly records: number
  bytes: Uint8Array = Buffer.alloc(0)
  at = 0
  end = 0
  readonly #blocks: Iterator<Buffer, void> | AsyncIterator<Buffer, void>

  private constructor(
    records: number,
    blocks: Iterator<Buffer, void> | AsyncIterator<Buffer, void>
  ) {
    this.records = records
    this.#blocks = blocks
  }

  static ofMemory(chunk: IndexChunk): RecordStream {
    return new RecordStream(chunk.records, chunk.sortedBlocks())
  }

  static ofFile(file: DiskFile, run: RunRecord): RecordStream {
    return new RecordStream(run.records, blocksOf(file, run, STREAM_BYTES / PAGE_BYTES))
  }

  /** Returns false at the end. */
  async fill(): Promise<boolean> {
    const next = await this.#blocks.next()
    if (next.done === true) return false
    this.bytes = next.value
    this.at = 0
    this.end = next.value.length
    return true
  }
}

export interface MergedRun {
  records: number
  range: RecordRange
}

/**
 * Merges the streams into the file of a new run, without records below `startPosition`. Yields
 * after each 64 KiB. Fills `summary`, if there is one.
 */
export async function mergeRuns(
  disk: Disk,
  streams: RecordStream[],
  path: string,
  sequence: number,
  startPosition: number,
  summary: RunSummary | null
): Promise<MergedRun> {
  const file = await disk.open(path, { create: true })
  const range = new RecordRange()
  const crcs: Buffer[] = []
  let written = 0
  try {
    let live: RecordStream[] = []
    for (const stream of streams) if (await stream.fill()) live.push(stream)
    let out = Buffer.allocUnsafe(STREAM_BYTES)
    let outAt = 0
    const last = { hash: -1, position: -1 }
    while (live.length > 0) {
      const drained = drain(live, out, outAt, startPosition, last, range)
      outAt = drained.outAt
      if (outAt === STREAM_BYTES) {
        await file.write([out], written)
        crcs.push(crcsOf(sequence, written / PAGE_BYTES, out))
        summary?.add(out)
        written += outAt
        out = Buffer.allocUnsafe(STREAM_BYTES)
        outAt = 0
      }
      const { exhausted } = drained
      if (exhausted !== null && !(await exhausted.fill())) {
        live = live.filter(stream => stream !== exhausted)
      }
    }
    const rest = out.subarray(0, outAt)
    crcs.push(crcsOf(sequence, written / PAGE_BYTES, rest))
    summary?.add(rest)
    const trailer = Buffer.concat(crcs)
    if (outAt > 0) await file.write([rest], written)
    written += outAt
    if (trailer.length > 0) await file.write([trailer], written)
    await file.truncate(written + trailer.length)
    await file.datasync()
  } finally {
    await file.close()
  }
  return { records: written / RECORD_BYTES, range }
}

function crcsOf(sequence: number, firstPage: number, records: Buffer): Buffer {
  const pages = Math.ceil(records.length / PAGE_BYTES)
  const crcs = Buffer.allocUnsafe(pages * CRC_BYTES)
  for (let i = 0; i < pages; i++) {
    const page = records.subarray(i * PAGE_BYTES, (i + 1) * PAGE_BYTES)
    putInt32(crcs, i * CRC_BYTES, pageCrc(sequence, firstPage + i, page))
  }
  return crcs
}

/** Moves records until the output is full or a stream has none left in memory. */
function drain(
  live: readonly RecordStream[],
  out: Buffer,
  outAt: number,
  startPosition: number,
  last: { hash: number; position: number },
  range: RecordRange
): { outAt: number; exhausted: RecordStream | null } {
  while (outAt < out.length) {
    let min = live[0]!
    let hash = recordHash(min.bytes, min.at)
    let position = recordPosition(min.bytes, min.at)
    for (let i = 1; i < live.length; i++) {
      const stream = live[i]!
      const otherHash = recordHash(stream.bytes, stream.at)
      if (otherHash > hash) continue
      const otherPosition = recordPosition(stream.bytes, stream.at)
      if (otherHash === hash && otherPosition >= position) continue
      min = stream
      hash = otherHash
      position = otherPosition
    }
    // Skip a duplicate: a restart indexed the message again.
    const repeated = hash === last.hash && position === last.position
    if (position >= startPosition && !repeated) {
      // A view for `set` would cost more than this loop.
      const { bytes, at } = min
      for (let i = 0; i < RECORD_BYTES; i++) out[outAt++] = bytes[at + i]!
      range.add(position, recordTime(bytes, at))
      last.hash = hash
      last.position = position
    }
    min.at += RECORD_BYTES
    if (min.at === min.end) return { outAt, exhausted: min }
  }
  return { outAt, exhausted: null }
}

async function readExactly(
  file: DiskFile,
  run: RunRecord,
  target: Buffer,
  length: number,
  position: number
): Promise<void> {
  const read = await file.read(target, 0, length, position).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'EIO') return 0
    throw error
  })
  if (read === length) return
  throw new RunDamagedError(run.sequence, `has ${read} bytes at ${position}, not ${length}`)
}
