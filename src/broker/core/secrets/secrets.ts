import { BoundedMap, Mutex, type Random } from '../../../platform/index.ts'
import {
  BACKUP_SECRETS,
  CLUSTER,
  isRedacted,
  SECRET_NAMESPACES as NAMESPACES,
  type PutValue,
  type Store,
  TEXT_VALUES,
  ValueMap
} from '../../../store/index.ts'
import type { LeaderTerm } from '../leaderTerm.ts'
import { decrypt, encrypt, type KeyFile, keyIdOf } from './keyFile.ts'

export type SecretNamespace = (typeof NAMESPACES)[number]

const MAPS = new Map(NAMESPACES.map(name => [name, new ValueMap(name, TEXT_VALUES)]))
/** Has the id of the key that encrypts new secrets. All members had that key when it was set. */
const ENCRYPTION = new ValueMap('secretsKey', TEXT_VALUES)
const ACTIVE = 'active'
const DECRYPTED_MAX = 1_000
const SALT = new ValueMap(BACKUP_SECRETS, TEXT_VALUES)
const SALT_BYTES = 16

/** Returns the command that stores a secret in a new log, which has no active key yet. */
export function clearSecret(namespace: SecretNamespace, name: string, text: string): PutValue {
  return MAPS.get(namespace)!.put(name, text)
}

/**
 * The secrets in the log. They are encrypted once the group has activated a key of
 * `secretsKeyPath`, so that stores do not reveal them. Otherwise backups get them redacted, with
 * encrypted copies. They cannot be hashed, because RocketMQ's signatures need the password itself.
 */
