import {
  AuthError,
  allowsBackups,
  checkedAcl,
  compilePolicies,
  isSameUser,
  parseUser,
  subjectOf,
  type User,
  userInfo,
  usernameOf
} from '../../../access/index.ts'
import {
  AclInfo,
  AclInfos,
  optionalText,
  type RemotingCommand,
  RequestCode,
  ResponseCode,
  response,
  UserInfo,
  UserInfos,
  WITH_PASSWORDS
} from '../../../protocol/index.ts'
import type { Handler } from '../../core/handler.ts'
import { DEFAULT_QUOTAS } from '../../core/quotas/index.ts'
import { isBySuper } from '../../security/auth/index.ts'
import type { SecurityContext } from '../../security/context.ts'
import { renewMemberKey } from '../../security/rotation/index.ts'
import { INVALID_KEEP_OLD, keepOldMsOf } from './keepOld.ts'
import { invalidParameter, success } from './rejections.ts'

/**
 * Handlers for users and policies of 5.3. Tools send a change to each broker, so repeating one is
 * no error.
 */

type AuthHandler = (
  request: RemotingCommand,
  broker: SecurityContext
) => RemotingCommand | Promise<RemotingCommand>

function handler(
  code: number,
  needsLeader: boolean,
  respond: AuthHandler
): Handler<SecurityContext> {
  return {
    code,
    needsLeader,
    async handle(request, _caller, broker) {
      try {
        return await respond(request, broker)
      } catch (error) {
        if (error instanceof AuthError) return response(ResponseCode.NO_PERMISSION, error.message)
        throw error
      }
    }
  }
}

function field(request: RemotingCommand, name: string): string {
  return (optionalText(request.extFields, name) ?? '').trim()
}

function checkSuper(request: RemotingCommand, broker: SecurityContext, verb: string): void {
  if (!isBySuper(request, broker))
    throw new AuthError(`The super user can only be ${verb} by super user`)
}

function mayBackUp(username: string, { auth }: SecurityContext): boolean {
  const acl = auth.acl(subjectOf(username))
  return acl !== undefined && allowsBackups(compilePolicies(acl))
}

/** Keeps an operator from obtaining a backup, and with it the secrets of super users. */
function checkBackups(
  request: RemotingCommand,
  broker: SecurityContext,
  username: string,
  granted?: AclInfo
): void {
  if (isBySuper(request, broker)) return
  const isGranted = granted !== undefined && allowsBackups(compilePolicies(checkedAcl(granted)))
  if (isGranted || mayBackUp(username, broker))
    throw new AuthError('Only a super user may grant Backup, or change a user who has it')
}

/**
 * Hides passwords, which are secret keys, from all but super users. RocketMQ shows them to
 * everybody.
 */
function shownUser(user: User, isForSuper: boolean): UserInfo {
  return isForSuper ? userInfo(user) : { ...userInfo(user), password: undefined }
}

/** Makes a change. Whoever loses an account that could take backups loses the members' key too. */
async function changeUser(
  broker: SecurityContext,
  username: string,
  change: () => Promise<void>
): Promise<void> {
  const old = broker.auth.user(username)
  const hadKey = old !== undefined && (old.isSuper || mayBackUp(username, broker))
  await change()
  const now = broker.auth.user(username)
  const hasKey = now !== undefined && (now.isSuper || mayBackUp(username, broker))
  if (hadKey && (!hasKey || !isSameUser(old, now)))
    await renewMemberKey(broker, subjectOf(username))
}

function userRequest(
  code: number,
  change: (old: User | undefined, requested: UserInfo) => UserInfo
): Handler<SecurityContext> {
  return handler(code, true, async (request, broker) => {
    const username = field(request, 'username')
    if (username === '') return invalidParameter(request, 'The username is blank')
    const requested = { ...UserInfo.decode(request.body), username }
    const verb = code === RequestCode.AUTH_CREATE_USER ? 'create' : 'update'
    const keepOldMs = keepOldMsOf(request)
    if (keepOldMs === null) return invalidParameter(request, INVALID_KEEP_OLD)
    const checked = (old: User | undefined): UserInfo => {
      if (old?.isSuper === true || requested.userType?.toLowerCase() === 'super')
        checkSuper(request, broker, verb)
      checkBackups(request, broker, username)
      return change(old, requested)
    }
    await changeUser(broker, username, () => broker.auth.putUser(username, checked, keepOldMs))
    return success()
  })
}

