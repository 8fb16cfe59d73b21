import type { Faults } from '../../core/index.ts'
import { ENTRY_HEADER_BYTES, type Entry } from '../entry.ts'
import { DamagedEntryError, LogError, TrimmedError } from '../errors.ts'
import { getUnit, type IndexFile, UNIT_BYTES, unitOf } from '../indexFile.ts'
import type { EntryReader } from '../reader.ts'
import type { Segments } from '../segments.ts'
import { ignoreShortage } from '../shortage.ts'
import type { VerifiedRange } from '../types.ts'

/** Consecutive faults that are listed of a sealed segment. A deleted one may have millions. */
export const RUN_FAULTS_MAX = 1024

export interface VerifyHost {
  readonly segmentFiles: Segments
  readonly units: IndexFile
  readonly faults: Faults
  readonly firstIndex: number
  readonly writtenIndex: number
  /** Counts truncations. A read that spans one proves nothing. */
  readonly truncations: number
}

/**
 * Reads written entries and their index units from the disk itself, bypassing the caches, and
 * reports damage as any reader does. Rewrites damaged units. Calls `visit` with all valid entries,
 * in order.
 */
export async function verifyRange(
  host: VerifyHost,
  reader: EntryReader,
  fromIndex: number,
  maxBytes: number,
  visit: (entries: readonly Entry[]) => void
): Promise<VerifiedRange> {
  let nextIndex = Math.max(fromIndex, host.firstIndex)
  let bytes = 0
  let damagedEntries = 0
  let repairedUnits = 0
  while (bytes < maxBytes && nextIndex <= host.writtenIndex) {
    nextIndex = skipLongRun(host, nextIndex)
    if (host.faults.has(nextIndex)) {
      damagedEntries += 1
      nextIndex += 1
      continue
    }
    const { truncations } = host
    let entries: readonly Entry[]
    try {
      entries = await reader.entriesFrom(nextIndex, maxBytes - bytes)
    } catch (error) {
      if (error instanceof TrimmedError) nextIndex = Math.max(nextIndex + 1, host.firstIndex)
      else if (error instanceof DamagedEntryError) {
        damagedEntries += 1
        bytes += ENTRY_HEADER_BYTES
        nextIndex += 1
      } else if (error instanceof LogError && truncations !== host.truncations) break
      else throw error
      continue
    }
    for (const entry of entries) bytes += entry.bytes.length
    visit(entries)
    repairedUnits += await repairUnits(host, entries, truncations)
    nextIndex += entries.length
  }
  return { nextIndex, bytes, damagedEntries, repairedUnits }
}

/** Returns `index`, or its segment's last entry if enough faults before it are listed. */
function skipLongRun({ faults, segmentFiles }: VerifyHost, index: number): number {
  if (!faults.has(index - 1) || !faults.has(index - RUN_FAULTS_MAX)) return index
  const segment = segmentFiles.ofIndex(index - RUN_FAULTS_MAX)
  return Math.max(index, (segmentFiles.next(segment)?.firstIndex ?? 0) - 1)
}

async function repairUnits(
  host: VerifyHost,
  entries: readonly Entry[],
  truncations: number
): Promise<number> {
  const first = entries[0]!.index
  const count = Math.min(entries.length, host.units.writtenIndex - first + 1)
  if (count <= 0) return 0
  const raw = await host.units.readRaw(first, count)
  let repaired = 0
  for (let i = 0; i < count; i++) {
    const { index, position } = entries[i]!
    const unit = unitOf(entries[i]!)
    const found = getUnit(raw, i * UNIT_BYTES, index)
    const isSame = found?.headerCrc === unit.headerCrc && found.position === position
    if (isSame && found.bodyCrc === unit.bodyCrc) continue
    if (truncations !== host.truncations || index < host.firstIndex) return repaired
    await host.units.rewrite(index, unit).catch(ignoreShortage)
    repaired += 1
  }
  return repaired
}
