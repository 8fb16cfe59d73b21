import { crc32 } from 'node:zlib'
import type { Manifest } from '../../raft/index.ts'
import {
  type BackupPoint,
  logPart,
  PART_BYTES,
  readCatalog,
  readLogParts,
  readStateParts,
  type StoredPart,
  statePart
} from './backupFiles.ts'
import { readLatest } from './backupPoints.ts'
import type { BackupTarget } from './backupTarget.ts'
import { readIfExists } from './verify.ts'

/**
 * Reads ranges of bytes that are stored in parts. If a part is missing or damaged, another one with
 * the same bytes replaces it. Keeps the last part in memory.
 */
export class StoredBytes {
  readonly #target: BackupTarget
  #parts: readonly StoredPart[]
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
    const catalogued = async (point: BackupPoint | null): Promise<readonly StoredPart[]> =>
      point === null ? [] : ((await readCatalog(target, point))?.log ?? [])
    // Backups replace damaged parts, and tiered storage replaces the chunks of a segment once it is
    // sealed.
    const findMore = async (): Promise<StoredPart[]> => [
      ...(await catalogued(await readLatest(target))),
      ...(await readLogParts(target)),
      ...sealedParts(manifest)
    ]
    return new StoredBytes(target, (await Promise.all(points.map(catalogued))).flat(), findMore)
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

  /** Returns at least the byte at `position`, at most `length` bytes. Rejects if there is none. */
  async read(position: number, length: number): Promise<Buffer> {
    if (this.#last === null || !contains(this.#last.part, position))
      this.#last = await this.#load(position)
    const at = position - this.#last.part.first
    return this.#last.bytes.subarray(at, at + length)
  }

  /** Returns exactly `length` bytes, from one or more parts. */
  async readAll(position: number, length: number): Promise<Buffer> {
    const chunks: Buffer[] = []
    for (let done = 0; done < length; ) {
      const chunk = await this.read(position + done, length - done)
      chunks.push(chunk)
      done += chunk.length
    }
    return chunks.length === 1 ? chunks[0]! : Buffer.concat(chunks)
  }

  async #load(position: number): Promise<{ part: StoredPart; bytes: Buffer }> {
    const known = await this.#firstIntact(position)
    if (known !== null) return known
    const names = new Set(this.#parts.map(({ name }) => name))
    const more = (await this.#findMore()).filter(({ name }) => !names.has(name))
    this.#parts = [...this.#parts, ...more]
    const found = await this.#firstIntact(position)
    if (found !== null) return found
    const part = this.#parts.find(each => contains(each, position))
    const reason = part === undefined ? '' : `: ${part.name} ${this.#damage.get(part.name)}`
    throw new Error(`the backup lacks the byte ${position}${reason}`)
  }

  async #firstIntact(position: number): Promise<{ part: StoredPart; bytes: Buffer } | null> {
    for (const part of this.#parts) {
      const { name, first, end, crc } = part
      if (!contains(part, position) || this.#damage.has(name)) continue
      const bytes = await readIfExists(this.#target, name)
      if (bytes?.length === end - first && (crc === null || crc32(bytes) === crc))
        return { part, bytes }
      this.#damage.set(name, bytes === null ? 'is missing' : 'is damaged')
    }
    return null
  }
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
