/** Lets the Raft node send this member's files of moved messages to others (R-S5). */
import type {
  Chunk,
  CopiedFile,
  MovedFileSource,
  MovedListing,
  MovedPart
} from '../../raft/index.ts'
import type { KeptMessages } from '../metadata/moved.ts'
import { type MovedFile, movedFileName, parseMovedName } from './movedFile.ts'
import { ifMovedDamaged, type MovedFiles } from './movedFiles.ts'

export interface MovedSourceHost {
  readonly movedFiles: MovedFiles
  readonly tables: { readonly kept: KeptMessages }
}

export class MovedSource implements MovedFileSource {
  readonly #host: MovedSourceHost
  readonly #crcs = new WeakMap<MovedFile, number>()

  constructor(host: MovedSourceHost) {
    this.#host = host
  }

  async list(position: number): Promise<MovedListing> {
    const { movedFiles, tables } = this.#host
    const moved: CopiedFile[] = []
    for (const segment of movedFiles.all.filter(({ end }) => end <= position)) {
      const described = await movedFiles
        .use(segment, file => this.#describe(file))
        .catch(ifMovedDamaged)
      if (described !== null) moved.push(described)
    }
    const names = new Set(moved.map(({ name }) => name))
    const listed = tables.kept.segments.filter(({ end }) => end <= position).map(movedFileName)
    return { moved, lacking: listed.filter(name => !names.has(name)) }
  }

  async #describe(file: MovedFile): Promise<CopiedFile | null> {
    if (this.#host.movedFiles.isDamaged(file)) return null
    return { name: movedFileName(file), bytes: file.bytes, crc: await this.#crcOf(file) }
  }

  /** Resolves to the last checksum, which identifies the file's bytes. */
  async #crcOf(file: MovedFile): Promise<number> {
    const crc =
      this.#crcs.get(file) ??
      (await this.#host.movedFiles.bytesOf(file, file.bytes - 4, 4)).readUInt32BE(0)
    this.#crcs.set(file, crc)
    return crc
  }

  async read(part: MovedPart): Promise<Chunk | null> {
    const { movedFiles } = this.#host
    const file = this.#find(part.name)
    if (file === undefined || part.offset >= file.bytes) return null
    const read = async (current: MovedFile): Promise<Buffer | null> => {
      if (current !== file || (movedFiles.isDamaged(file) && !part.mayBeDamaged)) return null
      if (part.crc !== undefined && part.crc !== (await this.#crcOf(file))) return null
      const length = Math.min(part.length, file.bytes - part.offset)
      return await movedFiles.bytesOf(file, part.offset, length)
    }
    const bytes = await movedFiles.use(file, read).catch(ifMovedDamaged)
    return bytes === null ? null : { bytes, fileBytes: file.bytes }
  }

  async verify(name: string): Promise<void> {
    const file = this.#find(name)
    if (file !== undefined) await this.#host.movedFiles.verify(file)
  }

  freeze(): Promise<void> {
    return this.#host.movedFiles.freeze()
  }

  #find(name: string): MovedFile | undefined {
    const segment = parseMovedName(name)
    const file = segment === null ? undefined : this.#host.movedFiles.at(segment.first)
    return file !== undefined && movedFileName(file) === name ? file : undefined
  }
}
