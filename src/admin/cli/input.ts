/** Files that a command reads; `-` is standard input. */
import { decodeText, isUtf16, readText } from '../../platform/index.ts'
import { encodingProblem, fileEncodingProblem, jsonSyntaxProblem } from '../../protocol/index.ts'
import { CommandError } from './errors.ts'
import type { CommandIo } from './io.ts'

const CHUNK_BYTES = 256 * 1024
const LINE_FEED = 0x0a
const CARRIAGE_RETURN = 0x0d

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

/**
 * Returns the text of a JSON file.
 * @throws CommandError for another encoding, or full-width punctuation outside its strings.
 */
export async function readJsonText({ platform }: CommandIo, path: string): Promise<string> {
  const text = await readText(platform.disk, path)
  const problem = fileEncodingProblem(text) ?? jsonSyntaxProblem(text)
  if (problem !== null) throw new CommandError(`${path}: ${problem}`)
  return text
}

/**
 * Yields the bytes of the non-empty lines, without line terminators.
 * @throws CommandError for UTF-16, whose characters would be cut in half.
 */
export async function* readLines(io: CommandIo, path: string): AsyncGenerator<Buffer> {
  let rest = Buffer.alloc(0)
  let isFirstLine = true
  for await (const chunk of chunksOf(io, path)) {
    const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    if (isFirstLine && isUtf16(bytes))
      throw new CommandError(
        `${nameOf(path)} is in UTF-16: save it as UTF-8, or send its bytes as one message with --whole`
      )
    let start = 0
    for (let end = bytes.indexOf(LINE_FEED); end >= 0; end = bytes.indexOf(LINE_FEED, start)) {
      const line = bytes.subarray(start, bytes[end - 1] === CARRIAGE_RETURN ? end - 1 : end)
      if (line.length > 0) yield line
      start = end + 1
      isFirstLine = false
    }
    rest = Buffer.from(bytes.subarray(start))
  }
  if (rest.length > 0) yield rest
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
  const line = await firstLine(io, path ?? '-')
  if (line === '') throw new CommandError(`${nameOf(path ?? '-')} is empty`)
  const problem = encodingProblem(line)
  if (problem !== null) throw new CommandError(`${nameOf(path ?? '-')}: line 1: ${problem}`)
  return line
}

/** Returns the first line that is not empty, as soon as it has ended: a terminal sends no more. */
async function firstLine(io: CommandIo, path: string): Promise<string> {
  let bytes = Buffer.alloc(0)
  let line = ''
  for await (const chunk of chunksOf(io, path)) {
    bytes = Buffer.concat([bytes, chunk])
    const text = decodeText(bytes).replace(/^(\r?\n)+/, '')
    const end = text.search(/\r?\n/)
    if (end >= 0) return text.slice(0, end)
    line = text
    if (bytes.length >= CHUNK_BYTES)
      throw new CommandError(`${nameOf(path)} does not begin with a secret: its line is too long`)
  }
  return line
}

function nameOf(path: string): string {
  return path === '-' ? 'standard input' : path
}
