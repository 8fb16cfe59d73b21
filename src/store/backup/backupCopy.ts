/** Copies one snapshot to a backup target, and verifies the parts that are already there. */

import { crc32 } from 'node:zlib'
import { forEachConcurrently, groupBy } from '../../platform/index.ts'
import {
  type CopiedFile,
  type Manifest,
  manifestBytes,
  movedPartName,
  STATE_NAME
} from '../../raft/index.ts'
import { parseMovedName } from '../moved/movedFile.ts'
import {
  type BackupPoint,
  type Catalog,
  logPart,
  movedKey,
  movedPart,
  nameOf,
  PART_BYTES,
  readLogParts,
  type StoredFile,
  type StoredPart,
  statePart
} from './backupFiles.ts'
import type { BackupTarget } from './backupTarget.ts'
import { clearSecretsInLog, clearSecretsInState } from './clearSecrets.ts'
import { copyMovedFile, readMovedParts } from './movedParts.ts'
import { damageOf, differenceFrom, writeVerified } from './verify.ts'

/** Bytes of earlier backups whose checksums one run compares. The next run continues there. */
const VERIFY_BYTES = 1024 * 1024 * 1024
const SIZE_CHECKS_AT_ONCE = 16
const WRITE_ATTEMPTS = 4

/** A running member. */
export interface BackupSource {
  /** Takes a snapshot; `timeMs` is the store time after it. */
  make(): Promise<{ readonly manifest: Buffer; readonly timeMs: number }>
  /** Returns at least one byte from `offset` on. */
  read(snapshotId: string, name: string, offset: number, length: number): Promise<Buffer>
}

export interface CopyOptions {
  readonly source: BackupSource
  readonly target: BackupTarget
  /** Whether to verify the checksums of all earlier parts. By default, 1 GiB is verified. */
  readonly verifyAll?: boolean
  progress(doneBytes: number, allBytes: number): void
}

export class BackupCopy {
  copiedBytes = 0
  /** The damage found in the target's existing parts, by part name. */
  readonly damage = new Map<string, string>()
  /** The namespaces of the secrets that the member has sent in clear. */
  readonly clearSecrets = new Set<string>()
  readonly #options: CopyOptions
  readonly #manifest: Manifest
  readonly #point: BackupPoint
  readonly #allBytes: number
  #doneBytes = 0

  constructor(options: CopyOptions, manifest: Manifest, point: BackupPoint) {
    this.#options = options
    this.#manifest = manifest
    this.#point = point
    this.#allBytes = manifestBytes(manifest)
  }

