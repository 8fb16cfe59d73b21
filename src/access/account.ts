import {
  type AccessRequirement,
  type Action,
  type ClientHost,
  isHoldingTopic,
  type ResourceType,
  SAMPLE_SECRET_KEYS,
  SigningKey,
  SUB
} from '../protocol/index.ts'
import { decide, forDelayedMessages, isForClients, type Policies } from './policies.ts'
import { groupOfDeadLetters } from './resources.ts'
import { REPLY } from './rules.ts'

/** Memory of the cached decisions of all accounts and addresses. Beyond it, all are evicted. */
const CACHE_BYTES_MAX = 12 * 1024 * 1024
/** Memory of a decision besides its name, and of the maps for one account and address. */
const DECISION_BYTES = 224
const HOST_BYTES = 2_048
/** Maximum length of the name of a topic, group or light message queue, in characters. */
const NAME_CHARACTERS_MAX = 512
/** The empty list of actions, which every account is allowed. */
const NOTHING: readonly Action[] = []

/** An account's permissions for one resource. */
export interface Decision {
  readonly account: Account
  readonly need: AccessRequirement
  /** null if no policy matches, which also rejects the request. */
  readonly outcome: 'allow' | 'deny' | null
}

/** Cached decisions by actions and resource name. */
type DecisionCache = Readonly<Record<ResourceType, Map<readonly Action[], Map<string, Decision>>>>

export interface AccountOptions {
  readonly name: string
  readonly secretKey: string
  /** Also valid, while clients change to `secretKey`. */
  readonly previousSecretKey?: string | undefined
  /** Whether it may do everything. */
  readonly isSuper: boolean
  readonly enabled: boolean
  /** null if it has none. */
  readonly policies: Policies | null
  /** Returns whether it needs neither signature nor permission from there; 4.x only. */
  readonly isTrustedFrom?: (host: Buffer) => boolean
}

/**
 * A user with compiled policies. Changing either creates a new object, so decisions and anything
 * else derived from an account stay valid as long as `Accounts.find` returns the same object.
 */
export class Account {
  /** Accounts with cached decisions. The references must not retain replaced ones. */
  static readonly #caching: WeakRef<Account>[] = []
  static #cachedBytes = 0

  readonly name: string
  readonly secretKey: string
  readonly signingKey: SigningKey
  /** Whether `secretKey` is a published sample, so that only the own machine may use it. */
  readonly hasSampleSecret: boolean
  /** The same account with its previous password, while that is valid. */
  readonly previous: Account | null
  readonly isSuper: boolean
  readonly enabled: boolean
  /** Whether it may publish or subscribe to any topic at all. */
  readonly isClient: boolean
  readonly isTrustedFrom: (host: Buffer) => boolean
  /** Whether its policies name addresses. */
  readonly dependsOnHost: boolean
  readonly #policies: Policies | null
  readonly #cache = new Map<string, DecisionCache>()

  constructor(o: AccountOptions) {
    this.name = o.name
    this.secretKey = o.secretKey
    this.signingKey = new SigningKey(o.secretKey)
    this.hasSampleSecret = SAMPLE_SECRET_KEYS.includes(o.secretKey)
    const { previousSecretKey: secretKey, ...rest } = o
    this.previous = secretKey === undefined ? null : new Account({ ...rest, secretKey })
    this.isSuper = o.isSuper
    this.enabled = o.enabled
    this.isTrustedFrom = o.isTrustedFrom ?? (() => false)
    this.#policies = o.policies
    this.isClient = o.isSuper || (o.policies !== null && isForClients(o.policies))
    const { custom = [], byDefault = [] } = o.policies ?? {}
    this.dependsOnHost = [...custom, ...byDefault].some(({ from }) => from.length > 0)
  }

  /** Returns the account as a client with this password has it; undefined if that is invalid. */
  withSecret(secretKey: string): Account | undefined {
    return secretKey === this.secretKey ? this : this.previous?.withSecret(secretKey)
  }

  /** Returns the permission that every account has. */
  baseline(host: ClientHost): Decision {
    return this.decide('Namespace', '', NOTHING, host)
  }

  /**
   * Returns the decision for one resource. `actions` must be a constant, such as `PUB`, because it
   * is the cache key: a lookup then needs no parsing and no allocation.
   */
  decide(type: ResourceType, name: string, actions: readonly Action[], host: ClientHost): Decision {
    const names = this.#namesOf(type, actions, this.dependsOnHost ? host.remoteHost : '')
    const known = names.get(name)
    if (known !== undefined) return known
    if (name.length > NAME_CHARACTERS_MAX) {
      // Not cached, because a name can be megabytes long.
      const resource = { type, name: `${name.slice(0, NAME_CHARACTERS_MAX)}…` }
      return { account: this, need: { resource, actions }, outcome: null }
    }
    const need = { resource: { type, name }, actions }
    const isOpen = this.isSuper || actions.length === 0
    const outcome = isOpen ? 'allow' : this.#decide(need, host.remoteHostBytes)
    const decision: Decision = { account: this, need, outcome }
    names.set(name, decision)
    Account.#count(decisionBytes(name))
    return decision
  }

  /** Evicts the cached decisions of all accounts about a resource. */
  static evict(type: ResourceType, name: string): void {
    for (const reference of Account.#caching) {
      const account = reference.deref()
      if (account === undefined) continue
      for (const cache of account.#cache.values())
        for (const names of cache[type].values())
          if (names.delete(name)) Account.#count(-decisionBytes(name))
    }
  }

  static #count(bytes: number): void {
    Account.#cachedBytes += bytes
    if (Account.#cachedBytes <= CACHE_BYTES_MAX) return
    Account.#cachedBytes = 0
    for (const reference of Account.#caching.splice(0)) {
      const account = reference.deref()
      if (account !== undefined) account.#cache.clear()
    }
  }

  #namesOf(type: ResourceType, actions: readonly Action[], host: string): Map<string, Decision> {
    let cache = this.#cache.get(host)
    if (cache === undefined) {
      cache = { Cluster: new Map(), Namespace: new Map(), Topic: new Map(), Group: new Map() }
      Account.#count(HOST_BYTES)
      if (this.#cache.size === 0) Account.#caching.push(new WeakRef(this))
      this.#cache.set(host, cache)
    }
    let names = cache[type].get(actions)
    if (names === undefined) {
      names = new Map()
      cache[type].set(actions, names)
    }
    return names
  }

  #decide({ resource, actions }: AccessRequirement, host: Buffer): 'allow' | 'deny' | null {
    const policies = this.#policies ?? undefined
    const readsDelayed =
      resource.type === 'Topic' && isHoldingTopic(resource.name) && actions.includes('Sub')
    if (readsDelayed && policies !== undefined)
      return decide(forDelayedMessages(policies), resource, actions, host)
    const outcome = decide(policies, resource, actions, host)
    if (outcome === null && actions === REPLY && this.isClient) return 'allow'
    const group = resource.type === 'Topic' ? groupOfDeadLetters(resource.name) : null
    if (outcome !== null || group === null) return outcome
    // Dead letters belong to their group, unless a policy names their topic.
    return decide(
      policies,
      { type: 'Group', name: group },
      actions.includes('Pub') ? SUB : actions,
      host
    )
  }
}

function decisionBytes(name: string): number {
  return DECISION_BYTES + 2 * name.length
}
