/** Files that a command reads; `-` is standard input. */
import { CommandError } from './errors.ts'
import type { CommandIo } from './io.ts'

const CHUNK_BYTES = 256 * 1024
const LINE_FEED = 0x0a

async function* chunksOf(io: CommandIo, path: string): AsyncGenerator<Buffer> {
  if (path === '-') {
    if (io.stdin === undefined) throw new CommandError('there is no standard input')
    yield* io.stdin
    return
  }
  const file = await io.platform.disk.open(path)
  try {
    for (let at = 0; ; ) {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES)
      const bytesRead = await file.read(chunk, 0, CHUNK_BYTES, at)
      if (bytesRead === 0) return
      at += bytesRead
      yield chunk.subarray(0, bytesRead)
    }
  } finally {
    await file.close()
  }
}

export async function readWhole(io: CommandIo, path: string): Promise<Buffer> {
  const chunks: Buffer[] = []
  for await (const chunk of chunksOf(io, path)) chunks.push(chunk)
  return Buffer.concat(chunks)
}

/** Yields the non-empty lines, without line terminators. */
export async function* readLines(io: CommandIo, path: string): AsyncGenerator<string> {
  let rest = Buffer.alloc(0)
  for await (const chunk of chunksOf(io, path)) {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    let start = 0
    for (let end = bytes.indexOf(LINE_FEED); end >= 0; end = bytes.indexOf(LINE_FEED, start)) {
      const line = bytes.toString('utf8', start, end).replace(/\r$/, '')
      if (line !== '') yield line
      start = end + 1
    }
    rest = Buffer.from(bytes.subarray(start))
  }
  if (rest.length > 0) yield rest.toString('utf8')
}

/**
 * Returns a secret: the first line of the file at `path`, else `argument`, or null if there is
 * neither. For both, `-` means standard input, because other users can read a command line.
 */
export async function readSecret(
  io: CommandIo,
  argument: string | null,
  path: string | null = null
): Promise<string | null> {
  if (path === null && argument !== '-') return argument
  for await (const line of readLines(io, path ?? '-')) return line
  throw new CommandError(`${path === null || path === '-' ? 'standard input' : path} is empty`)
}
