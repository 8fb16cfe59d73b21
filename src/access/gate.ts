import { reasonOf } from '../platform/index.ts'
import type { AccessRequirement, Resource, ResourceType } from '../protocol/index.ts'
import {
  AccessField,
  type Action,
  ANY_HOST,
  accessKeyOf,
  type ClientHost,
  Enforcement,
  hasField,
  isSignedWith,
  ON_BEHALF_OF,
  type Origin,
  READ,
  type RemotingCommand,
  RequestCode,
  request as rawRequest,
  response,
  type Sender,
  type SignedValues,
  Strictness,
  senderOf,
  UPDATE,
  USER_DENIED,
  userNamedIn
} from '../protocol/index.ts'
import type { Account, Decision } from './account.ts'
import type { HandlerResult } from './audit/trail.ts'
import type { GateOptions } from './gateOptions.ts'
import { needsOf } from './needs.ts'
import { provenAccount, type SecretVerifier } from './proof.ts'
import { appliesToClient, isForMessages, topicNeed } from './resources.ts'
import type { Rules } from './rules.ts'
import { sampleSecretRejection } from './sampleSecrets.ts'

/** Replaces the name of a resource in a rejection that must not reveal it. */
const SECRET_NAME = '(that of the message)'
/** Number of super users whose passwords identify a broker. Deriving a key from one takes 10 ms. */
const SUPER_USERS_MAX = 4

/** Decides who may send which request to a server. */
export class AccessGate {
  readonly #o: GateOptions
  /** The permission of operators. */
  readonly operating: readonly AccessRequirement[]
  /** Whether requests are checked at all. */
  isOn: boolean
  /** Whether a proxy has demanded checks for its clients, see `Enforcement`. */
  #isEnforcementRequested: boolean = false
  #onEnforcementRequested: () => void = () => {}

  constructor(options: GateOptions) {
    this.#o = options
    this.isOn = options.unsigned !== null || options.exemptCodes !== null
    this.operating = [{ resource: { type: 'Cluster', name: options.cluster }, actions: UPDATE }]
  }

  /** The `Strictness` in effect, without the demands of proxies. */
  get strictness(): number {
    const policies = this.#o.exemptCodes === null ? Strictness.OPEN : Strictness.AUTHORIZES
    return this.knowsUsers ? Strictness.AUTHENTICATES + policies : policies
  }

  /** Whether a proxy demands checks that this server does not perform on its own. */
  get hasDemands(): boolean {
    return this.#isEnforcementRequested
  }

  /** Inspects every request from now on, because a proxy will demand checks for some of them. */
  expectEnforcement(): void {
    if (
      this.#isEnforcementRequested ||
      (this.#o.unsigned?.size === 0 && this.#o.exemptCodes?.size === 0)
    )
      return
    this.isOn = this.#isEnforcementRequested = true
    this.#onEnforcementRequested()
  }

  /** Sets the listener that is called when `hasDemands` becomes true. */
  onEnforcementRequested(listener: () => void): void {
    this.#onEnforcementRequested = listener
  }

  /** Returns whether the sender of this request was authenticated. */
  authenticates(request: RemotingCommand): boolean {
    return this.knowsUsers || hasField(request, Enforcement.AUTHENTICATION)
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
    proof: SecretVerifier = isSignedWith,
    rules: Rules = this.#o.rules
  ): RemotingCommand | null {
    const rejection = this.#signerRejection(request, origin, proof, rules)
    if (rejection !== null || !this.isOn || userNamedIn(request) === '') return rejection
    const rule = rules.get(request.code)
    if (rule === undefined || !isForMessages(rule.actions)) return null
    if (rule.cleansUp === true || rule.showsProgress === true) return null
    let needs: readonly AccessRequirement[]
    try {
      needs = needsOf(request, rules, this.#o.cluster)
    } catch {
      // A request whose names are missing or unreadable may concern any topic.
      needs = [topicNeed('*', rule.actions)]
    }
    return this.clientRejection(senderOf(request, origin), needs)
  }

  /**
   * Returns the response if the user for whom an operator acts lacks one of these permissions, else
   * null. Their use is not recorded: a revocation must not close a connection that users share.
   */
  clientRejection(
    sender: Sender,
    needs: readonly AccessRequirement[],
    isSecret = false
  ): RemotingCommand | null {
    for (const need of needs) {
      const reason = this.#clientProblem(sender, need)
      if (reason === null) continue
      const { resource } = need
      const remark = isSecret ? `no permission to access ${resource.type}:${SECRET_NAME}` : reason
      return this.#rejected(sender, sender.origin, reason, {
        resource,
        remark: remark + USER_DENIED
      })
    }
    return null
  }

