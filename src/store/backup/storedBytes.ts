import { crc32 } from 'node:zlib'
import type { CopiedFile, Manifest } from '../../raft/index.ts'
import { Directory } from '../sorted/directory.ts'
import {
  type BackupPoint,
  logPart,
  movedKey,
  PART_BYTES,
  readCatalog,
  readLogParts,
  readStateParts,
  SORTED_FOLDER,
  type StoredPart,
  statePart
} from './backupFiles.ts'
import { readLatest } from './backupPoints.ts'
import type { BackupTarget } from './backupTarget.ts'
import { readMovedParts } from './movedParts.ts'
import { inLogOrder, WINDOW_BYTES, windowNames } from './sortedWindow.ts'
import { readIfExists } from './verify.ts'

/** A part, or a sorted window under the name of its directory. */
interface Source extends StoredPart {
  /** Reads a window. Resolves to its bytes in log order, or to a description of its damage. */
  load?(): Promise<Buffer | string>
}

/** No intact part has the bytes, although the target answers. */
class MissingBytesError extends Error {}

/**
 * Reads ranges of bytes that are stored in parts. If a part is missing or damaged, another one with
 * the same bytes replaces it. Keeps the last part or window in memory.
 */
export class StoredBytes {
  readonly #target: BackupTarget
  #parts: readonly Source[]
  readonly #findMore: () => Promise<StoredPart[]>
  /** The damage found in each part, by part name. */
  readonly #damage = new Map<string, string>()
  #last: { part: StoredPart; bytes: Buffer } | null = null

  /** Earlier `parts` are preferred. `findMore` is called when none of them contains a byte. */
  constructor(
    target: BackupTarget,
    parts: readonly StoredPart[],
    findMore: () => Promise<StoredPart[]> = async () => []
  ) {
    this.#target = target
    this.#parts = parts
    this.#findMore = findMore
  }

  /** Reads the log of `manifest` by the catalogs of these points, as far as they reach. */
  static async ofLog(
    target: BackupTarget,
    manifest: Manifest,
    points: readonly BackupPoint[]
  ): Promise<StoredBytes> {
    const catalogs = await Promise.all(points.map(point => readCatalog(target, point)))
    const catalogued = (kind: 'log' | 'sorted'): StoredPart[] =>
      catalogs.flatMap(catalog => catalog?.[kind] ?? [])
    // Backups replace damaged parts, and tiered storage replaces the chunks of a segment once it is
    // sealed.
    const findMore = async (kind: 'log' | 'sorted'): Promise<StoredPart[]> => {
      const latest = await readLatest(target)
      return [
        ...((latest && (await readCatalog(target, latest)))?.[kind] ?? []),
        ...(await readLogParts(target, kind === 'log' ? kind : `${SORTED_FOLDER}/log`)),
        ...sealedParts(manifest)
      ]
    }
    const inFolder = (parts: readonly StoredPart[]): StoredPart[] =>
      parts.map(part => ({ ...part, name: `${SORTED_FOLDER}/${part.name}` }))
    const sorted = new StoredBytes(target, inFolder(catalogued('sorted')), async () =>
      inFolder(await findMore('sorted'))
    )
    const windows = (parts: readonly StoredPart[]): Source[] =>
      parts.flatMap(part => windowEndingWith(part, manifest, target, sorted) ?? [])
    return new StoredBytes(
      target,
      [...catalogued('log'), ...windows(catalogued('sorted'))],
      async () => [...(await findMore('log')), ...windows(await findMore('sorted'))]
    )
  }

  static async ofState(
    target: BackupTarget,
    point: BackupPoint,
    stateBytes: number
  ): Promise<StoredBytes> {
    const findMore = async (): Promise<StoredPart[]> =>
      (await readStateParts(target))
        .filter(each => each.point.index === point.index && each.point.timeMs === point.timeMs)
        .map(({ offset, attempt }) =>
          statePart(point, offset, Math.min(offset + PART_BYTES, stateBytes), attempt, null)
        )
    return new StoredBytes(target, (await readCatalog(target, point))?.state ?? [], findMore)
  }

  /** Resolves to a function that opens each file of moved messages of a point. */
  static async ofMoved(
    target: BackupTarget,
    point: BackupPoint
  ): Promise<(file: CopiedFile) => StoredBytes> {
    const partsOf = async (of: BackupPoint | null): Promise<Map<string, readonly StoredPart[]>> => {
      const { moved = [] } = (of && (await readCatalog(target, of))) ?? {}
      return new Map(moved.map(file => [movedKey(file), file.parts]))
    }
    const catalogued = await partsOf(point)
    return file => {
      const key = movedKey(file)
      // A later backup may have replaced a damaged part.
      const findMore = async (): Promise<StoredPart[]> => [
        ...((await partsOf(await readLatest(target))).get(key) ?? []),
        ...(await readMovedParts(target)).flatMap(each =>
          movedKey(each.file) === key ? each.part : []
        )
      ]
      return new StoredBytes(target, catalogued.get(key) ?? [], findMore)
    }
  }

  /** Returns at least the byte at `position`, at most `length` bytes. Rejects if there is none. */
  async read(position: number, length: number): Promise<Buffer> {
    const { part, bytes } = await this.#partAt(position)
    const at = position - part.first
    return bytes.subarray(at, at + length)
  }

