/** Reads what is still readable in damaged files of moved messages, for a write-off (R-S7). */
import {
  ByteRange,
  bodyCrcOf,
  getBodyCrc,
  getBodyRange,
  MAGIC_AT,
  MAGIC_V1,
  MAGIC_V2,
  STORED_MESSAGE_FIXED_BYTES
} from '../../protocol/index.ts'
import type { SegmentRange } from '../metadata/moved.ts'
import type { Directory } from '../sorted/directory.ts'
import { StoredMessageView } from '../storedMessageView.ts'
import { MovedFile, type MovedVisitor, type ReadBytes, type Window } from './movedFile.ts'
import { ifMovedDamaged } from './movedFiles.ts'

const STEP_BYTES = 1024 * 1024

/** One member's file of a segment. `read` rejects with MovedDamagedError for unreadable bytes. */
export interface DamagedCopy {
  readonly bytes: number
  readonly read: ReadBytes
}

interface Found {
  readonly position: number
  readonly bytes: Buffer
  /** False if the checksum of its block is lost, so that only its body could be verified. */
  readonly isVerified: boolean
}

/**
 * Visits in log order each message that at least one copy has. It has one window of each copy in
 * memory at a time. Rejects with any error of a copy other than damage.
 */
export async function salvage(
  segment: SegmentRange,
  copies: readonly DamagedCopy[],
  visitor: MovedVisitor
): Promise<void> {
  const cursors = copies.map(copy => new Cursor(windowsOf(segment, copy)))
  const view = new StoredMessageView()
  let bytes = 0
  for (let position = segment.first; ; ) {
    let next: Found | undefined
    for (const cursor of cursors) {
      const found = cursor.from(position) ?? (await cursor.load(position))
      if (found !== undefined && (next === undefined || precedes(found, next))) next = found
    }
    if (next === undefined) return
    view.read(next.bytes, 0, next.bytes.length)
    visitor.message(view)
    position = next.position + 1
    bytes += next.bytes.length
    if (bytes < STEP_BYTES) continue
    await visitor.pause(bytes)
    bytes = 0
  }
}

function precedes(one: Found, other: Found): boolean {
  return one.position === other.position ? !other.isVerified : one.position < other.position
}

/** Advances through the messages of one copy. */
class Cursor {
  readonly #windows: AsyncGenerator<Found[], void>
  /** The rest of the current window, last message first. */
  #rest: Found[] = []

  constructor(windows: AsyncGenerator<Found[], void>) {
    this.#windows = windows
  }

  /** Returns the first message of the current window from a position on. */
  from(position: number): Found | undefined {
    while ((this.#rest.at(-1)?.position ?? position) < position) this.#rest.pop()
    return this.#rest.at(-1)
  }

  /** As `from`, in the following windows. */
  async load(position: number): Promise<Found | undefined> {
    while (this.from(position) === undefined) {
      const window = await this.#windows.next()
      if (window.done) return undefined
      this.#rest = window.value.sort((a, b) => b.position - a.position)
    }
    return this.from(position)
  }
}

/** Yields the readable messages of each window, in any order. */
async function* windowsOf(segment: SegmentRange, copy: DamagedCopy): AsyncGenerator<Found[], void> {
  const file = new MovedFile(segment, copy.bytes, copy.read)
  const contents = await file.contents().catch(ifMovedDamaged)
  if (contents === null) return yield* search(segment, copy, 0, copy.bytes)
  for (const window of contents.windows) {
    const directory = await file.directory(window).catch(ifMovedDamaged)
    const [, blocksAt, rowsAt] = window
    if (directory === null) yield* search(segment, copy, blocksAt, rowsAt)
    else yield await messagesOf(file, window, directory)
  }
}

async function messagesOf(file: MovedFile, window: Window, directory: Directory): Promise<Found[]> {
  const found: Found[] = []
  const view = new StoredMessageView()
  const add = async (from: number, until: number): Promise<void> => {
    const blocks = await file.blocks(window, directory, from, until).catch(ifMovedDamaged)
    if (blocks === null && until - from > 1)
      for (let block = from; block < until; block++) await add(block, block + 1)
    for (const block of blocks ?? [])
      for (let at = 0; view.read(block, at, block.length) === null; at += view.size) {
        const bytes = block.subarray(at, at + view.size)
        found.push({ position: view.physicalOffset, bytes, isVerified: true })
      }
  }
  for (let from = 0; from < directory.blocks; from = directory.blockAfter(from, STEP_BYTES))
    await add(from, directory.blockAfter(from, STEP_BYTES))
  return found
}

/**
 * As `windowsOf`, for the bytes [from, end) of a file whose directory or table of contents is lost.
 * Without it, one damaged sector would lose a whole file. Messages are recognized by their format.
 */
async function* search(
  segment: SegmentRange,
  copy: DamagedCopy,
  from: number,
  end: number
): AsyncGenerator<Found[], void> {
  let found: Found[] = []
  let [lastPosition, lastEnd] = [-1, from]
  for (let at = from; at + STORED_MESSAGE_FIXED_BYTES <= end; ) {
    const length = Math.min(STEP_BYTES, end - at)
    const step = (await copy.read(at, length).catch(ifMovedDamaged)) ?? Buffer.alloc(length)
    let i = 0
    while (i + STORED_MESSAGE_FIXED_BYTES <= step.length) {
      const size = sizeAt(step, i, Math.min(end - at - i, segment.end - segment.first))
      let bytes = size === 0 ? null : step.subarray(i, i + size)
      if (bytes !== null && bytes.length < size)
        bytes = await copy.read(at + i, size).catch(ifMovedDamaged)
      const position = bytes === null ? -1 : positionOf(bytes)
      if (position < segment.first || position >= segment.end) {
        i += 1
        continue
      }
      // A window begins after the rows of the one before, and all its positions are higher.
      if (at + i > lastEnd && position > lastPosition) {
        yield found
        found = []
      }
      found.push({ position, bytes: bytes!, isVerified: false })
      lastPosition = Math.max(lastPosition, position)
      i += size
      lastEnd = at + i
    }
    at += i || length
  }
  yield found
}

/** Returns the size of the message that seems to begin at `at`; 0 if none does. */
function sizeAt(bytes: Buffer, at: number, sizeMax: number): number {
  const magic = bytes.readUInt32BE(at + MAGIC_AT)
  const size = bytes.readUInt32BE(at)
  return (magic === MAGIC_V1 || magic === MAGIC_V2) && size <= sizeMax ? size : 0
}

/** Returns the position of a well-formed message with an intact body; otherwise -1. */
function positionOf(message: Buffer): number {
  const view = new StoredMessageView()
  if (view.read(message, 0, message.length) !== null) return -1
  const body = new ByteRange()
  getBodyRange(message, 0, body)
  const isIntact = bodyCrcOf(message.subarray(body.start, body.end)) === getBodyCrc(message, 0)
  return isIntact ? view.physicalOffset : -1
}
