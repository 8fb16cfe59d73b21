import { type MovedListing, movedNameOf } from '../../log/index.ts'
import type { Chunk, MovedFileSource, MovedPart } from '../../types.ts'
import type { FileRange } from '../../wire/index.ts'

/**
 * Used instead of a snapshot's id to request whichever file of moved messages a peer has under a
 * name (R-S6). No snapshot has these ids, so an older member replies that it has no such file.
 */
export const REPAIR_ID = 'repair'
/** Likewise for a write-off, which also reads the intact parts of a damaged file. */
export const SALVAGE_ID = 'salvage'

/** Reads files of moved messages for the receivers of snapshots, and for repairs. */
export class MovedSender {
  readonly #source: MovedFileSource | undefined
  /** By peer, the last file of which it has requested the first byte. */
  readonly #begun = new Map<string, string>()
  #verifying: Promise<void> | null = null

  constructor(source: MovedFileSource | undefined) {
    this.#source = source
  }

  async list(position: number): Promise<MovedListing> {
    return (await this.#source?.list(position)) ?? { moved: [], lacking: [] }
  }

  /** Resolves to null if the range is not that of a repair, or if the file cannot be sent. */
  async readForRepair(peer: string, range: FileRange): Promise<Chunk | null> {
    const name = movedNameOf(range.name)
    const mayBeDamaged = range.snapshotId === SALVAGE_ID
    if (name === null || (range.snapshotId !== REPAIR_ID && !mayBeDamaged)) return null
    return await this.read(peer, { ...range, name, mayBeDamaged })
  }

  /** See `MovedFileSource.read`. */
  async read(peer: string, part: MovedPart): Promise<Chunk | null> {
    const source = this.#source
    if (source === undefined) return null
    if (part.offset === 0 && !part.mayBeDamaged) {
      // A receiver starts a file again if its copy was damaged, which the original may be too.
      if (this.#begun.get(peer) === part.name)
        this.#verifying ??= source
          .verify(part.name)
          .catch(() => {})
          .finally(() => {
            this.#verifying = null
          })
      this.#begun.set(peer, part.name)
    }
    return await source.read(part)
  }
}