  /** Returns whether the user's permissions can differ by address. */
  dependsOnHost(user: string): boolean {
    const account = this.account(user)
    return account?.dependsOnHost === true || this.#isWhitelisted(account, ANY_HOST)
  }

  #isWhitelisted(account: Account | undefined, host: ClientHost): boolean {
    return this.#o.accounts.trusts(host.remoteHostBytes) || this.#isTrusted(account, host)
  }

  /**
   * Returns whether the account's own whitelist has this host. RocketMQ's sample file lists a whole
   * private network for its admin, so the whitelist of a sample account is as local as its secret.
   */
  #isTrusted(account: Account | undefined, host: ClientHost): boolean {
    return (
      account?.isTrustedFrom(host.remoteHostBytes) === true && this.#isUsableFrom(account, host)
    )
  }

  #isUsableFrom({ hasSampleSecret }: Account, host: ClientHost): boolean {
    return !hasSampleSecret || host === ANY_HOST || this.#o.ownMachine.has(host.remoteHost)
  }

  #clientProblem(sender: Sender, need: AccessRequirement): string | null {
    const { client, code } = sender
    if (client === undefined || !appliesToClient(need, client.isAccount)) return null
    const { name, host, isAccount } = client
    const { resource, actions } = need
    const { words, accounts } = this.#o
    const account = this.account(name)
    // The codes of the server's access query, to which `authorizationWhitelist` applies.
    const queried = actions.includes('Pub') ? RequestCode.SEND_MESSAGE : RequestCode.PULL_MESSAGE
    if (!this.#requiresPolicy(queried) || this.#isWhitelisted(account, host)) return null
    if (!this.allows(sender, this.operating[0]!)) return null
    // A deletion must not lift the restrictions of a console user.
    if (account === undefined)
      return isAccount || accounts.hasExisted?.(name) ? words.unknownSubject(name) : null
    if (!account.enabled) return words.disabled(name)
    const decision = this.#decide(account, resource.type, resource.name, actions, host)
    if (decision.outcome === 'allow') return null
    // The console shows everything to operators, who could grant it to themselves.
    const isOperator = account.decide('Cluster', this.#o.cluster, UPDATE, host).outcome === 'allow'
    return isOperator && !isAccount ? null : words.noPermission(decision, host.remoteHost, code)
  }

  #signerRejection(
    request: RemotingCommand,
    origin: Origin,
    proof: SecretVerifier,
    rules: Rules
  ): RemotingCommand | null {
    const { code } = request
    const { cluster, unsigned, accounts } = this.#o
    const isRequired = hasField(request, Enforcement.AUTHORIZATION)
    const mustSign = hasField(request, Enforcement.AUTHENTICATION)
    if (isRequired || mustSign) this.expectEnforcement()
    if (!this.isOn || rules.get(code)?.open === true) return null
    if (this.#trusts(origin)) return null
    try {
      const mustAuthenticate = mustSign || unsigned?.has(code) === false
      const failure = mustAuthenticate ? this.#unauthenticated(request, origin, proof) : null
      if (failure !== null) return failure
      const account = accounts.find(accessKeyOf(request))
      if (account !== undefined && this.#isTrusted(account, origin)) {
        this.#o.trusted?.(origin, account.name)
        return null
      }
      if (isRequired || this.#requiresPolicy(code)) {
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
   * Calls `check`, which calls `rejection`: at once, or after the pause that wrong passwords have
   * caused. Returns its result.
   */
  throttled(request: RemotingCommand, origin: Origin, check: () => HandlerResult): HandlerResult {
    const { guesses, rules, words } = this.#o
    const name = accessKeyOf(request)
    if (name === '' || guesses === undefined || guesses.allows(name, origin)) return check()
    if (rules.get(request.code)?.open === true) return check()
    const reason = `${words.badSignature(name)} (too many failures from this address; try again later)`
    return new Promise((resolve, reject) =>
      guesses.enqueue(name, origin, isChecked => {
        try {
          resolve(
            isChecked
              ? check()
              : this.#rejected(request, origin, reason, { isAuthenticated: false })
          )
        } catch (error) {
          reject(error)
        }
      })
    )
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
    if (signed.onBehalfOf !== '' && this.#o.exemptCodes !== null) {
      const client = group === null ? accounts.find(signed.onBehalfOf) : undefined
      if (
        client?.enabled !== true ||
        client.decide('Topic', topic, rule.actions, ANY_HOST).outcome !== 'allow'
      )
        return false
    }
    const { guesses } = this.#o
    if (guesses?.allows(signed.accessKey, origin) === false) return false
    let account = accounts.find(signed.accessKey) ?? null
    while (account !== null && !signed.areSignedWith(account.signingKey, body))
      account = account.previous
    if (account?.enabled !== true || !this.#isUsableFrom(account, origin)) return false
    guesses?.succeeded(signed.accessKey, origin)
    if (!this.#requiresPolicy(code)) return this.#use(origin, account.baseline(origin))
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
   * Returns the current and previous passwords of the first enabled super users among `names`, at
   * most `SUPER_USERS_MAX`. Brokers derive the keys from them by which they recognize each other.
   */
  superPasswords(names: Iterable<string>): string[] {
    return [...new Set(names)]
      .flatMap(name => this.account(name) ?? [])
      .filter(({ isSuper, enabled }) => isSuper && enabled)
      .slice(0, SUPER_USERS_MAX)
      .flatMap(({ secretKey, previous }) => [secretKey, previous?.secretKey])
      .flatMap(password => password || [])
  }

  /**
   * Returns the account that signed a request which has passed the gate; '' if there is none, or if
   * the request could have named any.
   */
  signerOf(request: RemotingCommand): string {
    if (!this.isOn) return ''
    const isUnchecked =
      this.#o.unsigned?.has(request.code) === true && !hasField(request, Enforcement.AUTHENTICATION)
    return isUnchecked ? '' : (this.account(accessKeyOf(request))?.name ?? '')
  }

  /** Returns whether a request that has passed the gate is signed, or from a trusted address. */
  identifies(request: RemotingCommand, origin: Origin): boolean {
    return this.signerOf(request) !== '' || this.#o.accounts.trusts(origin.remoteHostBytes)
  }

  /** Returns the account whose quotas apply to a request that has passed the gate; '' if none. */
  quotaAccountOf(request: RemotingCommand, origin: Origin): string {
    if (!this.isOn) return ''
    const client = userNamedIn(request)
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
    origin: ClientHost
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
    needs: readonly AccessRequirement[],
    isSecret: boolean = false
  ): RemotingCommand | null {
    return (
      this.#missingPermission(sender, needs, isSecret, sender) ??
      this.clientRejection(sender, needs, isSecret)
    )
  }

  #missingPermission(
    sender: Sender,
    needs: readonly AccessRequirement[],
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
  allows(sender: Sender, need: AccessRequirement): boolean {
    const { resource, actions } = need
    // Searches leave out what the user for whom they are made may not read.
    if (actions === READ && this.#clientProblem(sender, need) !== null) return false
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

  /** Like `reject`, for a request whose account this server has not authenticated. */
  rejectUnproven(request: RemotingCommand, origin: Origin, reason: string): RemotingCommand {
    return this.#rejected(request, origin, reason, { isAuthenticated: false })
  }

  /** Returns null if the sender needs no permissions, undefined if its account does not exist. */
  #accountOf({ user, origin, code, isRequired }: Sender): Account | null | undefined {
    const { accounts } = this.#o
    if (!(isRequired || this.#requiresPolicy(code)) || accounts.trusts(origin.remoteHostBytes))
      return null
    const account = accounts.find(user)
    return this.#isTrusted(account, origin) ? null : account
  }

  #requiresPolicy(code: number): boolean {
    return this.#o.exemptCodes?.has(code) === false
  }

  /** Returns the rejection of a request that does not prove its account, or else null. */
  #unauthenticated(
    request: RemotingCommand,
    origin: Origin,
    proof: SecretVerifier
  ): RemotingCommand | null {
    const { accounts, words, guesses } = this.#o
    const name = accessKeyOf(request)
    const reject = (reason: string, remark = reason): RemotingCommand =>
      this.#rejected(request, origin, reason, { remark, isAuthenticated: false })
    if (name === '') return reject(words.missingUser)
    const account = accounts.find(name)
    if (this.#isTrusted(account, origin)) return null
    const proven = provenAccount(account, request, proof)
    if (proven === null) {
      guesses?.failed(name, origin, account !== undefined)
      // Only the log says whether the account exists.
      const remark = words.badSignature(name)
      return reject(account === undefined ? words.unknown(name) : remark, remark)
    }
    guesses?.succeeded(name, origin)
    if (!proven.enabled) return reject(words.disabled(name))
    if (!this.#isUsableFrom(proven, origin)) return reject(sampleSecretRejection(name))
    // The connection is closed when the previous password expires.
    if (proven !== account) this.#o.used?.(origin, proven.baseline(origin))
    return null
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
        'user' in subject
          ? rawRequest(code, {
              [AccessField.ACCESS_KEY]: subject.user,
              ...(subject.client && { [ON_BEHALF_OF]: subject.client.name })
            })
          : subject,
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
