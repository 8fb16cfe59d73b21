import { type Logger, reasonOf } from '../platform/index.ts'
import {
  AccessField,
  Enforcement,
  isSameSecret,
  isSignedWith,
  ON_BEHALF_OF,
  type RemotingCommand,
  RequestCode,
  request as requestOf,
  response,
  type SignedValues,
  UserInfo
} from '../protocol/index.ts'
import type { Account, Decision, Host } from './account.ts'
import type { Action, Need, Resource, ResourceType } from './model.ts'
import { needsOf } from './needs.ts'
import type { RejectionTexts } from './rejectionTexts.ts'
import { type Rules, UPDATE } from './rules.ts'

/** The address of a client, as its connection reports it. */
export interface Origin extends Host {
  readonly remoteAddress: string
}

/** The sender of a request that has passed the gate. */
export interface Sender {
  /** Access key of the request; '' if it has none. */
  readonly user: string
  readonly origin: Origin
  /** Request code. */
  readonly code: number
  /** Whether the sender's proxy demands that its policies are enforced. */
  readonly isRequired?: boolean
}

/** Replaces the name of a resource in a rejection that must not reveal it. */
const SECRET_NAME = '(that of the message)'

export function senderOf(request: RemotingCommand, origin: Origin): Sender {
  return {
    user: nameIn(request),
    origin,
    code: request.code,
    isRequired: has(request, Enforcement.AUTHORIZATION)
  }
}

/** Returns whether the sender of a request knows this secret key. */
export type Proof = (secretKey: string, request: RemotingCommand) => boolean

/** The users of a server, or the accounts of 4.x. */
export interface Accounts {
  /**
   * Returns the same object until the user or its policies change, so that it can be compared;
   * undefined for an unknown name.
   */
  find(name: string): Account | undefined
  /** Returns whether clients at this address need no account; 4.x only. */
  trusts(host: Buffer): boolean
  /** Calls the listener after each change of accounts, and possibly after other changes. */
  onChange(listener: () => void): void
}

/** A request that the gate has rejected. */
export interface Denial {
  /** Has only its code and its account if a handler checked the permission. */
  readonly request: RemotingCommand
  readonly origin: Origin
  /** The topic or group for which a permission is missing, such as `Topic:Orders`. */
  readonly resource: string | null
  /** May say more than the response. */
  readonly reason: string
  readonly isAuthenticated: boolean
  readonly response: RemotingCommand
}

export interface GateOptions {
  readonly accounts: Accounts
  readonly rules: Rules
  readonly cluster: string
  readonly words: RejectionTexts
  readonly logger: Logger
  /** Codes that need no signature; null if no request needs one. */
  readonly unsigned: ReadonlySet<number> | null
  /** Codes that need no policy; null if no request needs one. */
  readonly exemptCodes: ReadonlySet<number> | null
  /** Called for each permission that a request from this address used. */
  readonly used?: (origin: Origin, decision: Decision) => void
  /**
   * Called for each request admitted by its address only. `user` is null for the global whitelist.
   */
  readonly trusted?: (origin: Origin, user: string | null) => void
  /** Called for each rejection. */
  readonly denied?: (denial: Denial) => void
  /** Returns the group whose policy applies to a group name; by default that group itself. */
  readonly ownerOfGroup?: (name: string) => string
}

/** Decides who may send which request to a server. */
export class AccessGate {
  readonly #o: GateOptions
  /** The permission of operators. */
  readonly operating: readonly Need[]
  /** Whether a proxy has demanded checks for its clients, see `Demand`. */
  #hasDemands: boolean = false
  #onRequired: () => void = () => {}

  constructor(options: GateOptions) {
    this.#o = options
    this.operating = [{ resource: { type: 'Cluster', name: options.cluster }, actions: UPDATE }]
  }

  /** Whether requests are checked at all. */
  get isOn(): boolean {
    return this.#o.unsigned !== null || this.#o.exemptCodes !== null || this.#hasDemands
  }

  /** Whether a proxy demands checks that this server does not perform on its own. */
  get hasDemands(): boolean {
    return this.#hasDemands
  }

