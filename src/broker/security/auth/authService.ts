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
import { Mutex } from '../../../platform/index.ts'
import { AclInfo, compareText, type PolicyInfo, UserInfo } from '../../../protocol/index.ts'
import { FLAG_VALUES, isApplied, type PutValue, ValueMap } from '../../../store/index.ts'
import type { CoreContext } from '../../core/context.ts'
import type { LeaderTerm } from '../../core/leaderTerm.ts'
import { clearSecret } from '../../core/secrets/index.ts'

type Needs = Pick<CoreContext, 'store' | 'term' | 'secrets' | 'config' | 'logger'>

/** `UserInfo` by name. */
const USERS = 'authUsers'
/** `OldPassword` by the name of its user. */
const OLD_PASSWORDS = 'authOldPasswords'

/** A replaced password, which is valid until the leader removes it. */
interface OldPassword {
  readonly password: string
  /** Time of day, ms since 1970. */
  readonly untilMs: number
}

/** Policies by subject. */
const ACLS = new ValueMap<AclInfo>('authAcls', {
  encode: acl => String(AclInfo.write(acl)),
  decode: text => AclInfo.decode(text)
})

/** Names of the configured users that have existed, so that a deleted one stays deleted. */
const INITIALIZED = new ValueMap('authInitialUsers', FLAG_VALUES)

/** An account with the encoded values from which it was built. */
interface CachedAccount {
  readonly user: string
  readonly acl: string | undefined
  readonly oldPassword: string | undefined
  readonly account: Account
  /** Value of the change counter when the texts were last compared. */
  change: number
}

/**
 * Users and policies of RocketMQ 5.3. Both are in the log, and can be created before they are in
 * effect.
 */
export class AuthService implements Accounts {
  readonly #broker: Needs
  readonly #known = new Map<string, CachedAccount>()
  /** Counts changes of the log's values. */
  #change = 0
  readonly #mutex = new Mutex()

  constructor(broker: Needs) {
    this.#broker = broker
    this.onChange(() => {
      this.#change++
    })
  }

  find(name: string): Account | undefined {
    const known = this.#known.get(name)
    if (known !== undefined && known.change === this.#change) return known.account
    const user = this.#broker.secrets.get(USERS, name)
    const oldPassword = this.#oldPassword(name)?.password
    const acl = ACLS.encoded(this.#broker.store.tables).get(subjectOf(name))
    if (user === undefined) {
      this.#known.delete(name)
      return undefined
    }
    if (known?.user === user && known.acl === acl && known.oldPassword === oldPassword) {
      known.change = this.#change
      return known.account
    }
    const { password: secretKey, isSuper, enabled } = this.user(name)!
    const policies = acl === undefined ? null : compilePolicies(this.acl(subjectOf(name))!)
    const account = new Account({
      name,
      secretKey,
      previousSecretKey: oldPassword,
      isSuper,
      enabled,
      policies
    })
    this.#known.set(name, { user, acl, oldPassword, account, change: this.#change })
    return account
  }

  trusts(): boolean {
    return false
  }

  onChange(listener: () => void): void {
    this.#broker.store.onApplied(({ tables }) => {
      if (tables.values) listener()
    })
  }

  user(username: string): User | undefined {
    const text = this.#broker.secrets.get(USERS, username)
    return text === undefined ? undefined : parseUser(UserInfo.decode(text))
  }