  /** Returns exactly `length` bytes, from one or more parts. Tries others until `isIntact`. */
  async readAll(
    position: number,
    length: number,
    isIntact: (bytes: Buffer) => boolean = () => true
  ): Promise<Buffer> {
    const chunks: Buffer[] = []
    const names: string[] = []
    for (let done = 0; done < length; ) {
      const { part, bytes } = await this.#partAt(position + done)
      const chunk = bytes.subarray(position + done - part.first, position + length - part.first)
      chunks.push(chunk)
      names.push(part.name)
      done += chunk.length
    }
    const all = chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)
    if (isIntact(all)) return all
    // A listed part has no checksum, so any of these may be the damaged one.
    for (const name of names) {
      this.#damage.set(name, 'is damaged')
      this.#last = null
      try {
        return await this.readAll(position, length, isIntact)
      } catch (error) {
        this.#damage.delete(name)
        if (!(error instanceof MissingBytesError)) throw error
      }
    }
    throw new MissingBytesError(`${names.join(' or ')} is damaged`)
  }

  async #partAt(position: number): Promise<{ part: StoredPart; bytes: Buffer }> {
    if (this.#last !== null && contains(this.#last.part, position)) return this.#last
    // Otherwise two windows would be in memory.
    this.#last = null
    this.#last = await this.#load(position)
    return this.#last
  }

  async #load(position: number): Promise<{ part: StoredPart; bytes: Buffer }> {
    const known = await this.#firstIntact(position)
    if (known !== null) return known
    const names = new Set(this.#parts.map(({ name }) => name))
    const more = (await this.#findMore()).filter(({ name }) => !names.has(name))
    this.#parts = [...this.#parts, ...more]
    const found = await this.#firstIntact(position)
    if (found !== null) return found
    const tried = this.#parts.filter(each => contains(each, position))
    // A missing name may be only a guess of `findMore`.
    const part = tried.find(({ name }) => this.#damage.get(name) !== 'is missing') ?? tried[0]
    const reason = part === undefined ? '' : `: ${part.name} ${this.#damage.get(part.name)}`
    throw new MissingBytesError(`the backup lacks the byte ${position}${reason}`)
  }

  async #firstIntact(position: number): Promise<{ part: StoredPart; bytes: Buffer } | null> {
    for (const part of this.#parts) {
      if (!contains(part, position) || this.#damage.has(part.name)) continue
      const bytes = await (part.load?.() ?? readPart(this.#target, part))
      if (typeof bytes !== 'string') return { part, bytes }
      this.#damage.set(part.name, bytes)
    }
    return null
  }
}

/** Resolves to the bytes of a part, or to a description of its damage. */
async function readPart(
  target: BackupTarget,
  { name, first, end, crc }: StoredPart
): Promise<Buffer | string> {
  const bytes = await readIfExists(target, name)
  if (bytes === null) return 'is missing'
  return bytes.length === end - first && (crc === null || crc32(bytes) === crc)
    ? bytes
    : 'is damaged'
}

/** Returns null unless this is the last part of a window. `sorted` reads all sorted parts. */
function windowEndingWith(
  part: StoredPart,
  { segmentBytes }: Manifest,
  target: BackupTarget,
  sorted: StoredBytes
): Source | null {
  const first = part.first - ((part.first % segmentBytes) % WINDOW_BYTES)
  if (part.end !== first + WINDOW_BYTES && part.end % segmentBytes !== 0) return null
  const names = windowNames(SORTED_FOLDER, first, part.attempt)
  const load = async (): Promise<Buffer | string> => {
    const found = await readIfExists(target, names.directory)
    const directory = found && Directory.decode(first, found)
    if (directory === null) return found === null ? 'is missing' : 'is damaged'
    const rows = await readIfExists(target, names.positions)
    if (rows?.length !== directory.rowsBytes || !directory.hasPages(rows, 0))
      return `needs ${names.positions}, which is missing or damaged`
    return await inLogOrder(directory, rows, directory, async (from, until) => {
      const blocks: Buffer[] = []
      for (let block = from; block < until; block++) {
        const at = first + directory.startOf(block)
        const isIntact = (bytes: Buffer): boolean => directory.hasBlock(block, bytes)
        blocks.push(await sorted.readAll(at, directory.sizeOf(block), isIntact))
      }
      return Buffer.concat(blocks)
    }).catch((error: unknown) => {
      if (error instanceof MissingBytesError) return `lacks a block: ${error.message}`
      throw error
    })
  }
  return { ...part, name: names.directory, first, load }
}

function contains({ first, end }: StoredPart, position: number): boolean {
  return first <= position && position < end
}

/** Returns the parts that tiered storage normally has for these segments once they are sealed. */
function sealedParts({ segments, segmentBytes }: Manifest): StoredPart[] {
  const parts: StoredPart[] = []
  for (const { firstPosition } of segments) {
    const end = firstPosition + segmentBytes
    for (let at = firstPosition; at < end; at += PART_BYTES)
      parts.push(logPart(at, Math.min(end, at + PART_BYTES), 0, null))
  }
  return parts
}
