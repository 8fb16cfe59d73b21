/**
 * Fills an empty directory with a log of entries created elsewhere. `makeNewGroup` then assigns it
 * an owner.
 */
import {
  ENTRY_HEADER_BYTES,
  LogCopy,
  type LogOptions,
  type Manifest,
  type MissingPart,
  openLog,
  positionAfter,
  sealEntry,
  switchToCopy,
  UNITS_PER_INDEX_FILE
} from '../log/index.ts'
import type { Proposal } from '../types.ts'
import { encodeConfiguration } from '../wire/index.ts'
import { Writes } from './writes.ts'

const TERM = 1
/** Size of a request for a part of a copied log. */
const CHUNK_BYTES = 1024 * 1024
/** Entries are prepared while up to this many bytes are being written. */
const QUEUED_BYTES_MAX = 8 * 1024 * 1024

/** A proposal with its time, ms since 1970. */
export interface DatedProposal extends Omit<Proposal, 'appended'> {
  readonly timeMs: number
}

/** `directory` must be empty. */
export type NewLogOptions = Pick<
  LogOptions,
  'disk' | 'clock' | 'random' | 'logger' | 'directory' | 'segmentBytes' | 'bootId'
>

/**
 * Resolves when all entries are on disk. Rejects with the error of a proposal or of the disk.
 */
export async function writeNewLog(
  options: NewLogOptions,
  proposals: AsyncIterable<DatedProposal>
): Promise<void> {
  const { segmentBytes } = options
  const log = await openLog({
    ...options,
    flushMode: 'sync',
    flushIntervalMs: 1000,
    tailCacheBytes: 16 * 1024 * 1024,
    prepare: { aheadBytes: 0, spare: false }
  })
  try {
    const writes = new Writes(log)
    let written = Promise.resolve()
    for await (const proposal of proposals) {
      if (writes.failure !== null) throw writes.failure
      const { bytes, kind, flags, count } = proposal
      const position = positionAfter(log.endPosition, bytes.length, segmentBytes)
      const timeMs = Math.max(proposal.timeMs, log.lastTimeMs)
      proposal.seal(position + ENTRY_HEADER_BYTES, timeMs)
      const index = log.lastIndex + 1
      const location = { index, term: TERM, position, prevCrc: log.lastHeaderCrc }
      written = writes.append(sealEntry(bytes, { ...location, kind, flags, count, timeMs }))
      // The next entry or the next `await` reports its error.
      written.catch(() => {})
      log.commitTo(index)
      log.release(index)
      if (log.queuedBytes >= QUEUED_BYTES_MAX) await written
    }
    await written
  } finally {
    await log.close({ orderly: true })
  }
}

/**
 * Fills an empty directory with the log and the state of a snapshot, and verifies every entry.
 * Load the state (`pendingInstall`) before `makeNewGroup`, which removes it. `read` returns at
 * least the beginning of a part. Rejects with CopyDamagedError if the bytes are not those of the
 * manifest.
 */
export async function copyNewLog(
  options: NewLogOptions,
  manifest: Manifest,
  read: (part: MissingPart) => Promise<Buffer>
): Promise<void> {
  const { disk, clock, directory } = options
  await writeNewLog(options, nothing())
  const copy = await LogCopy.open(disk, clock, directory, manifest, UNITS_PER_INDEX_FILE)
  try {
    for (;;) {
      const part = await copy.nextMissing(CHUNK_BYTES)
      if (part === null) break
      await copy.write(part, await read(part))
    }
  } finally {
    await copy.close()
  }
  const configurationBody = Buffer.from(encodeConfiguration(manifest.configuration))
  const location = { disk, clock, directory, unitsPerIndexFile: UNITS_PER_INDEX_FILE }
  await switchToCopy({ ...location, configurationBody }, manifest, null)
}

async function* nothing(): AsyncGenerator<never> {}
