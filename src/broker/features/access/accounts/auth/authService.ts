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
} from '../../../../../access/index.ts'
import { Mutex } from '../../../../../platform/index.ts'
import { AclInfo, compareText, type PolicyInfo, UserInfo } from '../../../../../protocol/index.ts'
import { CLUSTER, FLAG_VALUES, type PutValue, ValueMap } from '../../../../../store/index.ts'
import type { CoreContext } from '../../../../core/context.ts'
import type { LeaderTerm } from '../../../../core/leaderTerm.ts'
import { clearSecret } from '../../../../core/secrets/index.ts'
import {
  type ClusterMetadata,
  type MetadataKind,
  valueKind
} from '../../../cluster/clusterMetadata/index.ts'

type Needs = Pick<CoreContext, 'store' | 'term' | 'secrets' | 'config' | 'logger'> & {
  readonly clusterMetadata: ClusterMetadata
}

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

/** A user as cluster metadata. Each group removes an expired password by itself. */
type UserValue = [info: string, old: OldPassword | null]

const USER = 'user'
const POLICY = 'policy'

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

  /** Returns the kinds of cluster metadata: users by name, and policies by subject. */
  kinds(): [users: MetadataKind, policies: MetadataKind] {
    const { secrets, store } = this.#broker
    const users: MetadataKind = {
      name: USER,
      grantsAccess: true,
      keys: () => [...secrets.stored(USERS).keys(), ...INITIALIZED.keys(store.tables)],
      read: name => {
        const user = this.user(name)
        return user === undefined ? null : userValue(user, this.#oldPassword(name))
      },
      comparable: value => (JSON.parse(value) as UserValue)[0],
      write: (name, value, commit) => {
        const [info, old] = value === null ? [null, null] : (JSON.parse(value) as UserValue)
        const isValid = old !== null && old.untilMs > store.storeClock.wallMs()
        // The files of other members may name it.
        const mark = info === null && this.user(name)?.isSuper ? [INITIALIZED.put(name, true)] : []
        return secrets.putAll(
          [
            [USERS, name, info],
            [OLD_PASSWORDS, name, isValid ? JSON.stringify(old) : null]
          ],
          commands => commit([...commands, ...mark])
        )
      }
    }
    return [users, { ...valueKind(POLICY, store, ACLS), grantsAccess: true }]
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

  hasExisted(name: string): boolean {
    return this.#broker.clusterMetadata.versionOf(USER, name) !== undefined
  }

  trusts(): boolean {
    return false
  }

  onChange(listener: () => void): void {
    this.#broker.store.onApplied('values', () => listener())
  }

  user(username: string): User | undefined {
    const text = this.#broker.secrets.get(USERS, username)
    return text === undefined ? undefined : parseUser(UserInfo.decode(text))
  }

  /** Returns whether a configuration file may name this user, even if it is deleted. */
  wasInitialUser(username: string): boolean {
    return INITIALIZED.has(this.#broker.store.tables, username)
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

  /** Returns the names of all users except the accounts of proxies, gateways and consoles. */
  namesWithoutServers(): string[] {
    const servers = new Set(this.#broker.config.settings.serverUsers.map(each => each.username))
    return this.users('').flatMap(({ username }) => (servers.has(username) ? [] : username))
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
    const changed = (): string => {
      const old = this.user(username)
      const user = parseUser(change(old))
      const isChanged = user.password !== old?.password
      if (!isChanged && keepOldMs === undefined) return userValue(user, this.#oldPassword(username))
      const password = (isChanged ? old : this.#oldPassword(username))?.password
      const untilMs = Math.round(this.#broker.store.storeClock.wallMs()) + (keepOldMs ?? 0)
      return userValue(user, password !== undefined && keepOldMs ? { password, untilMs } : null)
    }
    return this.#exclusively(term =>
      this.#broker.clusterMetadata.record(term, USER, username, changed, CLUSTER)
    )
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
    const { clusterMetadata } = this.#broker
    return this.#exclusively(async term => {
      await clusterMetadata.record(term, USER, username, () => null, CLUSTER)
      await clusterMetadata.record(term, POLICY, subjectOf(username), () => null, CLUSTER)
    })
  }

  /**
   * Drops all traces of a user whose password a restore has lost. Unlike a deletion, this does not
   * spread to other groups, and a configured user is created again.
   */
  dropUser(username: string): Promise<void> {
    return this.#exclusively(async term => {
      await this.#broker.clusterMetadata.dropVersion(term, USER, username)
      await term.execute(INITIALIZED.put(username, null), CLUSTER)
    })
  }

  /** Adds policies to a subject. They replace its present ones for the same resources. */
  putAcl(subject: string, requested: AclInfo): Promise<void> {
    return this.#changeAcl(subject, key => {
      const { policies } = checkedAcl(requested)
      const merged = (this.acl(key)?.policies ?? []).concat(policies).reduce(mergePolicy, [])
      return { subject: key, policies: merged }
    })
  }

  /**
   * Deletes a subject's policy for a resource, or all its policies without `resource`. Missing ones
   * are not an error.
   */
  deleteAcl(subject: string, policyType: string, resource: string): Promise<void> {
    return this.#changeAcl(subject, key => {
      const acl = this.acl(key)
      if (acl === undefined) return null
      const type = policyType.toLowerCase() === 'default' ? 'Default' : 'Custom'
      const left = keepEntries(
        acl,
        (entry, policy) =>
          resource !== '' && (policy.policyType !== type || entry.resource !== resource)
      )
      return left.policies.length === 0 ? null : left
    })
  }

  #changeAcl(subject: string, change: (key: string) => AclInfo | null): Promise<void> {
    return this.#exclusively(term => {
      const key = this.#subjectKey(subject)
      const changed = () => ACLS.put(key, change(key)).value
      return this.#broker.clusterMetadata.record(term, POLICY, key, changed, CLUSTER)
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
    const { term, clusterMetadata } = this.#broker
    const { initialUsers, serverUsers } = this.#broker.config.settings
    for (const { username, password } of [...initialUsers, ...serverUsers]) {
      if (this.wasInitialUser(username)) continue
      const value = userValue(parseUser({ username, password, userType: 'Super' }))
      if (await clusterMetadata.initialize(term, USER, username, value)) created(username)
      await term.execute(INITIALIZED.put(username, true), CLUSTER)
    }
    const { authenticationEnabled, authorizationEnabled } = this.#broker.config.values
    if ((authenticationEnabled || authorizationEnabled) && this.users('').length === 0)
      this.#broker.logger.warn(
        'LMQ3082: There are no users: all clients are rejected; set initAuthenticationUser to a new name'
      )
  }

  /** Runs one change at a time, each in the term in which it was requested. */
  async #exclusively<T>(change: (term: LeaderTerm) => Promise<T>): Promise<T> {
    const { term, clusterMetadata } = this.#broker
    const result = await this.#mutex.run(() => change(term))
    await clusterMetadata.peers?.pushed()
    return result
  }
}

function userValue(user: User, old: OldPassword | null = null): string {
  return JSON.stringify([String(UserInfo.write(userInfo(user))), old] satisfies UserValue)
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
