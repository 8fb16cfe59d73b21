/**
 * Content of a backup target:
 *
 *    log/<position>-<bytes>           a part of the log, from this position on
 *    state/<index>-<time>-<offset>    a part of the derived state as of entry <index>
 *    moved/<file>-<offset>            a part of a file of moved messages (`movedKey`)
 *    catalogs/<index>-<time>          the parts that a point needs, with their checksums
 *    points/<index>-<time>            the manifest of a snapshot; it makes the others valid
 *    latest/point                     the name of the newest point; written last
 *
 * Numbers have 20 digits. The name of a part may end with `-<attempt>` (R-H9). Parts of the log are
 * shared by all backups, and may overlap: committed bytes never change. Backups also share the
 * parts of a file of moved messages, until it is rewritten.
 */

import { crc32 } from 'node:zlib'
import { compareText } from '../../protocol/index.ts'
import type { CopiedFile } from '../../raft/index.ts'
import { paddedPosition } from '../sorted/directory.ts'
import type { BackupTarget } from './backupTarget.ts'
import { readIfExists } from './verify.ts'

/** Maximum size of a part. */
export const PART_BYTES = 16 * 1024 * 1024
/** Folder of the parts that tiered storage has sorted (sortedWindow.ts). */
export const SORTED_FOLDER = 'sorted'
export const MOVED_FOLDER = 'moved'

/** A restore point: a moment to which the group can be restored. */
export interface BackupPoint {
  /** Last entry of the log. */
  readonly index: number
  /** No message of the backup was stored after this time, ms since 1970. */
  readonly timeMs: number
}

/** Bytes [first, end) of the log, a state or a file of moved messages, in a file of the target. */
export interface StoredPart {
  readonly name: string
  readonly first: number
  readonly end: number
  /** 0 if the name has none. */
  readonly attempt: number
  /** CRC-32 of the file; null if unknown. */
  readonly crc: number | null
}

/** A file of moved messages, with the consecutive parts that cover it. */
export interface StoredFile extends CopiedFile {
  readonly parts: readonly StoredPart[]
}

/** The files of a point. Versions before this format wrote none. */
export interface Catalog {
  readonly log: readonly StoredPart[]
  /** Parts of sorted windows, with their names in `SORTED_FOLDER`. */
  readonly sorted?: readonly StoredPart[] | undefined
  readonly state: readonly StoredPart[]
  /** In log order. Absent if there are none. */
  readonly moved?: readonly StoredFile[] | undefined
  /** Position of the log at which the next backup continues to compare checksums. */
  readonly verifiedUntil: number
}

type Row = [first: number, end: number, attempt: number, crc: number | null]

interface EncodedCatalog extends Pick<Catalog, 'verifiedUntil'> {
  readonly log: Row[]
  readonly sorted?: Row[]
  readonly state: Row[]
  readonly moved?: (CopiedFile & { readonly parts: Row[] })[]
}

function isRow(row: Row): boolean {
  return Number.isSafeInteger(row[0]) && Number.isSafeInteger(row[1])
}

export function nameOf(...numbers: readonly number[]): string {
  return numbers.map(paddedPosition).join('-')
}

/** Returns the numbers in the name of a listed file; none if it is not ours. */
export function numbersOf(name: string): number[] {
  return /^\d{20}(-\d{20})*$/.test(name) ? name.split('-').map(Number) : []
}

export function withAttempt(name: string, attempt: number): string {
  return attempt === 0 ? name : `${name}-${nameOf(attempt)}`
}

export function pointName({ index, timeMs }: BackupPoint): string {
  return `points/${nameOf(index, timeMs)}`
}

export function catalogName({ index, timeMs }: BackupPoint): string {
  return `catalogs/${nameOf(index, timeMs)}`
}

export function logPart(...[first, end, attempt, crc]: Row): StoredPart {
  const name = withAttempt(`log/${nameOf(first, end - first)}`, attempt)
  return { name, first, end, attempt, crc }
}

