/**
 * Uploads the files of moved messages that a group had when tiered storage was turned on. Their
 * segments are in no bucket, so every restore point needs them (R-H5).
 *
 * A segment's file is uploaded once. Starts only rise, so it also has everything that a later
 * rewrite, or the file of another leader, must have.
 */
import type { BackupTarget } from '../store/index.ts'
import {
  copyMovedFile,
  damageOf,
  MovedSource,
  movedFileName,
  movedPart,
  rangeAt,
  readCatalog,
  readLatest,
  type SegmentRange,
  type StoredFile,
  type TieredHost,
  writeVerified
} from '../store/parts.ts'
import { BLOCK_BYTES } from './layout.ts'

export interface UploadSteps {
  /** Whether the objects of the last point may be reused without a check. */
  readonly reusesChunks: boolean
  nextAttempt(): number
  /** Uploads and records the sealed segments before a position. */
  storeBefore(position: number): Promise<void>
}

export class MovedUploads {
  readonly #host: TieredHost
  readonly #source: MovedSource
  /** By name, the files that no catalog names yet. The retry of a point need not upload them. */
  readonly #unpublished = new Map<string, StoredFile>()

  constructor(host: TieredHost) {
    this.#host = host
    this.#source = new MovedSource(host)
  }

  /**
   * Resolves to the files before the log's start, once the bucket has them all. Rejects if one is
   * neither there nor intact on this member.
   */
  async upload(target: BackupTarget, steps: UploadSteps): Promise<StoredFile[]> {
    const { log, tables } = this.#host
    const needed = tables.kept.segments.filter(({ end }) => end <= log().startPosition)
    if (needed.length === 0) return []
    const latest = await readLatest(target)
    const { moved = [] } = (latest && (await readCatalog(target, latest))) ?? {}
    const published = new Map(moved.map(file => [file.name, file]))
    const files: StoredFile[] = []
    for (const segment of needed) {
      const name = movedFileName(segment)
      const known = this.#unpublished.get(name) ?? published.get(name)
      const isTrusted = steps.reusesChunks && !this.#unpublished.has(name)
      if (known !== undefined && (isTrusted || (await hasParts(target, known)))) {
        files.push(known)
        continue
      }
      // Retention may have deleted it during the uploads before.
      if (rangeAt(tables.kept.segments, segment.first) === undefined) continue
      files.push(await this.#uploadFile(target, segment, steps))
      // A large backlog takes hours, in which the log must keep leaving the disks.
      await steps.storeBefore(log().committedPosition)
    }
    return files
  }

  /** Called when a catalog names the files that were uploaded. */
  published(): void {
    this.#unpublished.clear()
  }

  async #uploadFile(
    target: BackupTarget,
    segment: SegmentRange,
    { nextAttempt }: UploadSteps
  ): Promise<StoredFile> {
    const name = movedFileName(segment)
    const file = (await this.#source.list(segment.end)).moved.at(-1)
    if (file?.name !== name)
      throw new Error(`the file of moved messages ${name} is missing or damaged`)
    const { crc } = file
    const stored = await copyMovedFile(file, {
      read: async (offset, length) => {
        const part = { name, crc, offset, length: Math.min(length, BLOCK_BYTES) }
        const chunk = await this.#source.read(part)
        if (chunk !== null) return chunk.bytes
        throw new Error(`the file of moved messages ${name} was replaced, or is damaged`)
      },
      async store(bytes, first, partCrc) {
        const part = movedPart(file, first, first + bytes.length, nextAttempt(), partCrc)
        await writeVerified(target, part.name, bytes)
        return part
      },
      reportDamage: () => this.#source.verify(name)
    })
    this.#unpublished.set(name, stored)
    return stored
  }
}

async function hasParts(target: BackupTarget, { parts }: StoredFile): Promise<boolean> {
  for (const { name, first, end } of parts)
    if ((await damageOf(target, name, end - first)) !== null) return false
  return true
}
