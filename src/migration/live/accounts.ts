/** The accounts of a running RocketMQ broker: those of `plain_acl.yml`, or the users of 5.3. */

import { isDeepStrictEqual } from 'node:util'
import type { MigrationContext } from '../../broker/index.ts'
import { forEachConcurrently } from '../../platform/index.ts'
import {
  type AclInfo,
  AclInfos,
  compareText,
  parseLenientJson,
  RequestCode,
  ResponseCode,
  UserInfo,
  UserInfos
} from '../../protocol/index.ts'
import type { Users } from '../files/savedUsers.ts'
import type { Findings } from '../verify/findings.ts'
import type { RemoteBroker } from './remoteBroker.ts'

type Settings = ReadonlyMap<string, string>
type Dependencies = Pick<MigrationContext, 'access' | 'auth' | 'config'>

/** An account with the keys of `plain_acl.yml`. */
export interface PlainAccount {
  readonly accessKey: string
  readonly secretKey?: string
  readonly admin?: boolean
  readonly whiteRemoteAddress?: string
  readonly defaultTopicPerm?: string
  readonly defaultGroupPerm?: string
  readonly topicPerms?: readonly string[]
  readonly groupPerms?: readonly string[]
}

export interface PlainAcl {
  readonly globalWhiteRemoteAddresses: readonly string[]
  readonly accounts: readonly PlainAccount[]
}

export function hasUsers(settings: Settings): boolean {
  return settings.get('authenticationEnabled')?.trim() === 'true'
}

export function hasPlainAcl(settings: Settings): boolean {
  return settings.get('aclEnable') === 'true' && !hasUsers(settings)
}

/** Resolves to null if the broker does not report its accounts, as newer versions do not. */
export async function readPlainAcl(broker: RemoteBroker): Promise<PlainAcl | null> {
  const { code, body } = await broker.call(RequestCode.GET_BROKER_CLUSTER_ACL_CONFIG, {})
  if (code !== ResponseCode.SUCCESS || body === null) return null
  const { globalWhiteAddrs = [], plainAccessConfigs: accounts = [] } = parseLenientJson(
    body.toString()
  ) as { globalWhiteAddrs?: string[]; plainAccessConfigs?: PlainAccount[] }
  if (accounts.some(({ secretKey }) => secretKey === undefined)) return null
  return { globalWhiteRemoteAddresses: globalWhiteAddrs, accounts }
}

/** Reads the users of a broker with `authenticationEnabled`, and their policies. */
export async function readUsers(broker: RemoteBroker, settings: Settings): Promise<Users> {
  const listed = await broker.request(RequestCode.AUTH_LIST_USER)
  const users = new Map<string, UserInfo>()
  await forEachConcurrently(listed?.length ? UserInfos.decode(listed) : [], async user => {
    const { username } = user
    // Some versions omit the passwords from the list.
    const read = () => broker.request(RequestCode.AUTH_GET_USER, { username })
    const whole = user.password ? user : UserInfo.decode(await read())
    if (!whole.password)
      throw new Error(`${broker.address} does not report the password of ${username}`)
    users.set(username, whole)
  })
  const hasPolicies = settings.get('authorizationEnabled')?.trim() === 'true'
  const policies = hasPolicies ? await broker.request(RequestCode.AUTH_LIST_ACL) : null
  const acls = policies?.length ? AclInfos.decode(policies) : []
  return { users, acls: new Map(acls.map(acl => [acl.subject ?? '', acl])) }
}

/** Whether this group has the user, with the same password, type and status. */
export function hasUser({ auth }: Dependencies, user: UserInfo): boolean {
  const own = auth.user(user.username)
  return (
    own !== undefined &&
    own.password === user.password &&
    own.isSuper === (user.userType?.toLowerCase() === 'super') &&
    own.enabled === (user.userStatus?.toLowerCase() !== 'disable')
  )
}

/** Returns policies in a form that does not depend on their order or spelling. */
export function rulesOf(acl: AclInfo | undefined): Set<string> {
  const rules = (acl?.policies ?? []).flatMap(({ policyType, entries }) =>
    entries.map(({ resource, actions, sourceIps, decision }) => {
      const words = [policyType ?? 'Custom', decision, ...[...actions].sort(compareText)]
      return `${resource} ${words.join(' ').toLowerCase()} ${[...sourceIps].sort(compareText)}`
    })
  )
  return new Set(rules)
}

/** Makes this group's users and policies those of a broker with `authenticationEnabled`. */
export async function copyUsers(
  context: Dependencies,
  broker: RemoteBroker,
  settings: Settings
): Promise<void> {
  if (!hasUsers(settings)) return
  const { auth } = context
  const { users, acls } = await readUsers(broker, settings)
  for (const [name, user] of users) {
    if (!hasUser(context, user)) await auth.putUser(name, () => user)
    const subject = `User:${name}`
    const acl = acls.get(subject)
    if (isDeepStrictEqual(rulesOf(auth.acl(subject)), rulesOf(acl))) continue
    await auth.deleteAcl(subject, '', '')
    if (rulesOf(acl).size > 0) await auth.putAcl(subject, acl!)
  }
  // Users that only this group's files name are created after the cutover.
  for (const { username } of auth.users(''))
    if (!users.has(username)) await auth.deleteUser(username)
}

/** Compares who may connect. Of `plain_acl.yml`, that is the names, secret keys and admin flags. */
export async function compareAccounts(
  context: Dependencies,
  broker: RemoteBroker,
  findings: Findings
): Promise<void> {
  const settings = await broker.settings()
  const { values } = context.config
  for (const key of ['authenticationEnabled', 'authorizationEnabled'] as const)
    if (settings.get(key)?.trim() === 'true' && !values[key])
      findings.differ('account', key, 'is true in RocketMQ, but not in the copy')
  if (hasUsers(settings)) {
    const { users, acls } = await readUsers(broker, settings)
    findings.counts.accounts = users.size
    for (const [name, user] of users) {
      const [own, source] = [context.auth.acl(`User:${name}`), acls.get(`User:${name}`)]
      if (!hasUser(context, user)) findings.differ('account', name, 'differs in the copy')
      else if (!isDeepStrictEqual(rulesOf(own), rulesOf(source)))
        findings.differ('account', name, 'has other policies in the copy')
    }
  } else if (hasPlainAcl(settings)) comparePlain(context, await readPlainAcl(broker), findings)
}

function comparePlain({ access }: Dependencies, acl: PlainAcl | null, findings: Findings): void {
  if (access === null) {
    findings.differ('account', 'aclEnable', 'is true in RocketMQ, but not in the copy')
    return
  }
  const accounts = new Map(acl?.accounts.map(account => [account.accessKey, account]))
  findings.counts.accounts = accounts.size
  if (acl === null) findings.omit('Accounts were not compared: RocketMQ does not report them')
  for (const [name, { secretKey, admin = false, topicPerms = [], groupPerms = [] }] of accounts) {
    const own = access.find(name)
    if (own === undefined) findings.differ('account', name, "is missing in the copy's files")
    else if (own.secretKey !== secretKey)
      findings.differ('account', name, 'has another secret key in the copy')
    else if (own.isSuper !== (admin && topicPerms.length + groupPerms.length === 0))
      findings.differ('account', name, 'is an admin on one side only')
  }
  for (const name of access.names()) {
    if (accounts.has(name)) continue
    if (access.find(name)!.hasSampleSecret)
      findings.differ('account', name, 'has the sample secret key, which everybody knows')
    else if (acl !== null) findings.note('Accounts that only the copy has', name)
  }
}