export function statePart(point: BackupPoint, ...[first, end, attempt, crc]: Row): StoredPart {
  const name = withAttempt(`state/${nameOf(point.index, point.timeMs, first)}`, attempt)
  return { name, first, end, attempt, crc }
}

/**
 * Returns `<first position>-<end position>-<bytes>-<crc>`, which identifies the bytes of a file.
 * Rewrites, and the files of other members, have the same positions.
 */
export function movedKey({ name, bytes, crc }: CopiedFile): string {
  return `${name}-${nameOf(bytes, crc)}`
}

export function movedPart(file: CopiedFile, ...[first, end, attempt, crc]: Row): StoredPart {
  const name = withAttempt(`${MOVED_FOLDER}/${movedKey(file)}-${nameOf(first)}`, attempt)
  return { name, first, end, attempt, crc }
}

/** Returns the numbers of each listed name that has at least two, ascending. */
export async function numbersIn(target: BackupTarget, folder: string): Promise<number[][]> {
  const names = [...(await target.list(folder))].sort(compareText)
  return names.map(numbersOf).filter(({ length }) => length >= 2)
}

/** Returns the listed parts of the log, by position. */
export async function readLogParts(target: BackupTarget, folder = 'log'): Promise<StoredPart[]> {
  const parts = await numbersIn(target, folder)
  return parts.map(([first, bytes, attempt = 0]) => logPart(first!, first! + bytes!, attempt, null))
}

/** Returns the listed parts of all states, with the point to which each belongs. */
export async function readStateParts(
  target: BackupTarget
): Promise<{ name: string; point: BackupPoint; offset: number; attempt: number }[]> {
  const parts = await numbersIn(target, 'state')
  return parts.map(([index, timeMs, offset = 0, attempt = 0]) => {
    const point = { index: index!, timeMs: timeMs! }
    return { name: statePart(point, offset, offset, attempt, null).name, point, offset, attempt }
  })
}

/**
 * Returns a CRC-32 of four bytes, followed by JSON.
 * @throws RangeError for a part beyond position 2^53 - 1, for which `readCatalog` would drop all.
 */
export function encodeCatalog({ log, sorted, state, moved = [], ...rest }: Catalog): Buffer {
  const row = ({ first, end, attempt, crc }: StoredPart): Row => {
    const fields: Row = [first, end, attempt, crc]
    if (!isRow(fields)) throw new RangeError(`a part from ${first} to ${end}, limit 2^53 - 1`)
    return fields
  }
  const json = JSON.stringify({
    log: log.map(row),
    sorted: sorted?.map(row),
    state: state.map(row),
    moved:
      moved.length === 0 ? undefined : moved.map(file => ({ ...file, parts: file.parts.map(row) })),
    ...rest
  })
  const bytes = Buffer.from(`    ${json}`)
  bytes.writeUInt32BE(crc32(json), 0)
  return bytes
}

/** Resolves to null if the point has no catalog, or a damaged one. */
export async function readCatalog(
  target: Pick<BackupTarget, 'read'>,
  point: BackupPoint
): Promise<Catalog | null> {
  const bytes = await readIfExists(target, catalogName(point))
  if (bytes === null || bytes.length <= 4 || crc32(bytes.subarray(4)) !== bytes.readUInt32BE(0))
    return null
  const found = JSON.parse(bytes.toString('utf8', 4)) as EncodedCatalog
  if (![found.log, found.sorted ?? [], found.state].every(rows => rows.every(isRow))) return null
  return {
    ...found,
    log: found.log.map(row => logPart(...row)),
    sorted: found.sorted?.map(row => logPart(...row)),
    state: found.state.map(row => statePart(point, ...row)),
    moved: found.moved?.map(file => ({
      ...file,
      parts: file.parts.map(row => movedPart(file, ...row))
    }))
  }
}
