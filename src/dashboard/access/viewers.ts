import { createHmac } from 'node:crypto'
import type { Context } from 'hono'
import { deleteCookie, getCookie, setCookie } from 'hono/cookie'
import { decode, sign, verify } from 'hono/jwt'
import { auth } from 'hono/utils/basic-auth'
import type { Clock, Random } from '../../platform/index.ts'
import type { ClusterSource } from '../source.ts'
import type { Language } from '../texts/texts.ts'
import type { Account, ConsoleAccounts, Role } from './accounts.ts'

const COOKIE = 'ledgermq'
/** Time after which a login ends, s. */
const SESSION_S = 12 * 3600
const KEY_BYTES = 32

/** A person, or a script, that uses the console. */
export interface Viewer {
  readonly name: string
  readonly role: Role
}

/** Values that handlers find in the context of a request. */
export interface Env {
  /** IP address at the other end of the connection. */
  Bindings: { address: string }
  Variables: { viewer: Viewer; language: Language; source: ClusterSource }
}

export interface ViewersOptions {
  readonly clock: Clock
  readonly random: Random
  /** null if the console has no accounts. */
  readonly accounts: ConsoleAccounts | null
  /** Role of all viewers if there are no accounts. */
  readonly role: Role
  /** Header in which a proxy names the user it has authenticated; null if there is none. */
  readonly userHeader: string | null
  /** Header in which a proxy names the viewer's IP address; null if there is none. */
  readonly addressHeader: string | null
  /** Path of cookies. */
  readonly path: string
}

/** Authenticates a request by session, by a proxy's header, or by name and password. */
export class Viewers {
  readonly #options: ViewersOptions
  /** Sessions end with the process. */
  readonly #key: Buffer

  constructor(options: ViewersOptions) {
    this.#options = options
    this.#key = options.random.bytes(KEY_BYTES)
  }

  get hasAccounts(): boolean {
    return this.#options.accounts !== null
  }

  /** Returns null if the viewer must log in. */
  async of(context: Context<Env>): Promise<Viewer | null> {
    const { accounts, role, userHeader } = this.#options
    if (accounts === null) return { name: 'local', role }
    const named = userHeader === null ? undefined : context.req.header(userHeader)
    if (named) return { name: named, role: (await accounts.find(named))?.role ?? 'reader' }
    const credentials = auth(context.req.raw)
    if (credentials !== undefined)
      return accounts.login(credentials.username, credentials.password, this.#addressOf(context))
    return this.#session(accounts, getCookie(context, COOKIE))
  }

  /** Starts a session. Returns false if name or password is wrong. */
  async login(context: Context<Env>, name: string, password: string): Promise<boolean> {
    const { accounts } = this.#options
    const address = this.#addressOf(context)
    const account = (await accounts?.login(name, password, address)) ?? null
    if (account === null) return false
    const exp = Math.floor(this.#options.clock.wallMs() / 1000) + SESSION_S
    const token = await sign({ sub: account.name, exp }, this.#keyOf(account), 'HS256')
    setCookie(context, COOKIE, token, {
      path: this.#options.path,
      httpOnly: true,
      sameSite: 'Lax',
      secure: isEncrypted(context),
      maxAge: SESSION_S
    })
    return true
  }

  logout(context: Context): void {
    deleteCookie(context, COOKIE, { path: this.#options.path })
  }

  #addressOf({ req, env }: Context<Env>): string {
    const { addressHeader } = this.#options
    const named = addressHeader === null ? undefined : req.header(addressHeader)
    // Proxies append to the value that the viewer sent, which cannot be trusted.
    return named?.split(',').at(-1)?.trim() || env.address
  }

  async #session(accounts: ConsoleAccounts, token: string | undefined): Promise<Viewer | null> {
    if (token === undefined) return null
    try {
      const account = await accounts.find(String(decode(token).payload['sub']))
      if (account === null) return null
      await verify(token, this.#keyOf(account), 'HS256')
      return account
    } catch {
      // Expired, forged, or from before a restart.
      return null
    }
  }

  /** Returns a per-account signing key, so that a new password ends its sessions. */
  #keyOf({ name, secret }: Account): string {
    return createHmac('sha256', this.#key).update(`${name}\n${secret}`).digest('hex')
  }
}

/** Whether the browser's connection is encrypted, by this server or by a proxy. */
function isEncrypted({ req }: Context): boolean {
  return req.header('x-forwarded-proto') === 'https' || req.url.startsWith('https:')
}