  #oldPassword(username: string): OldPassword | undefined {
    const text = this.#broker.secrets.get(OLD_PASSWORDS, username)
    return text === undefined ? undefined : (JSON.parse(text) as OldPassword)
  }

  /** Returns the users whose names contain the text, sorted by name. */
  users(filter: string): User[] {
    const names = [...this.#broker.secrets.stored(USERS).keys()].filter(name =>
      name.includes(filter)
    )
    return names.sort(compareText).flatMap(name => this.user(name) ?? [])
  }

  /** Returns a subject's policies as they were given. */
  acl(subject: string): AclInfo | undefined {
    return ACLS.get(this.#broker.store.tables, subject)
  }

  /** Returns the policies whose subject and resources contain these texts. */
  acls(subjectFilter: string, resourceFilter: string): AclInfo[] {
    const subjects = [...ACLS.keys(this.#broker.store.tables)].sort(compareText)
    return subjects
      .filter(subject => subject.includes(subjectFilter))
      .map(subject =>
        keepEntries(this.acl(subject)!, ({ resource }) => resource.includes(resourceFilter))
      )
      .filter(({ policies }) => policies.length > 0)
  }

  /**
   * Creates or changes a user. Leader only, like all methods below. `change` gets the present user.
   * The password before the last change stays valid for `keepOldMs` from now; by default, a new
   * password ends all earlier ones. Rejects with what `change` throws, else as
   * `LeaderTerm.execute`.
   */
  putUser(
    username: string,
    change: (old: User | undefined) => UserInfo,
    keepOldMs?: number
  ): Promise<void> {
    return this.#exclusively(async term => {
      const old = this.user(username)
      const user = parseUser(change(old))
      const isChanged = user.password !== old?.password
      if (isChanged || keepOldMs !== undefined) {
        const password = (isChanged ? old : this.#oldPassword(username))?.password
        const untilMs = Math.round(this.#broker.store.storeClock.wallMs()) + (keepOldMs ?? 0)
        const kept =
          password !== undefined && keepOldMs ? JSON.stringify({ password, untilMs }) : null
        // First, so that the old password is never invalid in between.
        await this.#broker.secrets.put(term, OLD_PASSWORDS, username, kept)
      }
      await this.#broker.secrets.put(term, USERS, username, String(UserInfo.write(userInfo(user))))
    })
  }

  /** Removes the old passwords whose time is over. Resolves to their users. */
  expireOldPasswords(): Promise<string[]> {
    return this.#exclusively(async term => {
      const nowMs = this.#broker.store.storeClock.wallMs()
      const names = [...this.#broker.secrets.stored(OLD_PASSWORDS).keys()]
      const expired = names.filter(name => (this.#oldPassword(name)?.untilMs ?? 0) <= nowMs)
      for (const name of expired) await this.#broker.secrets.put(term, OLD_PASSWORDS, name, null)
      return expired
    })
  }

  /** Deletes a user and its policies. An unknown user is not an error. */
  deleteUser(username: string): Promise<void> {
    return this.#exclusively(async term => {
      // The files of other members may name it.
      if (this.user(username)?.isSuper === true)
        await this.#put(term, INITIALIZED.put(username, true))
      await this.#broker.secrets.put(term, USERS, username, null)
      await this.#broker.secrets.put(term, OLD_PASSWORDS, username, null)
      await this.#put(term, ACLS.put(subjectOf(username), null))
    })
  }

  /** Adds policies to a subject. They replace its present ones for the same resources. */
  putAcl(subject: string, requested: AclInfo): Promise<void> {
    return this.#exclusively(async term => {
      const key = this.#subjectKey(subject)
      const { policies } = checkedAcl(requested)
      const merged = (this.acl(key)?.policies ?? []).concat(policies).reduce(mergePolicy, [])
      await this.#put(term, ACLS.put(key, { subject: key, policies: merged }))
    })
  }

  /**
   * Deletes a subject's policy for a resource, or all its policies without `resource`. Missing ones
   * are not an error.
   */
  deleteAcl(subject: string, policyType: string, resource: string): Promise<void> {
    return this.#exclusively(async term => {
      const key = this.#subjectKey(subject)
      const acl = this.acl(key)
      if (acl === undefined) return
      const type = policyType.toLowerCase() === 'default' ? 'Default' : 'Custom'
      const left = keepEntries(
        acl,
        (entry, policy) =>
          resource !== '' && (policy.policyType !== type || entry.resource !== resource)
      )
      await this.#put(term, ACLS.put(key, left.policies.length === 0 ? null : left))
    })
  }

  #subjectKey(subject: string): string {
    const username = usernameOf(subject)
    if (username === null) throw new AuthError('The subject type is null.')
    if (this.user(username) === undefined)
      throw new AuthError(`The subject of ${subject} is not exist.`)
    return subjectOf(username)
  }

  /** Creates the configured users that have never existed. Called by a new leader. */
  async ensureInitialUsers(created: (username: string) => void): Promise<void> {
    const { term } = this.#broker
    for (const { username, password } of this.#broker.config.settings.initialUsers) {
      if (INITIALIZED.has(this.#broker.store.tables, username)) continue
      if (this.user(username) === undefined) {
        await this.putUser(username, () => ({ username, password, userType: 'Super' }))
        created(username)
      }
      await this.#put(term, INITIALIZED.put(username, true))
    }
    const { authenticationEnabled, authorizationEnabled } = this.#broker.config.values
    if ((authenticationEnabled || authorizationEnabled) && this.users('').length === 0)
      this.#broker.logger.warn(
        'LMQ3082: There are no users: all clients are rejected; set initAuthenticationUser to a new name'
      )
  }

  /** Runs one change at a time, each in the term in which it was requested. */
  #exclusively<T>(change: (term: LeaderTerm) => Promise<T>): Promise<T> {
    const { term } = this.#broker
    return this.#mutex.run(() => change(term))
  }

  async #put(term: LeaderTerm, command: PutValue): Promise<void> {
    if (!isApplied(this.#broker.store.tables, command)) await term.execute(command)
  }
}

/** Returns the commands that put a user with its policies into a new log. Throws AuthError. */
export function userCommands(info: UserInfo, acl: AclInfo | undefined): PutValue[] {
  const user = userInfo(parseUser(info))
  const commands = [clearSecret(USERS, user.username, String(UserInfo.write(user)))]
  if (acl === undefined || acl.policies.length === 0) return commands
  const subject = subjectOf(user.username)
  const policies = checkedAcl(acl).policies.reduce(mergePolicy, [])
  return [...commands, ACLS.put(subject, { subject, policies })]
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
