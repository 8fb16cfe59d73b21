import { dirname } from 'node:path'
import { createRealPlatform, type Platform } from '../../../../src/platform/index.ts'
import { MemoryDisk } from '../../../../src/testing/memoryDisk.ts'
import { recordedFiles } from '../../../store/archive.ts'
import { MIB, type Parser } from './parser.ts'

const real = createRealPlatform()
/** Zeros that remain of the preallocated end of a file. */
const TAIL_BYTES = 200

/** Returns the files of an archive in test/vectors/store, without most of the zeros at their ends. */
export function filesOf(archive: string, names: RegExp): Map<string, Buffer> {
  const files = new Map<string, Buffer>()
  for (const [path, bytes] of recordedFiles(`test/vectors/store/${archive}`)) {
    if (!names.test(path)) continue
    const end =
      bytes.length < MIB ? bytes.length : bytes.findLastIndex(byte => byte !== 0) + TAIL_BYTES
    files.set(`/${path}`, Buffer.from(bytes.subarray(0, end - (bytes.length < MIB ? 0 : end % 20))))
  }
  return files
}

/** Resolves to a platform whose disk is in memory, and has these files. */
export async function platformWith(files: Iterable<readonly [string, Buffer]>): Promise<Platform> {
  const disk = new MemoryDisk(real.clock)
  await Promise.all(
    Array.from(files, async ([path, bytes]) => {
      await disk.makeDirectory(dirname(path))
      await disk.writeFileAtomic(path, bytes)
    })
  )
  return { ...real, disk }
}

/**
 * Returns a parser that reads a folder in which one file is replaced. The first byte of its input
 * selects the file, and the rest is the content.
 */
export function folderParser({
  files,
  read,
  ...rest
}: Omit<Parser, 'sample' | 'parse'> & {
  readonly files: ReadonlyMap<string, Buffer>
  read(platform: Platform): Promise<unknown>
}): Parser {
  const paths = [...files.keys()]
  return {
    ...rest,
    sample(random) {
      const number = random.below(paths.length)
      return Buffer.concat([Buffer.of(number), files.get(paths[number]!)!])
    },
    async parse(bytes) {
      const path = paths[(bytes[0] ?? 0) % paths.length]!
      return read(await platformWith(new Map(files).set(path, bytes.subarray(1))))
    }
  }
}