  /** Resolves to a catalog whose parts were all verified. `last` is the catalog of the last run. */
  async run(last: Catalog | null): Promise<Catalog> {
    const { segments, segmentBytes, start, endPosition, stateBytes } = this.#manifest
    const isNeeded = ({ first, end }: StoredPart): boolean =>
      end > start.position && first < endPosition
    const known = last?.log.filter(isNeeded) ?? []
    const offered = new Set(this.#manifest.moved?.map(movedKey))
    const knownFiles = last?.moved?.filter(file => offered.has(movedKey(file))) ?? []
    const earlier = [...knownFiles.flatMap(partsByPosition), ...known]
    await this.#checkSizes(earlier)
    const verifiedUntil = await this.#checkSums(earlier, last?.verifiedUntil ?? 0)
    // These come first, because the member may rewrite them once the log and the state are read.
    const moved = await this.#movedFiles(knownFiles)
    const names = new Set(known.map(({ name }) => name))
    // Parts of interrupted runs and of older versions.
    const listed = (await readLogParts(this.#options.target)).filter(({ name }) => !names.has(name))
    const bySegment = groupBy([...known, ...listed], ({ first }) => first - (first % segmentBytes))
    const log: StoredPart[] = []
    for (const { firstPosition, bytes } of segments)
      log.push(...(await this.#segment(firstPosition, bytes, bySegment.get(firstPosition) ?? [])))
    const state: StoredPart[] = []
    for (let first = 0; first < stateBytes; first += PART_BYTES) {
      const end = Math.min(stateBytes, first + PART_BYTES)
      const bytes = await this.#read(STATE_NAME, first, end)
      state.push(await this.#copy(bytes, (...rest) => statePart(this.#point, first, end, ...rest)))
      this.#advance(bytes.length)
    }
    return { log, state, moved, verifiedUntil }
  }

  /** Writes a small file and reads it back, with a few attempts. */
  async write(name: string, bytes: Buffer): Promise<void> {
    await this.#attempt(() => writeVerified(this.#options.target, name, bytes))
  }

  async #checkSizes(parts: readonly StoredPart[]): Promise<void> {
    const check = async ({ name, first, end }: StoredPart): Promise<void> =>
      this.#recordDamage(name, await damageOf(this.#options.target, name, end - first))
    await forEachConcurrently(parts, check, SIZE_CHECKS_AT_ONCE)
  }

  /** Begins at `from` and wraps around. Resolves to the position at which it has stopped. */
  async #checkSums(parts: readonly StoredPart[], from: number): Promise<number> {
    const { target, verifyAll = false } = this.#options
    const start = Math.max(
      0,
      parts.findIndex(({ first }) => first >= from)
    )
    let leftBytes = verifyAll ? Number.POSITIVE_INFINITY : VERIFY_BYTES
    for (const { name, first, end, crc } of [...parts.slice(start), ...parts.slice(0, start)]) {
      if (leftBytes <= 0) return first
      leftBytes -= end - first
      let found = 0
      const isValid = (chunk: Buffer, at: number): boolean => {
        found = crc32(chunk, found)
        return first + at + chunk.length < end || found === crc
      }
      if (!this.damage.has(name))
        this.#recordDamage(name, await damageOf(target, name, end - first, isValid))
    }
    return 0
  }

  /** Returns all files of moved messages, reusing the intact parts of those in `known`. */
  async #movedFiles(known: readonly StoredFile[]): Promise<StoredFile[]> {
    const { moved = [] } = this.#manifest
    if (moved.length === 0) return []
    const byKey = new Map(known.map(file => [movedKey(file), file]))
    // Parts of interrupted runs, and of backups from another member before the last one.
    const listed = groupBy(await readMovedParts(this.#options.target), ({ file }) => movedKey(file))
    const files: StoredFile[] = []
    for (const file of moved) {
      const stored = byKey.get(movedKey(file))
      if (stored?.parts.every(({ name }) => !this.damage.has(name))) {
        files.push(stored)
        this.#advance(file.bytes)
        continue
      }
      const others = listed.get(movedKey(file))?.map(({ part }) => part) ?? []
      files.push(await this.#movedFile(file, [...(stored?.parts ?? []), ...others]))
    }
    return files
  }

  #movedFile(file: CopiedFile, found: readonly StoredPart[]): Promise<StoredFile> {
    const { source, target } = this.#options
    const read = (offset: number, length: number): Promise<Buffer> =>
      source.read(this.#manifest.snapshotId, movedPartName(file.name), offset, length)
    const store = async (bytes: Buffer, first: number, crc: number): Promise<StoredPart> => {
      this.#advance(bytes.length)
      for (const part of found) {
        if (part.first !== first || this.damage.has(part.name)) continue
        if (part.crc !== null) return part
        if ((await differenceFrom(target, part.name, bytes)) === null) return { ...part, crc }
      }
      return await this.#copy(bytes, (...rest) =>
        movedPart(file, first, first + bytes.length, ...rest)
      )
    }
    // A member verifies a file whose first byte is requested twice in a row.
    return copyMovedFile(file, { read, store, reportDamage: () => read(0, 1) })
  }

  /** Returns consecutive parts that cover the segment, reusing those in `found`. */
  async #segment(first: number, size: number, found: readonly StoredPart[]): Promise<StoredPart[]> {
    const end = first + size
    const read = (from: number, to: number): Promise<Buffer> =>
      this.#read(nameOf(first), from - first, to - first)
    const parts: StoredPart[] = []
    for (let at = first; at < end; ) {
      const from = at
      const usable = found.filter(
        part => !this.damage.has(part.name) && (part.crc !== null || part.end <= end)
      )
      let part = usable.find(each => each.first <= from && from < each.end)
      if (part === undefined) {
        const nexts = usable.map(each => each.first).filter(position => position > from)
        const to = Math.min(end, from + PART_BYTES, ...nexts)
        part = await this.#copy(await read(from, to), (...rest) => logPart(from, to, ...rest))
      } else if (part.crc === null) {
        const bytes = await read(part.first, part.end)
        this.#recordDamage(part.name, await differenceFrom(this.#options.target, part.name, bytes))
        if (this.damage.has(part.name)) continue
        part = { ...part, crc: crc32(bytes) }
      }
      parts.push(part)
      this.#advance(Math.min(end, part.end) - at)
      at = part.end
    }
    return parts
  }

  async #read(file: string, from: number, end: number): Promise<Buffer> {
    const chunks: Buffer[] = []
    for (let at = from; at < end; ) {
      const chunk = await this.#options.source.read(this.#manifest.snapshotId, file, at, end - at)
      if (chunk.length === 0) throw new Error(`the broker's file ${file} ends at byte ${at}`)
      chunks.push(chunk)
      at += chunk.length
    }
    const bytes = Buffer.concat(chunks)
    const search = file === STATE_NAME ? clearSecretsInState : clearSecretsInLog
    for (const namespace of search(bytes)) this.clearSecrets.add(namespace)
    return bytes
  }

  #copy(bytes: Buffer, partOf: (attempt: number, crc: number) => StoredPart): Promise<StoredPart> {
    const { target } = this.#options
    const crc = crc32(bytes)
    return this.#attempt(async tries => {
      // R-H9: a stalled upload of this run, or of an earlier one, may still reach the store.
      const attempt = target.isAtomic === true ? 0 : this.#point.timeMs * WRITE_ATTEMPTS + tries
      const part = partOf(attempt, crc)
      await writeVerified(target, part.name, bytes)
      this.copiedBytes += bytes.length
      return part
    })
  }

  async #attempt<T>(write: (tries: number) => Promise<T>): Promise<T> {
    for (let tries = 0; ; tries++) {
      try {
        return await write(tries)
      } catch (error) {
        if (tries + 1 === WRITE_ATTEMPTS) throw error
      }
    }
  }

  #recordDamage(name: string, damage: string | null): void {
    if (damage !== null) this.damage.set(name, damage)
  }

  #advance(bytes: number): void {
    this.#doneBytes += bytes
    this.#options.progress(this.#doneBytes, this.#allBytes)
  }
}

/** Returns a file's parts at the positions of its segment, because checks proceed by position. */
function partsByPosition({ name, parts }: StoredFile): StoredPart[] {
  const { first: base } = parseMovedName(name)!
  return parts.map(part => ({ ...part, first: base + part.first, end: base + part.end }))
}
