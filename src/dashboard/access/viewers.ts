import { createHmac } from 'node:crypto'
import type { Context } from 'hono'
import { deleteCookie, getCookie, setCookie } from 'hono/cookie'
import { HTTPException } from 'hono/http-exception'
import { decode, sign, verify } from 'hono/jwt'
import { auth } from 'hono/utils/basic-auth'
import {
  type Attempt,
  type AuditTrail,
  SAMPLE_CONSOLE_PASSWORDS,
  sampleSecretRejection,
  shortened
} from '../../access/index.ts'
import type { Clock, OwnMachine, Random } from '../../platform/index.ts'
import type { ClusterSource } from '../source.ts'
import type { Language } from '../texts/texts.ts'
import type { Account, ConsoleAccounts, Role } from './accounts.ts'

const COOKIE = 'ledgermq'
/** Time after which a login ends, s. */
const SESSION_S = 12 * 3600
const KEY_BYTES = 32
/** Maximum number of sessions per account. A further login ends the oldest. */
const SESSIONS_MAX = 100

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
  readonly trail: AuditTrail
  readonly ownMachine: OwnMachine
  /** Role of all viewers if there are no accounts. */
  readonly role: Role
  /** Header in which a proxy names the user that it has authenticated. Needs accounts. */
  readonly userHeader?: string | undefined
  /** Header in which a proxy names the viewer's IP address. Default: it is the connection's. */
  readonly addressHeader?: string | undefined
  /** Path of cookies. */
  readonly path: string
}

/** Authenticates a request by session, by a proxy's header, or by name and password. */
export class Viewers {
  readonly #options: ViewersOptions
  /** Sessions end with the process. */
  readonly #key: Buffer
  /** Ids of the open sessions by account, oldest first. */
  readonly #sessions = new Map<string, string[]>()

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
    const named = userHeader === undefined ? undefined : context.req.header(userHeader)
    if (named) return { name: named, role: (await accounts.find(named))?.role ?? 'reader' }
    const credentials = auth(context.req.raw)
    if (credentials !== undefined)
      return this.#authenticate(context, credentials.username, credentials.password)
    return this.#session(accounts, getCookie(context, COOKIE))
  }

  /** Starts a session. Returns false if name or password is wrong. */
  async login(context: Context<Env>, name: string, password: string): Promise<boolean> {
    const account = await this.#authenticate(context, name, password)
    if (account === null) return false
    this.record(context, name, 'LOGIN')
    const jti = this.#options.random.bytes(KEY_BYTES).toString('hex')
    this.#sessions.set(name, [...(this.#sessions.get(name) ?? []), jti].slice(-SESSIONS_MAX))
    const exp = Math.floor(this.#options.clock.wallMs() / 1000) + SESSION_S
    const token = await sign({ sub: account.name, exp, jti }, this.#keyOf(account), 'HS256')
    setCookie(context, COOKIE, token, {
      path: this.#options.path,
      httpOnly: true,
      sameSite: 'Lax',
      secure: isEncrypted(context),
      maxAge: SESSION_S
    })
    return true
  }

  /** Ends the session, also for copies of its cookie. */
  async logout(context: Context<Env>): Promise<void> {
    const { accounts, path } = this.#options
    const token = getCookie(context, COOKIE)
    deleteCookie(context, COOKIE, { path })
    const viewer = accounts === null ? null : await this.#session(accounts, token)
    if (viewer === null) return
    const { jti } = decode(token!).payload
    const others = this.#sessions.get(viewer.name)!.filter(id => id !== jti)
    this.#sessions.set(viewer.name, others)
    this.record(context, viewer.name, 'LOGOUT')
  }

  /** Records in the audit trail what a user has done. */
  record(context: Context<Env>, user: string, action: string, details?: string): void {
    const attempt = this.#attemptOf(context, user, action)
    this.#options.trail.record({ ...attempt, details: details && shortened(details) })
  }

  /** Records that the viewer's role does not allow the request. */
  recordDenial(context: Context<Env>): void {
    const attempt = this.#attemptOf(context, context.get('viewer').name, context.req.method)
    this.#options.trail.deny(attempt, 'only administrators may do this', true)
  }

  #attemptOf(context: Context<Env>, user: string, action: string): Attempt {
    const address = shortened(this.#addressOf(context))
    return { account: shortened(user), address, action, resource: shortened(context.req.path) }
  }

  async #authenticate(
    context: Context<Env>,
    name: string,
    password: string
  ): Promise<Account | null> {
    const { accounts, trail } = this.#options
    const account = (await accounts?.login(name, password, this.#addressOf(context))) ?? null
    if (account === null)
      trail.deny(this.#attemptOf(context, name, 'LOGIN'), 'wrong name or password', false)
    else if (SAMPLE_CONSOLE_PASSWORDS.includes(password) && !this.#isLocal(context)) {
      const message = sampleSecretRejection(name)
      trail.deny(this.#attemptOf(context, name, 'LOGIN'), message, false)
      throw new HTTPException(403, { message })
    }
    return account
  }

  /** A reverse proxy on this machine has a local address, but may serve anybody. */
  #isLocal(context: Context<Env>): boolean {
    const { ownMachine } = this.#options
    const forwarded = context.req.header('x-forwarded-for') ?? context.req.header('x-real-ip')
    const addresses = [
      context.env.address,
      this.#addressOf(context),
      ...(forwarded?.split(',') ?? [])
    ]
    return addresses.every(address => ownMachine.has(address.trim()))
  }

  #addressOf({ req, env }: Context<Env>): string {
    const { addressHeader } = this.#options
    const named = addressHeader === undefined ? undefined : req.header(addressHeader)
    // Proxies append to the value that the viewer sent, which cannot be trusted.
    return named?.split(',').at(-1)?.trim() || env.address
  }

  async #session(accounts: ConsoleAccounts, token: string | undefined): Promise<Viewer | null> {
    if (token === undefined) return null
    try {
      const account = await accounts.find(String(decode(token).payload['sub']))
      if (account === null) return null
      const { jti } = await verify(token, this.#keyOf(account), 'HS256')
      return this.#sessions.get(account.name)?.includes(String(jti)) === true ? account : null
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