  /** Inspects every request from now on, because a proxy will demand checks for some of them. */
  expectEnforcement(): void {
    if (this.#hasDemands || (this.#o.unsigned?.size === 0 && this.#o.exemptCodes?.size === 0))
      return
    this.#hasDemands = true
    this.#onRequired()
  }

  /** Sets the listener that is called when `hasDemands` becomes true. */
  onDemands(listener: () => void): void {
    this.#onRequired = listener
  }

  /** Returns whether the sender of this request was authenticated. */
  authenticates(request: RemotingCommand): boolean {
    return this.knowsUsers || has(request, Enforcement.AUTHENTICATION)
  }

  /** Whether clients are authenticated. */
  get knowsUsers(): boolean {
    return this.#o.unsigned !== null
  }

  /**
   * Returns the response for a rejected request, or null if it is allowed. Requests are checked on
   * the server to which the client is connected. By default `proof` verifies the signature.
   */
  rejection(
    request: RemotingCommand,
    origin: Origin,
    proof: Proof = isSignedWith,
    rules: Rules = this.#o.rules
  ): RemotingCommand | null {
    const { code } = request
    const { cluster, unsigned, accounts } = this.#o
    const isRequired = has(request, Enforcement.AUTHORIZATION)
    const mustSign = has(request, Enforcement.AUTHENTICATION)
    if (isRequired || mustSign) this.expectEnforcement()
    if (!this.isOn || rules.get(code)?.open === true) return null
    if (this.#trusts(origin)) return null
    try {
      const mustAuthenticate = mustSign || unsigned?.has(code) === false
      const reason = mustAuthenticate ? this.#authenticationFailure(request, origin, proof) : null
      if (reason !== null)
        return this.#rejected(request, origin, reason, { isAuthenticated: false })
      const account = accounts.find(nameIn(request))
      if (account?.isTrustedFrom(origin.remoteHostBytes) === true) {
        this.#o.trusted?.(origin, account.name)
        return null
      }
      if (isRequired || this.#isRuled(code)) {
        // Handlers give better error messages for missing fields.
        const needs = account?.isSuper === true ? this.operating : needsOf(request, rules, cluster)
        if (needs.length > 0)
          return this.#missingPermission(senderOf(request, origin), needs, false, request)
      }
      if (account !== undefined) this.#o.used?.(origin, account.baseline(origin))
      return null
    } catch (error) {
      // An unreadable body may name topics that cannot be checked.
      return this.#rejected(request, origin, reasonOf(error))
    }
  }

  /**
   * Returns true if a scanned request, which names a topic and optionally a group, is allowed;
   * false defers to `rejection`. This is the fast path: decisions are cached and only the signature
   * is computed.
   */
  admits(
    signed: SignedValues,
    code: number,
    body: Buffer,
    origin: Origin,
    topic: string,
    group: string | null
  ): boolean {
    const { accounts, rules } = this.#o
    if (this.#trusts(origin)) return true
    const rule = rules.get(code)
    // Retry topics, dead-letter topics and light message queues belong to another resource.
    if (rule === undefined || rule.more !== undefined || topic.startsWith('%')) return false
    const account = accounts.find(signed.accessKey)
    if (account?.enabled !== true || !signed.areSignedWith(account.signingKey, body)) return false
    if (!this.#isRuled(code)) return this.#use(origin, account.baseline(origin))
    return (
      this.#use(origin, account.decide('Topic', topic, rule.actions, origin)) &&
      (group === null ||
        this.#use(origin, this.#decide(account, 'Group', group, rule.actions, origin)))
    )
  }

  /** Returns a user or 4.x account; undefined if there is none of this name. */
  account(name: string): Account | undefined {
    return this.#o.accounts.find(name)
  }

  /**
   * Returns the account that signed a request which has passed the gate; '' if there is none, or if
   * the request could have named any.
   */
  signerOf(request: RemotingCommand): string {
    if (!this.isOn) return ''
    const isUnchecked =
      this.#o.unsigned?.has(request.code) === true && !has(request, Enforcement.AUTHENTICATION)
    return isUnchecked ? '' : (this.account(nameIn(request))?.name ?? '')
  }

  /** Returns whether clients at this address need no account. */
  isTrusted(origin: Origin): boolean {
    return this.#o.accounts.trusts(origin.remoteHostBytes)
  }

  /** Returns the account whose quotas apply to a request that has passed the gate; '' if none. */
  payerOf(request: RemotingCommand, origin: Origin): string {
    if (!this.isOn) return ''
    const client = request.extFields?.[ON_BEHALF_OF]
    const signer = this.signerOf(request)
    return client ? this.actingFor({ ...senderOf(request, origin), user: signer }, client) : signer
  }

  /** Returns the client's account if the sender may act for others, otherwise the sender's. */
  actingFor(sender: Sender, client: string): string {
    const account = this.allows(sender, this.operating[0]!) ? this.account(client) : undefined
    return account?.name ?? sender.user
  }

  /** Returns whether the address needs no account, and records that if so. */
  #trusts(origin: Origin): boolean {
    if (!this.#o.accounts.trusts(origin.remoteHostBytes)) return false
    this.#o.trusted?.(origin, null)
    return true
  }

  #decide(
    account: Account,
    type: ResourceType,
    name: string,
    actions: readonly Action[],
    origin: Origin
  ): Decision {
    const owner = type === 'Group' ? this.#o.ownerOfGroup?.(name) : undefined
    return account.decide(type, owner ?? name, actions, origin)
  }

  /** Returns whether the decision allows the request, and records its use if so. */
  #use(origin: Origin, decision: Decision): boolean {
    if (decision.outcome !== 'allow') return false
    this.#o.used?.(origin, decision)
    return true
  }

  /**
   * Returns the response for a sender that lacks one of these permissions, or null if it has them
   * all. Handlers call it for resources that they look up; the sender was authenticated when its
   * request arrived. With `isSecret` the response does not name the resource.
   */
  checkPermissions(
    sender: Sender,
    needs: readonly Need[],
    isSecret: boolean = false
  ): RemotingCommand | null {
    return this.#missingPermission(sender, needs, isSecret, sender)
  }

  #missingPermission(
    sender: Sender,
    needs: readonly Need[],
    isSecret: boolean,
    subject: Sender | RemotingCommand
  ): RemotingCommand | null {
    const { words } = this.#o
    const { user, origin, code } = sender
    const account = this.#accountOf(sender)
    if (account === null) return null
    if (account === undefined)
      return this.#rejected(subject, origin, words.unknownSubject(user), { isAuthenticated: false })
    if (!account.enabled) return this.#rejected(subject, origin, words.disabled(user))
    for (const { resource, actions } of needs) {
      const decision = this.#decide(account, resource.type, resource.name, actions, origin)
      if (this.#use(origin, decision)) continue
      const reason = words.noPermission(decision, origin.remoteHost, code)
      if (!isSecret) return this.#rejected(subject, origin, reason, { resource })
      const need = { resource: { type: resource.type, name: SECRET_NAME }, actions }
      const remark = words.noPermission({ ...decision, need }, origin.remoteHost, code)
      return this.#rejected(subject, origin, reason, { resource, remark })
    }
    return null
  }

  /** Returns whether the sender has this permission now. Logs and records nothing. */
  allows(sender: Sender, { resource, actions }: Need): boolean {
    const account = this.#accountOf(sender)
    if (account === null) return true
    if (account?.enabled !== true) return false
    return (
      this.#decide(account, resource.type, resource.name, actions, sender.origin).outcome ===
      'allow'
    )
  }

  /** Returns whether the sender may publish or subscribe to any topic at all. */
  isClient(sender: Sender): boolean {
    const account = this.#accountOf(sender)
    return account === null || account?.isClient === true
  }

  /** Returns the response that rejects a sender for this reason, in this server's wording. */
  reject(sender: Sender, reason: string): RemotingCommand {
    return this.#rejected(sender, sender.origin, reason)
  }

  /** Returns null if the sender needs no permissions, undefined if its account does not exist. */
  #accountOf({ user, origin, code, isRequired }: Sender): Account | null | undefined {
    const { accounts } = this.#o
    if (!(isRequired || this.#isRuled(code)) || accounts.trusts(origin.remoteHostBytes)) return null
    const account = accounts.find(user)
    return account?.isTrustedFrom(origin.remoteHostBytes) === true ? null : account
  }

  #isRuled(code: number): boolean {
    return this.#o.exemptCodes?.has(code) === false
  }

  #authenticationFailure(request: RemotingCommand, origin: Origin, proof: Proof): string | null {
    const { accounts, words } = this.#o
    const name = nameIn(request)
    if (name === '') return words.missingUser
    const account = accounts.find(name)
    if (account === undefined) return words.unknown(name)
    if (account.isTrustedFrom(origin.remoteHostBytes)) return null
    if (!account.enabled) return words.disabled(name)
    const isKnown = proof(account.secretKey, request) || repeatsItsOwnKey(request, account)
    return isKnown ? null : words.badSignature(name)
  }

  #rejected(
    subject: Sender | RemotingCommand,
    origin: Origin,
    reason: string,
    { remark = reason, resource, isAuthenticated = true }: RejectionDetails = {}
  ): RemotingCommand {
    const { logger, words } = this.#o
    const { code } = subject
    logger.warn('LMQ7001: Access denied', { reason, code, address: origin.remoteAddress })
    const rejection = response(words.code, words.prefix + remark)
    const isNamed = resource !== undefined && resource.type !== 'Cluster'
    this.#o.denied?.({
      request:
        'user' in subject ? requestOf(code, { [AccessField.ACCESS_KEY]: subject.user }) : subject,
      origin,
      resource: isNamed ? `${resource.type}:${resource.name}` : null,
      reason,
      isAuthenticated,
      response: rejection
    })
    return rejection
  }
}

interface RejectionDetails {
  /** Replaces the reason in the response. */
  readonly remark?: string
  readonly resource?: Resource
  readonly isAuthenticated?: boolean
}

function has({ extFields }: RemotingCommand, field: string): boolean {
  return extFields?.[field] !== undefined
}

function nameIn({ extFields }: RemotingCommand): string {
  return extFields?.[AccessField.ACCESS_KEY] ?? ''
}

/**
 * Tools send a changed user to one broker after another. If a user changes its own password, the
 * later requests are still signed with the old password but contain the new one.
 */
function repeatsItsOwnKey({ code, extFields, body }: RemotingCommand, account: Account): boolean {
  if (code === RequestCode.AUTH_UPDATE_USER)
    return (
      extFields?.['username'] === account.name &&
      isSameSecret(UserInfo.decode(body).password ?? '', account.secretKey)
    )
  return (
    code === RequestCode.UPDATE_AND_CREATE_ACL_CONFIG &&
    extFields?.['accessKey'] === account.name &&
    isSameSecret(extFields['secretKey'] ?? '', account.secretKey)
  )
}
