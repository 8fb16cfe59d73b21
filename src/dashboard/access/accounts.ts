import { createHash, timingSafeEqual } from 'node:crypto'
import { compare } from 'bcryptjs'
import { TtlCache } from '../../client/parts.ts'
import {
  type Clock,
  type Disk,
  KeyedMutex,
  type Logger,
  LogOnce,
  Mutex,
  networkOf,
  pause,
  readText
} from '../../platform/index.ts'
import { ConfigError, inFile, passwordKey, scanSettings } from '../../protocol/index.ts'
import { BusyError } from '../errors.ts'

/** An `admin` may change everything, a `reader` nothing. */
export type Role = 'admin' | 'reader'

export interface Account {
  readonly name: string
  readonly role: Role
  /** The password's bcrypt hash, or the password itself as in RocketMQ's file. */
  readonly secret: string
}

/** How long the file is cached, ms. */
const FILE_TTL_MS = 2_000
/** How long a wrong password delays the next login from its address, ms. */
const LOGIN_DELAY_MS = 1_000
/** Maximum number of running or waiting logins per address. */
const LOGINS_MAX = 16
/** A hash with no known password, so that an unknown name takes as long as a wrong password. */
const DUMMY_HASH = '$2b$10$abcdefghijklmnopqrstuuRjVlDbHeWmSUJWtiUPF7rWJ2Pq5eHdC'
const NO_PASSWORD = '*'
/** Each key of the file is a user's name. */
const PASSWORD = passwordKey('now', 'The password, with ",1" for an administrator.')
/** A role or quotes that would silently become a part of the password. */
const UNCLEAR_PASSWORD = /(，\s*|,\s+|\s,)[01]$|^(["']).*\2,[01]$/
const IS_HASH = /^\$2[aby]\$/

/**
 * The accounts in RocketMQ's `users.properties`: lines of `name=password`, with `,1` after the
 * password of an administrator. Passwords may be bcrypt hashes, as printed by `htpasswd -nB`. With
 * `*`, only a reverse proxy can log the user in. Changes take effect without a restart.
 */
export class ConsoleAccounts {
  readonly #clock: Clock
  readonly #disk: Disk
  readonly #path: string
  readonly #file: TtlCache<ReadonlyMap<string, Account>>
  /** Serializes logins per network, so that guessing from one does not block the others. */
  readonly #logins = new KeyedMutex()
  /** Serializes hash checks, each of which uses the CPU for about 50 ms. */
  readonly #checks = new Mutex()

  constructor(clock: Clock, disk: Disk, path: string, logger: Logger) {
    this.#clock = clock
    this.#disk = disk
    this.#path = path
    const logged = new LogOnce()
    this.#file = new TtlCache(clock, FILE_TTL_MS, async () => {
      // A mistake in one line of a running console must not lock the other users out.
      const { accounts, problems } = await this.#read()
      const reason = problems.join('; ')
      if (logged.hasChanged(reason, path) && reason !== '')
        logger.warn('LMQ7050: Invalid lines of the users file are ignored', { path, reason })
      return accounts
    })
  }

  /** Rejects with a user-facing error if a line is invalid, or there is no account. */
  async check(): Promise<void> {
    const example = 'a line such as "admin=<password>,1"'
    const { accounts, problems } = await this.#read().catch((error: unknown) => {
      if (error instanceof ConfigError) throw error
      throw new Error(`Accounts are read from ${this.#path}: create it with ${example}`, {
        cause: error
      })
    })
    if (problems.length > 0) throw new ConfigError(problems.map(each => `${this.#path}: ${each}`))
    if (accounts.size === 0) throw new Error(`${this.#path} has no account: add ${example}`)
  }

  async #read(): Promise<UsersFile> {
    const text = await readText(this.#disk, this.#path)
    return inFile(this.#path, () => parseUsersFile(text))
  }

  /** Returns an account by name. Rejects if the file cannot be read. */
  async find(name: string): Promise<Account | null> {
    return (await this.#file.get('')).get(name) ?? null
  }

  /**
   * Returns the account if the password is correct, else null after a delay. Logins from one IP
   * address are serialized. Rejects with BusyError if too many are waiting.
   */
  async login(name: string, password: string, address: string): Promise<Account | null> {
    const network = networkOf(address)
    if (this.#logins.pending(network) >= LOGINS_MAX)
      throw new BusyError('Too many logins from your address. Try again in a minute.')
    return this.#logins.run(network, async () => {
      const account = await this.find(name)
      const secret = account?.secret ?? DUMMY_HASH
      if (await this.#checks.run(() => verifyPassword(password, secret))) return account
      await pause(this.#clock, LOGIN_DELAY_MS)
      return null
    })
  }
}

function verifyPassword(password: string, secret: string): Promise<boolean> {
  if (IS_HASH.test(secret)) return compare(password, secret)
  if (secret === NO_PASSWORD) return Promise.resolve(false)
  const [input, expected] = [password, secret].map(text =>
    createHash('sha256').update(text).digest()
  )
  return Promise.resolve(timingSafeEqual(input!, expected!))
}

export interface UsersFile {
  readonly accounts: ReadonlyMap<string, Account>
  /** A sentence for each invalid line. */
  readonly problems: readonly string[]
}

/** @throws ConfigError if the whole file is in an encoding that cannot be read. */
export function parseUsersFile(text: string): UsersFile {
  const { entries, escaped, problems } = scanSettings(text, {}, () => PASSWORD)
  const accounts = new Map<string, Account>()
  const unclear: string[] = []
  for (const [written, value] of entries) {
    const name = written.trim()
    const [, secret = '', kind] = /^(.*?)(?:,([01]))?$/s.exec(value) ?? []
    if (UNCLEAR_PASSWORD.test(escaped.get(written)!))
      unclear.push(
        `${name}: write password,1 or password,0 with an ASCII comma, and without spaces or quotes. If these belong to the password, write them as \\uXXXX`
      )
    // Skips lines whose password has not been filled in.
    else if (secret !== '')
      accounts.set(name, { name, secret, role: kind === '1' ? 'admin' : 'reader' })
  }
  return { accounts, problems: [...problems, ...unclear] }
}
