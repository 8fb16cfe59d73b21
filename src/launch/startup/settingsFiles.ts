/** Reads a server's properties file, and keeps the server from leaving its data behind. */
import { join, resolve, sep } from 'node:path'
import { type Disk, decodeText } from '../../platform/index.ts'
import {
  ConfigError,
  inFile,
  type Keys,
  parsePropertiesFile,
  readSettings
} from '../../protocol/index.ts'

/** Encodings in which people have saved a path that 0.6 then read as ISO-8859-1. */
const MISREAD_ENCODINGS = ['utf-8', 'gbk']

/** The key that says where a server stores its data. */
export interface DataKey {
  readonly name: string
  /** The entry below the path that exists once there is data; '' for the path itself. */
  readonly marker: string
  /** Returns the path for the key's value, which is undefined if the file does not set it. */
  pathOf(value: string | undefined): string
  /** How 0.6 decoded this server's file. */
  readonly formerEncoding: 'latin1' | 'utf8'
}

/**
 * Returns the entries of a file; none if `file` is undefined.
 *
 * Release 0.6 misread some paths, such as those with Chinese characters, backslashes or quotes, and
 * lost the line after a byte order mark. It then stored the data somewhere else. With `data`, this
 * function rejects if the data is still there, because the server would otherwise start empty.
 * @throws ConfigError that names the file.
 */
export async function readSettingsFile(
  disk: Disk,
  file: string | undefined,
  keys: Keys,
  data?: DataKey
): Promise<Map<string, string>> {
  if (file === undefined) return new Map()
  const bytes = await disk.readFile(file)
  let entries: Map<string, string>
  try {
    entries = inFile(file, () => readSettings(decodeText(bytes), keys))
  } catch (error) {
    if (data === undefined || !(error instanceof ConfigError)) throw error
    throw await withFormerPath(error, disk, bytes, data)
  }
  if (data === undefined) return entries
  const path = data.pathOf(entries.get(data.name))
  if (await disk.exists(join(path, data.marker))) return entries
  const candidates = [...formerPaths(bytes, data), ...(await garbledPaths(disk, path))]
  const former = await firstWithData(disk, candidates, data)
  if (former === null) return entries
  throw new ConfigError([
    `${file}: ${data.name} is ${path}, which has no data. An earlier version misread this file's encoding or spelling, and kept the data in ${shellWord(former)}. Move that to ${path}, or out of the way to start without it.`
  ])
}

/** Whoever corrects a line about the path must learn where the data has been until now. */
async function withFormerPath(
  error: ConfigError,
  disk: Disk,
  bytes: Buffer,
  data: DataKey
): Promise<ConfigError> {
  const mayMoveData = new RegExp(`${data.name}|encoding|backslash`).test(error.message)
  const former = mayMoveData ? await firstWithData(disk, formerPaths(bytes, data), data) : null
  if (former === null) return error
  return new ConfigError([
    ...error.problems,
    `The data is in ${shellWord(former)}. If the corrected ${data.name} is another path, move the data there before the next start.`
  ])
}

/** Returns the paths that 0.6 can have taken from these bytes; its servers differed in comments. */
function formerPaths(bytes: Buffer, data: DataKey): string[] {
  let value: string | undefined
  try {
    value = parsePropertiesFile(bytes.toString(data.formerEncoding)).entries.get(data.name)
  } catch {
    // It did not start with this file.
    return []
  }
  return [value, value?.replace(/(^|\s+)#.*$/s, '').trim()].map(data.pathOf)
}

/**
 * Returns the existing paths that are `path` with misread names. They remain when the file has been
 * saved in another encoding since, so that its bytes no longer lead to them.
 */
async function garbledPaths(disk: Disk, path: string): Promise<string[]> {
  let found: string[] = [sep]
  for (const name of resolve(path).split(sep)) {
    const spellings = found.map(async parent => {
      const siblings = /^[ -~]*$/.test(name) ? [] : await disk.list(parent).catch(() => [])
      const garbled = siblings.map(each => each.name).filter(each => isMisreading(each, name))
      return [name, ...garbled].map(each => join(parent, each))
    })
    found = (await Promise.all(spellings)).flat()
  }
  return found
}

function isMisreading(garbled: string, name: string): boolean {
  const bytes = Buffer.from(garbled, 'latin1')
  return MISREAD_ENCODINGS.some(encoding => new TextDecoder(encoding).decode(bytes) === name)
}

async function firstWithData(disk: Disk, paths: string[], data: DataKey): Promise<string | null> {
  for (const path of paths) {
    const isThere = path !== '' && (await disk.exists(join(path, data.marker)).catch(() => false))
    if (isThere) return resolve(path)
  }
  return null
}

/** Returns a path as bash accepts it. A garbled one has control characters that nobody can type. */
function shellWord(path: string): string {
  if (/^[\w./-]+$/.test(path)) return path
  const escaped = Array.from(Buffer.from(path), byte => {
    const character = String.fromCharCode(byte)
    return /[ -&(-[\]-~]/.test(character) ? character : `\\x${byte.toString(16).padStart(2, '0')}`
  })
  return `$'${escaped.join('')}'`
}
