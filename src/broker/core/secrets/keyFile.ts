import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto'
import { type Disk, decodeText, isUtf16, type Random, reasonOf } from '../../../platform/index.ts'
import { fileEncodingProblem } from '../../../protocol/index.ts'
import { ENCRYPTED_PREFIX } from '../../../store/index.ts'

/** A key must have at least this many characters; `openssl rand -base64 32` prints 44. */
const KEY_CHARACTERS_MIN = 32
const ID_CHARACTERS = 12
const CIPHER = 'aes-256-gcm'
const IV_BYTES = 12
const TAG_BYTES = 16
/** An encrypted value is `@aes1:<key id>:<data>`. */
const PREFIX = ENCRYPTED_PREFIX

/** The content of `secretsKeyPath`. */
export interface KeyFile {
  /** By id. The first one is to encrypt; all of them decrypt. */
  readonly keys: ReadonlyMap<string, Buffer>
  /** Ids of keys whose secrets the operator has given up. */
  readonly lost: ReadonlySet<string>
  /** Ids of keys that only decrypt, because they may come from a comment: see `readKeyFile`. */
  readonly misread?: ReadonlySet<string>
}

export const NO_KEYS: KeyFile = { keys: new Map(), lost: new Set() }

/** Rejects with an Error that explains the problem without quoting the file. */
export async function readKeyFile(disk: Disk, path: string): Promise<KeyFile> {
  if (path === '') return NO_KEYS
  const invalid = (reason: string): Error => new Error(`secretsKeyPath = ${path}: ${reason}`)
  const bytes = await disk.readFile(path).catch((error: unknown) => {
    throw invalid(reasonOf(error))
  })
  const text = decodeText(bytes)
  const file = parseKeyFile(text)
  // Release 0.6 read UTF-16 as UTF-8, and took the garbled line for a key. Secrets that it has
  // encrypted need that key until the group has encrypted them again with the right one.
  const former = isUtf16(bytes) ? parseKeyFile(String(bytes)) : null
  if (former === null || typeof former === 'string') {
    if (typeof file === 'string') throw invalid(fileEncodingProblem(text, true) ?? file)
    return file
  }
  if (typeof file === 'string') return former
  const keys = new Map([...file.keys, ...former.keys])
  return { ...file, keys, misread: new Set(former.keys.keys()) }
}

/**
 * Returns the problem if the text is invalid. A key may have undecodable bytes, as those of
 * /dev/urandom do: the same bytes always give the same text.
 */
function parseKeyFile(text: string): KeyFile | string {
  const keys = new Map<string, Buffer>()
  const lost = new Set<string>()
  for (const [at, raw] of text.split('\n').entries()) {
    const line = raw.trim()
    if (line === '' || line.startsWith('#')) continue
    if (line.startsWith('lost ')) lost.add(line.slice('lost '.length).trim())
    else if (line.length < KEY_CHARACTERS_MIN)
      return `line ${at + 1} has fewer than ${KEY_CHARACTERS_MIN} characters`
    else keys.set(derived(line, 'id').toString('hex').slice(0, ID_CHARACTERS), derived(line, 'key'))
  }
  return keys.size === 0 ? 'it has no key; add one with "openssl rand -base64 32"' : { keys, lost }
}

function derived(line: string, purpose: string): Buffer {
  return createHmac('sha256', line).update(`ledgermq secrets ${purpose}`).digest()
}

/** Returns the id of the key that encrypted a stored value; '' if it is not encrypted. */
export function keyIdOf(stored: string): string {
  return stored.startsWith(PREFIX) ? stored.slice(PREFIX.length, PREFIX.length + ID_CHARACTERS) : ''
}

/** The result decrypts only under the same `name`, so that it cannot be moved to another user. */
export function encrypt(
  id: string,
  key: Buffer,
  name: string,
  text: string,
  random: Random
): string {
  const iv = random.bytes(IV_BYTES)
  const cipher = createCipheriv(CIPHER, key, iv).setAAD(Buffer.from(name))
  const data = Buffer.concat([iv, cipher.update(text, 'utf8'), cipher.final(), cipher.getAuthTag()])
  return `${PREFIX}${id}:${data.toString('base64')}`
}

/** Returns undefined if the value was altered, or encrypted under another name. */
export function decrypt(key: Buffer, name: string, stored: string): string | undefined {
  const data = Buffer.from(stored.slice(PREFIX.length + ID_CHARACTERS + 1), 'base64')
  try {
    const decipher = createDecipheriv(CIPHER, key, data.subarray(0, IV_BYTES), {
      authTagLength: TAG_BYTES
    })
    decipher.setAAD(Buffer.from(name)).setAuthTag(data.subarray(-TAG_BYTES))
    return String(
      Buffer.concat([decipher.update(data.subarray(IV_BYTES, -TAG_BYTES)), decipher.final()])
    )
  } catch {
    return undefined
  }
}