const createUser = userRequest(RequestCode.AUTH_CREATE_USER, (old, requested) => {
  if (old !== undefined && !isSameUser(old, parseUser(requested)))
    throw new AuthError('The user is existed')
  return requested
})

const updateUser = userRequest(RequestCode.AUTH_UPDATE_USER, (old, requested) => {
  if (old === undefined) throw new AuthError('The user is not exist')
  const { password, userType, userStatus } = userInfo(old)
  return {
    username: requested.username,
    password: requested.password || password,
    userType: requested.userType || userType,
    userStatus: requested.userStatus || userStatus
  }
})

const deleteUser = handler(RequestCode.AUTH_DELETE_USER, true, async (request, broker) => {
  const username = field(request, 'username')
  if (broker.auth.user(username)?.isSuper === true) checkSuper(request, broker, 'update')
  checkBackups(request, broker, username)
  await changeUser(broker, username, () => broker.auth.deleteUser(username))
  if (username !== DEFAULT_QUOTAS) await broker.quotas.change(username, () => ({}))
  return success()
})

const getUser = handler(RequestCode.AUTH_GET_USER, false, (request, broker) => {
  const username = field(request, 'username')
  if (username === '') return invalidParameter(request, 'The username is blank')
  const user = broker.auth.user(username)
  return success(
    user === undefined ? null : UserInfo.encode(shownUser(user, isBySuper(request, broker)))
  )
})

const listUsers = handler(RequestCode.AUTH_LIST_USER, false, (request, broker) => {
  const isForSuper = request.extFields?.[WITH_PASSWORDS] !== 'false' && isBySuper(request, broker)
  const shown = broker.auth.users(field(request, 'filter')).map(user => shownUser(user, isForSuper))
  return success(shown.length === 0 ? null : UserInfos.encode(shown))
})

/** Both codes do the same. */
const putAcls = [RequestCode.AUTH_CREATE_ACL, RequestCode.AUTH_UPDATE_ACL].map(code =>
  handler(code, true, async (request, broker) => {
    const [subject, acl] = [field(request, 'subject'), AclInfo.decode(request.body)]
    checkBackups(request, broker, usernameOf(subject) ?? '', acl)
    await changeUser(broker, usernameOf(subject) ?? '', () => broker.auth.putAcl(subject, acl))
    return success()
  })
)

const deleteAcl = handler(RequestCode.AUTH_DELETE_ACL, true, async (request, broker) => {
  const [subject, type, resource] = ['subject', 'policyType', 'resource'].map(name =>
    field(request, name)
  )
  checkBackups(request, broker, usernameOf(subject!) ?? '')
  await changeUser(broker, usernameOf(subject!) ?? '', () =>
    broker.auth.deleteAcl(subject!, type!, resource!)
  )
  return success()
})

const getAcl = handler(RequestCode.AUTH_GET_ACL, false, (request, broker) => {
  const acl = broker.auth.acl(field(request, 'subject'))
  return success(acl === undefined ? null : AclInfo.encode(acl))
})

const listAcls = handler(RequestCode.AUTH_LIST_ACL, false, (request, broker) => {
  const acls = broker.auth.acls(field(request, 'subjectFilter'), field(request, 'resourceFilter'))
  return success(acls.length === 0 ? null : AclInfos.encode(acls))
})

export const authAdminHandlers: readonly Handler<SecurityContext>[] = [
  createUser,
  updateUser,
  deleteUser,
  getUser,
  listUsers,
  ...putAcls,
  deleteAcl,
  getAcl,
  listAcls
]
