/** Reads the messages of a part of the log, wherever they are, to rebuild derived data. */
import { ENTRY_HEADER_BYTES, type Entry, EntryKind, type LogReader } from '../../raft/index.ts'
import { MovedDamagedError } from '../moved/movedFile.ts'
import type { WholeLog } from '../read/wholeLog.ts'
import { StoredMessageView } from '../storedMessageView.ts'
import { FLAG_COMMANDS_TRAILER, trailerStart } from '../tables/commandCodec.ts'

const READ_BYTES = 1024 * 1024

export interface ScanRange {
  /** Starts with the entry that contains this position, or with the first one that is left. */
  readonly fromPosition: number
  /** Messages from this position on are skipped. */
  readonly endPosition: number
}

export interface ScanVisitor {
  /**
   * `message` is refilled for each call. Its properties are not scanned. `entryIndex` is 0 for a
   * moved one.
   */
  message(message: StoredMessageView, entryIndex: number): void
  /** Called after each chunk of the log with its size. Returns whether to continue. */
  chunkDone(bytes: number): Promise<boolean>
  /**
   * Called if a chunk is unreadable. Resolve to retry, reject to end the scan. Damaged entries are
   * repaired meanwhile.
   */
  readFailed(error: unknown): Promise<void>
}

export async function scanMessages(
  log: LogReader,
  whole: WholeLog,
  range: ScanRange,
  visitor: ScanVisitor
): Promise<void> {
  const { fromPosition, endPosition } = range
  const view = new StoredMessageView()
  let index = fromPosition <= log.startPosition ? log.firstIndex : await log.indexAt(fromPosition)
  let position = fromPosition
  let stored: { readonly until: number; readonly chunks: AsyncIterator<readonly Entry[]> } | null =
    null
  for (;;) {
    if (position < log.startPosition) position = await scanMoved(whole, position, range, visitor)
    if (whole.keptFrom(position) >= endPosition) return
    let entries: readonly Entry[]
    try {
      if (whole.isRemote(position)) {
        const until = Math.min(log.startPosition, endPosition)
        stored ??= { until, chunks: whole.storedEntries(position, until) }
        const chunk: IteratorResult<readonly Entry[]> = await stored.chunks.next()
        if (chunk.done === true) {
          position = Math.max(position, stored.until)
          stored = null
          continue
        }
        entries = chunk.value
      } else entries = await log.readEntries(Math.max(index, log.firstIndex), READ_BYTES)
    } catch (error) {
      stored = null
      await visitor.readFailed(error)
      continue
    }
    let bytes = 0
    for (const entry of entries) {
      if (entry.position >= endPosition) return
      bytes += entry.bytes.length
      index = entry.index + 1
      position = entry.position + entry.bytes.length
      if (entry.kind !== EntryKind.messages) continue
      visitMessages(entry, view, message => {
        if (entry.position + message.at < endPosition) visitor.message(message, entry.index)
      })
    }
    if (entries.length === 0) return
    if (!(await visitor.chunkDone(bytes))) return
  }
}

/**
 * Visits the moved messages from a position on. Resolves to where the log or the bucket continues,
 * or to the range's end if the visitor has ended the scan.
 */
async function scanMoved(
  whole: WholeLog,
  from: number,
  { endPosition }: ScanRange,
  visitor: ScanVisitor
): Promise<number> {
  let position = whole.keptFrom(from)
  const message = (view: StoredMessageView): void => {
    if (view.physicalOffset < position) return
    position = view.physicalOffset + view.size
    visitor.message(view, 0)
  }
  const pause = async (bytes: number): Promise<void> => {
    if (position < endPosition && !(await visitor.chunkDone(bytes))) position = endPosition
  }
  while (position < endPosition && whole.isMoved(position)) {
    try {
      const end = await whole.scanMoved(position, endPosition, { message, pause })
      position = Math.max(position, end)
    } catch (error) {
      if (!(error instanceof MovedDamagedError)) throw error
      await visitor.readFailed(error)
    }
    position = whole.keptFrom(position)
  }
  return position
}

/** Refills `view` with each message of an entry of messages, and calls `visit`. */
export function visitMessages(
  { flags, bytes, count, index }: Entry,
  view: StoredMessageView,
  visit: (message: StoredMessageView) => void
): void {
  const hasCommands = (flags & FLAG_COMMANDS_TRAILER) !== 0
  const end = hasCommands ? trailerStart(bytes, ENTRY_HEADER_BYTES) : bytes.length
  for (let i = 0, at = ENTRY_HEADER_BYTES; i < count; i++, at += view.size) {
    const problem = view.read(bytes, at, end)
    if (problem !== null) throw new Error(`entry ${index}, byte ${at}: no message: ${problem}`)
    visit(view)
  }
}
