import { isDeepStrictEqual } from 'node:util'
import type { MigrationContext } from '../../broker/index.ts'
import { AclInfo, RequestCode, UserInfo } from '../../protocol/index.ts'
import { hasUser, hasUsers, readUsers, rulesOf } from '../live/accounts.ts'
import type { RemoteBroker } from '../live/remoteBroker.ts'

/**
 * Gives a broker with `authenticationEnabled` this group's users and policies, so that a revoked
 * account does not come back. RocketMQ does not replicate them to the other brokers of its group.
 */
export async function returnUsers(context: MigrationContext, broker: RemoteBroker): Promise<void> {
  const settings = await broker.settings()
  if (!hasUsers(settings) || !context.config.values.authenticationEnabled) return
  const { auth, config } = context
  const isOwn = (name: string): boolean => name === config.settings.innerCredentials?.accessKey
  const { users, acls } = await readUsers(broker, settings)
  for (const { username, password, isSuper, enabled } of auth.users('')) {
    const known = users.get(username)
    // Any change would lock this group out before the rollback is complete.
    if (isOwn(username)) continue
    if (known === undefined || !hasUser(context, known)) {
      const code = known === undefined ? RequestCode.AUTH_CREATE_USER : RequestCode.AUTH_UPDATE_USER
      const userType = isSuper ? 'Super' : 'Normal'
      const user = { username, password, userType, userStatus: enabled ? 'enable' : 'disable' }
      await broker.request(code, { username }, UserInfo.encode(user))
    }
    const subject = `User:${username}`
    const acl = auth.acl(subject)
    if (settings.get('authorizationEnabled')?.trim() !== 'true') continue
    if (isDeepStrictEqual(rulesOf(acl), rulesOf(acls.get(subject)))) continue
    if (acls.has(subject)) await broker.request(RequestCode.AUTH_DELETE_ACL, { subject })
    if (acl !== undefined)
      await broker.request(RequestCode.AUTH_CREATE_ACL, { subject }, AclInfo.encode(acl))
  }
  for (const username of users.keys())
    if (auth.user(username) === undefined && !isOwn(username))
      await broker.request(RequestCode.AUTH_DELETE_USER, { username })
}