export class Secrets {
  readonly store: Store
  /** The replacements of redacted secrets that a restore has left, by `<namespace>/<name>`. */
  restored: ReadonlyMap<string, string> | null = null
  /** Called after each attempt of this member to write secrets. */
  onWritten: () => void = () => {}
  readonly #random: Random
  #file: KeyFile
  /** Every key since the start, so that a mistaken edit of the file locks nobody out. */
  readonly #keys = new Map<string, Buffer>()
  readonly #decrypted = new BoundedMap<string, { stored: string; text: string | undefined }>(
    DECRYPTED_MAX
  )
  /** Keeps a re-encryption from overwriting a newer value. */
  readonly #mutex = new Mutex()

  constructor(store: Store, random: Random, file: KeyFile) {
    this.store = store
    this.#random = random
    this.#file = file
    this.useFile(file)
  }

  /** Ids of the keys in this member's file, in its order. */
  get keyIds(): string[] {
    return [...this.#file.keys.keys()]
  }

  /** The keys in this member's file, in its order, as hexadecimal text. */
  get fileKeys(): string[] {
    const { keys, misread } = this.#file
    return [...keys].flatMap(([id, key]) => (misread?.has(id) ? [] : key.toString('hex')))
  }

  /** Id of the key that encrypts new secrets; '' if they are stored in clear. */
  get activeKeyId(): string {
    return ENCRYPTION.get(this.store.tables, ACTIVE) ?? ''
  }

  useFile(file: KeyFile): void {
    this.#file = file
    for (const [id, key] of file.keys) this.#keys.set(id, key)
  }

  /** Returns whether this member needs a key that it does not have. */
  lacks(keyId: string): boolean {
    return keyId !== '' && !this.#keys.has(keyId) && !this.isLost(keyId)
  }

  /** Returns whether the operator has given up the secrets of this key. */
  isLost(keyId: string): boolean {
    return this.#file.lost.has(keyId)
  }

  /** Returns the values as they are stored, to list or compare them. */
  stored(namespace: SecretNamespace): ReadonlyMap<string, string> {
    return MAPS.get(namespace)!.encoded(this.store.tables)
  }

  /** Returns undefined if there is no such secret, or this member cannot decrypt it. */
  get(namespace: SecretNamespace, name: string): string | undefined {
    const stored = this.stored(namespace).get(name)
    const id = keyIdOf(stored ?? '')
    if (stored === undefined || id === '') return stored
    const path = `${namespace}/${name}`
    if (isRedacted(stored)) return this.restored?.get(path)
    const known = this.#decrypted.get(path)
    if (known?.stored === stored) return known.text
    const key = this.#keys.get(id)
    if (key === undefined) return undefined
    const text = decrypt(key, path, stored)
    this.#decrypted.set(path, { stored, text })
    return text
  }

  /** Returns the secrets that this member can decrypt, by name. */
  all(namespace: SecretNamespace): Map<string, string> {
    const all = new Map<string, string>()
    for (const name of this.stored(namespace).keys()) {
      const text = this.get(namespace, name)
      if (text !== undefined) all.set(name, text)
    }
    return all
  }

  /** Sets a secret; null removes it. Rejects as `LeaderTerm.execute`, or if it lacks the key. */
  put(
    term: LeaderTerm,
    namespace: SecretNamespace,
    name: string,
    text: string | null
  ): Promise<void> {
    return this.#write(async () => {
      const isSame =
        text === null ? !this.stored(namespace).has(name) : text === this.get(namespace, name)
      if (!isSame) await this.#execute(term, namespace, name, text)
    })
  }

  /** Like `put`, for secrets that `commit` writes in one entry. */
  putAll(
    secrets: readonly (readonly [namespace: SecretNamespace, name: string, text: string | null])[],
    commit: (commands: PutValue[]) => Promise<void>
  ): Promise<void> {
    return this.#write(() => commit(secrets.flatMap(secret => this.#commands(...secret))))
  }

  /** Encrypts new secrets with this key from now on. */
  async activate(term: LeaderTerm, keyId: string): Promise<void> {
    await this.#mutex.run(() => term.execute(ENCRYPTION.put(ACTIVE, keyId), CLUSTER))
  }

  /** Returns the secrets that the active key has not encrypted yet. */
  outdated(): [namespace: SecretNamespace, name: string][] {
    const { activeKeyId } = this
    const found: [SecretNamespace, string][] = []
    for (const namespace of NAMESPACES)
      for (const [name, stored] of this.stored(namespace))
        if (keyIdOf(stored) !== activeKeyId && !isRedacted(stored)) found.push([namespace, name])
    return found
  }

  /** Encrypts a secret with the active key, or removes it if its key is lost. */
  encryptAgain(term: LeaderTerm, namespace: SecretNamespace, name: string): Promise<void> {
    return this.#write(async () => {
      const text = this.get(namespace, name)
      const id = keyIdOf(this.stored(namespace).get(name) ?? '')
      if (text !== undefined || this.isLost(id))
        await this.#execute(term, namespace, name, text ?? null)
    })
  }

  /** Stores the restored text of a redacted secret, or removes the secret if there is none. */
  replaceRedacted(term: LeaderTerm, namespace: SecretNamespace, name: string): Promise<void> {
    return this.#write(async () => {
      if (isRedacted(this.stored(namespace).get(name) ?? ''))
        await this.#execute(term, namespace, name, this.get(namespace, name) ?? null)
    })
  }

  #write(write: () => Promise<void>): Promise<void> {
    return this.#mutex.run(write).finally(() => this.onWritten())
  }

  async #execute(
    term: LeaderTerm,
    namespace: SecretNamespace,
    name: string,
    text: string | null
  ): Promise<void> {
    const commands = this.#commands(namespace, name, text)
    await term.execute(commands.pop()!, CLUSTER, commands)
  }

  #commands(namespace: SecretNamespace, name: string, text: string | null): PutValue[] {
    const command = this.#command(namespace, name, text)
    const isRandom = namespace === 'broker' || namespace === 'retiredMemberKeys'
    if (text === null || isRandom || this.activeKeyId !== '') return [command]
    // A redacted entry keeps its CRC, against which guesses of a password could be tested.
    return [SALT.put('salt', this.#random.bytes(SALT_BYTES).toString('hex')), command]
  }

  #command(namespace: SecretNamespace, name: string, text: string | null): PutValue {
    const id = this.activeKeyId
    let stored = text
    if (text !== null && id !== '') {
      const key = this.#keys.get(id)
      if (key === undefined) throw new Error(`the file of secretsKeyPath lacks the key ${id}`)
      stored = encrypt(id, key, `${namespace}/${name}`, text, this.#random)
    }
    return MAPS.get(namespace)!.put(name, stored)
  }
}
