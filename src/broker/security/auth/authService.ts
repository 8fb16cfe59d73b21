import {
  Account,
  type Accounts,
  AuthError,
  checkedAcl,
  compilePolicies,
  parseUser,
  subjectOf,
  type User,
  userInfo,
  usernameOf
} from '../../../access/index.ts'
import { type Logger, Mutex } from '../../../platform/index.ts'
import { AclInfo, compareText, type PolicyInfo, UserInfo } from '../../../protocol/index.ts'
import type { Store } from '../../../store/index.ts'
import type { LiveConfig } from '../../config/index.ts'

/** Rooms of the log's values: users by name, policies by subject. */
const USERS = 'authUsers'
const ACLS = 'authAcls'

/** An account with the texts from which it was made. */
interface Known {
  readonly user: string
  readonly acl: string | undefined
  readonly account: Account
  /** Change of the log's values after which the texts were compared last. */
  change: number
}

/**
 * Users and policies of RocketMQ 5.3. Both are in the log, and can be created before they are in
 * effect.
 */
export class AuthService implements Accounts {
  readonly #store: Store
  readonly #config: LiveConfig
  readonly #logger: Logger
  readonly #known = new Map<string, Known>()
  /** Counts changes of the log's values. */
  #change = 0
  readonly #mutex = new Mutex()

  constructor(store: Store, config: LiveConfig, logger: Logger) {
    this.#store = store
    this.#config = config
    this.#logger = logger
    this.onChange(() => {
      this.#change++
    })
  }

  find(name: string): Account | undefined {
    const known = this.#known.get(name)
    if (known !== undefined && known.change === this.#change) return known.account
    const user = this.#store.tables.values(USERS).get(name)
    const acl = this.#store.tables.values(ACLS).get(subjectOf(name))
    if (user === undefined) {
      this.#known.delete(name)
      return undefined
    }
    if (known !== undefined && known.user === user && known.acl === acl) {
      known.change = this.#change
      return known.account
    }
    const { password: secretKey, isSuper, enabled } = parseUser(UserInfo.decode(user))
    const policies = acl === undefined ? null : compilePolicies(AclInfo.decode(acl))
    const account = new Account({ name, secretKey, isSuper, enabled, policies })
    this.#known.set(name, { user, acl, account, change: this.#change })
    return account
  }

  trusts(): boolean {
    return false
  }

  onChange(listener: () => void): void {
    this.#store.onApplied(({ tables }) => {
      if (tables.values) listener()
    })
  }

  user(username: string): User | undefined {
    const text = this.#store.tables.values(USERS).get(username)
    return text === undefined ? undefined : parseUser(UserInfo.decode(text))
  }

  /** Returns the users whose names contain the text, sorted by name. */
  users(filter: string): User[] {
    const names = [...this.#store.tables.values(USERS).keys()].filter(name => name.includes(filter))
    return names.sort(compareText).map(name => this.user(name)!)
  }

  /** Returns a subject's policies as they were given. */
  acl(subject: string): AclInfo | undefined {
    const text = this.#store.tables.values(ACLS).get(subject)
    return text === undefined ? undefined : AclInfo.decode(text)
  }

  /** Returns the policies whose subject and resources contain these texts. */
  acls(subjectFilter: string, resourceFilter: string): AclInfo[] {
    const subjects = [...this.#store.tables.values(ACLS).keys()].sort(compareText)
    return subjects
      .filter(subject => subject.includes(subjectFilter))
      .map(subject =>
        keepEntries(this.acl(subject)!, ({ resource }) => resource.includes(resourceFilter))
      )
      .filter(({ policies }) => policies.length > 0)
  }

  /**
   * Creates or changes a user. Leader only, like all methods below. `change` gets the present user.
   * Rejects with what `change` throws, else as `Store.execute`.
   */
  putUser(username: string, change: (old: User | undefined) => UserInfo): Promise<void> {
    return this.#mutex.run(async () => {
      const user = parseUser(change(this.user(username)))
      await this.#put(USERS, username, String(UserInfo.write(userInfo(user))))
    })
  }

  /** Deletes a user and its policies. An unknown one is no error. */
  deleteUser(username: string): Promise<void> {
    return this.#mutex.run(async () => {
      await this.#put(USERS, username, null)
      await this.#put(ACLS, subjectOf(username), null)
    })
  }

  /** Adds policies to a subject. They replace its present ones for the same resources. */
  putAcl(subject: string, given: AclInfo): Promise<void> {
    return this.#mutex.run(async () => {
      const key = this.#subjectKey(subject)
      const { policies } = checkedAcl(given)
      const merged = (this.acl(key)?.policies ?? []).concat(policies).reduce(mergePolicy, [])
      await this.#put(ACLS, key, String(AclInfo.write({ subject: key, policies: merged })))
    })
  }

  /**
   * Deletes a subject's policy for a resource; all its policies without `resource`. Missing ones
   * are no error.
   */
  deleteAcl(subject: string, policyType: string, resource: string): Promise<void> {
    return this.#mutex.run(async () => {
      const key = this.#subjectKey(subject)
      const acl = this.acl(key)
      if (acl === undefined) return
      const type = policyType.toLowerCase() === 'default' ? 'Default' : 'Custom'
      const left = keepEntries(
        acl,
        (entry, policy) =>
          resource !== '' && (policy.policyType !== type || entry.resource !== resource)
      )
      await this.#put(ACLS, key, left.policies.length === 0 ? null : String(AclInfo.write(left)))
    })
  }

  #subjectKey(subject: string): string {
    const username = usernameOf(subject)
    if (username === null) throw new AuthError('The subject type is null.')
    if (this.user(username) === undefined)
      throw new AuthError(`The subject of ${subject} is not exist.`)
    return subjectOf(username)
  }

  /** Creates the configured users that are missing. Called by a new leader. */
  async ensureInitialUsers(): Promise<void> {
    for (const { username, password } of this.#config.settings.initialUsers)
      if (this.user(username) === undefined)
        await this.putUser(username, () => ({ username, password, userType: 'Super' }))
    const { authenticationEnabled, authorizationEnabled } = this.#config.values
    if ((authenticationEnabled || authorizationEnabled) && this.users('').length === 0)
      this.#logger.warn('There are no users: all clients are refused; set initAuthenticationUser')
  }

  async #put(room: string, key: string, value: string | null): Promise<void> {
    if ((this.#store.tables.values(room).get(key) ?? null) === value) return
    await this.#store.execute({ type: 'putValue', room, key, value })
  }
}

function mergePolicy(all: PolicyInfo[], { policyType, entries }: PolicyInfo): PolicyInfo[] {
  const same = all.find(policy => policy.policyType === policyType)
  if (same === undefined) return [...all, { policyType, entries }]
  const replaced = new Set(entries.map(({ resource }) => resource))
  same.entries = [...same.entries.filter(({ resource }) => !replaced.has(resource)), ...entries]
  return all
}

function keepEntries(
  acl: AclInfo,
  keeps: (entry: PolicyInfo['entries'][number], policy: PolicyInfo) => boolean
): AclInfo {
  const policies = acl.policies.map(policy => ({
    ...policy,
    entries: policy.entries.filter(entry => keeps(entry, policy))
  }))
  return { ...acl, policies: policies.filter(({ entries }) => entries.length > 0) }
}
