/**
 * Removes expired objects from the group's own folder. It uses the applied start position of tiered
 * storage, which never decreases, so even a deposed leader removes nothing that is needed (R-H4).
 */
import { decodeManifest, type Manifest } from '../raft/index.ts'
import {
  type BackupPoint,
  MOVED_FOLDER,
  movedFileName,
  numbersOf,
  readIfExists,
  readIfIntact,
  SORTED_FOLDER,
  type TieredHost
} from '../store/parts.ts'
import { type Bucket, inFolder } from './bucket.ts'

/** Objects of one folder that a step checks. The oldest ones are listed first. */
const PAGE = 200
/** Folders whose names begin with a position. A part is removed after what describes it. */
const BY_POSITION = [
  ...['index', 'sums', 'log'],
  ...['sums', 'directories', 'positions', 'log'].map(name => `${SORTED_FOLDER}/${name}`)
]

/** The oldest restore point that stays. `manifest` is null if it is unknown. */
interface Oldest {
  readonly index: number
  readonly manifest: Manifest | null
}

export class Remover {
  readonly #host: TieredHost
  readonly #bucket: Bucket
  /** The start position before which the last scan found no objects. */
  #cleared = 0

  constructor(host: TieredHost, bucket: Bucket) {
    this.#host = host
    this.#bucket = bucket
  }

  /** Resolves to whether more may be left. */
  async step(): Promise<boolean> {
    const { tables, node } = this.#host
    const { head } = tables.tiered
    const start = tables.keptFrom(0)
    if (!node().ready || head?.logId !== node().status().logId || start <= this.#cleared)
      return false
    const { folder } = head
    // Restore points are removed first: none may be offered without its log.
    const oldest = await this.#removePoints(folder, start)
    let hasMore =
      oldest === null ||
      (await this.#removeBefore(`${folder}/state`, oldest.index)) ||
      (await this.#removeBefore(`${folder}/catalogs`, oldest.index))
    if (!hasMore && oldest?.manifest) await this.#removeMoved(folder, oldest.manifest)
    for (const name of BY_POSITION) hasMore ||= await this.#removeBefore(`${folder}/${name}`, start)
    if (!hasMore) this.#cleared = start
    return hasMore
  }

  /**
   * Resolves to the oldest retained point, with index 0 if there is none, or to null if more must
   * be removed.
   */
  async #removePoints(folder: string, start: number): Promise<Oldest | null> {
    let removed = 0
    for (const name of await this.#bucket.list(`${folder}/points`, { max: PAGE })) {
      const bytes = await readIfExists(this.#bucket, `${folder}/points/${name}`)
      const manifest = bytes === null ? null : decodeManifest(bytes)
      if (manifest === null) continue
      if (manifest.start.position >= start) return await this.#oldestFrom(folder, name, start)
      await this.#bucket.remove(`${folder}/points/${name}`)
      removed += 1
    }
    return removed > 0 ? null : { index: 0, manifest: null }
  }

  /** Returns the oldest point that stays. The listing may have left it out (R-H10). */
  async #oldestFrom(folder: string, name: string, start: number): Promise<Oldest> {
    const [index = 0, timeMs = 0] = numbersOf(name)
    const target = inFolder(this.#bucket, folder)
    let oldest: Oldest = { index, manifest: null }
    for (let point: BackupPoint | undefined = { index, timeMs }; point !== undefined; ) {
      const manifest: Awaited<ReturnType<typeof readIfIntact>> = await readIfIntact(target, point)
      if (manifest === null || manifest.start.position < start) break
      oldest = { index: point.index, manifest }
      const { previous } = manifest
      point = previous !== undefined && previous.index < oldest.index ? previous : undefined
    }
    return oldest
  }

  /**
   * Removes the files of moved messages that retention had deleted at the oldest point. No later
   * point has them, because a segment is never listed again.
   */
  async #removeMoved(folder: string, { moved = [], start }: Manifest): Promise<void> {
    const needed = new Set(moved.map(({ name }) => name))
    for (let page: { max: number; after?: string } = { max: PAGE }; ; ) {
      const names = await this.#bucket.list(`${folder}/${MOVED_FOLDER}`, page)
      for (const name of names) {
        const [first = 0, end = Number.POSITIVE_INFINITY] = numbersOf(name)
        if (end <= start.position && !needed.has(movedFileName({ first, end })))
          await this.#bucket.remove(`${folder}/${MOVED_FOLDER}/${name}`)
      }
      if (names.length < PAGE) return
      page = { max: PAGE, after: names.at(-1)! }
    }
  }

  /** Removes objects whose names begin with a lower number. Resolves to whether more are left. */
  async #removeBefore(folder: string, limit: number): Promise<boolean> {
    const names = await this.#bucket.list(folder, { max: PAGE })
    const old = names.filter(name => (numbersOf(name)[0] ?? limit) < limit)
    for (const name of old) await this.#bucket.remove(`${folder}/${name}`)
    return old.length > 0 && names.length >= PAGE
  }
}
