import type { Logger } from '../../../platform/index.ts'
import type { LogFiles } from '../logParts.ts'
import type { Segment } from '../segments.ts'
import type { VerifiedRange } from '../types.ts'

/** Sealed segments that one check looks up. */
const SEGMENTS_PER_CHECK = 64
const VERIFY_BYTES = 256 * 1024

export interface FileNamesHost {
  verify(fromIndex: number, maxBytes: number): Promise<VerifiedRange>
  fail(operation: 'write', error: Error): void
}

/**
 * Finds files of the log that were deleted, moved or replaced. Their open descriptors keep working,
 * so the member would acknowledge entries that its next start does not find.
 */
export class FileNames {
  readonly #host: FileNamesHost
  readonly #files: LogFiles
  readonly #logger: Logger
  /** Index of the next sealed segment in their list. */
  #next = 0
  #verifying: Promise<void> = Promise.resolve()

  constructor(host: FileNamesHost, files: LogFiles, logger: Logger) {
    this.#host = host
    this.#files = files
    this.#logger = logger
  }

  /** See `RaftLog.checkFiles`. */
  async check(): Promise<void> {
    const { segments, hardState, journal } = this.#files
    const last = segments.last()
    if ((await last.file)?.hasName === undefined && last.file !== null) return
    let name: string | null = null
    if (await this.#isLost(last)) name = last.path
    else if (!(await hardState.hasName())) name = 'raft/hardstate'
    else if (!(await journal.hasName())) name = 'raft/journal'
    if (name !== null) {
      this.#host.fail('write', new Error(`${name} was deleted, moved or replaced while in use`))
      return
    }
    if (this.#next >= segments.list.length - 1) this.#next = 0
    const sealed = segments.list.slice(0, -1).slice(this.#next, this.#next + SEGMENTS_PER_CHECK)
    this.#next += SEGMENTS_PER_CHECK
    for (const segment of sealed) {
      // A descriptor that is in use is closed by a later check.
      if (!(await this.#isLost(segment)) || segment.users > 0) continue
      this.#logger.error('LMQ1080: A segment of the log was deleted, moved or replaced', {
        path: segment.path
      })
      await segments.closeFile(segment)
      await segments.acquire(segment)
      segments.release(segment)
      // Readers and the scrubber find whatever a failed verification leaves.
      this.#verifying = this.#verifying.then(() => this.#verify(segment)).catch(() => {})
    }
  }

  async #isLost(segment: Segment): Promise<boolean> {
    const { segments } = this.#files
    if (segment.retired) return false
    if (segment.file === null)
      return !(await segments.disk.exists(segment.path)) && !segment.retired
    const hasName = await segments.using(segment, async file => file.hasName?.())
    return hasName === false && !segment.retired
  }

  /** Reads the segment's entries, so that missing ones are repaired like other damage. */
  async #verify(segment: Segment): Promise<void> {
    const end = this.#files.segments.next(segment)?.firstIndex ?? 0
    for (let index = segment.firstIndex; index < end && !segment.retired; ) {
      const { nextIndex } = await this.#host.verify(index, VERIFY_BYTES)
      if (nextIndex <= index) return
      index = nextIndex
    }
  }
}
