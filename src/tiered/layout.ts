/**
 * Layout of a tiered storage folder, `<group>/<id>`. It is a backup target
 * (store/backup/backupFiles.ts) with these additions:
 *
 *    log/<position>-<bytes>    sealed segments are split every 16 MiB and padded with zeros, so
 *                              the bytes of a part follow from the log alone (R-H3)
 *    sums/<position>           checksums of such a part; written after it
 *    index/<position>          queues and keys of the messages in 128 MiB (indexObjects.ts)
 *    moved/…                   only from before tiered storage was turned on (movedUploads.ts)
 *    sorted/…                  at feature level 4, `log` and `sums` of sealed segments are here,
 *                              in the order of store/backup/sortedWindow.ts
 *
 * The first two end with `-<attempt>` unless that is 0 (R-H9). `<group>/histories/<id>` marks each
 * folder, and `<group>/latest/history` contains the id of the newest one. Checksums, big-endian:
 *
 *    0  u32  crc      over the rest, continued from that of the object's name
 *    4  f64  entry    position of the entry with the part's first byte, or of the segment's end
 *   12  u32  …        CRC-32 of each block of 1 MiB
 */
import { crc32 } from 'node:zlib'
import {
  logPart,
  nameOf,
  PART_BYTES,
  SORTED_FOLDER,
  type StoredSegment,
  WINDOW_BYTES,
  windowNames,
  withAttempt
} from '../store/parts.ts'

export { PART_BYTES }
/** Unit of audits, and of reads from parts in log order. */
export const BLOCK_BYTES = 1024 * 1024
/** Folder that contains a marker object for each of a group's tiered storage folders. */
export const MARKERS = 'histories'
export const LATEST_FOLDER = 'latest/history'
const CRCS_AT = 12

/** Positions [first, end) of the log. */
export interface Range {
  readonly first: number
  readonly end: number
}

export interface PartChecksums {
  readonly entryPosition: number
  readonly crcs: readonly number[]
}

/** Returns the part, or the block, of a segment that contains the position. */
export function sliceAt(segment: Range, position: number, bytes: number): Range {
  const first = position - ((position - segment.first) % bytes)
  return { first, end: Math.min(segment.end, first + bytes) }
}

/** Returns the folder with the `log` and `sums` of a segment. */
export function partsFolder({ folder, layout }: Pick<StoredSegment, 'folder' | 'layout'>): string {
  return layout === 'sorted' ? `${folder}/${SORTED_FOLDER}` : folder
}

/** A window of a sorted segment, with the names of the objects that describe it. */
export type Window = Range & ReturnType<typeof windowNames>

export function windowAt(segment: StoredSegment, segmentEnd: number, position: number): Window {
  const range = sliceAt({ first: segment.firstPosition, end: segmentEnd }, position, WINDOW_BYTES)
  const attempt = attemptAt(segment, range.end - 1)
  return { ...range, ...windowNames(partsFolder(segment), range.first, attempt) }
}

export function partName(folder: string, { first, end }: Range, attempt: number): string {
  return `${folder}/${logPart(first, end, attempt, null).name}`
}

export function sumsName(folder: string, first: number, attempt: number): string {
  return withAttempt(`${folder}/sums/${nameOf(first)}`, attempt)
}

export function indexName(folder: string, first: number): string {
  return `${folder}/index/${nameOf(first)}`
}

/** Returns the attempt that has stored the part with this position. */
export function attemptAt({ firstPosition, attempts }: StoredSegment, position: number): number {
  return attempts?.[Math.floor((position - firstPosition) / PART_BYTES)] ?? 0
}

/** Returns the name of the object that marks a folder. */
export function markerName(folder: string): string {
  const slashAt = folder.lastIndexOf('/')
  return `${folder.slice(0, slashAt)}/${MARKERS}${folder.slice(slashAt)}`
}

export function encodeSums(name: string, { entryPosition, crcs }: PartChecksums): Buffer {
  const bytes = Buffer.alloc(CRCS_AT + 4 * crcs.length)
  bytes.writeDoubleBE(entryPosition, 4)
  for (const [i, crc] of crcs.entries()) bytes.writeUInt32BE(crc, CRCS_AT + 4 * i)
  bytes.writeUInt32BE(crc32(bytes.subarray(4), crc32(name)), 0)
  return bytes
}

/** Returns null if the bytes are damaged, or belong to another name. */
export function decodeSums(name: string, bytes: Buffer): PartChecksums | null {
  if (bytes.length < CRCS_AT || bytes.length % 4 !== 0) return null
  if (bytes.readUInt32BE(0) !== crc32(bytes.subarray(4), crc32(name))) return null
  const length = (bytes.length - CRCS_AT) / 4
  const crcs = Array.from({ length }, (_, i) => bytes.readUInt32BE(CRCS_AT + 4 * i))
  return { entryPosition: bytes.readDoubleBE(4), crcs }
}
